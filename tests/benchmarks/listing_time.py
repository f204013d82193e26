"""Measures the listing of one hour among a million segments: tests/benchmarks/run listing_time WEFT

The segments last 10 s, have a folder for each day, and are hard links to a few files. Each of 50 hours is listed twice:
the first query reads the headers of its segments, and the second finds them in the index.
"""

import argparse
import contextlib
import json
import os
import shutil
import subprocess
import tempfile
import time
import urllib.request
from datetime import UTC, datetime, timedelta
from pathlib import Path

from measuring import free_address, is_listening, quantiles, start_node, wait_until

SEGMENTS, SEGMENT, HOURS = 1_000_000, timedelta(seconds=10), 50
FIRST = datetime(2026, 1, 1, tzinfo=UTC)
NAME = "%Y-%m-%d/%H-%M-%S-%f%z"
# ext4 allows 65,000.
LINKS_PER_FILE = 50_000


def write_segments(root):
    sample = root / "sample.mp4"
    encode = "ffmpeg -v error -f lavfi -i testsrc=s=64x64:r=5:d=10 -c:v libx264 -pix_fmt yuv420p -bf 0 -frag_duration 1000000"
    subprocess.run([*encode.split(), "-movflags", "empty_moov+default_base_moof+skip_trailer", sample], check=True)
    for number in range(SEGMENTS):
        if number % LINKS_PER_FILE == 0:
            original = shutil.copy(sample, root / f"original-{number}")
        file = root / "cam" / f"{FIRST + number * SEGMENT:{NAME.replace('%z', 'Z')}}.mp4"
        file.parent.mkdir(parents=True, exist_ok=True)
        os.link(original, file)


def list_hour(playback, start):
    window = f"start={start:%Y-%m-%dT%H:%M:%SZ}&end={start + timedelta(hours=1):%Y-%m-%dT%H:%M:%SZ}"
    began = time.perf_counter()
    spans = json.load(urllib.request.urlopen(f"http://{playback}/list?path=cam&{window}"))
    elapsed = time.perf_counter() - began
    assert round(sum(span["duration"] for span in spans)) == 3600, spans
    return elapsed


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("weft", type=os.path.abspath)
    weft = parser.parse_args().weft
    with contextlib.ExitStack() as stack:
        root, playback = Path(stack.enter_context(tempfile.TemporaryDirectory())), free_address()
        write_segments(root)
        path = f"{{recordPath: '{root}/%path/{NAME}', recordDeleteAfter: 0s}}"
        start_node(stack, [weft], f"playback: yes\nplaybackAddress: {playback}\npaths: {{cam: {path}}}\n")
        wait_until(lambda: is_listening(playback))
        starts = [FIRST + SEGMENTS // HOURS * hour * SEGMENT for hour in range(HOURS)]
        for query in "first", "second":
            print(f"{query} query: {quantiles([list_hour(playback, start) for start in starts])}")


if __name__ == "__main__":
    main()
