"""Reads a path's frames with their dates, and posts numbered messages about them to each node in turn."""

import itertools
import random
import threading
from base64 import b64encode
from concurrent import futures
from typing import Any

import clips
import fmp4
import web
from camera import Clock, spawn
from capture import Session
from feeds import Feed
from kit import api
from kit.node import Node
from kit.waiting import wait
from messages import Sent
from recordings import date_text

NAMES = ["boxes", "captions", "bytes", "klv"]

# These are coprime with each other, and with the number of nodes and of kinds, so that all combinations occur.
LATE_EVERY = 7
INVALID_EVERY = 17
LARGE_EVERY = 53

# A late message describes a frame in an earlier part, and often in an earlier segment.
LATE_FRAMES = 15
# Its Base64 takes several packets in every protocol, and two requests between nodes.
LARGE_BYTES = 24_000

# A node responds within 3 s, unless it has been stopped.
TIMEOUT_SECONDS = 5
POSTS_AT_ONCE = 256


class Detector:
    def __init__(self, path: str, feed: Feed, clock: Clock, nodes: list[Node]) -> None:
        self.path = path
        self.feed = feed
        self.clock = clock
        self.nodes = nodes
        self.posts: list[Sent] = []
        # These were in a list with a name that the path lacks.
        self.invalid_posts: list[Sent] = []
        # The source time of the end of posting.
        self.stopped = 0.0
        self._frames = Session(0, None)
        self._stop = threading.Event()
        self._poster: threading.Thread | None = None

    def start(self, source: Node, posts_per_second: float) -> None:
        spawn(self._watch, source)
        wait("the detector's first frame", lambda: self._frames.frame_dates)
        self._poster = threading.Thread(target=self._post_all, args=(1 / posts_per_second,), daemon=True)
        self._poster.start()

    def stop(self) -> None:
        """Returns when each post has its status."""
        self.stopped = self.clock.now()
        self._stop.set()
        self._poster.join()
        assert not self._frames.end, f"the detector's stream has ended: {self._frames.end}"

    def sent(self) -> list[Sent]:
        """Returns the posts, and all KLV of the feed."""
        klv = []
        for frame in clips.klv(self.feed.encoding):
            content = {"name": "klv", "base64": b64encode(frame.data).decode()}
            klv.append(Sent(content, frame.pts, self._frames.frame_dates.get(frame.pts), f"KLV of {frame.pts} s"))
        return self.posts + self.invalid_posts + klv

    def _watch(self, source: Node) -> None:
        demuxer = fmp4.Demuxer(self._frames)
        try:
            for chunk in web.chunks(source.url("hls", f"/{self.path}/stream.mp4?data=1")):
                demuxer.append(chunk)
            self._frames.end = "end of stream"
        except Exception as error:
            self._frames.end = repr(error)

    def _post_all(self, interval: float) -> None:
        # Posts keep their pace while frames stall or a node hangs, because that is when they can get lost.
        with futures.ThreadPoolExecutor(POSTS_AT_ONCE) as pool:
            for number in itertools.count(1):
                if self._stop.wait(interval):
                    return
                pool.submit(self._post, number)

    def _post(self, number: int) -> None:
        age = LATE_FRAMES if number % LATE_EVERY == 0 else 0
        seen = list(self._frames.frame_dates.items())
        frame, date = seen[max(0, len(seen) - 1 - age)]
        node = self.nodes[number % len(self.nodes)]
        label = f"post {number} to {node.config['cluster']['node']} at {self.clock.now():.3f} s"
        post = Sent(content(number), frame, date, label, status=0, node=node)
        body: object = {**post.content, "date": date_text(date)}
        if number % INVALID_EVERY == 0:
            self.invalid_posts.append(post)
            body = [body, {"name": "unlisted", "data": number}]
        else:
            self.posts.append(post)
        post.status = api.request(node.url("hls", f"/{self.path}/data.json"), body=body, timeout=TIMEOUT_SECONDS).status
        post.answered = self.clock.now()


def content(number: int) -> dict[str, Any]:
    """Returns a message without a date. Each number gives another one."""
    if number % LARGE_EVERY == 0 or number % 5 == 0:
        data = random.Random(number).randbytes(LARGE_BYTES if number % LARGE_EVERY == 0 else 16)
        return {"name": "bytes", "base64": b64encode(data).decode()}
    if number % 5 == 1:
        return {"name": "captions", "language": "pt-BR", "duration": 1.5, "data": f'<b>Lote {number}</b>\n"já" 🎥'}
    return {"name": "boxes", "data": [{"x": 0.1, "y": 0.2, "width": 0.3, "height": 0.5, "label": str(number)}]}
