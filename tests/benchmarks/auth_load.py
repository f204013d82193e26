"""Measures a node with a hanging auth endpoint and with wrong passwords: tests/benchmarks/run auth_load WEFT

Each request is an RTSP `DESCRIBE` on a new connection, from an address in 127.0.0.0/8.
"""

import http.server
import re
import sys
import threading
import time
from pathlib import Path

from kit import api
from kit.processes import Processes
from kit.rtsp import RtspClient
from measuring import allow_descriptors, quantiles, start_node

WEFT = Path(sys.argv[1]).resolve()
USERS = [{"user": "ann", "pass": "right", "permissions": [{"action": "publish"}, {"action": "read"}]}]


class Endpoint(http.server.BaseHTTPRequestHandler):
    """Accepts every request until `hangs` is set."""

    hangs = False

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        if Endpoint.hangs:
            threading.Event().wait()
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def connect(rtsp, number, login, path="cam"):
    """Connects from the loopback address with this number."""
    source = f"127.{1 + (number >> 16)}.{number >> 8 & 255}.{number & 255}"
    return RtspClient(rtsp, path, f"Authorization: {api.basic(login)}", source=source)


def describe(*client):
    with connect(*client) as connection:
        return connection.ask("DESCRIBE")


def time_served(*client):
    began = time.perf_counter()
    assert describe(*client) == 200
    return time.perf_counter() - began


def paced(per_second, seconds):
    began = time.monotonic()
    for turn in range(per_second * seconds):
        time.sleep(max(0, began + turn / per_second - time.monotonic()))
        yield turn
    print(f"  {per_second * seconds} turns in {time.monotonic() - began:.1f} s")


def endpoint_hangs(processes):
    endpoint = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Endpoint)
    threading.Thread(target=endpoint.serve_forever, daemon=True).start()
    keys = {"authMethod": "http", "authHTTPAddress": f"http://127.0.0.1:{endpoint.server_port}/"}
    rtsp = start_node(processes, [WEFT], readTimeout="1m", authHTTPCacheDuration="30s", **keys).address("rtsp")
    processes.enter_context(connect(rtsp, 0, "ann:right")).publish()
    for known in range(500):
        time_served(rtsp, known, "ann:right")
    Endpoint.hangs, times = True, []
    for turn in paced(1000, 10):
        times.append(time_served(rtsp, turn % 500, "ann:right"))
        if turn % 20 == 0:
            processes.enter_context(connect(rtsp, 1000 + turn, "bob:new")).send("DESCRIBE")
    print(f"  known clients, all served: {quantiles(times)}")


def one_address_guesses(processes):
    rtsp = start_node(processes, [WEFT], readTimeout="1m", authInternalUsers=USERS).address("rtsp")
    processes.enter_context(connect(rtsp, 0, "ann:right")).publish()
    before, during, checked = [time_served(rtsp, 1, "ann:right") for _ in paced(100, 10)], [], 0
    for turn in paced(100, 30):
        checked += describe(rtsp, 2, f"ann:guess{turn}") == 401
        during.append(time_served(rtsp, 1, "ann:right"))
    print(f"  {checked} guesses were checked; the user before: {quantiles(before)}; meanwhile: {quantiles(during)}")


def strangers_fail(processes):
    node = start_node(processes, [WEFT], authInternalUsers=USERS)
    for turn in range(180_001):
        if turn % 30_000 == 0:
            resident = re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[1]
            print(f"  after {turn}: {int(resident) / 1000:.1f} MB")
        assert describe(node.address("rtsp"), turn, f"user{turn}:wrong", f"path{turn}") in (401, 503)


if __name__ == "__main__":
    allow_descriptors()
    for scenario in (endpoint_hangs, one_address_guesses, strangers_fail):
        print(scenario.__name__.replace("_", " "))
        with Processes(quiet=True) as processes:
            scenario(processes)
