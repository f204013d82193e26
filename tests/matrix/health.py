"""Records faulty and unusual cameras for 75 s, and checks which are reconnected, listed as a problem, and repaired.

python health.py WEFT
"""

import json
import socket
import sys
from datetime import UTC, datetime

import clips
import feeds
import nodes
from camera import Camera, Clock, spawn
from capture import Session
from clips import Encoding
from feeds import FEEDS, Feed
from fmp4 import Demuxer

NO_AUDIO = (0, clips.SECONDS)
STOPS = (feeds.DISTURBANCE, clips.SECONDS - 1)

# These are never reconnected. Each has the words of its problem, if it has one.
USABLE = {
    "steady": (FEEDS["steady"], None),
    "intra-refresh": (FEEDS["intra-refresh"], None),
    "time-lapse": (Feed(Encoding(frame_seconds=20), audio_gap=NO_AUDIO), None),
    "cheap": (FEEDS["cheap"], None),
    "slow-clock": (Feed(video_speed=0.83), "its video clock runs 1"),
    "fast-clock": (Feed(video_speed=1.2), "% fast"),
}
UNUSABLE = {
    "frozen": (Feed(video_gap=STOPS, audio_gap=NO_AUDIO), "no video arrives"),
    "frozen-with-audio": (Feed(video_gap=STOPS), "no video arrives"),
    "no-keyframes": (Feed(quirks=("no-keyframes",)), "no keyframe"),
    "no-parameter-sets": (Feed(quirks=("no-parameter-sets",)), "no parameter sets"),
}


def audio_offset(node, path, date):
    """Returns by how much the audio is ahead of the video in two seconds of footage."""
    start = f"{datetime.fromtimestamp(date, UTC):%Y-%m-%dT%H:%M:%SZ}"
    clip = node.get("playback", f"/get?path={path}&start={start}&duration=2")
    session = Session(0, None)
    Demuxer(session).append(clip)
    picture, tone = session.pictures[-1], session.tones[-1]
    return (picture.pts - picture.source) - (tone.pts - tone.source)


def main():
    cameras = {path: Camera(feed, Clock()) for path, (feed, _) in (USABLE | UNUSABLE).items()}
    paths = {}
    for path, camera in cameras.items():
        feeds.schedule(camera.feed)
        listener = socket.create_server(("127.0.0.1", 0))
        spawn(camera.serve, listener)
        paths[path] = {"source": f"rtsp://127.0.0.1:{listener.getsockname()[1]}/camera", "record": True}
    with nodes.lone_node(sys.argv[1], paths) as node:
        clock = cameras["slow-clock"].clock
        clock.wait_until(75)
        problems = node.call("GET", "/cluster/problems")["items"]
        for path, (_, words) in (USABLE | UNUSABLE).items():
            own = json.dumps([problem for problem in problems if path in problem["subject"]["names"]])
            assert words in own if words else own == "[]", f"{path}: {own}"
            # The second reconnect of a camera that has never worked waits for twice as long as the first.
            expected = {1} if path in USABLE else {2, 3} if path.startswith("frozen") else {2}
            assert cameras[path].sessions in expected, f"{path} had {cameras[path].sessions} sessions"
        for path in ("slow-clock", "fast-clock", "cheap"):
            spans = json.loads(node.get("playback", f"/list?path={path}"))
            assert len(spans) == 1 and spans[0]["duration"] > 70, f"{path}: {spans}"
            offset = audio_offset(node, path, clock.epoch + 69)
            assert abs(offset) < 1, f"{path}: audio and video are {offset:.1f} s apart"


if __name__ == "__main__":
    main()
