"""Runs the cells that share a path: one camera, and a thread for each reader. Each scene has its own process."""

import re
import socket
import threading
import time
from urllib.parse import urlencode

import detector
import feeds
import frames
import judge
import messages
import refusals
from camera import Camera, Clock, spawn
from capture import Finished, Session
from kit.ports import free_ports
from kit.waiting import wait
from players import PLAYERS
from readers import ALL_READERS, ASKS_FOR_DATA, CARRY_MESSAGES, NEED_RECORDING, WITHOUT_MEDIA

OUTPUT = f"{judge.TRANSCODED_HEIGHT}p"
RECONNECT_SECONDS = 1

# A cell fails if it has not recovered this long after the late readers join. Players are several segments behind.
PATIENCE_SECONDS = 24
PLAYER_PATIENCE_SECONDS = 62

# Messages are posted at this rate, until this long after the late readers join.
POSTS_PER_SECOND = 15
POSTING_SECONDS = 2

# These readers do not name the transcoded output: it is a variant, or they cannot take the original.
AUTOMATIC = ("*/transcoded/hls", "*/transcoded/apple/*/first", "h265/transcoded/rtmp,whep", "b-frames/transcoded/whep")


class Scene:
    def __init__(self, path, cells, cluster, captures, expects_refusals=True):
        self.expects_refusals = expects_refusals
        self.path = path
        self.cells = cells
        self.cluster = cluster
        self.captures = captures
        self.owner = cluster["owner"]
        self.feed = feeds.FEEDS[cells[0].feed]
        self.kind = cells[0].path
        self.clock = Clock()
        self.ports = free_ports()
        self.paths = []
        self.forwards = {}
        self.lock = threading.Lock()
        self.detector = detector.Detector(path, self.feed, self.clock, list(cluster.values()))

    def run(self):
        """Returns the faults of each cell."""
        self._set_up()
        readers = [Reader(self, cell) for cell in self.cells]
        for reader in readers + self._companions():
            spawn(reader.run)
        wait("the camera's start", self.clock.now)
        if self.feed.has_data:
            self._post_messages()
        self.clock.wait_until(self.feed.late_join)
        limit = self.feed.late_join + (PLAYER_PATIENCE_SECONDS if self.cells[0].player else PATIENCE_SECONDS)
        results = {}
        while len(results) < len(readers):
            time.sleep(1)
            for reader in readers:
                if reader.cell not in results and (self.clock.now() > limit or reader.is_decided()):
                    results[reader.cell] = reader.finish()
        self.clock.is_stopped = True
        for path in reversed(self.paths):
            self.owner.call("DELETE", f"/v3/config/paths/delete/{path}")
        return results

    def patch(self, settings):
        self.owner.call("PATCH", f"/v3/config/paths/patch/{self.path}", settings)

    def forward(self, reader):
        """Returns the URL at which a reader must listen. The forward is added meanwhile."""
        with self.lock:
            if reader not in self.forwards:
                url = f"rtmp://127.0.0.1:{next(self.ports)}/live/key"
                self.forwards[reader] = {"dest": url, "rendition": reader.rendition}
                spawn(self._update_forwards)
            return self.forwards[reader]["dest"]

    def _post_messages(self):
        self.clock.wait_until(feeds.FIRST_JOIN)
        self.detector.start(self.owner, POSTS_PER_SECOND)
        self.clock.wait_until(self.feed.late_join + POSTING_SECONDS)
        self.detector.stop()
        # Nothing disturbs the path, so a post's status depends only on its content.
        for posts, status in (
            (self.detector.posts, messages.ACCEPTED),
            (self.detector.invalid_posts, messages.INVALID),
        ):
            wrong = [f"{post.label}: {post.status}" for post in posts if post.status != status]
            assert not wrong, wrong

    def _update_forwards(self):
        with self.lock:
            self.patch({"forward": list(self.forwards.values())})

    def _companions(self):
        """Returns an unjudged first reader, if the selected cells have none to start the source or the transcoder."""
        needs_one = self.kind == "on-demand" or (self.kind == "transcoded" and not self.cells[0].player)
        if not needs_one or any(cell.matches("*/*/rtsp/*/first") for cell in self.cells):
            return []
        return [Reader(self, self.cells[0]._replace(output="rtsp", place="owner", join="first"))]

    def _set_up(self):
        cameras = {self.path: Camera(self.feed, self.clock)}
        settings = {"source": "publisher"}
        if self.kind == "on-demand":
            port = next(self.ports)
            spawn(cameras.pop(self.path).serve, socket.create_server(("127.0.0.1", port)))
            settings = {
                "source": f"rtsp://127.0.0.1:{port}/camera",
                "rtspTransport": "tcp",
                "sourceOnDemand": True,
                "sourceNodes": ["owner"],
            }
        elif self.kind == "sub-stream":
            sub = f"{self.path}_sub"
            cameras[sub] = Camera(self.feed.sub_stream(), self.clock)
            self._add(sub, settings)
            settings = {"renditions": [sub]}
        elif self.kind == "transcoded":
            settings = {"transcode": [OUTPUT], "transcodeNodes": ["owner"]}
        if self.feed.has_data:
            settings["data"] = detector.NAMES
        if self.cells[0].output in NEED_RECORDING:
            settings["record"] = True
        self._add(self.path, settings)
        for path, camera in cameras.items():
            spawn(camera.publish, self.owner, path)
        for path in cameras:
            self.owner.wait_online(path)

    def _add(self, path, settings):
        self.owner.call("POST", f"/v3/config/paths/add/{path}", settings)
        self.paths.append(path)
        wait("the path", lambda: self.cluster["hop"].poll(f"/v3/config/paths/get/{path}"))


class Reader:
    """The reader of one cell, and the `target` of its output's function. It reconnects as a player does."""

    def __init__(self, scene, cell):
        self.scene = scene
        self.cell = cell
        self.node = scene.cluster[cell.place]
        self.refusal = scene.expects_refusals and refusals.expected(cell)
        self.sessions = []
        self.is_finished = False
        names_output = cell.path == "transcoded" and not cell.player and not any(map(cell.matches, AUTOMATIC))
        self.rendition = OUTPUT if names_output else ""
        parameters = {"rendition": self.rendition} if self.rendition else {}
        if cell.output.endswith(ASKS_FOR_DATA):
            parameters["data"] = 1
        if cell.output.endswith(frames.ONLY_KEYFRAMES):
            parameters["frames"] = "key"
        self.query = urlencode(parameters)
        self.has_media = cell.output not in WITHOUT_MEDIA
        self.has_messages = scene.feed.has_data and cell.output in CARRY_MESSAGES

    def url(self, protocol, file=""):
        query = f"?{self.query}" if self.query else ""
        return self.node.url(protocol, f"/{self.scene.path}{file}{query}")

    def run(self):
        scene = self.scene
        if self.cell.join == "late":
            scene.clock.wait_until(scene.feed.late_join)
        elif scene.kind != "on-demand":
            scene.clock.wait_until(feeds.FIRST_JOIN)
        while not self.is_finished:
            file = scene.captures and scene.captures / f"{'_'.join(self.cell)}_{len(self.sessions)}"
            session = Session(scene.clock.now(), file)
            self.sessions.append(session)
            try:
                (ALL_READERS | PLAYERS)[self.cell.output](self, session)
                session.end = "end of stream"
            except Finished:
                return
            except Exception as error:
                session.end = getattr(error, "strerror", None) or str(error) or repr(error)
            if self.refusal:
                return
            time.sleep(RECONNECT_SECONDS)

    def is_decided(self):
        if frames.applies_to(self.cell.output):
            return any(frames.is_complete(self.cell, session) for session in self.sessions)
        if not self.refusal:
            has_recovered = not (self.has_media and judge.recovery(self.cell.media, self.sessions))
            return has_recovered and not self._awaits_messages()
        return any(session.end or session.tones for session in self.sessions) and not self._refusal_faults()

    def finish(self):
        self.is_finished = True
        for session in self.sessions:
            session.is_finished = True
            session.save_timeline()
        if self.refusal:
            return self._refusal_faults()
        if frames.applies_to(self.cell.output):
            faults = frames.faults(self.cell, self.sessions)
        elif self.has_media:
            faults = judge.faults(self.cell.media, self.sessions)
        else:
            faults = [f"disconnected: {session.end}" for session in self.sessions if session.end]
        if self.has_messages:
            for session in self.sessions:
                faults += messages.faults(self.scene.detector.sent(), session, *self._owed_frames(session))
        return list(dict.fromkeys(faults))

    def _owed_frames(self, session):
        return messages.first_frame(session), self.scene.detector.stopped

    def _awaits_messages(self):
        if not self.has_messages:
            return False
        session = self.sessions[-1]
        return bool(messages.missing(self.scene.detector.sent(), session, *self._owed_frames(session)))

    def _refusal_faults(self):
        if not judge.recovery(self.cell, self.sessions):
            return ["plays, but is listed as a refusal"]
        responses = [f"{session.notice} {session.end}".strip() for session in self.sessions]
        reasons = responses
        if self.refusal.channel == "log":
            reasons = re.findall(rf"^.*\b{self.scene.path}\b.*$", self.node.log(), re.MULTILINE)
        if any(all(word in reason for word in self.refusal.words) for reason in reasons):
            return []
        return [f"the {self.refusal.channel} lacks the reason {self.refusal.words} [{', '.join(responses)}]"]
