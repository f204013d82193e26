"""Takes cameras from their node in every way, and checks that readers on a third node and the footage miss no frame.

    PYTHONPATH=tests tests/.venv/bin/python tests/matrix/takeovers.py target/debug/weft 'kill/*' --runs 5

A scene is EVENT/DELAY. It has a cluster of its own, and a camera for each kind of audio that has reconnected or not.
A scene data/EVENT/DELAY has one camera instead, with timed data that is posted to all three nodes in turn.
"""

import argparse
import fnmatch
import itertools
import multiprocessing
import random
import signal
import socket
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path
from types import SimpleNamespace
from urllib.parse import urlencode

import detector
import feeds
import messages
import nodes
import recordings
import srt
from camera import Camera, Clock, spawn
from capture import Finished, Session
from clips import Encoding
from feeds import Feed
from fmp4 import Demuxer
from judge import longest_gap
from kit.processes import Processes
from kit.waiting import wait
from readers import ASKS_FOR_DATA, CARRY_MESSAGES, DATA_READERS, READERS, WITHOUT_MEDIA

PLANNED = ("drain", "move")
# These need `sourceStandby`. A deaf node sends, but does not receive.
FAILURES = ("kill", "silence", "deafness")
MEDIA_SCENES = [f"{event}/{delay}" for event in PLANNED + FAILURES for delay in (0, 40)]
# The readers of one scene already keep its process busy, so the camera with data has scenes of its own.
SCENES = MEDIA_SCENES + [f"data/{name}" for name in MEDIA_SCENES]
OUTPUTS = ("rtsp", "rtmp", "srt", "whep", "hls")

FRAME_RATE = Encoding().frame_rate
FEEDS = {
    f"{audio or 'mute'}-{history}": Feed(audio=audio, quirks=("large-keyframes",))
    for audio in ("aac", "g711", None)
    for history in ("steady", "reconnected")
}
DATA_PATH = "data"
DATA_OUTPUTS = [output for output in CARRY_MESSAGES if output not in ("apple", *recordings.READERS)]
DATA_FEED = Feed(quirks=("large-keyframes",), has_data=True)

# Often enough that some posts are under way at the event.
POSTS_PER_SECOND = 50

# How long a node may take to pass a message on, besides the delay of its link.
RELAY_SECONDS = 0.05

# What is checked begins this long before the event, and ends this long after the takeover.
MARGIN_SECONDS = 2

# A change of the audio encoder may spoil two measurements of the tone. The timestamps show a single lost frame.
TONE_GAP_SECONDS = 0.85
AUDIO_STEP_SECONDS = 0.075


class Scene:
    def __init__(self, name, program, processes):
        self.has_data = name.startswith("data/")
        self.event, delay = name.removeprefix("data/").split("/")
        self.feeds = {DATA_PATH: DATA_FEED} if self.has_data else FEEDS
        self.delay = int(delay)
        self.clock = Clock()
        self.cameras = {path: Camera(feed, self.clock) for path, feed in self.feeds.items()}
        self.sessions = {}
        # After a failure, the footage before it comes from the copy.
        has_standby = self.event in FAILURES
        keys = {"sourceNodes": ["a"], "record": True, "recordCopies": 2 if has_standby else 1}
        paths = {path: keys | {"source": self._serve(camera)} for path, camera in self.cameras.items()}
        if self.has_data:
            paths[DATA_PATH]["data"] = detector.NAMES
        started = nodes.start_nodes(processes, program, dict.fromkeys("abc", {"chaos": True, "paths": paths}))
        self.owner, self.successor, self.bystander = started.values()
        self.detector = detector.Detector(DATA_PATH, DATA_FEED, self.clock, list(started.values()))

    def run(self):
        """Returns the faults of each cell."""
        self._prepare()
        for path, output in itertools.product(self.feeds, DATA_OUTPUTS if self.has_data else OUTPUTS):
            self.sessions[path, output] = Session(self.clock.now(), None)
            spawn(self._read, path, output)
        self._wait_played(self.clock.now() + 1)
        start = self.clock.now()
        if self.has_data:
            self.detector.start(self.bystander, POSTS_PER_SECOND)
        time.sleep(MARGIN_SECONDS + 2 * random.random())
        before = {cell: session.discontinuities for cell, session in self.sessions.items()}
        disturbed = self.clock.now()
        self._disturb()
        wait(
            "the takeovers",
            lambda: all("seamlessTakeover" in self._path(self.successor, path) for path in self.feeds),
            30,
        )
        end = self.clock.now() + MARGIN_SECONDS
        settled = self._stop_posting(disturbed, end) if self.has_data else end
        self._wait_played(settled + 1)

        faults = {}
        for (path, output), session in self.sessions.items():
            session.is_finished = True
            faults[f"{path}/{output}"] = [*session.violations, *self._check(path, output, session, start, end)]
            if session.discontinuities != before[path, output]:
                faults[f"{path}/{output}"].append("a discontinuity")
        for path, feed in self.feeds.items():
            view = self._path(self.successor, path)
            faults[f"{path}/api"] = [] if view["seamlessTakeover"] else [f"not seamless: {view.get('takeoverReason')}"]
            if not self.has_data:
                faults[f"{path}/export"] = list(check(self._export(path, start, end), feed, start, end))
        if self.has_data:
            faults |= self._check_recording(start, end, settled)
            faults[f"{DATA_PATH}/posts"] = list(self._check_posts())
        return faults

    def _stop_posting(self, disturbed, end):
        """Returns a source time at which all accepted messages are in the stream."""
        self.clock.wait_until(end)
        self.detector.stop()
        if self.event in FAILURES:
            self._exempt_posts_in_transit(disturbed)
        statuses = Counter(post.status for post in self.detector.posts)
        print(f"{self.event} at {disturbed:.3f} s; posts by status: {dict(sorted(statuses.items()))}", flush=True)
        return self.clock.now()

    def _exempt_posts_in_transit(self, disturbed):
        """Like its frames, the owner's last messages are lost if it fails before it has relayed them.

        A deaf owner knows that only once it misses the heartbeats. From then on, it must accept no post.
        """
        own = [post for post in self.detector.posts if post.node is self.owner]
        first = disturbed - self.delay / 1000 - RELAY_SECONDS
        refusals = [post.answered for post in own if post.status != messages.ACCEPTED and post.answered > first]
        noticed = min(refusals, default=first) + RELAY_SECONDS
        for post in own:
            if post.status == messages.ACCEPTED and first < post.answered < noticed:
                post.status = messages.UNCONFIRMED[-1]

    def _check_recording(self, start, end, settled):
        faults = {}
        footage = recordings.Footage(self.bystander, DATA_PATH, self.clock.epoch, start - 1, settled + 1)
        for output, read in recordings.READERS.items():
            session = Session(0, None)
            try:
                read(footage, session)
            except Exception as error:
                session.end = repr(error)
            faults[f"{DATA_PATH}/{output}"] = list(self._check(DATA_PATH, output, session, start, end))
        return faults

    def _check(self, path, output, session, start, end):
        if session.end:
            yield f"disconnected: {session.end}"
        # A replay repeats up to one chunk of frames where two recordings overlap.
        if output not in (*WITHOUT_MEDIA, "replay"):
            yield from check(session, self.feeds[path], start, end)
        if self.has_data:
            yield from messages.faults(self.detector.sent(), session, start, self.detector.stopped)

    def _check_posts(self):
        """Refusals lose no message, so they must not be a way to pass."""
        for node in (self.successor, self.bystander):
            last = [post for post in self.detector.posts if post.node is node][-1]
            if last.status != messages.ACCEPTED:
                yield f"posts still fail after the takeover [{last.label}: {last.status}]"

    def _serve(self, camera):
        listener = socket.create_server(("127.0.0.1", 0))
        spawn(camera.serve, listener)
        return f"rtsp://127.0.0.1:{listener.getsockname()[1]}/camera"

    def _path(self, node, path):
        return node.poll(f"/v3/paths/get/{path}?local=true")

    def _prepare(self):
        wait("the cameras", lambda: all(self._path(self.owner, path).get("inboundBytes") for path in self.feeds))
        reconnecting = {path: camera for path, camera in self.cameras.items() if path.endswith("reconnected")}
        for camera in reconnecting.values():
            camera.disconnect()
        wait("the reconnects", lambda: all(camera.connections for camera in reconnecting.values()))
        has_standby = self.event in FAILURES
        for path in self.feeds:
            keys = {"sourceNodes": ["a", "b"], "sourceStandby": has_standby}
            self.owner.call("PATCH", f"/v3/config/paths/patch/{path}", keys)
        if self.delay:
            for node in (self.owner, self.successor, self.bystander):
                self._inject(node, direction="out", delayMs=self.delay)
        # The first keyframe of the new connections.
        time.sleep(MARGIN_SECONDS)
        if has_standby:
            wait("the standbys", lambda: all(path["standbys"] for path in self.owner.call("GET", "/cluster/paths")))

    def _inject(self, node, **fault):
        node.call("POST", "/cluster/faults", {"peer": "*", "durationSeconds": 300} | fault)

    def _disturb(self):
        match self.event:
            case "drain":
                self.owner.call("POST", "/cluster/nodes/a/drain", {})
            case "move":
                for path in self.feeds:
                    spawn(self.bystander.call, "POST", "/cluster/paths/move", {"path": path, "node": "b"})
            case "kill":
                self.owner.process.kill()
            case "silence":
                self.owner.process.send_signal(signal.SIGSTOP)
            case "deafness":
                self._inject(self.owner, direction="in", partition=True)

    def _read(self, path, output):
        # The reader of WHEP decodes only Opus.
        parameters = {"audio": "opus"} if output.startswith("whep") else {}
        if output.endswith(ASKS_FOR_DATA):
            parameters["data"] = 1
        query = urlencode(parameters)
        target = SimpleNamespace(
            node=self.bystander,
            scene=SimpleNamespace(path=path, feed=self.feeds[path], clock=self.clock),
            query=query,
            url=lambda protocol, file="": self.bystander.url(protocol, f"/{path}{file}{query and '?'}{query}"),
        )
        session = self.sessions[path, output]
        try:
            (READERS | DATA_READERS)[output](target, session)
            session.end = "end of stream"
        except Finished:
            pass
        except Exception as error:
            session.end = repr(error)

    def _wait_played(self, seconds):
        def has_played(session):
            if session.messages_from is not None and session.messages:
                return session.end or messages.date_of(session.messages[-1]) >= self.clock.epoch + seconds
            return session.end or (session.pictures and session.pictures[-1].source >= seconds)

        # A reader that is stuck fails its own cell.
        wait("the readers", lambda: all(map(has_played, self.sessions.values())) or self.clock.now() > seconds + 15)

    def _export(self, path, start, end):
        date = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(self.clock.epoch + start - 1))
        limit = time.monotonic() + 10
        while True:
            session = Session(0, None)
            Demuxer(session).append(self.bystander.get("playback", f"/get?path={path}&start={date}&duration=60") or b"")
            if (session.pictures and session.pictures[-1].source > end) or time.monotonic() > limit:
                return session
            time.sleep(0.5)


def check(session, feed, start, end):
    """Yields the faults of a session between two source times."""
    first, last = round(start * FRAME_RATE), round(end * FRAME_RATE)
    numbers = [round(picture.source * FRAME_RATE) for picture in session.pictures]
    numbers = [number for number in numbers if first <= number <= last]
    if numbers != list(range(first, last + 1)):
        lost = sorted(set(range(first, last + 1)) - set(numbers))
        yield f"{len(lost)} frames lost {lost[:1]}, {len(numbers) - len(set(numbers))} repeated"
    if not feed.audio or not numbers:
        return
    tones = [tone.source for tone in session.tones if start <= tone.source <= end]
    if (gap := longest_gap(tones, start, end)) > TONE_GAP_SECONDS:
        yield f"the tone breaks off [{gap:.2f} s]"
    span = [picture.pts for picture in session.pictures if start <= picture.source <= end]
    timestamps = [pts for pts in session.audio_timestamps if span[0] <= pts <= span[-1]]
    if (gap := longest_gap(timestamps, span[0], span[-1])) > AUDIO_STEP_SECONDS:
        yield f"audio is lost [{gap:.2f} s]"


def run_scene(name, program, keep):
    with (
        tempfile.TemporaryDirectory(prefix=f"weft-{name.replace('/', '-')}-", dir=keep, delete=not keep) as folder,
        Processes(Path(folder), quiet=True) as processes,
    ):
        scene = Scene(name, program, processes)
        try:
            return scene.run()
        except Exception as error:
            return {"*": [f"the scene failed: {error!r}"]}
        finally:
            scene.owner.process.kill()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("server", type=Path)
    parser.add_argument("patterns", nargs="*", default=["*"], help="EVENT/DELAY or data/EVENT/DELAY, with *")
    parser.add_argument("--runs", type=int, default=1)
    parser.add_argument("--keep", type=Path, help="a folder for the nodes' logs and footage")
    options = parser.parse_args()
    names = [name for name in SCENES if any(fnmatch.fnmatch(name, pattern) for pattern in options.patterns)]
    if not names:
        parser.error("no scene matches")
    srt.library()
    for feed in (*FEEDS.values(), DATA_FEED):
        feeds.schedule(feed)
    failed = 0
    for name in names * options.runs:
        # The threads of its cameras and readers end with the process.
        with multiprocessing.get_context("fork").Pool(1) as pool:
            cells = pool.apply(run_scene, (name, options.server.resolve(), options.keep))
        faults = {cell: faults for cell, faults in cells.items() if faults}
        for cell, found in faults.items():
            print(f"FAIL {name}/{cell}: {'; '.join(found)}")
        print(f"{name}: {len(cells) - len(faults)} of {len(cells)} cells are seamless", flush=True)
        failed += len(faults)
    return failed > 0


if __name__ == "__main__":
    sys.exit(main())
