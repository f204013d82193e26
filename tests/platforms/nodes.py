"""Nodes, and the clients that publish to and read from them."""

import re
import signal
from pathlib import Path
from typing import Any

import kit.node
from hosts import Host
from kit import ROOT
from kit.commands import Word, run
from kit.node import Endpoints
from kit.processes import Process, Processes
from kit.waiting import wait

FFMPEG = ["ffmpeg", "-nostdin", "-v", "error"]
TEST_STREAM = ["-re", "-f", "lavfi", "-i", "testsrc2=size=160x120:rate=15", "-f", "lavfi", "-i", "sine", "-c:a", "aac"]
TEST_STREAM += ["-c:v", "libx264", "-preset", "ultrafast", "-tune", "zerolatency", "-pix_fmt", "yuv420p", "-g", "15"]
WEBRTC_CLIENT = [ROOT / "tests/.venv/bin/python", ROOT / "tests/kit/clients/rtc.py"]
# The last three digits of each port.
PORTS = {"rtsp": 554, "rtsps": 322, "rtp": 0, "rtcp": 1, "srtp": 4, "srtcp": 5, "rtmp": 935, "hls": 888, "webrtc": 889}
PORTS |= {"webrtcLocalUDP": 189, "srt": 890, "playback": 996, "api": 997, "metrics": 998}


class Ports(Endpoints):
    """A node's ports, from `base` to `base + 999`."""

    def __init__(self, base: int):
        super().__init__({listener: base + port for listener, port in PORTS.items()})


class Node(kit.node.Node):
    """A node that runs on one of the systems."""

    def __init__(self, host: Host, processes: Processes, base: int, **settings: Any):
        self.host = host
        ports = Ports(base)
        defaults = ports.settings(host.listen_host) | {"workers": 2, "paths": {"all_others": {}}}
        super().__init__(processes, host.command(), ports.ports, defaults | settings)

    def save(self, file: Path, text: str) -> None:
        """Saves the file as an editor on Windows would."""
        file.write_text(text, "utf-8-sig", newline="\r\n")

    def command(self) -> list[Word]:
        return [*self.program, self.host.name(self.folder / "weft.yml")]

    def stop(self) -> None:
        """Wine turns SIGINT into Ctrl-C."""
        self.process.send_signal(signal.SIGINT)
        assert self.process.wait(30) == 0
        assert " INF stopped node=" in self.log()


def owner_of(node: Endpoints, path: str) -> str | None:
    name: str | None = node.poll(f"/v3/paths/get/{path}").get("node")
    return name


def move(node: Endpoints, tool: Host, path: str, to: str) -> None:
    """Asks `node` to make the node `to` pull a source. It may have been placed there already."""
    node.wait_online(path)
    if owner_of(node, path) != to:
        run(*tool.command("cluster", "move", path, to, "--api", node.url("api")))
    wait("the move", lambda: owner_of(node, path) == to)


def publish(processes: Processes, node: Endpoints, path: str, protocol: str = "rtsp/tcp") -> Process:
    name, _, transport = protocol.partition("/")
    output = {
        "rtmp": ["-f", "flv", node.url("rtmp", f"/{path}")],
        "srt": ["-f", "mpegts", node.url("srt", f"?streamid=publish:{path}")],
    }.get(name) or ["-f", "rtsp", "-rtsp_transport", transport, node.url(name, f"/{path}")]
    whip: list[Word] = [*WEBRTC_CLIENT, "publish", "--video=h264", node.url("webrtc", f"/{path}/whip")]
    process = processes.start(*(whip if name == "webrtc" else [*FFMPEG, *TEST_STREAM, *output]))
    node.wait_online(path)
    return process


def decoded_frames(*source: Word, limit: int = 30) -> int:
    """Decodes up to `limit` video frames, and fails on a damaged one."""
    output = ["-map", "0:v", "-frames:v", str(limit), "-fps_mode", "passthrough", "-f", "framecrc", "-"]
    lines = run(*FFMPEG, "-xerror", "-analyzeduration", "500000", *source, *output, timeout=60).splitlines()
    return sum(not line.startswith("#") for line in lines)


def read(processes: Processes, node: Endpoints, path: str, protocol: str = "rtsp/tcp") -> None:
    name, _, transport = protocol.partition("/")
    if name == "webrtc":
        reader = processes.start(*WEBRTC_CLIENT, "read", node.url("webrtc", f"/{path}/whep"))
        wait("30 frames over WebRTC", lambda: re.search(r'"frames": ([3-9]\d|\d{3})', reader.log()))
        reader.terminate()
        return
    rest = {"srt": f"?streamid=read:{path}", "hls": f"/{path}/index.m3u8"}.get(name, f"/{path}")
    assert decoded_frames(*(["-rtsp_transport", transport] if transport else []), "-i", node.url(name, rest)) == 30
