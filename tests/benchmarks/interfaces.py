"""Times each feature through its interface: tests/benchmarks/run interfaces WEFT [--against PROGRAM]… [--only SUBJECT]…

Each subject runs on a usual input and on one ten times larger. A figure is the server's CPU time in milliseconds,
unless its name has another unit. The other programs may be MediaMTX, or builds of Weft whose names begin with `weft`.
The ratio compares the large input with MediaMTX, or else with the case's plain baseline.
`weft-chaos` must be beside WEFT.
"""

import argparse
import sys
from collections import defaultdict
from pathlib import Path

from interface_cases import access, footage, generated, live, media, pages, paths
from interface_cases.server import BASELINE, Server
from kit.processes import Processes
from measuring import allow_descriptors

# Each has its usual size, if it has one.
SUBJECTS = {
    "paths": (paths.many_paths, 1000),
    "users": (access.many_users, 100),
    "patterns": (access.token_with_patterns, 10),
    "endpoint": (access.endpoint, None),
    "hashes": (access.hashed_password, None),
    "pages": (pages.visits, None),
    "segments": (footage.many_segments, 9000),
    "minutes": (footage.long_segment, 6),
    "messages": (live.messages, 100),
    "events": (live.events, 100),
    "records": (live.usage, 100),
    "streams": (media.publishers, 3),
    "publishers": (generated.publishers, 3),
    "Mbit/s": (generated.high_bitrate, 5),
    "cameras": (media.absent_cameras, 100),
    "viewers": (generated.http_viewers, 20),
    "players": (generated.moq_viewers, 10),
    "conversions": (media.conversions, 1),
    "megapixels": (media.snapshots, 0.8),
}


def measure(subject, program, size, may_fail=False):
    """Returns the figures by case. A peer or an older release may lack a feature, which ends its subject."""
    figures = {}
    try:
        with Processes(quiet=True) as processes:
            for case, figure in subject(Server(processes, program), size):
                figures[case] = figure
    except Exception as error:
        if not may_fail:
            raise
        print(f"{program.name} failed in {subject.__name__}: {str(error)[-300:]}", file=sys.stderr)
    return figures


def cell(figure):
    if figure is None:
        return "–"
    return f"{figure:,.0f}" if figure >= 20 else f"{figure:.2g}" if figure < 1 else f"{figure:.1f}"


def print_subject(name, weft, others):
    subject, size = SUBJECTS[name]
    large_size = size and round(10 * size)
    small = measure(subject, weft, size)
    large = measure(subject, weft, large_size) if size else small
    figures = defaultdict(dict, {program: measure(subject, program, large_size, may_fail=True) for program in others})
    peer = next((program for program in others if not program.name.startswith("weft")), None)
    inputs = f", {size:,} / {large_size:,} {name}" if size else ""
    for case in (case for case in large if not case.startswith(BASELINE)):
        baseline = large.get(BASELINE + case)
        reference = figures[peer].get(case, baseline)
        ratio = large[case] / reference if reference else None
        row = [small[case], large[case], *(figures[program].get(case) for program in others), baseline, ratio]
        print(f"| {case}{inputs} | {' | '.join(map(cell, row))} |", flush=True)
        inputs = ""


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("weft", type=lambda name: Path(name).resolve())
    parser.add_argument("--against", type=lambda name: Path(name).resolve(), action="append", default=[])
    parser.add_argument("--only", choices=SUBJECTS, action="append")
    arguments = parser.parse_args()
    allow_descriptors()
    Server.generator = arguments.weft.with_name("weft-chaos")
    columns = ["Case", "Usual", "Large", *(program.name for program in arguments.against), "Baseline", "Ratio"]
    print(f"| {' | '.join(columns)} |\n|{'---|' * len(columns)}")
    for name in arguments.only or SUBJECTS:
        print_subject(name, arguments.weft, arguments.against)


if __name__ == "__main__":
    main()
