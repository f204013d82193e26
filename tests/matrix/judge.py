"""Decides a cell from the content and timestamps of its sessions. Each check yields the faults that it finds."""

from feeds import DISTURBANCE, FEEDS, NEVER, PAUSE

SYNC_SECONDS = 0.1
DATE_SECONDS = 0.1

# A reader has recovered once it has played this much without a fault. A player gets time to switch variants.
STRETCH_SECONDS = 3
PLAYER_STRETCH_SECONDS = 12

# The stretch starts at most this long after the late readers join.
RECOVERY_SECONDS = 8

# A browser shows no video while it waits for announced audio.
BROWSER_OUTPUTS = ("hls", "apple", "mp4", "flv", "ts", "websocket")
STALL_SECONDS = 3

# These outputs fill no silence, so they have all audio, however late it came.
AS_SENT_OUTPUTS = ("rtsp", "whep", "recorder")
AUDIO_LOSS_SECONDS = 1

# A player may lose this much video when it starts or switches variants.
PLAYER_FREEZE_SECONDS = 5

# Cached frames may have compressed timestamps, so sync counts from this long after a session's first live frame.
START_SECONDS = 1

TRANSCODED_HEIGHT = 48


def faults(cell, sessions):
    feed = FEEDS[cell.feed]
    found = recovery(cell, sessions)
    for session in sessions:
        found += session.violations
        if session.end and not (feed.changes_tracks and session.pictures and len(sessions) <= 3):
            found.append(f"{'disconnected' if session.pictures else 'refused'}: {session.end}")
        if cell.player:
            found += _audio_alone(session)
        else:
            found += sync(session)
            found += _as_sent(cell, feed, session)
            found += _pause_length(cell, feed, session)
            found += _size(cell, feed, session)
            found += _dates(feed, session)
        if cell.output in BROWSER_OUTPUTS:
            found += _stalled_start(session)
    if any(session.pictures for session in sessions) and not cell.player:
        found += _start(cell, feed, sessions)
        found += _continuity(cell, feed, sessions)
    return list(dict.fromkeys(found))


def recovery(cell, sessions):
    """Returns no fault once a session has a good stretch after the disturbance. The reader can then stop."""
    feed = FEEDS[cell.feed]
    if not any(session.pictures for session in sessions):
        return ["no picture"]
    if cell.output == "snapshot":
        return list(_snapshot(feed, sessions[-1]))
    length = PLAYER_STRETCH_SECONDS if cell.player else STRETCH_SECONDS
    attempts = [
        list(_stretch(cell, feed, session, start, start + length))
        for session in sessions
        for start in range(feed.late_join + 1, feed.late_join + RECOVERY_SECONDS + 1)
        if session.pictures and session.pictures[-1].source >= start + length
    ]
    return min(attempts, key=len, default=["the video does not continue"])


def _stretch(cell, feed, session, start, end):
    pictures = [picture for picture in session.pictures if start <= picture.source <= end]
    tones = [tone.source for tone in session.tones if start <= tone.source <= end]
    # On a busy machine, a player drops some frames.
    if longest_gap([picture.source for picture in pictures], start, end) > (2 if cell.player else _interval(feed)):
        yield "frames are missing"
    # A connection that began without audio may be unable to add it.
    can_have_audio = feed.has_audio(session.joined) or session.announces_audio or cell.output == "recorder"
    if feed.has_audio(start) and can_have_audio and longest_gap(tones, start, end) > (2 if cell.player else 0.6):
        yield "audio has gaps" if tones else "no audio"
    if cell.player or not pictures:
        return
    offsets = [picture.pts - picture.source for picture in pictures]
    if max(offsets) - min(offsets) > SYNC_SECONDS:
        yield "video timestamps do not follow the source"
    # A connection that began with audio may be unable to drop it.
    must_deliver = (
        cell.output in BROWSER_OUTPUTS and pictures[-1].announces_audio and not feed.has_audio(session.joined)
    )
    if must_deliver and max(session.audio_timestamps, default=-1) < pictures[0].pts:
        yield "announced audio has no samples"


def _snapshot(feed, session):
    if not session.pictures or session.pictures[-1].pts < feed.late_join:
        yield "no snapshot after the disturbance"
        return
    age_max = feed.encoding.keyframe_seconds + 3
    requests = [image for image in session.pictures if 0 <= image.pts - feed.late_join <= RECOVERY_SECONDS]
    if all(image.pts - image.source > age_max for image in requests):
        yield "the snapshot is stale"


def _start(cell, feed, sessions):
    if cell.join == "late":
        return
    if not any(picture.source < DISTURBANCE for session in sessions for picture in session.pictures):
        yield "no picture before the disturbance"
    has_tone = any(tone.source < DISTURBANCE for session in sessions for tone in session.tones)
    if feed.has_audio(0) and not has_tone and cell.output != "snapshot":
        yield "no audio before the disturbance"


def _continuity(cell, feed, sessions):
    """Video that the camera sends without a gap must not freeze once it plays."""
    if feed.video_gap != NEVER or cell.output == "snapshot":
        return
    for session in sessions:
        times = [picture.source for picture in session.pictures]
        if times and (gap := longest_gap(times, min(times), max(times))) > STALL_SECONDS:
            yield f"the video freezes [{gap:.1f} s]"


def _audio_alone(session):
    if session.pictures and session.tones:
        times = [picture.source for picture in session.pictures]
        if (gap := longest_gap(times, session.tones[0].source, max(times))) > PLAYER_FREEZE_SECONDS:
            yield f"audio plays without video [{gap:.1f} s]"


def sync(session):
    live = [picture for picture in session.pictures if picture.source >= session.joined]
    errors = []
    for tone in session.tones:
        near = [picture for picture in live if abs(picture.source - tone.source) <= 0.5]
        if near and tone.source >= live[0].source + START_SECONDS:
            error = min((tone.pts - tone.source - (picture.pts - picture.source) for picture in near), key=abs)
            if abs(error) > SYNC_SECONDS:
                errors.append((tone.source, error))
    if errors:
        worst = max((error for _, error in errors), key=abs)
        yield f"audio is out of sync [{worst:+.2f} s, from {errors[0][0]:.1f} to {errors[-1][0]:.1f} s]"


def _dates(feed, session):
    """A feed with jitter is never on time, and one with B-frames is sent ahead of its time."""
    tolerance = DATE_SECONDS + 8 * feed.jitter + (0.2 if "bframes=2" in feed.encoding.options else 0)
    if session.date_errors and abs(session.date_errors[-1]) > tolerance:
        yield f"frames have wrong dates [{session.date_errors[-1]:+.2f} s]"


def _as_sent(cell, feed, session):
    if cell.output in AS_SENT_OUTPUTS and feed.audio_gap == NEVER:
        times = [tone.source for tone in session.tones if tone.source >= session.joined + START_SECONDS]
        if times and (gap := longest_gap(times, min(times), max(times))) > AUDIO_LOSS_SECONDS:
            yield f"audio is lost [{gap:.1f} s]"


def _pause_length(cell, feed, session):
    """Timestamps keep a pause. A recording may start a new file instead."""
    if feed.video_gap != PAUSE or cell.output in ("recorder", "snapshot"):
        return
    before = [picture.pts - picture.source for picture in session.pictures if picture.source < DISTURBANCE]
    after = [picture.pts - picture.source for picture in session.pictures if picture.source > DISTURBANCE]
    if cell.join == "first" and before and after and abs(after[-1] - before[-1]) > 1:
        yield f"the pause shifts the timestamps [{after[-1] - before[-1]:+.1f} s]"


def _size(cell, feed, session):
    if not session.pictures:
        return
    last = session.pictures[-1]
    heights = [feed.new_height if feed.new_height and last.source >= DISTURBANCE else feed.encoding.height]
    if cell.path == "sub-stream" and cell.output != "recorder":
        heights.append(feed.sub_stream().encoding.height)
    if cell.path == "transcoded" and cell.output != "recorder":
        heights = [TRANSCODED_HEIGHT]
    if last.height not in heights:
        yield f"wrong size [{last.height} lines]"


def _stalled_start(session):
    first_audio = min(session.audio_timestamps, default=float("inf"))
    waiting = [
        picture.source
        for picture in session.pictures
        if picture.announces_audio and picture.pts < first_audio and picture.source >= session.joined
    ]
    if waiting and waiting[-1] - waiting[0] > STALL_SECONDS:
        yield "announced audio has no samples"


def _interval(feed):
    """The longest time between two frames of a feed, with room for rounding."""
    return (3.5 if feed.encoding.drops_frames else 1.5) / feed.encoding.frame_rate


def longest_gap(times, start, end):
    times = sorted(times)
    return max(later - earlier for earlier, later in zip([start, *times], [*times, end], strict=True))
