"""Records 200 Mbit/s beside 864,000 old segments, first with free space and then at `recordMinFree`.

Usage: tests/benchmarks/run full_disk WEFT WEFT_CHAOS FOLDER

FOLDER needs a disk of its own with 10 GB and a million inodes, such as a tmpfs.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from kit.processes import Processes
from kit.waiting import wait
from measuring import allow_descriptors, start_node

PATHS = 100
SEGMENTS = 8640
# Only the oldest segments have a realistic size, because only they are deleted.
LARGE_SEGMENTS = 15
FRAME_NUMBER = re.compile(rb"weft-chaos-stamp.{4}(.{5})", re.DOTALL)


def write_archive(root, now):
    for path in range(PATHS):
        (root / f"load-{path}").mkdir()
        for age in range(1, SEGMENTS + 1):
            size = 2 << 20 if age > SEGMENTS - LARGE_SEGMENTS else 1
            (root / f"load-{path}" / f"{now - age * 900}.mp4").write_bytes(bytes(size))


def take_frames(folder, since):
    """Deletes the new files of a path, and returns the numbers of their frames."""
    numbers = set()
    for file in [file for file in folder.iterdir() if int(file.stem) >= since]:
        for digits in FRAME_NUMBER.findall(file.read_bytes()):
            numbers.add(sum((digit & 0x7F) << 7 * place for place, digit in enumerate(reversed(digits))))
        file.unlink()
    return numbers


def cpu_total(process):
    return sum(map(int, Path(f"/proc/{process.pid}/stat").read_text().split()[13:15])) / os.sysconf("SC_CLK_TCK")


def record(weft, chaos, root, min_free):
    """Returns the node's CPU time."""
    notes = root / ".weft-retention.json"
    notes.unlink(missing_ok=True)
    path = {
        "record": True,
        "recordPath": f"{root}/%path/%s",
        "recordDeleteAfter": "100d",
        "recordWhenFull": "deleteOldest",
        "recordMinFree": f"{min_free >> 20}M",
    }
    with Processes(quiet=True) as processes:
        node = start_node(processes, [weft], paths={"all_others": path})
        wait("the scan of the archive", notes.exists)
        before = cpu_total(node.process)
        url = node.url("rtsp", "/load")
        load = f"load --publish {url} --publishers {PATHS} --readers 1 --bitrate 2M --duration 55s -q"
        subprocess.run([chaos, *load.split()], stdout=subprocess.DEVNULL, check=False)
        return cpu_total(node.process) - before


def main():
    weft, chaos, parent = (Path(argument).resolve() for argument in sys.argv[1:])
    allow_descriptors()
    now = int(time.time())
    with tempfile.TemporaryDirectory(dir=parent) as name:
        root = Path(name)
        write_archive(root, now)
        for case, min_free in ("free", 10 << 20), ("full", shutil.disk_usage(root).free - (40 << 20)):
            cpu = record(weft, chaos, root, min_free)
            folders = [root / f"load-{path}" for path in range(PATHS)]
            paths = [take_frames(folder, now) for folder in folders]
            lost = sum(max(numbers) - min(numbers) + 1 - len(numbers) for numbers in paths)
            evicted = sum(SEGMENTS - len(list(folder.iterdir())) for folder in folders)
            print(f"{case}: {sum(map(len, paths))} frames, {lost} lost, {evicted} files evicted, {cpu:.1f} s of CPU")


if __name__ == "__main__":
    main()
