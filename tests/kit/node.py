"""Configures, starts and queries a node."""

import json
import socket
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Self

from kit import api
from kit.commands import Word
from kit.processes import Processes
from kit.waiting import wait

# The servers that are on by default.
DEFAULT_SERVERS = ("api", "rtsp", "rtmp", "hls", "webrtc", "srt")


class Endpoints:
    """The listeners of a running node. Each is named as in its key: `rtsp` for `rtspAddress`."""

    # `USER:PASSWORD` for HTTP requests.
    login = ""

    def __init__(self, ports: Mapping[str, int]) -> None:
        self.ports = ports

    def settings(self, host: str = "") -> dict[str, Any]:
        """The keys that make a node listen on these ports, and on no others."""
        addresses = {f"{listener}Address": f"{host}:{port}" for listener, port in self.ports.items()}
        return addresses | {server: False for server in DEFAULT_SERVERS if server not in self.ports}

    def address(self, listener: str) -> str:
        return f"127.0.0.1:{self.ports[listener]}"

    def url(self, listener: str, rest: str = "") -> str:
        scheme = listener if listener in ("rtsp", "rtsps", "rtmp", "srt") else "http"
        return f"{scheme}://{self.address(listener)}{rest}"

    def get(self, listener: str, rest: str) -> bytes | None:
        """Returns the body of a successful response."""
        response = api.request(self.url(listener, rest), self.login, timeout=10)
        return response.body if response.status == 200 else None

    def poll(self, route: str) -> Any:
        """Returns the API's response, or an empty object after any error."""
        return api.poll(self.url("api", route), self.login, timeout=10)

    def call(self, method: str, route: str, body: object = None) -> Any:
        """Returns the API's response to a request that must succeed."""
        return api.call(self.url("api", route), self.login, body, method)

    def is_listening(self, listener: str) -> bool:
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", self.ports[listener])) == 0

    def wait_ready(self) -> None:
        wait(f"{self.url('api')} to be ready", lambda: self.get("api", "/ready"))

    def wait_online(self, path: str) -> None:
        wait(f"{path} at {self.url('api')}", lambda: self.poll(f"/v3/paths/get/{path}").get("ready"))


class Node(Endpoints):
    """A node with a folder of its own. `program` is the command without arguments."""

    def __init__(
        self, processes: Processes, program: Sequence[Word], ports: Mapping[str, int], settings: Mapping[str, Any]
    ) -> None:
        super().__init__(ports)
        self.processes = processes
        self.program = program
        self.folder = processes.folder / str(min(ports.values()))
        self.folder.mkdir()
        self.config: dict[str, Any] = {}
        self.configure(**settings)

    @classmethod
    def on_free_ports(
        cls, processes: Processes, program: Sequence[Word], listeners: Iterable[str], **settings: Any
    ) -> Self:
        """A node that has only these listeners, on loopback."""
        ports = {listener: next(processes.ports) for listener in listeners}
        return cls(processes, program, ports, Endpoints(ports).settings("127.0.0.1") | {"dataDir": "data"} | settings)

    def configure(self, **changes: Any) -> None:
        self.config |= changes
        self.save(self.folder / "weft.yml", json.dumps(self.config, indent=1))

    def save(self, file: Path, text: str) -> None:
        file.write_text(text)

    def command(self) -> list[Word]:
        return [*self.program, "weft.yml"]

    def start(self, **options: Any) -> Self:
        """Starts the node without waiting for it. The options are those of `subprocess.Popen`."""
        self.process = self.processes.start(*self.command(), cwd=self.folder, **options)
        return self

    def log(self) -> str:
        """The output since the last start."""
        return self.process.log()
