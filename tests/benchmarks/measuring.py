"""Helpers shared by the benchmark scripts: processes, ports, waiting, and a minimal RTSP client."""

import re
import resource
import socket
import subprocess
import tempfile
import time
from pathlib import Path


def start(stack, command, **options):
    """Starts a process that is killed when `stack` exits."""
    process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL, **options))
    stack.callback(process.kill)
    return process


def start_node(stack, command, keys, **options):
    """Starts a node that serves only RTSP over TCP, and returns it with its address."""
    folder, rtsp = Path(stack.enter_context(tempfile.TemporaryDirectory())), free_address()
    (folder / "weft.yml").write_text(
        "dataDir: data\nlogLevel: error\napi: no\nrtmp: no\nhls: no\nwebrtc: no\nsrt: no\nrtspTransports: [tcp]\n"
        f"rtspAddress: {rtsp}\n{keys}"
    )
    node = start(stack, [*command, "weft.yml"], cwd=folder, **options)
    wait_until(lambda: is_listening(rtsp))
    return node, rtsp


def allow_descriptors():
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def cpu_seconds(process):
    """Returns CPU time by thread id, because threads of the blocking pool come and go."""
    files = Path(f"/proc/{process.pid}").glob("task/*/schedstat")
    return {int(file.parent.name): int(file.read_text().split()[0]) / 1e9 for file in files}


GIVEN_PORTS = set()


def free_address():
    """Returns a new address each time, even if the system offers a port again before a server has bound it."""
    while True:
        with socket.create_server(("127.0.0.1", 0)) as listener:
            port = listener.getsockname()[1]
        if port not in GIVEN_PORTS:
            GIVEN_PORTS.add(port)
            return f"127.0.0.1:{port}"


def is_listening(address):
    host, port = address.split(":")
    with socket.socket() as client:
        return client.connect_ex((host, int(port))) == 0


def wait_until(condition):
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline, "a server or its load did not start"
        time.sleep(0.05)


def quantiles(seconds):
    ms = sorted(value * 1000 for value in seconds)
    return f"p50 {ms[len(ms) // 2]:.2f}, p99 {ms[len(ms) * 99 // 100]:.2f}, longest {ms[-1]:.2f} ms of {len(ms)}"


class RtspClient:
    """An RTSP connection for a single path."""

    INTERLEAVED = "Transport: RTP/AVP/TCP;unicast;interleaved=0-1"
    SDP = "v=0\r\no=- 0 0 IN IP4 127.0.0.1\r\ns=x\r\nt=0 0\r\nm=audio 0 RTP/AVP 0\r\na=control:trackID=0\r\n"

    def __init__(self, address, path, source="127.0.0.1", headers=""):
        host, port = address.split(":")
        self.url, self.headers = f"rtsp://{address}/{path}", headers
        self.socket = socket.create_connection((host, int(port)), 10, (source, 0))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def send(self, method, headers="", body="", track=""):
        head = f"{method} {self.url}{track} RTSP/1.0\r\nCSeq: 1\r\n{self.headers}{headers}"
        self.socket.sendall(f"{head}Content-Length: {len(body)}\r\n\r\n{body}".encode())

    def ask(self, method, **request):
        """Sends a request and returns the response status."""
        self.send(method, **request)
        answer = self.socket.recv(9000).decode()
        if session := re.search(r"Session: [^;\r]+", answer):
            self.headers += "" if "Session" in self.headers else f"{session[0]}\r\n"
        return int(answer.split()[1])

    def publish(self):
        """Publishes a track without sending media."""
        assert self.ask("ANNOUNCE", headers="Content-Type: application/sdp\r\n", body=self.SDP) == 200
        assert self.ask("SETUP", headers=f"{self.INTERLEAVED};mode=record\r\n", track="/trackID=0") == 200
        assert self.ask("RECORD") == 200

    def play(self):
        assert self.ask("DESCRIBE") == 200
        assert self.ask("SETUP", headers=f"{self.INTERLEAVED}\r\n", track="/trackID=0") == 200
        assert self.ask("PLAY") == 200
