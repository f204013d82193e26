"""A minimal RTSP client and camera. Media is interleaved in the connection, and the caller writes its packets."""

import contextlib
import socket
from collections.abc import Callable, Sequence
from typing import BinaryIO, Self

INTERLEAVED = "Transport: RTP/AVP/TCP;unicast;interleaved="
ONE_AUDIO_TRACK = "v=0\r\no=- 0 0 IN IP4 127.0.0.1\r\ns=x\r\nt=0 0\r\nm=audio 0 RTP/AVP 0\r\na=control:trackID=0\r\n"


class RtspClient:
    """A connection for a single path. `headers` go into every request."""

    def __init__(self, address: str, path: str, *headers: str, source: str = "127.0.0.1") -> None:
        host, port = address.split(":")
        self.url = f"rtsp://{address}/{path}"
        self.socket = socket.create_connection((host, int(port)), 10, (source, 0))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._incoming = self.socket.makefile("rb")
        self._headers = headers
        self._session: list[str] = []
        self._sequence = 0
        self._body = b""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._incoming.close()
        self.socket.close()

    def send(self, method: str, *headers: str, control: str = "", body: str = "") -> None:
        self._sequence += 1
        line = f"{method} {self.url}{control and '/'}{control} RTSP/1.0"
        self.socket.sendall(_message([line, f"CSeq: {self._sequence}", *self._headers, *self._session, *headers], body))

    def ask(self, method: str, *headers: str, control: str = "", body: str = "") -> int:
        """Sends a request and returns the status of the response."""
        self.send(method, *headers, control=control, body=body)
        line, response, self._body = _read_message(self._incoming)
        if "session" in response:
            self._session = ["Session: " + response["session"].partition(";")[0]]
        return int(line.split()[1])

    def publish(self, description: str = ONE_AUDIO_TRACK) -> None:
        """Starts to publish. Each track gets the next two channels."""
        self._require("ANNOUNCE", "Content-Type: application/sdp", body=description)
        controls = [line.partition(":")[2] for line in description.splitlines() if line.startswith("a=control:track")]
        for index, control in enumerate(controls):
            self._require("SETUP", f"{INTERLEAVED}{2 * index}-{2 * index + 1};mode=record", control=control)
        self._require("RECORD")

    def play(self) -> None:
        """Starts to read the first track."""
        self.describe()
        self.play_tracks(["trackID=0"])

    def describe(self) -> str:
        """Returns the SDP."""
        self._require("DESCRIBE")
        return self._body.decode()

    def play_tracks(self, controls: Sequence[str]) -> None:
        """Starts to read. Each track gets the next two channels."""
        for index, control in enumerate(controls):
            self._require("SETUP", f"{INTERLEAVED}{2 * index}-{2 * index + 1}", control=control)
        self._require("PLAY")

    def read_packet(self) -> tuple[int, bytes]:
        """Returns the channel and the content of the next interleaved packet."""
        head = self._incoming.read(4)
        return head[1], self._incoming.read(int.from_bytes(head[2:], "big"))

    def _require(self, method: str, *headers: str, control: str = "", body: str = "") -> None:
        status = self.ask(method, *headers, control=control, body=body)
        assert status == 200, f"{method} {self.url}: {status}"


def serve(connection: socket.socket, description: str, on_play: Callable[[], None]) -> None:
    """Responds as a camera until the client disconnects."""
    with connection, connection.makefile("rb") as incoming, contextlib.suppress(OSError):
        while True:
            line, request, _ = _read_message(incoming)
            method, url, _ = line.split()
            headers = {
                "OPTIONS": ["Public: DESCRIBE, SETUP, PLAY, TEARDOWN"],
                "DESCRIBE": ["Content-Type: application/sdp", f"Content-Base: {url}/"],
                "SETUP": ["Session: 1", f"Transport: {request.get('transport')}"],
            }.get(method, ["Session: 1"])
            body = description if method == "DESCRIBE" else ""
            connection.sendall(_message(["RTSP/1.0 200 OK", f"CSeq: {request['cseq']}", *headers], body))
            if method == "PLAY":
                on_play()


def _message(lines: list[str], body: str) -> bytes:
    return "\r\n".join([*lines, f"Content-Length: {len(body)}", "", body]).encode()


def _read_message(incoming: BinaryIO) -> tuple[str, dict[str, str], bytes]:
    """Returns the first line, the headers by lower-case name, and the body. Skips any interleaved packets."""
    while (first := incoming.read(1)) == b"$":
        incoming.read(int.from_bytes(incoming.read(3)[1:], "big"))
    if not first:
        raise ConnectionError("the node closed the connection")
    line = (first + incoming.readline()).decode()
    headers = {}
    while header := incoming.readline().decode().strip():
        name, _, value = header.partition(":")
        headers[name.lower()] = value.strip()
    return line, headers, incoming.read(int(headers.get("content-length", 0)))
