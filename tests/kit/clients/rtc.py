"""A WebRTC client based on aiortc that publishes to a WHIP endpoint or plays from a WHEP endpoint.

    python rtc.py publish URL [--video h264|vp8] [--audio opus|pcmu|pcma|g722] [--silent]
    python rtc.py read URL [--wish]

Five times a second it prints a line of JSON: packets sent, video and audio frames received, brightness and loudness.
With --silent it negotiates an audio track but sends nothing on it. With --wish it reports unrecoverable H.264 loss
every three seconds and measures the time to the next keyframe. On SIGTERM it deletes the session and exits.
"""

import argparse
import array
import asyncio
import fractions
import json
import math
import signal
import sys
import time
import urllib.error
import urllib.parse
import urllib.request

import av
from aiortc import MediaStreamTrack, RTCConfiguration, RTCPeerConnection, RTCSessionDescription
from aiortc.mediastreams import MediaStreamError
from aiortc.rtcrtpsender import RTCRtpSender

WIDTH, HEIGHT, FRAMES_A_SECOND = 320, 240, 25
SAMPLES = 960  # per audio frame: 20 ms at 48 kHz
HERTZ = 440


class Paced(MediaStreamTrack):
    """A track that produces frames in real time."""

    def __init__(self, seconds):
        super().__init__()
        self.seconds, self.count, self.began = seconds, 0, None

    async def pace(self):
        now = time.monotonic()
        self.began = self.began or now
        await asyncio.sleep(max(0.0, self.began + self.count * self.seconds - now))
        self.count += 1
        return self.count - 1


class Picture(Paced):
    """Moving bars, bright enough to distinguish from black."""

    kind = "video"

    def __init__(self):
        super().__init__(1 / FRAMES_A_SECOND)

    async def recv(self):
        number = await self.pace()
        frame = av.VideoFrame(WIDTH, HEIGHT, "yuv420p")
        for plane, (dark, bright) in zip(frame.planes, ((60, 180), (90, 160), (160, 100))):
            step = 40 * plane.width // WIDTH
            row = bytes(bright if (x + number * 4 * plane.width // WIDTH) // step % 2 else dark for x in range(plane.width))
            plane.update(row.ljust(plane.line_size, b"\0") * plane.height)
        frame.pts, frame.time_base = number * 90_000 // FRAMES_A_SECOND, fractions.Fraction(1, 90_000)
        return frame


class Silence(MediaStreamTrack):
    """A track that never produces a frame."""

    kind = "audio"

    async def recv(self):
        await asyncio.Event().wait()


class Tone(Paced):
    """A sine wave on both channels."""

    kind = "audio"

    def __init__(self):
        super().__init__(SAMPLES / 48_000)

    async def recv(self):
        number = await self.pace()
        times = (at / 48_000 for at in range(number * SAMPLES, (number + 1) * SAMPLES))
        samples = array.array("h", (round(math.sin(2 * math.pi * HERTZ * time) * 12_000) for time in times for _ in "lr"))
        frame = av.AudioFrame(format="s16", layout="stereo", samples=SAMPLES)
        frame.planes[0].update(samples.tobytes())
        frame.sample_rate, frame.pts, frame.time_base = 48_000, number * SAMPLES, fractions.Fraction(1, 48_000)
        return frame


class Seen:
    """Statistics of the received media."""

    def __init__(self):
        self.frames, self.sounds, self.bright, self.loud, self.width, self.rate = 0, 0, 0.0, 0.0, 0, 0
        self.last_picture, self.gap = None, 0.0

    async def take(self, track):
        try:
            while True:
                frame = await track.recv()
                if track.kind == "video":
                    now = time.monotonic()
                    self.gap = max(self.gap, now - (self.last_picture or now))
                    self.last_picture = now
                    self.frames += 1
                    self.width = frame.width
                    if self.frames % 10 == 1:
                        plane = frame.reformat(format="gray").planes[0]
                        self.bright = sum(bytes(plane)) / plane.buffer_size
                else:
                    self.sounds += 1
                    self.rate = frame.sample_rate
                    samples = array.array("h", bytes(frame.planes[0]))
                    self.loud = sum(abs(sample) for sample in samples) / len(samples)
        except MediaStreamError:
            pass


class Wishes:
    """Reports unrecoverable frame loss and measures the time until a keyframe arrives."""

    def __init__(self, receiver):
        self.receiver, self.newest, self.wished, self.millis = receiver, None, None, []
        take = receiver._handle_rtp_packet

        async def look(packet, arrival_time_ms):
            if packet.payload and self.is_key(packet.payload) and self.wished:
                self.millis.append((time.monotonic() - self.wished) * 1000)
                self.wished = None
            if self.newest is None or packet.ssrc == self.newest[0]:
                self.newest = (packet.ssrc, packet.sequence_number)
            await take(packet, arrival_time_ms)

        receiver._handle_rtp_packet = look

    @staticmethod
    def is_key(payload):
        """Whether a keyframe begins here (RFC 6184 section 5.2)."""
        kind = payload[0] & 31
        if kind == 24 and len(payload) > 3:
            kind = payload[3] & 31
        if kind == 28 and len(payload) > 1 and payload[1] & 0x80:
            kind = payload[1] & 31
        return kind in (5, 7)

    async def repeat(self):
        while True:
            await asyncio.sleep(3)
            if self.newest is None or self.wished:
                continue
            source, number = self.newest
            self.wished = time.monotonic()
            # A repeated NACK tells the server that the retransmission did not help.
            for _ in range(2):
                await self.receiver._send_rtcp_nack(source, [number])
            while self.wished:
                await self.receiver._send_rtcp_pli(source)
                await asyncio.sleep(0.2)


def ask(method, url, body=None):
    """Sends a request and returns the status, Location header and body of the response."""
    headers = {"Content-Type": "application/sdp"} if body else {}
    request = urllib.request.Request(url, data=body and body.encode(), method=method, headers=headers)
    try:
        with urllib.request.urlopen(request, timeout=15) as response:
            return response.status, response.headers.get("Location"), response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, None, error.read().decode()


def prefer(transceiver, kind, codec):
    """Restricts the transceiver to one codec, plus RTX."""
    codecs = RTCRtpSender.getCapabilities(kind).codecs
    is_wanted = lambda one: one.mimeType.lower() == f"{kind}/{codec}"
    is_rest = lambda one: one.mimeType.lower().endswith("/rtx")
    transceiver.setCodecPreferences([one for one in codecs if is_wanted(one)] + [one for one in codecs if is_rest(one)])


def say(**what):
    print(json.dumps(what), flush=True)


async def count(pc, seen):
    """Returns the send and receive statistics so far."""
    sent = {"video": 0, "audio": 0}
    for sender in pc.getSenders():
        for entry in (await sender.getStats()).values():
            if entry.type == "outbound-rtp":
                sent[entry.kind] += entry.packetsSent
    return {"sent": sent, "frames": seen.frames, "sounds": seen.sounds, "bright": seen.bright, "loud": seen.loud,
            "width": seen.width, "rate": seen.rate, "gap": seen.gap, "state": pc.connectionState}


async def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("role", choices=["publish", "read"])
    parser.add_argument("url")
    parser.add_argument("--video", default="vp8")
    parser.add_argument("--audio", default="opus")
    parser.add_argument("--wish", action="store_true")
    parser.add_argument("--silent", action="store_true")
    options = parser.parse_args()
    over = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, over.set)

    # By default aiortc contacts a public STUN server.
    pc, seen, takers, wishes = RTCPeerConnection(RTCConfiguration(iceServers=[])), Seen(), [], None
    if options.role == "publish":
        sound = Silence() if options.silent else Tone()
        for track, kind, codec in ((Picture(), "video", options.video), (sound, "audio", options.audio)):
            prefer(pc.addTransceiver(track, direction="sendonly"), kind, codec)
    else:
        pc.addTransceiver("video", direction="recvonly")
        pc.addTransceiver("audio", direction="recvonly")
        if options.wish:
            wishes = Wishes(pc.getReceivers()[0])
            takers.append(asyncio.ensure_future(wishes.repeat()))
        pc.on("track", lambda track: takers.append(asyncio.ensure_future(seen.take(track))))

    await pc.setLocalDescription(await pc.createOffer())
    status, location, answer = await asyncio.to_thread(ask, "POST", options.url, pc.localDescription.sdp)
    if status != 201:
        say(status=status, answer=answer)
        return 1
    say(status=status, answer=answer)
    session = urllib.parse.urljoin(options.url, location)
    await pc.setRemoteDescription(RTCSessionDescription(sdp=answer, type="answer"))
    while not over.is_set() and pc.connectionState not in ("failed", "closed"):
        say(**await count(pc, seen), wishes=wishes.millis if wishes else [])
        try:
            await asyncio.wait_for(over.wait(), 0.2)
        except asyncio.TimeoutError:
            pass
    await asyncio.to_thread(ask, "DELETE", session)
    links = {it.id: it for it in (await pc.getStats()).values() if it.type == "transport"}.values()
    say(bytesSent=sum(it.bytesSent for it in links), bytesReceived=sum(it.bytesReceived for it in links))
    await pc.close()
    return 0 if over.is_set() else 1


sys.exit(asyncio.run(main()))
