"""Checks that each output gives a frame the same, true date, after a publisher has started with a burst.

python dates.py WEFT
"""

import io
import struct
import sys
import time
from concurrent import futures
from dataclasses import replace
from datetime import datetime
from urllib.parse import urljoin

import av

import nodes
import timecode
import web
from camera import Camera, Clock, spawn
from feeds import FEEDS
from judge import DATE_SECONDS
from kit.rtsp import RtspClient
from kit.waiting import wait
from playlist import MediaPlaylist, MultivariantPlaylist
from recordings import date_text
from rtp import NTP_EPOCH_OFFSET

SENDER_REPORT = 200
CAMERAS = {"rtsp": FEEDS["burst"], "rtmp": replace(FEEDS["burst"], uses_rtmp=True)}


def live_frames(node, path):
    """Returns the date that the sender reports give to each packet of three seconds, and its arrival."""
    frames = []
    with RtspClient(node.address("rtsp"), path) as client:
        client.play()
        end = time.time() + 3
        report = None
        while time.time() < end:
            channel, packet = client.read_packet()
            if channel == 1 and packet[1] == SENDER_REPORT:
                report = struct.unpack(">QI", packet[8:20])
            elif channel == 0 and report:
                ticks = (int.from_bytes(packet[4:8]) - report[1] + 2**31) % 2**32 - 2**31
                frames.append((report[0] / 2**32 - NTP_EPOCH_OFFSET + ticks / 90_000, time.time()))
    return frames


def still(url):
    """Returns the date of an image, and the source time in it."""
    response = web.Client().open(url)
    with av.open(io.BytesIO(response.read())) as image:
        return web.frame_date(response), timecode.frame_time(next(image.decode(video=0)))


def segment_dates(node, path):
    client = web.Client()
    index = MultivariantPlaylist(client.open(node.url("hls", f"/{path}/index.m3u8")).read().decode())
    playlist = MediaPlaylist(client.open(urljoin(client.url, index.variants[0]["URI"])).read().decode())
    return [datetime.fromisoformat(date).timestamp() for date in playlist.tags["PROGRAM-DATE-TIME"]]


def query(path, date):
    return f"?path={path}&start={date_text(date)}"


def check(node, path):
    clock = Clock()
    spawn(Camera(CAMERAS[path], clock).publish, node, path)
    node.wait_online(path)
    # The first viewer of HLS arrives during the burst. Segments begin at the keyframes, which are 2 s apart.
    dates = segment_dates(node, path)
    assert all(abs((date - clock.epoch + 1) % 2 - 1) < DATE_SECONDS for date in dates), (dates, clock.epoch)
    assert dates[-1] < time.time(), dates

    clock.wait_until(CAMERAS[path].burst + 2)
    frames = live_frames(node, path)
    lead = max(date - arrival for date, arrival in frames)
    assert abs(lead) < DATE_SECONDS, f"{path}: a live frame is dated {lead:+.3f} s after its arrival"

    date, source = still(node.url("hls", f"/{path}/snapshot.jpg"))
    zero = date - source
    assert abs(zero - clock.epoch) < DATE_SECONDS, (zero, clock.epoch)
    rendition_date, rendition_source = still(node.url("hls", f"/{path}/snapshot.jpg?rendition=48p"))
    assert abs(rendition_date - rendition_source - zero) < 0.001, (rendition_date, rendition_source, zero)

    wanted = frames[-1][0]
    wait("the footage", lambda: node.get("playback", f"/list{query(path, max(date, wanted) + 1)}"))
    stored_date, stored_source = still(node.url("playback", f"/snapshot.jpg{query(path, date)}"))
    assert stored_source == source and abs(stored_date - date) < 0.001, (stored_date, stored_source, date, source)
    with av.open(io.BytesIO(node.get("playback", f"/get{query(path, wanted)}&duration=1&format=mp4"))) as clip:
        first = timecode.frame_time(next(clip.decode(video=0)))
    assert abs(zero + first - wanted) < 0.001, f"{path}: the clip of {wanted - zero:.3f} s begins at {first} s"


def main():
    paths = {path: {"record": True, "transcode": ["48p"]} for path in CAMERAS}
    with nodes.lone_node(sys.argv[1], paths) as node, futures.ThreadPoolExecutor() as pool:
        wait("the trial of ffmpeg", lambda: "this node can transcode" in node.log())
        list(pool.map(lambda path: check(node, path), CAMERAS))


if __name__ == "__main__":
    main()
