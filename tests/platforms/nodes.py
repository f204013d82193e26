"""Nodes, and the clients that publish to and read from them."""

import json
import re
import signal
import subprocess
import urllib.request
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from hosts import Host
from support import ROOT, Word, run, wait

FFMPEG = ["ffmpeg", "-nostdin", "-v", "error"]
TEST_STREAM = ["-re", "-f", "lavfi", "-i", "testsrc2=size=160x120:rate=15", "-f", "lavfi", "-i", "sine", "-c:a", "aac"]
TEST_STREAM += ["-c:v", "libx264", "-preset", "ultrafast", "-tune", "zerolatency", "-pix_fmt", "yuv420p", "-g", "15"]
WEBRTC_CLIENT = [ROOT / "tests/.venv/bin/python", ROOT / "tests/kit/clients/rtc.py"]
# The last three digits of each port.
PORTS = {"rtsp": 554, "rtsps": 322, "rtp": 0, "rtcp": 1, "srtp": 4, "srtcp": 5, "rtmp": 935, "hls": 888, "webrtc": 889}
PORTS |= {"webrtcLocalUDP": 189, "srt": 890, "playback": 996, "api": 997, "metrics": 998}


class Processes(ExitStack):
    """Kills its processes on exit. Shows their output, which must not contain a panic."""

    def __init__(self, folder: Path):
        super().__init__()
        self.folder, self.count = folder, 0

    def start(self, *command: Word, cwd: Path | None = None) -> tuple[subprocess.Popen[bytes], Path]:
        self.count += 1
        with open(log := self.folder / f"{self.count}.log", "wb") as out:
            process = subprocess.Popen(command, cwd=cwd, stdin=subprocess.DEVNULL, stdout=out, stderr=out)

        @self.callback
        def stop() -> None:
            process.kill()
            process.wait()
            print(f"--- {command[-1]}\n{(text := log.read_text(errors='replace'))[-2500:]}")
            assert "panicked" not in text

        return process, log


@dataclass
class Ports:
    """A node's ports, from `base` to `base + 999`."""

    base: int

    def settings(self, host: str = "") -> dict[str, Any]:
        return {f"{name}Address": f"{host}:{self.base + port}" for name, port in PORTS.items()}

    def url(self, protocol: str, rest: str) -> str:
        scheme = protocol if protocol in ("rtsp", "rtsps", "rtmp", "srt") else "http"
        return f"{scheme}://127.0.0.1:{self.base + PORTS[protocol]}{rest}"

    def get(self, protocol: str, rest: str) -> bytes | None:
        try:
            with urllib.request.urlopen(self.url(protocol, rest), timeout=10) as response:
                return bytes(response.read())
        except OSError:
            return None

    def api(self, route: str) -> Any:
        return json.loads(self.get("api", route) or "{}")

    def wait_ready(self) -> None:
        wait(f"port {self.base} to be ready", lambda: self.get("api", "/ready"))

    def owner(self, path: str) -> str | None:
        node: str | None = self.api(f"/v3/paths/get/{path}").get("node")
        return node

    def move(self, tool: Host, path: str, node: str) -> None:
        """Makes a node pull a source. It may have been placed there already."""
        self.wait_online(path)
        if self.owner(path) != node:
            run(*tool.command("cluster", "move", path, node, "--api", self.url("api", "")))
        wait("the move", lambda: self.owner(path) == node)

    def wait_online(self, path: str) -> None:
        wait(f"{path} at port {self.base}", lambda: self.api(f"/v3/paths/get/{path}").get("ready"))


class Node(Ports):
    def __init__(self, host: Host, processes: Processes, base: int, **settings: Any):
        super().__init__(base)
        self.host, self.processes, self.folder = host, processes, processes.folder / str(base)
        self.folder.mkdir()
        self.config = self.settings(host.listen_host) | {"workers": 2, "paths": {"all_others": {}}} | settings
        self.configure()

    def configure(self, **changes: Any) -> None:
        """Saves the file as an editor on Windows would."""
        self.config |= changes
        (self.folder / "weft.yml").write_text(json.dumps(self.config, indent=1), "utf-8-sig", newline="\r\n")

    def start(self) -> "Node":
        command = self.host.command(self.host.name(self.folder / "weft.yml"))
        self.process, self.log_file = self.processes.start(*command, cwd=self.folder)
        return self

    def log(self) -> str:
        return self.log_file.read_text()

    def stop(self) -> None:
        """Wine turns SIGINT into Ctrl-C."""
        self.process.send_signal(signal.SIGINT)
        assert self.process.wait(30) == 0
        assert " INF stopped node=" in self.log()


def publish(processes: Processes, node: Ports, path: str, protocol: str = "rtsp/tcp") -> subprocess.Popen[bytes]:
    name, _, transport = protocol.partition("/")
    output = {
        "rtmp": ["-f", "flv", node.url("rtmp", f"/{path}")],
        "srt": ["-f", "mpegts", node.url("srt", f"?streamid=publish:{path}")],
    }.get(name) or ["-f", "rtsp", "-rtsp_transport", transport, node.url(name, f"/{path}")]
    whip: list[Word] = [*WEBRTC_CLIENT, "publish", "--video=h264", node.url("webrtc", f"/{path}/whip")]
    process, _ = processes.start(*(whip if name == "webrtc" else [*FFMPEG, *TEST_STREAM, *output]))
    node.wait_online(path)
    return process


def decoded_frames(*source: Word, limit: int = 30) -> int:
    """Decodes up to `limit` video frames, and fails on a damaged one."""
    output = ["-map", "0:v", "-frames:v", str(limit), "-fps_mode", "passthrough", "-f", "framecrc", "-"]
    lines = run(*FFMPEG, "-xerror", "-analyzeduration", "500000", *source, *output, timeout=60).splitlines()
    return sum(not line.startswith("#") for line in lines)


def read(processes: Processes, node: Ports, path: str, protocol: str = "rtsp/tcp") -> None:
    name, _, transport = protocol.partition("/")
    if name == "webrtc":
        reader, log = processes.start(*WEBRTC_CLIENT, "read", node.url("webrtc", f"/{path}/whep"))
        wait("30 frames over WebRTC", lambda: re.search(r'"frames": ([3-9]\d|\d{3})', log.read_text()))
        reader.terminate()
        return
    rest = {"srt": f"?streamid=read:{path}", "hls": f"/{path}/index.m3u8"}.get(name, f"/{path}")
    assert decoded_frames(*(["-rtsp_transport", transport] if transport else []), "-i", node.url(name, rest)) == 30
