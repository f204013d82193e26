"""Measures how far behind live a new reader is: tests/benchmarks/run reader_delay WEFT

The video has 25 fps, no audio and a keyframe every 10 s, and its brightness counts the time. Each
client joins 1.5, 4 and 8 s after a keyframe. Its delay is the largest from 2 to 4 s after its first frame, against a
reader that was there before. It needs ffplay, mpv, and the Python packages av and opencv-python-headless.
"""

import argparse
import os
import re
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import av
import cv2

from kit.processes import Processes
from kit.waiting import wait
from measuring import start_node

# The brightness rises by one with every second frame, and starts again at each keyframe.
DARKEST = 50
STEP_SECONDS = 0.08
GROUP_SECONDS = 10


def pyav(url):
    with av.open(url, options={"rtsp_transport": "tcp"}) as container:
        for frame in container.decode(video=0):
            yield bytes(frame.planes[0])[0], float(container.streams.video[0].guessed_rate)


def opencv(url):
    capture = cv2.VideoCapture(url)
    while (image := capture.read()[1]) is not None:
        yield 16 + int(image[0, 0, 1]) * 219 / 255, capture.get(cv2.CAP_PROP_FPS)


def player(command):
    """The filter `showinfo` sees a frame up to three frames before it is shown."""
    environment = os.environ | {"SDL_VIDEODRIVER": "dummy", "SDL_AUDIODRIVER": "dummy"}
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=environment
    ) as process:
        try:
            for line in process.stdout:
                if found := re.search(r"mean:\[(\d+)", line):
                    yield int(found[1]) - 1.5, None
        finally:
            process.kill()


def ffplay(url):
    return player(["ffplay", "-nostats", "-vf", "showinfo", url])


def ffplay_short_probe(url):
    return player(["ffplay", "-nostats", "-analyzeduration", "100000", "-vf", "showinfo", url])


def mpv_short_probe(url):
    return mpv(url, "--demuxer-lavf-analyzeduration=0.1")


def mpv(url, *options):
    return player(["mpv", "--no-config", "--vo=null", "--vf=lavfi=showinfo", "--msg-level=ffmpeg=v", *options, url])


class LiveEdge:
    def __init__(self, url):
        self.brightness = 0
        threading.Thread(target=self._follow, args=(url,), daemon=True).start()

    def _follow(self, url):
        for brightness, _ in pyav(url):
            self.brightness = brightness

    def delay(self, brightness):
        return ((self.brightness - brightness) * STEP_SECONDS + 0.5) % GROUP_SECONDS - 0.5


def measure(client, url, live, age):
    wait("the time to join", lambda: 0 <= live.delay(DARKEST) - age < 0.3, interval=0.02)
    first = None
    delays = []
    with closing(client(url)) as frames:
        for brightness, rate in frames:
            first = first or time.monotonic()
            if time.monotonic() - first > 2:
                delays.append(live.delay(brightness))
            if time.monotonic() - first > 4:
                return f"{max(delays):.2f} s" + (f" at {rate:.5g} fps" if rate else "")
    return "no video"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("weft", type=os.path.abspath)
    weft = parser.parse_args().weft
    with Processes(quiet=True) as processes, ThreadPoolExecutor(3) as pool:
        node = start_node(processes, [weft], ["api", "rtmp", "hls"])
        source = f"nullsrc=s=64x64:r=25,geq=lum='{DARKEST}+floor(mod(N,250)/2)':cb=128:cr=128"
        encode = "-c:v libx264 -preset ultrafast -tune zerolatency -qp 1 -g 250 -f rtsp -rtsp_transport tcp"
        processes.start("ffmpeg", "-re", "-f", "lavfi", "-i", source, *encode.split(), node.url("rtsp", "/cam"))
        node.wait_online("cam")
        live = LiveEdge(node.url("rtsp", "/cam?start=whole"))
        for url in (node.url("rtsp", "/cam"), node.url("rtmp", "/cam"), node.url("hls", "/cam/stream.ts")):
            for client in (opencv, pyav, ffplay, mpv, ffplay_short_probe, mpv_short_probe):
                joins = [pool.submit(measure, client, url, live, age) for age in (1.5, 4, 8)]
                print(url.partition(":")[0], client.__name__, *(join.result() for join in joins), sep=" | ", flush=True)


if __name__ == "__main__":
    main()
