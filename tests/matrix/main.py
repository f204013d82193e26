"""Plays feeds through a pair of nodes to every kind of reader. tests/CLIENTS.md describes the matrix.

    tests/matrix/run target/debug/weft gate
    tests/matrix/run target/debug/weft long 'audio-*/plain/hls,mp4' --keep target/matrix

It prints a line for each failed cell and the totals, and exits with 1 if any failed. With MEDIAMTX_BIN, the cells of
the plan `mediamtx` also run against that server, and must not play there unless they do here.
"""

import argparse
import ctypes
import multiprocessing
import multiprocessing.connection
import os
import signal
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

import feeds
import nodes
import plans
import refusals
import srt
from kit.processes import Processes
from readers import NEED_RECORDING
from scene import Scene

# Scenes start apart, so that their readers do not all connect at once.
STAGGER_SECONDS = 3
PR_SET_PDEATHSIG = 1


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("server", type=Path)
    parser.add_argument("plan", choices=plans.PLANS)
    parser.add_argument("patterns", nargs="*", default=["*"], help="FEED/PATH/OUTPUT/PLACE/JOIN, with * and commas")
    parser.add_argument("--keep", type=Path, help="a new folder for the captures and the nodes' logs")
    parser.add_argument("--scenes", type=int, default=5, help="how many paths run at once")
    parser.add_argument("--hls-variant", choices=("lowLatency", "fmp4"), default="lowLatency")
    parser.add_argument("--list", action="store_true", help="only print the cells")
    options = parser.parse_args()
    cells = plans.select(plans.PLANS[options.plan](), options.patterns)
    if not cells:
        parser.error("no cell of the plan matches")
    if options.list:
        print(*cells, sep="\n")
        return False
    prepare(cells)
    with tempfile.TemporaryDirectory(prefix="weft-matrix-") as temporary:
        folder = (options.keep or Path(temporary)).resolve()
        captures = options.keep and folder / "captures"
        if captures:
            captures.mkdir(parents=True)
        with Processes(folder, quiet=True, detach=True) as processes:
            cluster = nodes.start_cluster(processes, options.server.resolve(), options.hls_variant)
            scenes = [Scene(path, members, cluster, captures) for path, members in group(cells).items()]
            comparable = [cell for cell in plans.mediamtx() if cell in cells and "MEDIAMTX_BIN" in os.environ]
            reference = run_mediamtx(processes, comparable, options.scenes) if comparable else set()
            return report(run_scenes(scenes, options.scenes), reference)


def run_mediamtx(processes, cells, concurrency):
    """Returns the cells that play there."""
    server = nodes.start_mediamtx(processes, Path(os.environ["MEDIAMTX_BIN"]).resolve())
    scenes = [Scene(path, members, server, None, expects_refusals=False) for path, members in group(cells).items()]
    played = {cell for cell, faults in run_scenes(scenes, concurrency) if not faults}
    print(f"MediaMTX plays {len(played)} of {len(cells)} cells:", *sorted(played), flush=True)
    assert played or len(cells) < len(plans.mediamtx()), "the comparison does not work"
    return played


def prepare(cells):
    """Does the work that the scenes' processes share."""
    os.environ["no_proxy"] = "*"
    os.environ.pop("http_proxy", None)
    srt.library()
    for cell in cells:
        feeds.schedule(feeds.FEEDS[cell.feed])
        if cell.path == "sub-stream":
            feeds.schedule(feeds.FEEDS[cell.feed].sub_stream())


def group(cells):
    """Assigns cells to paths. A path has one recorder, and VLC and mpv get their own, where they start the muxers."""
    paths = {}
    for cell in cells:
        path = "_".join(filter(None, (cell.feed, cell.path, cell.player)))
        has_recorder = any(other.output == "recorder" for other in paths.get(path, []))
        # While libvlc probes FLV that it cannot decode, it blocks the other players in its process.
        if cell.output == "vlc-flv" or (cell.output == "recorder" and has_recorder):
            path = "_".join(cell)
        # Decoding whole recordings would stall the live readers in their process.
        if cell.output in NEED_RECORDING:
            path += "_recorded"
        paths.setdefault(path, []).append(cell)
    return paths


def run_scenes(scenes, concurrency):
    """Yields each cell with its faults."""
    context = multiprocessing.get_context("fork")
    running = {}
    while scenes or running:
        if scenes and len(running) < concurrency:
            scene = scenes.pop(0)
            receiver, sender = context.Pipe(duplex=False)
            process = context.Process(target=run_child, args=(scene, sender), daemon=True)
            process.start()
            sender.close()
            running[receiver] = (scene, process)
            time.sleep(STAGGER_SECONDS)
        for receiver in multiprocessing.connection.wait(running, timeout=0.2):
            scene, process = running.pop(receiver)
            try:
                yield from receiver.recv().items()
            except EOFError:
                yield from ((cell, ["the scene's process crashed"]) for cell in scene.cells)
            process.kill()
            process.join()


def run_child(scene, sender):
    # As the nodes do, the scene gets a session of its own and ends with its parent.
    os.setsid()
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    try:
        sender.send(scene.run())
    except Exception as error:
        sender.send({cell: [f"the scene failed: {error!r}"] for cell in scene.cells})


def report(results, reference):
    totals = Counter()
    causes = Counter()
    for cell, faults in results:
        if cell in reference and (faults or refusals.expected(cell)):
            faults.append("MediaMTX plays it")
        totals["failed" if faults else "refused" if refusals.expected(cell) else "played"] += 1
        causes.update({fault.partition(" [")[0] for fault in faults})
        if faults:
            print(f"FAIL {cell}: {'; '.join(faults)}", flush=True)
    for cause, count in causes.most_common():
        print(f"{count:5} {cause}")
    print(
        f"{totals.total()} cells: {totals['played']} played, {totals['refused']} refused as listed, "
        f"{totals['failed']} failed"
    )
    return totals["failed"] > 0


if __name__ == "__main__":
    sys.exit(main())
