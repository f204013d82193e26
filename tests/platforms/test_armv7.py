"""Sizes and dates that do not fit 32 bits."""

import json
import os
import re
import struct
from datetime import datetime
from pathlib import Path
from urllib.parse import urlencode

import pytest

from hosts import Host
from kit.commands import attempt, run
from kit.processes import Processes
from kit.waiting import wait
from nodes import FFMPEG, Node, decoded_frames


def write_segment(file: Path, gap: int = 0) -> None:
    """Writes 30 frames. A sparse `free` box puts `gap` bytes before the first fragment."""
    file.parent.mkdir(parents=True, exist_ok=True)
    video = "-f lavfi -i testsrc2=size=160x120:rate=15 -t 2 -c:v libx264 -preset ultrafast -pix_fmt yuv420p -g 15"
    run(*FFMPEG, *video.split(), "-movflags", "frag_keyframe+empty_moov+default_base_moof+skip_trailer", file)
    content = file.read_bytes()
    start = content.index(b"moof") - 4
    with file.open("wb") as out:
        out.write(content[:start] + struct.pack(">I4sQ", 1, b"free", 16 + gap))
        out.seek(gap, os.SEEK_CUR)
        out.write(content[start:])


def play_back(host: Host, processes: Processes, folder: Path) -> tuple[Node, list[str]]:
    """Starts a node on the recordings of `cam` in a folder, and lists their starts."""
    settings = {"recordPath": f"{folder}/%path/%Y-%m-%d_%H-%M-%S-%f", "recordDeleteAfter": "0s"}
    node = Node(host, processes, 21000, playback=True, paths={"cam": settings}).start()
    listed = wait("the recordings", lambda: node.get("playback", "/list?path=cam"))
    return node, [it["start"] for it in json.loads(listed)]


@pytest.mark.parametrize(("budget", "limit"), [("25%", 512 << 20), ("8G", 1 << 30)])
def test_log_budget_fits_address_space(budget: str, limit: int, armv7: Host, processes: Processes) -> None:
    node = Node(armv7, processes, 21000, metrics=True, logBudget=budget).start()
    page = wait("the metrics", lambda: node.get("metrics", "/metrics"))
    [found] = re.findall(rb"\nweft_media_memory_limit_bytes (\S+)", page)
    assert limit / 2 < float(found) <= limit


def test_large_disk_is_measured(armv7: Host, tmp_path: Path) -> None:
    run("mount", "-t", "tmpfs", "-o", "size=20T", "tmpfs", tmp_path)
    report = attempt(*armv7.command("doctor"), cwd=tmp_path).stdout
    assert "is in memory" in report and "almost full" not in report


def test_playback_beyond_4_gb(armv7: Host, processes: Processes, tmp_path: Path) -> None:
    write_segment(tmp_path / "cam/2026-01-01_12-00-00-000000.mp4", gap=5 << 30)
    node, [start] = play_back(armv7, processes, tmp_path)
    query = urlencode({"path": "cam", "start": start, "duration": 2, "format": "mp4"})
    assert decoded_frames("-i", node.url("playback", f"/get?{query}")) == 30


def test_local_time_after_2038(armv7: Host, processes: Processes, tmp_path: Path) -> None:
    for month in "01", "07":
        write_segment(tmp_path / f"cam/2040-{month}-01_12-00-00-000000.mp4")
    in_berlin = Host(["env", "TZ=CET-1CEST,M3.5.0,M10.5.0/3", *armv7.prefix], armv7.program, armv7.listen_host)
    _, starts = play_back(in_berlin, processes, tmp_path)
    expected = "2040-01-01T11:00Z", "2040-07-01T10:00Z"
    assert [*map(datetime.fromisoformat, starts)] == [*map(datetime.fromisoformat, expected)]
