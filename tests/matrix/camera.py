"""Sends a feed in real time: as an RTSP, RTMP or MoQ publisher, or as an RTSP server for a node to pull from."""

import contextlib
import socket
import threading
import time
from fractions import Fraction
from functools import cached_property, partial

import av

import clips
import feeds
import moq_clients
import rtp
from kit import rtsp

REPORT_SECONDS = 2


class Clock:
    """The source time of a scene. It starts when a camera first sends."""

    def __init__(self):
        self.origin = None
        self.epoch = None
        self.is_stopped = False

    def start(self, burst):
        self.epoch = self.epoch or time.time() - burst
        self.origin = self.origin or time.monotonic() - burst

    def now(self):
        return time.monotonic() - self.origin if self.origin else 0

    def wait_until(self, seconds):
        while (remaining := seconds - self.now()) > 0:
            time.sleep(remaining)


def spawn(function, *arguments):
    """Starts a thread that ends with the scene's process."""
    threading.Thread(target=function, args=arguments, daemon=True).start()


class Camera:
    def __init__(self, feed, clock):
        self.feed = feed
        self.clock = clock
        self.sessions = 0
        self.connections = []

    @cached_property
    def description(self):
        return rtp.describe(self.feed.encoding, self.feed.quirks, self.feed.audio, self.feed.has_data)

    def publish(self, node, path):
        if self.feed.moq_scheme:
            moq_clients.publish(node, path, self.feed, partial(self._events, 0), self.clock)
            return
        if self.feed.uses_rtmp:
            self._publish_rtmp(node.url("rtmp", f"/{path}"))
            return
        # It may have to encode the clip first, which takes longer than a node waits for a request.
        description = self.description
        start = 0
        while start < clips.SECONDS - 1 and not self.clock.is_stopped:
            with rtsp.RtspClient(node.address("rtsp"), path) as client:
                client.socket.settimeout(None)
                client.publish(description)
                self._send(client.socket, start)
            start = max(self.clock.now(), self.feed.video_gap[1])
            self.clock.wait_until(start)

    def serve(self, listener):
        while True:
            connection, _ = listener.accept()
            spawn(rtsp.serve, connection, self.description, partial(self._play, connection))

    def disconnect(self):
        """Closes the connections of those that pull it."""
        while self.connections:
            with contextlib.suppress(OSError):
                self.connections.pop().shutdown(socket.SHUT_RDWR)

    def _play(self, connection):
        self.connections.append(connection)
        self.sessions += 1
        spawn(self._send, connection, self.clock.now())

    def _send(self, connection, start):
        """Sends from the first keyframe at or after `start`, until the connection ends."""
        tracks = {
            "video": rtp.Track(0, self.feed.encoding.codec, 90_000 * self.feed.video_speed, self.feed.quirks),
            "audio": rtp.Track(1, self.feed.audio, clips.G711_RATE if self.feed.audio == "g711" else clips.AUDIO_RATE),
            "klv": rtp.Track(2, "klv", 90_000),
        }
        reported = {}
        with contextlib.suppress(OSError):
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for due, frames in self._events(start):
                if self.feed.reconnects and start < feeds.DISTURBANCE <= due:
                    self.clock.wait_until(feeds.DISTURBANCE)
                    break
                # Reports continue during a pause, which keeps the connection open.
                while due - self.clock.now() > REPORT_SECONDS:
                    time.sleep(REPORT_SECONDS)
                    connection.sendall(tracks["video"].sender_report(self.clock.epoch, self.clock.now()))
                self.clock.wait_until(due)
                track = tracks[frames[0].kind]
                if track not in reported or due - reported[track] > REPORT_SECONDS:
                    reported[track] = due
                    connection.sendall(track.sender_report(self.clock.epoch + self.feed.burst, due))
                connection.sendall(track.pack(frames))
            connection.shutdown(socket.SHUT_RDWR)

    def _events(self, start):
        self.clock.start(self.feed.burst)
        events = feeds.schedule(self.feed)
        for index, (_, (frame, *_)) in enumerate(events):
            if frame.kind == "video" and frame.is_key and frame.pts >= start:
                return events[index:]
        return []

    def _publish_rtmp(self, url):
        with contextlib.suppress(av.FFmpegError), av.open(url, "w", "flv", {"flush_packets": "1"}) as output:
            encoding = self.feed.encoding
            streams = {
                "video": output.add_mux_stream("h264", width=encoding.height * 4 // 3, height=encoding.height),
                "audio": output.add_stream("aac", clips.AUDIO_RATE, layout="mono"),
            }
            for due, (frame,) in self._events(0):
                self.clock.wait_until(due)
                packet = av.Packet(frame.data)
                packet.stream = streams[frame.kind]
                packet.time_base = Fraction(1, 1000)
                packet.pts = packet.dts = round(frame.pts * 1000)
                packet.is_keyframe = frame.is_key
                output.mux(packet)
