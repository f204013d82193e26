"""A server under measurement, and the CPU time of what it does."""

import re
import resource
import socket
import statistics
import threading
import time
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path

from kit import api, commands
from kit.node import DEFAULT_SERVERS, Endpoints, Node
from kit.waiting import wait

# Precedes the name of a case, for the cost of its plain baseline.
BASELINE = "baseline of "

ADMIN = {
    "user": "admin",
    "pass": "secret",
    "permissions": [{"action": action} for action in ("api", "metrics", "publish", "read", "playback")],
}

# A server has finished when it takes less than a tenth of a core for this long. MediaMTX answers a change early.
QUIET_SECONDS = 0.05


class Server(Node):
    """Weft or MediaMTX, with all listeners that the cases use."""

    login = "admin:secret"
    # The program `weft-chaos`.
    generator = None

    def __init__(self, processes, program):
        self.is_weft = program.name.startswith("weft")
        ports = {name: next(processes.ports) for name in ("metrics", "playback", *DEFAULT_SERVERS)}
        settings = Endpoints(ports).settings("127.0.0.1") | dict.fromkeys(["api", "metrics", "playback"], True)
        settings |= {"logLevel": "error", "moq": False, "rtspTransports": ["tcp"], "authInternalUsers": [ADMIN]}
        settings["webrtcLocalUDPAddress"] = processes.free_address()
        super().__init__(processes, [program], ports, settings | ({"dataDir": "data"} if self.is_weft else {}))

    def launch(self, settles=True, **settings):
        """Starts the server, and returns the cost of that. One that has media to pull never `settles`."""
        self.configure(**settings)
        self.start()
        wait("the API", lambda: self.process.poll() or self.get("api", "/v3/info"), seconds=300, interval=0.05)
        assert self.process.returncode is None, self.log()
        return self.settled_cpu() if settles else self.cpu()

    def rtsp_url(self, rest):
        return f"rtsp://{self.login}@{self.address('rtsp')}/{rest}"

    def wait_readers(self, path, count):
        wait(f"the readers of {path}", lambda: len(self.poll(f"/v3/paths/get/{path}").get("readers", [])) >= count)

    def share_of_core(self, seconds=4):
        """In percent, after a moment for new clients to settle."""
        time.sleep(1.5)
        before = self.cpu()
        time.sleep(seconds)
        return (self.cpu() - before) / seconds / 10

    def context_switches(self):
        files = Path(f"/proc/{self.process.pid}").glob("task/*/status")
        return sum(int(re.search(r"^voluntary_ctxt_switches:\s*(\d+)", file.read_text(), re.M)[1]) for file in files)

    def cpu(self):
        # The id of another process's CPU clock, as clock_getcpuclockid(3) makes it.
        return time.clock_gettime(~self.process.pid << 3 | 2) * 1000

    def settled_cpu(self):
        while True:
            before = self.cpu()
            time.sleep(QUIET_SECONDS)
            if self.cpu() - before < QUIET_SECONDS * 100:
                return self.cpu()

    def cost(self, action, runs=5):
        """The median cost of an action, which gets the number of its run. One that takes seconds runs once."""
        costs = []
        for run in range(runs):
            before = self.settled_cpu()
            action(run)
            costs.append(self.settled_cpu() - before)
            if costs[0] > 2000:
                break
        return statistics.median(costs)

    def fetch(self, listener, rest, body=None):
        response = api.request(self.url(listener, rest), self.login, body, timeout=300)
        assert 200 <= response.status < 300, f"{rest}: {response.status} {response.body[:200]!r}"
        return response.body

    def raw_get(self, listener, rest, authorization, **headers):
        """Returns the status, the headers and the body as it was sent."""
        with closing(HTTPConnection(self.address(listener))) as connection:
            connection.request("GET", rest, headers={"Authorization": authorization} | headers)
            response = connection.getresponse()
            return response.status, response.headers, response.read()

    @contextmanager
    def reading(self, listener, rest, count, *headers):
        """Has this many clients read an endless response."""
        lines = [f"GET {rest} HTTP/1.1", f"Host: {self.address(listener)}", f"Authorization: {api.basic(self.login)}"]
        clients = [socket.create_connection(("127.0.0.1", self.ports[listener])) for _ in range(count)]
        for client in clients:
            client.sendall("\r\n".join([*lines, *headers, "", ""]).encode())
            status = client.recv(12)
            assert status.endswith((b"200", b"101")), status
            threading.Thread(target=discard, args=(client,), daemon=True).start()
        yield
        for client in clients:
            with suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

    def request_cost(self, listener, rest, runs=5, batch=1):
        """A `batch` keeps the idle server's own work out of the figure for a cheap request."""
        return self.cost(lambda _: [len(self.fetch(listener, rest)) for _ in range(batch)], runs) / batch

    def plain_request_cost(self):
        """The cost of the API's cheapest request."""
        return self.request_cost("api", "/v3/info", batch=50)

    def command_cost(self, *words):
        """The cost of a command of the CLI, in its own process and in the server."""
        own = []
        command = [*self.program, *words, "--api", self.url("api"), "--user", self.login]
        served = self.cost(lambda _: own.append(program_cost(*command)), runs=1)
        return served + own[0]


def discard(client):
    with client, suppress(OSError):
        while client.recv(1 << 16):
            pass


def program_cost(*command):
    """The CPU time of a command in milliseconds."""
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    commands.run(*command)
    return (sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before) * 1000
