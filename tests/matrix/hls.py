"""An HLS reader that plays one variant with its audio, and checks every version of every playlist."""

import gzip
import threading
from concurrent import futures
from urllib.parse import urljoin

import fmp4
import playlist_rules
import web
from judge import TRANSCODED_HEIGHT
from playlist import MediaPlaylist, MultivariantPlaylist

APPLE = "AppleCoreMedia/1.0.0.22B83 (iPhone; U; CPU OS 18_1 like Mac OS X; en_us)"
RELOAD_SECONDS = 0.5


def read(target, session, is_native=False):
    with playlist_rules.Checker(session, is_native) as checker:
        _read(target, session, is_native, checker)


def _read(target, session, is_native, checker):
    loader = Loader(session, is_native, checker)
    index = MultivariantPlaylist(loader.playlist(target.url("hls", "/index.m3u8")))
    outputs = [entry for entry in index.variants if entry.get("RESOLUTION", "").endswith(f"x{TRANSCODED_HEIGHT}")]
    variant = (outputs or index.variants)[0]
    renditions = [media for media in index.renditions if "URI" in media]
    audio = [media for media in renditions if media["GROUP-ID"] == variant.get("AUDIO")][:1]
    followers = []
    for number, entry in enumerate(index.variants + renditions):
        demuxer = fmp4.Demuxer(session if entry in (variant, *audio) else None, has_separate_audio=bool(audio))
        url = urljoin(loader.client.url, entry["URI"])
        followers.append(Follower(Loader(session, is_native, checker), url, number, demuxer))
    # Each playlist has a thread, so that a request that blocks delays no other.
    stop = threading.Event()
    with futures.ThreadPoolExecutor(len(followers)) as pool:
        tasks = [pool.submit(follower.follow, stop) for follower in followers]
        ended = next(futures.as_completed(tasks))
        stop.set()
        ended.result()


class Loader:
    def __init__(self, session, is_native, checker):
        self.session = session
        self.checker = checker
        self.is_native = is_native
        self.client = web.Client({"User-Agent": APPLE if is_native else web.BROWSER, "Accept-Encoding": "gzip"})

    def playlist(self, url, number=None):
        """Loads and checks the media playlist with this number, or else the multivariant playlist."""
        response = self.client.open(url)
        body = response.read()
        if response.headers["Content-Encoding"] == "gzip":
            body = gzip.decompress(body)
        elif self.is_native:
            self.session.violations.append("Apple 10.1: no gzip")
        self.session.save(f"{'index' if number is None else number}.m3u8", body + b"\n")
        self.checker.check(body.decode(), number)
        return body.decode()


class Follower:
    """Follows one media playlist, and loads its new parts or segments."""

    def __init__(self, loader, url, name, demuxer):
        self.loader = loader
        self.violations = loader.session.violations
        self.url = url
        self.name = name
        self.demuxer = demuxer
        self.playlist = None
        self.map = None
        self.next_segment = 0
        self.next_part = 0

    def follow(self, stop):
        while True:
            self.loader.session.check_running()
            self._reload()
            if "ENDLIST" in self.playlist.tags or stop.wait(RELOAD_SECONDS):
                return

    def _reload(self):
        is_native = self.loader.is_native
        playlist = MediaPlaylist(self.loader.playlist(self.url, self.name))
        if not self.playlist:
            self.next_segment = playlist.sequence + len(playlist.complete) - (3 if is_native else 1)
        self.playlist = playlist
        earlier = int(playlist.tags.get("DISCONTINUITY-SEQUENCE", [0])[0])
        self.loader.session.discontinuities = earlier + len(playlist.tags.get("DISCONTINUITY", []))
        for segment in playlist.segments:
            if segment.number >= self.next_segment and (is_native or self.demuxer.session):
                self._play(segment)

    def _play(self, segment):
        if segment.parts and not self.loader.is_native:
            for part in segment.parts[self.next_part :]:
                if "GAP" not in part:
                    self._load(segment, part["URI"])
            self.next_part = len(segment.parts)
        elif segment.uri and not segment.is_gap:
            keyframes = self._load(segment, segment.uri)
            if self.loader.is_native and keyframes and not keyframes[0]:
                self.violations.append("Apple 7.4: a segment does not start with a keyframe")
        if segment.uri:
            self.next_segment = segment.number + 1
            self.next_part = 0

    def _load(self, segment, uri):
        uris = [uri] if segment.map == self.map else [segment.map, uri]
        self.map = segment.map
        data = b"".join(self.loader.client.open(urljoin(self.url, uri)).read() for uri in uris)
        self.loader.session.save(f"{self.name}.mp4", data)
        return self.demuxer.append(data)
