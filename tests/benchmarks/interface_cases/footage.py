"""The playback server, and replay over RTSP."""

import os
import shutil
import time
from datetime import UTC, datetime, timedelta

from kit import commands

from .server import BASELINE, program_cost

FIRST = datetime(2026, 1, 1, tzinfo=UTC)
FFMPEG = ["ffmpeg", "-v", "error", "-y"]
FRAGMENTED = ["-frag_duration", "1000000", "-movflags", "empty_moov+default_base_moof+skip_trailer"]
# ext4 allows 65,000.
LINKS_PER_FILE = 50_000


def encode(file, source):
    options = ["-c:v", "libx264", "-preset", "ultrafast", "-pix_fmt", "yuv420p", "-g", "50", "-b:v", "1M"]
    commands.run(*FFMPEG, "-f", "lavfi", "-i", source, *options, *FRAGMENTED, file)
    return file


def segment_file(server, start):
    """The name is in local time, as by default."""
    file = server.folder / "cam" / f"{start.astimezone():%Y-%m-%d_%H-%M-%S-%f}.mp4"
    file.parent.mkdir(exist_ok=True)
    return file


def launch(server):
    record_path = f"{server.folder}/%path/%Y-%m-%d_%H-%M-%S-%f"
    return server.launch(paths={"cam": {"recordPath": record_path, "recordDeleteAfter": "0s"}})


def date(seconds):
    return f"{FIRST + timedelta(seconds=seconds):%Y-%m-%dT%H:%M:%SZ}"


def many_segments(server, count):
    """The segments last 2 s, although `recordSegmentDuration` is an hour. They are copies, with new dates."""
    sample = encode(server.folder / "sample.mp4", "testsrc=s=64x64:r=5:d=2")
    for number in range(count):
        if number % LINKS_PER_FILE == 0:
            original = shutil.copy(sample, server.folder / f"original-{number}")
            # The summary of a file that has just been written is not kept.
            os.utime(original, (FIRST.timestamp(),) * 2)
        os.link(original, segment_file(server, FIRST + timedelta(seconds=2 * number)))
    yield "Start", launch(server)
    minute = f"/list?path=cam&start={date(count)}&end={date(count + 60)}"
    yield "First `/list` of a minute", server.request_cost("playback", minute, runs=1)
    yield "First `/list`", server.request_cost("playback", "/list?path=cam", runs=1)
    yield "Repeated `/list`", server.request_cost("playback", "/list?path=cam", runs=1)
    yield "`/v3/recordings/list`", server.request_cost("api", "/v3/recordings/list", runs=1)
    if server.is_weft:
        yield "Verify one", server.request_cost("api", f"/v3/recordings/verify/cam?start={date(60)}", batch=20)


def long_segment(server, minutes):
    """One file of 1 Mbit/s."""
    sample, file = encode(server.folder / "sample.mp4", "testsrc2=s=1280x720:r=25:d=4"), segment_file(server, FIRST)
    commands.run(*FFMPEG, "-stream_loop", str(15 * minutes - 1), "-i", sample, "-c", "copy", *FRAGMENTED, file)
    launch(server)
    whole, last = f"/get?path=cam&start={date(0)}&duration={60 * minutes}", date(60 * minutes - 60)
    yield "`/get` as fMP4", server.request_cost("playback", whole, runs=1)
    yield "`/get` as MP4", server.request_cost("playback", f"{whole}&format=mp4", runs=1)
    began = time.monotonic()
    with server.reading("playback", f"{whole}&format=mp4", 1):
        yield "Its first byte, in ms of wall time", (time.monotonic() - began) * 1000
    yield "The last minute", server.request_cost("playback", f"/get?path=cam&start={last}&duration=60", runs=3)
    if not server.is_weft:
        return
    yield "`/get` as HLS", server.request_cost("playback", f"{whole}&format=hls", runs=1)
    yield "Verify it", server.request_cost("api", f"/v3/recordings/verify/cam?start={date(0)}", runs=1)
    yield f"{BASELINE}Verify it", program_cost("dd", f"if={file}", "of=/dev/null", "bs=128k")
    yield "A still of 720p", server.request_cost("playback", f"/snapshot.jpg?path=cam&start={last}", runs=1)
    still = ["-ss", str(60 * minutes - 60), "-i", file, "-frames:v", "1", server.folder / "still.jpg"]
    yield f"{BASELINE}A still of 720p", program_cost(*FFMPEG, *still)
    copy = program_cost(*FFMPEG, "-i", file, "-c", "copy", *FRAGMENTED, server.folder / "copy.mp4")
    export = ["cam", server.folder / "export.mp4", "--start", date(0), "--duration", f"{minutes}m"]
    yield "`weft recordings export`", server.command_cost("recordings", "export", *export)
    yield f"{BASELINE}`weft recordings export`", copy
    query = f"from={date(0)}&to={date(60 * minutes)}&rateControl=no"
    replay = ["-rtsp_transport", "tcp", "-i", server.rtsp_url(f"cam?{query}")]
    yield "Replay over RTSP", server.cost(lambda _: commands.run(*FFMPEG, *replay, "-c", "copy", "-f", "null", "-"), 1)
    yield f"{BASELINE}Replay over RTSP", copy
