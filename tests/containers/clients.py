"""Publishers, viewers and API clients on the host."""

import subprocess
import threading
from typing import Any

import kit.api
from project import wait

FFMPEG = ["ffmpeg", "-nostdin", "-v", "error"]
FRAME_RATE = 25


def request(port: int, path: str, login: str = "") -> kit.api.Response:
    return kit.api.request(f"http://127.0.0.1:{port}{path}", login)


def api(port: int, path: str, login: str = "", body: object = None) -> Any:
    return kit.api.call(f"http://127.0.0.1:{port}{path}", login, body)


def publisher(url: str, seconds: float) -> list[str]:
    source = f"-re -f lavfi -i testsrc2=size=160x90 -t {seconds} -c:v libx264 -tune zerolatency -g {FRAME_RATE}"
    output = "-f flv" if url.startswith("rtmp") else "-f rtsp -rtsp_transport tcp"
    return [*FFMPEG, *source.split(), *output.split(), url]


def can_publish(url: str) -> bool:
    return subprocess.run(publisher(url, 0.5), timeout=60).returncode == 0


def can_play(url: str) -> bool:
    transport = ["-rtsp_transport", "tcp"] if url.startswith("rtsp") else []
    command = [*FFMPEG, *transport, "-analyzeduration", "1M", "-i", url, "-frames:v", "1", "-f", "rawvideo", "-"]
    return bool(subprocess.run(command, stdout=subprocess.PIPE, timeout=60).stdout)


class Viewer:
    """Decodes a stream without reconnecting, and notes for each frame whether it is grey."""

    def __init__(self, url: str) -> None:
        one_pixel = ["-vf", "crop=16:16:8:160,scale=1:1", "-pix_fmt", "rgb24", "-fps_mode", "passthrough"]
        command = [*FFMPEG, "-i", url, *one_pixel, "-f", "rawvideo", "-"]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE)
        self.frames: list[bool] = []
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        assert self.process.stdout
        while pixel := self.process.stdout.read(3):
            self.frames.append(max(pixel) - min(pixel) < 16)

    def wait_for_video(self, *, grey: bool) -> None:
        start = len(self.frames)

        def has_played() -> bool:
            assert self.process.poll() is None, "the viewer was disconnected"
            return self.frames[start:].count(grey) >= 2 * FRAME_RATE

        wait(f"two seconds of video with grey={grey}", has_played)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
