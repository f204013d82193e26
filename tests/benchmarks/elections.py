"""Compares elections with etcd's, both with default timings: tests/benchmarks/run elections WEFT load|failover

`load` counts the elections of two clusters of three that run side by side on overloaded cores.
`failover` measures the time from the leader's death to the next write, while strace delays each fsync.
Needs `apt-get install etcd-server strace`.
"""

import argparse
import contextlib
import json
import os
import signal
import statistics
import subprocess
import tempfile
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from measuring import free_address, start, wait_until

NODES = range(3)
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
FAILOVER_MAX = 90


class Cluster:
    """Three nodes in a temporary folder."""

    def __init__(self, stack, program):
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.apis, self.peers = [[free_address() for _ in NODES] for _ in range(2)]
        commands = [[program, *self.arguments(node)] for node in NODES]
        self.processes = [start(stack, it, cwd=self.folder, stderr=subprocess.DEVNULL) for it in commands]
        wait_until(lambda: all(self.write(node) for node in NODES))

    def request(self, node, route, body=None):
        """Returns the response, or an empty one after any error."""
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://{self.apis[node]}{route}", data)
        try:
            with HTTP.open(request, timeout=30) as response:
                return json.load(response)
        except (OSError, ValueError):
            return {}

    def leader(self):
        while not (leaders := [node for node in NODES if self.leads(node)]):
            time.sleep(0.1)
        return leaders[0]


class Weft(Cluster):
    def arguments(self, node):
        (self.folder / "key").write_text("0123456789abcdef" * 3)
        bootstrap = {"expect": 3, "peers": self.peers, "secretFile": "key"}
        keys = dict.fromkeys(["rtsp", "rtmp", "hls", "webrtc", "srt"], False)
        keys["apiAddress"] = self.apis[node]
        keys["cluster"] = {"node": f"n{node}", "address": self.peers[node], "bootstrap": bootstrap}
        (self.folder / f"{node}.yml").write_text(json.dumps(keys))
        return ["--config", f"{node}.yml", "--data", f"data{node}"]

    def write(self, node):
        return self.request(node, f"/v3/config/paths/add/p{time.monotonic_ns()}", {})

    def leads(self, node):
        return self.request(node, "/cluster/status").get("leader") == f"n{node}"

    def term(self):
        return self.request(self.leader(), "/cluster/status")["term"]


class Etcd(Cluster):
    def arguments(self, node):
        api, peer = f"http://{self.apis[node]}", f"http://{self.peers[node]}"
        members = ",".join(f"n{it}=http://{self.peers[it]}" for it in NODES)
        return (
            f"--name n{node} --initial-cluster {members} --listen-client-urls {api} --advertise-client-urls {api} "
            f"--listen-peer-urls {peer} --initial-advertise-peer-urls {peer}"
        ).split()

    def write(self, node):
        return self.request(node, "/v3/kv/put", {"key": "aw==", "value": "dg=="})

    def leads(self, node):
        status = self.request(node, "/v3/maintenance/status", {})
        return "leader" in status and status["leader"] == status["header"]["member_id"]

    def term(self):
        return int(self.request(self.leader(), "/v3/maintenance/status", {})["raftTerm"])


def count_elections(programs, minutes, busy_loops):
    with contextlib.ExitStack() as stack:
        clusters = [kind(stack, program) for kind, program in programs.items()]
        terms = [cluster.term() for cluster in clusters]
        for _ in range(busy_loops):
            start(stack, ["sh", "-c", "while :; do :; done"])
        end = time.monotonic() + 60 * minutes
        failed = dict.fromkeys(clusters, 0)
        while time.monotonic() < end:
            for cluster in clusters:
                failed[cluster] += not cluster.write(0)
            time.sleep(1)
        print(f"load average: {os.getloadavg()[1]:.1f} on {os.cpu_count()} cores")
        for cluster, term in zip(clusters, terms, strict=True):
            print(f"{type(cluster).__name__}: {cluster.term() - term} elections, {failed[cluster]} failed writes")


def delay_fsync(stack, process, delay_ms):
    calls = "fsync,fdatasync"
    options = f"-f -qq -o /dev/null -e trace={calls} -e inject={calls}:delay_exit={delay_ms * 1000} -p {process.pid}"
    tracer = start(stack, ["strace", *options.split()], stderr=subprocess.DEVNULL)
    wait_until(lambda: f"TracerPid:\t{tracer.pid}\n" in Path(f"/proc/{process.pid}/status").read_text())


def time_failover(kind, program, delay_ms, death):
    """Returns the seconds until a write succeeds. Attempts overlap, because some go to the dead leader."""
    with contextlib.ExitStack() as stack:
        cluster = kind(stack, program)
        if delay_ms:
            for process in cluster.processes:
                delay_fsync(stack, process, delay_ms)
        wait_until(lambda: cluster.write(0))
        time.sleep(3 + 5 * delay_ms / 1000)
        leader = cluster.leader()
        written = threading.Event()
        cluster.processes[leader].send_signal(death)
        began = time.monotonic()
        while not written.wait(0.05 + delay_ms / 4000):
            if time.monotonic() - began > FAILOVER_MAX:
                return float("inf")
            threading.Thread(target=lambda: cluster.write((leader + 1) % 3) and written.set(), daemon=True).start()
        return time.monotonic() - began


def compare_failovers(programs, rounds):
    for death in signal.SIGKILL, signal.SIGSTOP:
        for delay_ms in 0, 250, 1000:
            with ThreadPoolExecutor(len(programs)) as pool:
                runs = [
                    (it[0], pool.submit(time_failover, *it, delay_ms, death)) for it in [*programs.items()] * rounds
                ]
            for kind in programs:
                seconds = [run.result() for its_kind, run in runs if its_kind is kind]
                figures = f"median {statistics.median(seconds):.2f} s, worst {max(seconds):.2f} s"
                print(f"{death.name}, fsync {delay_ms} ms late, {kind.__name__}: {figures}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("weft", type=os.path.abspath)
    parser.add_argument("comparison", choices=["load", "failover"])
    parser.add_argument("--minutes", type=float, default=15)
    parser.add_argument("--busy-loops", type=int, default=4 * os.cpu_count())
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    programs = {Weft: options.weft, Etcd: "etcd"}
    if options.comparison == "load":
        count_elections(programs, options.minutes, options.busy_loops)
    else:
        compare_failovers(programs, options.rounds)


if __name__ == "__main__":
    main()
