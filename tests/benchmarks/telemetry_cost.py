"""Measures the CPU cost of metrics and traces: tests/benchmarks/run telemetry_cost WEFT WEFT_CHAOS [CYCLES]

Two servers share one core and carry the same load at the same time, so a change in the machine's speed hits both. A
cycle has three rounds: telemetry on in the first server, in the second, and in neither, which shows the method's own
error.
"""

import contextlib
import http.client
import http.server
import os
import statistics
import sys
import threading
import time
from pathlib import Path

from kit.processes import Processes
from kit.waiting import wait
from measuring import cpu_seconds, start_node

WEFT, CHAOS = (Path(name).resolve() for name in sys.argv[1:3])
CYCLES = int(sys.argv[3]) if len(sys.argv) > 3 else 20
READERS, SECONDS = 200, 6
SERVER_CORE, *CLIENT_CORES = sorted(os.sched_getaffinity(0))


class Collector(http.server.BaseHTTPRequestHandler):
    received = 0

    def do_POST(self):
        Collector.received += len(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


class LoadedServer:
    """A node and its load generator, both killed when `processes` exits."""

    def __init__(self, processes, is_on, collector):
        self.is_on = is_on
        traces = {"OTEL_EXPORTER_OTLP_ENDPOINT": collector} if is_on else {}
        program = ["taskset", "-c", str(SERVER_CORE), WEFT]
        node = start_node(processes, program, ["metrics"], env=traces, metrics=bool(is_on), capacityReaders=2 * READERS)
        self.node = node.process
        # Reuse one connection for all scrapes, as Prometheus does.
        self.scraper = processes.enter_context(contextlib.closing(http.client.HTTPConnection(node.address("metrics"))))
        load = f"load -q --publish {node.url('rtsp', '/load')} --readers {READERS} --join-rate 500/s --duration 5m"
        self.load = processes.start(CHAOS, *load.split())

    def has_readers(self):
        return self.load.poll() is None and len(os.listdir(f"/proc/{self.node.pid}/fd")) > READERS

    def scrape(self):
        self.scraper.request("GET", "/metrics")
        assert b"rtsp_sessions{" in self.scraper.getresponse().read()


def measure(switches, collector):
    """Returns each server's CPU usage in percent of a core."""
    with Processes(quiet=True) as processes:
        servers = [LoadedServer(processes, is_on, collector) for is_on in switches]
        wait("the readers", lambda: all(server.has_readers() for server in servers))
        time.sleep(1)
        began, before = time.monotonic(), [cpu_seconds(server.node) for server in servers]
        for second in range(1, SECONDS + 1):
            for server in servers:
                if server.is_on:
                    server.scrape()
            time.sleep(max(0, began + second - time.monotonic()))
        after = [cpu_seconds(server.node) for server in servers]
        assert all(server.has_readers() for server in servers)
        used = [sum(new[tid] - old.get(tid, 0) for tid in new) for old, new in zip(before, after, strict=True)]
        return [seconds * 100 / SECONDS for seconds in used]


def main():
    os.sched_setaffinity(0, CLIENT_CORES)
    collector = http.server.HTTPServer(("127.0.0.1", 0), Collector)
    threading.Thread(target=collector.serve_forever, daemon=True).start()
    cost, control = [], []
    for cycle in range(CYCLES):
        for switches, tested, ratios in [((1, 0), 0, cost), ((0, 1), 1, cost), ((0, 0), cycle % 2, control)]:
            cpu = measure(switches, f"http://127.0.0.1:{collector.server_port}")
            ratios.append((cpu[tested] / cpu[1 - tested] - 1) * 100)
            print(f"on: {switches}, % of a core: {cpu[0]:.2f} {cpu[1]:.2f}, {ratios[-1]:+.2f} %", flush=True)
    assert Collector.received, "no spans were exported"
    for name, ratios in [("on against off", cost), ("off against off", control)]:
        error = 2 * statistics.stdev(ratios) / len(ratios) ** 0.5
        print(f"{name}: {statistics.mean(ratios):+.2f} ± {error:.2f} % (two standard errors, {len(ratios)} rounds)")


if __name__ == "__main__":
    main()
