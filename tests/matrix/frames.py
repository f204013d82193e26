"""Judges the outputs that must have an exact list of frames: those with `frames=key`, and replays over RTSP."""

from collections import Counter
from collections.abc import Iterable, Iterator

import feeds
import judge
from capture import Session
from feeds import DISTURBANCE, FEEDS, NEVER, Feed
from recordings import DATE_ERROR_SECONDS

# An output with this suffix has `frames=key` in its URL.
ONLY_KEYFRAMES = "-key"
REPLAY = "rtsp-replay"

EXAMPLES_MAX = 4


def applies_to(output: str) -> bool:
    return output.endswith(ONLY_KEYFRAMES) or output.startswith(REPLAY)


def is_complete(cell, session: Session) -> bool:
    """Whether a session has all that is judged. A live reader needs two keyframes from after the disturbance."""
    if cell.output.startswith(REPLAY):
        return session.replayed is not None
    settled = FEEDS[cell.feed].late_join
    return len(session.pictures) >= 2 and session.pictures[-1].source > settled + judge.STRETCH_SECONDS


def faults(cell, sessions: list[Session]) -> list[str]:
    found = []
    for session in sessions:
        found += session.violations
        if session.end:
            found.append(f"{'disconnected' if session.pictures else 'refused'}: {session.end}")
    session = sessions[-1]
    if not session.pictures:
        return [*found, "no picture"]
    feed = FEEDS[cell.feed]
    only_keyframes = cell.output.endswith(ONLY_KEYFRAMES)
    offered = _frame_times(feed, only_keyframes)
    if only_keyframes and (session.announces_audio or session.audio_timestamps):
        found.append("keyframes come with audio")
    if cell.output.startswith(REPLAY):
        found += _replay(feed, offered, session)
        if not only_keyframes:
            found += _replayed_audio(feed, session)
    else:
        found += _live(cell, offered, session)
    return found + list(_timestamps(feed, session))


def _live(cell, keyframes: list[float], session: Session) -> Iterator[str]:
    times = [picture.source for picture in session.pictures]
    if not is_complete(cell, session):
        yield "the video does not continue"
    if cell.join == "first" and times[0] >= DISTURBANCE:
        yield "no picture before the disturbance"
    owed = [time for time in keyframes if min(times) <= time <= max(times)]
    # A transcoder that starts between two keyframes of the original makes one of its own at the live edge.
    own = [time for time in times if time not in keyframes and time < DISTURBANCE and cell.path == "transcoded"]
    yield from _compare(times, owed, keyframes + own[:1])


def _replay(feed: Feed, offered: list[float], session: Session) -> Iterator[str]:
    if session.replayed is None:
        yield "the replay does not end"
        return
    start, end = session.replayed
    # It begins with the keyframe at or before its start. Either end of the interval is uncertain.
    keyframes = _frame_times(feed, only_keyframes=True)
    earliest = max(time for time in keyframes if time <= start - DATE_ERROR_SECONDS)
    latest = max(time for time in keyframes if time <= start + DATE_ERROR_SECONDS)
    times = [picture.source for picture in session.pictures]
    first = earliest if times[0] < latest else latest
    owed = [time for time in offered if first <= time <= end - DATE_ERROR_SECONDS]
    allowed = [time for time in offered if first <= time <= end + DATE_ERROR_SECONDS]
    yield from _compare(times, owed, allowed)


def _replayed_audio(feed: Feed, session: Session) -> Iterator[str]:
    yield from judge.sync(session)
    if feed.audio_gap == NEVER and session.replayed:
        # The frames before the start come without audio.
        gap = judge.longest_gap([tone.source for tone in session.tones], *session.replayed)
        if gap > judge.AUDIO_LOSS_SECONDS:
            yield f"audio is lost [{gap:.1f} s]"


def _timestamps(feed: Feed, session: Session) -> Iterator[str]:
    """Judges the frames after the cached ones, the correction of a new path's dates, and a gap that may be cut out."""
    since = max(session.joined + judge.START_SECONDS, DISTURBANCE, feed.video_gap[1])
    offsets = [picture.pts - picture.source for picture in session.pictures if picture.source >= since]
    if offsets and max(offsets) - min(offsets) > judge.SYNC_SECONDS:
        yield "video timestamps do not follow the source"


def _compare(times: list[float], owed: list[float], allowed: list[float]) -> Iterator[str]:
    counts = Counter(times)
    yield from _fault("are missing", (time for time in owed if time not in counts))
    yield from _fault("are repeated", (time for time, count in counts.items() if count > 1))
    yield from _fault("were not asked for", (time for time in counts if time not in allowed))
    if times != sorted(times):
        yield "frames are out of order"


def _frame_times(feed: Feed, only_keyframes: bool) -> list[float]:
    return sorted(frame.pts for frame in feeds.video(feed) if frame.is_key or not only_keyframes)


def _fault(what: str, times: Iterable[float]) -> Iterator[str]:
    if found := [f"{time:.1f}" for time in times]:
        yield f"frames {what} [{len(found)}: {', '.join(found[:EXAMPLES_MAX])}]"
