"""Measures join times under constant scrapes of 10,000 paths.

Usage: tests/benchmarks/run scrape_delay WEFT [ROUNDS] [--apart]

Three kinds of round alternate: an idle machine, a shell loop that keeps one core as busy as the scrapes do, and
scrapes. The difference between the last two is the delay caused by rendering the page. The scraper stands in for a
Prometheus on another machine, so it runs at the lowest priority.

On a small machine, joins also wait for a core. `--apart` (as root) rules that out: the rendering thread and the load
share one core, while the rest of the node and the client share another, and the node and client run at real-time
priority. Only locks and queues remain as causes of delay.
"""

import argparse
import gc
import itertools
import os
import time
from pathlib import Path

from kit import api
from kit.processes import Processes
from kit.rtsp import RtspClient
from measuring import BUSY_LOOP, allow_descriptors, cpu_seconds, quantiles, start_node

PATHS, JOINS = 10_000, 500
JOIN_CORE, *_, SCRAPE_CORE = sorted(os.sched_getaffinity(0))
IDLE = ["chrt", "--idle", "0"]


def join_times(rtsp):
    for path in range(JOINS):
        time.sleep(0.004)
        with RtspClient(rtsp, f"p{path}") as reader:
            began = time.perf_counter()
            reader.play()
            yield time.perf_counter() - began


def stolen_seconds():
    return int(Path("/proc/stat").read_text().split()[8]) / os.sysconf("SC_CLK_TCK")


def describe_pages(node, metrics):
    """Prints the size and time of three pages, and returns the thread that rendered them."""
    before = cpu_seconds(node)
    for _ in range(3):
        page = api.request(metrics).body.decode()
        series = [line for line in page.splitlines() if not line.startswith("#")]
        print(f"{len(series)} series, {len(page) / 1e6:.0f} MB; {series[-1]}")
    after = cpu_seconds(node)
    return max(after, key=lambda thread: after[thread] - before.get(thread, 0))


def set_apart(processes, node, renderer):
    # An idle virtual core takes milliseconds to wake up.
    processes.start(*IDLE, "taskset", "-c", str(JOIN_CORE), *BUSY_LOOP)
    for thread in [os.getpid(), *cpu_seconds(node)]:
        os.sched_setaffinity(thread, [SCRAPE_CORE if thread == renderer else JOIN_CORE])
        # The blocking pool does background work, such as the console's history, which must still yield to a join.
        if not Path(f"/proc/{thread}/comm").read_text().startswith("tokio"):
            os.sched_setscheduler(thread, os.SCHED_FIFO | os.SCHED_RESET_ON_FORK, os.sched_param(1))


def main(weft, rounds, apart):
    allow_descriptors()
    gc.disable()
    with Processes(quiet=True) as processes:
        started = start_node(processes, [weft.resolve()], ["metrics"], readTimeout="10m", metrics=True)
        node = started.process
        rtsp = started.address("rtsp")
        metrics = started.url("metrics", "/metrics")
        for path in range(PATHS):
            processes.enter_context(RtspClient(rtsp, f"p{path}")).publish()
        renderer = describe_pages(node, metrics)
        if apart:
            set_apart(processes, node, renderer)
        pinned = ["taskset", "-c", str(SCRAPE_CORE)] if apart else []
        loads = {
            "quiet": ["sleep", "1h"],
            "a busy core": BUSY_LOOP,
            "scrapes": [*IDLE, "curl", "-sf", "-o", os.devnull, f"{metrics}?n=[1-9999]"],
        }
        times, stolen, rendered = {name: [] for name in loads}, stolen_seconds(), cpu_seconds(node)[renderer]
        for _, name in itertools.product(range(rounds), loads):
            with Processes(quiet=True) as loaded:
                load = loaded.start(*pinned, *loads[name])
                times[name] += join_times(rtsp)
                assert load.poll() is None
        for name, joins in times.items():
            print(f"{name}: {quantiles(joins)}; {sum(took > 0.005 for took in joins)} over 5 ms")
        print(f"spent on pages meanwhile: {cpu_seconds(node)[renderer] - rendered:.1f} s")
        print(f"taken by the virtual machine's host meanwhile: {stolen_seconds() - stolen:.2f} s")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("weft", type=Path)
    parser.add_argument("rounds", type=int, nargs="?", default=5)
    parser.add_argument("--apart", action="store_true")
    main(**vars(parser.parse_args()))
