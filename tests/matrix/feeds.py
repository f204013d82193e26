"""The feeds: the frames that a camera sends, and when. All times are seconds of source time."""

import random
from dataclasses import dataclass, replace
from functools import cache

import clips
from clips import Encoding

# The first readers join in the middle of a group of pictures, and have played for a while at the disturbance.
FIRST_JOIN = 3
DISTURBANCE = 12

# The late readers join this long after the end of the disturbance.
SETTLE_SECONDS = 7

NEVER = (0, 0)
PAUSE = (DISTURBANCE, DISTURBANCE + 15)
OUTAGE = (DISTURBANCE, DISTURBANCE + 2)
SUB_STREAM = Encoding(height=72, keyframe_seconds=1.5)


@dataclass(frozen=True)
class Feed:
    encoding: Encoding = Encoding()
    # "aac", "g711", "opus", or None if it announces no audio.
    audio: str | None = "aac"
    video_gap: tuple = NEVER
    audio_gap: tuple = NEVER
    audio_frames_per_packet: int = 1
    # Audio of this time is held up until its end. All later audio trails the video by `audio_lag`.
    audio_held: tuple = NEVER
    audio_lag: float = 0
    jitter: float = 0
    new_height: int | None = None
    reconnects: bool = False
    uses_rtmp: bool = False
    # If it publishes over MoQ: "https" for WebTransport, or "moqt" for native QUIC.
    moq_scheme: str | None = None
    # The camera begins with this much buffered media, and its reports date the first frame by the time of sending.
    burst: float = 0
    # Ways in which its RTP is wrong; see rtp.py.
    quirks: tuple = ()
    # The speed of its video clock.
    video_speed: float = 1
    # It sends KLV after each frame, its path has the key `data`, and a detector posts messages.
    has_data: bool = False

    @property
    def late_join(self):
        return max(DISTURBANCE, self.video_gap[1]) + SETTLE_SECONDS

    @property
    def changes_tracks(self):
        return self.audio_gap != NEVER and self.video_gap == NEVER

    def has_audio(self, seconds):
        return not self.audio_gap[0] <= seconds < self.audio_gap[1]

    def audio_due(self, seconds):
        start, end = self.audio_held
        return seconds if seconds < start else max(end, seconds + self.audio_lag)

    def sub_stream(self):
        """The same camera's second stream: plain H.264 with other keyframes, and the same gaps."""
        return replace(self, encoding=SUB_STREAM, new_height=None, has_data=False)


FEEDS = {
    "steady": Feed(),
    "jitter": Feed(Encoding(drops_frames=True), jitter=0.01),
    "audio-absent": Feed(audio_gap=(0, clips.SECONDS)),
    "audio-late": Feed(audio_gap=(0, DISTURBANCE)),
    # No bundle falls into the first part of the segments at which a late reader starts.
    "audio-bundled": Feed(audio_frames_per_packet=8),
    "audio-stops": Feed(audio_gap=(DISTURBANCE, clips.SECONDS)),
    "audio-held": Feed(audio_held=(DISTURBANCE, DISTURBANCE + 4)),
    "audio-behind": Feed(audio_held=(DISTURBANCE, DISTURBANCE), audio_lag=2.5),
    "pause": Feed(video_gap=PAUSE, audio_gap=PAUSE),
    "video-pause": Feed(video_gap=PAUSE),
    "reconnect": Feed(video_gap=OUTAGE, audio_gap=OUTAGE, reconnects=True),
    "1fps": Feed(Encoding(frame_rate=1)),
    "long-gop": Feed(Encoding(keyframe_seconds=10)),
    "intra-refresh": Feed(Encoding(options="bframes=0:intra-refresh=1")),
    "resize": Feed(new_height=120),
    "b-frames": Feed(Encoding(options="bframes=2:b-adapt=0")),
    "h265": Feed(Encoding("h265", options="bframes=0:open-gop=0:info=0:pools=none:frame-threads=1:log-level=none")),
    "burst": Feed(burst=4.7),
    "cheap": Feed(quirks=("private-packets", "declares-h265", "no-audio-rate")),
    "from-rtmp": Feed(uses_rtmp=True),
    "data": Feed(has_data=True),
}
MOQ_FEEDS = {
    "moq-h264": Feed(audio="opus", moq_scheme="https"),
    "moq-b-frames": replace(FEEDS["b-frames"], moq_scheme="moqt"),
    "moq-h265": replace(FEEDS["h265"], moq_scheme="https"),
    "moq-av1": Feed(Encoding("av1"), audio="opus", moq_scheme="moqt"),
    "moq-vp9": Feed(Encoding("vp9"), moq_scheme="https"),
}
FEEDS |= MOQ_FEEDS


@cache
def schedule(feed):
    """Returns pairs of a time and the frames to send together at that time, in order."""
    chance = random.Random(0)
    events = []
    for frame in video(feed):
        error = chance.uniform(0, feed.jitter)
        events.append((frame.dts + 8 * error, [frame._replace(pts=frame.pts + error)]))
    if feed.has_data:
        events += [(frame.dts, [frame]) for frame in clips.klv(feed.encoding)]
    clip = {"aac": clips.audio, "g711": clips.g711, "opus": clips.opus, None: list}[feed.audio]()
    audio = [frame for frame in clip if feed.has_audio(frame.pts)]
    for index in range(0, len(audio), feed.audio_frames_per_packet):
        bundle = audio[index : index + feed.audio_frames_per_packet]
        events.append((feed.audio_due(bundle[-1].pts), bundle))
    return sorted(events, key=lambda event: event[0])


def video(feed):
    """Returns the video frames that the camera sends."""
    if feed.video_gap == NEVER and not feed.new_height:
        return clips.video(feed.encoding)
    before = [frame for frame in clips.video(feed.encoding) if frame.pts < DISTURBANCE]
    encoding = replace(feed.encoding, height=feed.new_height or feed.encoding.height)
    return before + clips.video(replace(encoding, start=max(DISTURBANCE, feed.video_gap[1])))
