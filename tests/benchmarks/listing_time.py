"""Measures the listing of one hour among a million segments: tests/benchmarks/run listing_time WEFT

The segments last 10 s, have a folder for each day, and are hard links to a few files. Each of 50 hours is listed twice:
the first query reads the headers of its segments, and the second finds them in the index.
"""

import argparse
import os
import shutil
import subprocess
import time
from datetime import UTC, datetime, timedelta

from kit import api
from kit.processes import Processes
from kit.waiting import wait
from measuring import quantiles, start_node

SEGMENTS, SEGMENT, HOURS = 1_000_000, timedelta(seconds=10), 50
FIRST = datetime(2026, 1, 1, tzinfo=UTC)
NAME = "%Y-%m-%d/%H-%M-%S-%f%z"
# ext4 allows 65,000.
LINKS_PER_FILE = 50_000


def write_segments(root):
    sample = root / "sample.mp4"
    encode = "ffmpeg -v error -f lavfi -i testsrc=s=64x64:r=5:d=10 -c:v libx264 -pix_fmt yuv420p -bf 0"
    encode += " -frag_duration 1000000"
    subprocess.run([*encode.split(), "-movflags", "empty_moov+default_base_moof+skip_trailer", sample], check=True)
    for number in range(SEGMENTS):
        if number % LINKS_PER_FILE == 0:
            original = shutil.copy(sample, root / f"original-{number}")
        file = root / "cam" / f"{FIRST + number * SEGMENT:{NAME.replace('%z', 'Z')}}.mp4"
        file.parent.mkdir(parents=True, exist_ok=True)
        os.link(original, file)


def list_hour(node, start):
    window = f"start={start:%Y-%m-%dT%H:%M:%SZ}&end={start + timedelta(hours=1):%Y-%m-%dT%H:%M:%SZ}"
    began = time.perf_counter()
    spans = api.call(node.url("playback", f"/list?path=cam&{window}"))
    elapsed = time.perf_counter() - began
    assert round(sum(span["duration"] for span in spans)) == 3600, spans
    return elapsed


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("weft", type=os.path.abspath)
    weft = parser.parse_args().weft
    with Processes(quiet=True) as processes:
        write_segments(processes.folder)
        path = {"recordPath": f"{processes.folder}/%path/{NAME}", "recordDeleteAfter": "0s"}
        node = start_node(processes, [weft], ["playback"], playback=True, paths={"cam": path})
        wait("the playback server", lambda: node.is_listening("playback"))
        starts = [FIRST + SEGMENTS // HOURS * hour * SEGMENT for hour in range(HOURS)]
        for query in "first", "second":
            print(f"{query} query: {quantiles([list_hour(node, start) for start in starts])}")


if __name__ == "__main__":
    main()
