"""The cells of the matrix, and the plans that choose among them."""

from fnmatch import fnmatchcase
from itertools import combinations, product
from typing import NamedTuple

from feeds import FEEDS, MOQ_FEEDS
from nodes import PLACES
from players import PLAYERS
from readers import ASKS_FOR_DATA, CARRY_MESSAGES, DATA_READERS, KEYFRAME_READERS, READERS, REPLAY_READERS

PATHS = ("plain", "on-demand", "sub-stream", "transcoded")
JOINS = ("first", "late")
CAMERA_FEEDS = [name for name, feed in FEEDS.items() if not (feed.uses_rtmp or feed.moq_scheme or feed.has_data)]


class Cell(NamedTuple):
    feed: str
    path: str
    output: str
    place: str
    join: str

    def __str__(self):
        return "/".join(self)

    def matches(self, pattern):
        """A pattern such as `audio-*/plain/hls,apple` has alternatives for each field, and may end early."""
        fields = zip(self, pattern.split("/"), strict=False)
        return all(any(fnmatchcase(value, choice) for choice in field.split(",")) for value, field in fields)

    @property
    def player(self):
        return self.output.partition("-")[0] if self.output in PLAYERS else None

    @property
    def media(self):
        """The cell whose video and audio this one must have: the same, without `data=1`."""
        return self._replace(output=self.output.removesuffix(ASKS_FOR_DATA))

    @property
    def is_possible(self):
        """Only the owner forwards, or records an on-demand source. A publisher of RTMP or MoQ cannot be pulled."""
        impossible = ("*/*/forward/hop", "*/on-demand/recorder/hop", "from-rtmp,moq-*/on-demand")
        return not any(map(self.matches, impossible))


def full():
    return _product(CAMERA_FEEDS, READERS)


def long():
    """Reads each feed, path and output at one node, where the late reader finds the first one's muxer running."""
    cells = []
    for (i, feed), (j, path), (k, output) in product(*map(enumerate, (CAMERA_FEEDS, PATHS, READERS))):
        place = PLACES[(i + j + k) % 2] if Cell(feed, path, output, "hop", "first").is_possible else "owner"
        # A path has one recorder.
        joins = [JOINS[(i // 2 + j // 2) % 2]] if output == "recorder" else JOINS
        cells += [Cell(feed, path, output, place, join) for join in joins]
    assert_coverage(cells)
    return cells


def assert_coverage(cells):
    possible = full()
    for fields in [*combinations(range(len(Cell._fields)), 2), (0, 1, 2)]:
        wanted, covered = ({tuple(cell[field] for field in fields) for cell in group} for group in (possible, cells))
        assert wanted <= covered, f"the plan lacks {wanted - covered}"


def gate():
    scenes = ["jitter/plain", "audio-absent/plain", "reconnect/on-demand", "h265/sub-stream", "pause/transcoded"]
    return select(long(), [*scenes, "audio-held/plain/rtsp,recorder,hls,flv", "audio-behind/plain/rtmp"])


def players():
    """VLC's faults depend on the start, so it is the first HLS viewer of several feeds on both nodes."""
    patterns = [
        "from-rtmp,audio-bundled/plain/*/owner/late",
        "audio-bundled,long-gop/plain/*-hls/hop/late",
        "steady,from-rtmp,long-gop/sub-stream,transcoded/vlc-hls/*/late",
        "steady/sub-stream,transcoded/mpv-hls/hop/late",
        "h265/transcoded/*/owner/late",
    ]
    return select(_product(FEEDS, PLAYERS), patterns)


def data():
    """Every output of a plain path. The other paths have those that carry messages for them, one hop away."""
    patterns = [
        "data/plain/*/*/first",
        f"data/plain/{','.join(CARRY_MESSAGES)}/hop/late",
        "data/on-demand/sse,mp4,whep-data/hop/first",
        "data/sub-stream,transcoded/sse,mp4,whep-data/hop/first",
    ]
    cells = select(_product(["data"], READERS | DATA_READERS), patterns)
    # A path has one recorder, and the outputs of a recording do not depend on a join.
    return [
        cell for cell in cells if not any(map(cell.matches, ("*/*/recorder/owner", "*/*/list,export,replay/*/late")))
    ]


def frames():
    """Keyframes and replays of the feeds whose video differs. Each output has both places and both joins."""
    feeds = ["steady", "jitter", "pause", "reconnect", "1fps", "long-gop", "resize", "b-frames", "h265", "from-rtmp"]
    scenes = [*((feed, "plain") for feed in feeds), ("steady", "on-demand"), ("steady", "sub-stream")]
    cells = []
    for (i, (feed, path)), (j, output) in product(enumerate(scenes), enumerate(KEYFRAME_READERS | REPLAY_READERS)):
        cells += [Cell(feed, path, output, PLACES[(i + j + k) % 2], join) for k, join in enumerate(JOINS)]
    left_out = [
        # These clients cannot take the video.
        "h265/*/rtmp-key,whep-key",
        "b-frames/*/whep-key",
        # libavformat holds frames back, and here they are too far apart for a scene.
        "long-gop/*/rtsp-key,srt-key,ts-key",
        # In real time, the long interval would outlast the scene.
        "*/*/rtsp-replay/*/first",
        "*/on-demand,sub-stream/rtsp-replay*",
    ]
    return [cell for cell in cells if not any(map(cell.matches, left_out))]


def moq():
    """Feeds over MoQ with each output that can carry them, and the other feeds read over MoQ."""
    scenes = [(feed, "plain") for feed in FEEDS] + [("steady", path) for path in PATHS[1:]]
    cells = []
    for i, (feed, path) in enumerate(scenes):
        outputs = ["moq", "moqt", *(READERS if feed in MOQ_FEEDS else [])]
        if feed in ("steady", "b-frames", "h265", "moq-av1"):
            outputs.append("moq-key")
        for j, output in enumerate(outputs):
            cells += [Cell(feed, path, output, PLACES[(i + j + k) % 2], join) for k, join in enumerate(JOINS)]
    left_out = [
        # A path has one recorder.
        "*/*/recorder/*/late",
        # The formats or these clients cannot take the video.
        "moq-*/*/mjpeg",
        "moq-h265/*/rtmp,whep",
        "moq-b-frames/*/whep",
        "moq-av1,moq-vp9/*/rtmp,srt,whep,flv,ts,forward,snapshot",
    ]
    return [cell for cell in cells if cell.is_possible and not any(map(cell.matches, left_out))]


def mediamtx():
    """The outputs that both servers have."""
    cells = select(everything(), ["*/plain/rtsp,rtmp,srt,whep,hls,recorder/owner/first"])
    return [cell for cell in cells if not (FEEDS[cell.feed].has_data or cell.feed in MOQ_FEEDS)]


def everything():
    feeds = [feed for feed in FEEDS if feed not in MOQ_FEEDS]
    return _product(feeds, READERS | PLAYERS) + _product(["data"], DATA_READERS) + frames() + moq()


def select(cells, patterns):
    return [cell for cell in cells if any(map(cell.matches, patterns))]


PLANS = {
    "gate": gate,
    "long": long,
    "players": players,
    "data": data,
    "frames": frames,
    "moq": moq,
    "mediamtx": mediamtx,
    "all": everything,
}


def _product(feeds, outputs):
    return [cell for cell in map(Cell._make, product(feeds, PATHS, outputs, PLACES, JOINS)) if cell.is_possible]
