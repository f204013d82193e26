"""Compares elections with etcd's, both with default timings: tests/benchmarks/run elections WEFT load|failover

`load` counts the elections of two clusters of three that run side by side on overloaded cores.
`failover` measures the time from the leader's death to the next write, while strace delays each fsync.
Needs `apt-get install etcd-server strace`.
"""

import argparse
import os
import signal
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kit import api
from kit.node import Node
from kit.processes import Processes
from kit.waiting import wait
from measuring import BUSY_LOOP

NODES = range(3)
FAILOVER_MAX = 90


class Cluster:
    """Three nodes. `start` returns the process of one, and the URL of its API."""

    def __init__(self, processes, program):
        self.peers = [processes.free_mesh_address() for _ in NODES]
        self.processes, self.apis = zip(*[self.start(processes, program, node) for node in NODES], strict=True)
        wait("the cluster", lambda: all(self.write(node) for node in NODES))

    def request(self, node, route, body=None):
        return api.poll(self.apis[node] + route, body=body)

    def leader(self):
        while not (leaders := [node for node in NODES if self.leads(node)]):
            time.sleep(0.1)
        return leaders[0]


class Weft(Cluster):
    def start(self, processes, program, node):
        (processes.folder / "key").write_text("0123456789abcdef" * 3)
        bootstrap = {"expect": 3, "peers": self.peers, "secretFile": "../key"}
        cluster = {"node": f"n{node}", "address": self.peers[node], "bootstrap": bootstrap}
        started = Node.on_free_ports(processes, [program], ["api"], cluster=cluster).start()
        return started.process, started.url("api")

    def write(self, node):
        return self.request(node, f"/v3/config/paths/add/p{time.monotonic_ns()}", {})

    def leads(self, node):
        return self.request(node, "/cluster/status").get("leader") == f"n{node}"

    def term(self):
        return self.request(self.leader(), "/cluster/status")["term"]


class Etcd(Cluster):
    def start(self, processes, program, node):
        url = f"http://{processes.free_address()}"
        peer = f"http://{self.peers[node]}"
        members = ",".join(f"n{it}=http://{self.peers[it]}" for it in NODES)
        arguments = (
            f"--name n{node} --initial-cluster {members} --listen-client-urls {url} --advertise-client-urls {url} "
            f"--listen-peer-urls {peer} --initial-advertise-peer-urls {peer}"
        )
        return processes.start(program, *arguments.split(), cwd=processes.folder), url

    def write(self, node):
        return self.request(node, "/v3/kv/put", {"key": "aw==", "value": "dg=="})

    def leads(self, node):
        status = self.request(node, "/v3/maintenance/status", {})
        return "leader" in status and status["leader"] == status["header"]["member_id"]

    def term(self):
        return int(self.request(self.leader(), "/v3/maintenance/status", {})["raftTerm"])


def count_elections(programs, minutes, busy_loops):
    with Processes(quiet=True) as processes:
        clusters = [kind(processes, program) for kind, program in programs.items()]
        terms = [cluster.term() for cluster in clusters]
        for _ in range(busy_loops):
            processes.start(*BUSY_LOOP)
        end = time.monotonic() + 60 * minutes
        failed = dict.fromkeys(clusters, 0)
        while time.monotonic() < end:
            for cluster in clusters:
                failed[cluster] += not cluster.write(0)
            time.sleep(1)
        print(f"load average: {os.getloadavg()[1]:.1f} on {os.cpu_count()} cores")
        for cluster, term in zip(clusters, terms, strict=True):
            print(f"{type(cluster).__name__}: {cluster.term() - term} elections, {failed[cluster]} failed writes")


def delay_fsync(processes, process, delay_ms):
    calls = "fsync,fdatasync"
    options = f"-f -qq -o /dev/null -e trace={calls} -e inject={calls}:delay_exit={delay_ms * 1000} -p {process.pid}"
    tracer = processes.start("strace", *options.split())
    wait("strace", lambda: f"TracerPid:\t{tracer.pid}\n" in Path(f"/proc/{process.pid}/status").read_text())


def time_failover(kind, program, delay_ms, death):
    """Returns the seconds until a write succeeds. Attempts overlap, because some go to the dead leader."""
    with Processes(quiet=True) as processes:
        cluster = kind(processes, program)
        if delay_ms:
            for process in cluster.processes:
                delay_fsync(processes, process, delay_ms)
        wait("a write", lambda: cluster.write(0))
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
