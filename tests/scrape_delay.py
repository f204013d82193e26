"""How long joins take while a node with 10,000 paths is scraped without pause: python3 tests/scrape_delay.py WEFT [ROUNDS]

Three kinds of round alternate: a quiet machine, a shell loop that keeps one core as busy as the scrapes do, and scrapes. What the
last has over the second is what joins wait for the page. The scraper stands for a Prometheus on another machine, so it runs at the
lowest priority.
"""

import contextlib
import gc
import itertools
import os
import sys
import time
import urllib.request
from pathlib import Path

from measuring import RtspClient, allow_descriptors, free_address, quantiles, start, start_node

WEFT = Path(sys.argv[1]).resolve()
ROUNDS = int(sys.argv[2]) if len(sys.argv) > 2 else 5
PATHS, JOINS = 10_000, 500


def join_times(rtsp):
    for path in range(JOINS):
        time.sleep(0.004)
        with RtspClient(rtsp, f"p{path}") as reader:
            began = time.perf_counter()
            reader.play()
            yield time.perf_counter() - began


def stolen_seconds():
    return int(Path("/proc/stat").read_text().split()[8]) / os.sysconf("SC_CLK_TCK")


def main():
    allow_descriptors()
    gc.disable()
    with contextlib.ExitStack() as stack:
        metrics = free_address()
        _, rtsp = start_node(stack, [WEFT], f"readTimeout: 10m\nmetrics: yes\nmetricsAddress: {metrics}\n")
        for path in range(PATHS):
            stack.enter_context(RtspClient(rtsp, f"p{path}")).publish()
        for _ in range(3):
            page = urllib.request.urlopen(f"http://{metrics}/metrics").read().decode()
            series = [line for line in page.splitlines() if not line.startswith("#")]
            print(f"{len(series)} series, {len(page) / 1e6:.0f} MB; {series[-1]}")
        loads = {
            "quiet": ["sleep", "1h"],
            "a busy core": ["sh", "-c", "while :; do :; done"],
            "scrapes": ["chrt", "--idle", "0", "curl", "-sf", f"http://{metrics}/metrics?n=[1-9999]"],
        }
        times, stolen = {name: [] for name in loads}, stolen_seconds()
        for _, name in itertools.product(range(ROUNDS), loads):
            with contextlib.ExitStack() as loaded:
                load = start(loaded, loads[name])
                times[name] += join_times(rtsp)
                assert load.poll() is None
        for name, joins in times.items():
            print(f"{name}: {quantiles(joins)}; {sum(took > 0.005 for took in joins)} over 5 ms")
        print(f"taken by the virtual machine's host meanwhile: {stolen_seconds() - stolen:.2f} s")


if __name__ == "__main__":
    main()
