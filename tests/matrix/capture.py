"""Decodes the media of a reader, and keeps each frame's timestamp beside the source time in its content."""

import json
from datetime import datetime
from fractions import Fraction
from typing import Any, NamedTuple

import av
import numpy as np

import clips
import timecode

MICROSECOND = Fraction(1, 1_000_000)
JSON_SCHEME = "urn:weft:data"
DATE_SCHEME = "urn:weft:date"
KLV_SCHEME = "urn:misb:KLV:bin:1910.1"


def padded(data):
    """Copies data into a packet with the padding that decoders need."""
    packet = av.Packet(len(data))
    packet.update(data)
    return packet


class Finished(Exception):
    """Ends a reader whose cell has its verdict."""


class Picture(NamedTuple):
    pts: float
    source: float
    height: int
    announces_audio: bool


class Tone(NamedTuple):
    pts: float
    source: float


class EventBox(NamedTuple):
    """An `emsg` box."""

    scheme: str
    value: str
    id: int
    pts: float
    data: bytes


class Message(NamedTuple):
    json: dict[str, Any]
    # None in other formats than MP4.
    box: EventBox | None


class Session:
    """One connection of a reader. Its tracks share a timeline."""

    def __init__(self, joined, file):
        self.joined = joined
        self.file = file
        self.pictures = []
        self.tones = []
        # For each frame that came with a date: the date minus the time at which the camera took it.
        self.date_errors = []
        # Includes silence, which keeps a browser playing.
        self.audio_timestamps = []
        self.announces_audio = False
        # Of an HLS playlist, including those that have left it.
        self.discontinuities = 0
        self.messages = []
        self.klv_boxes = []
        # The source time at which the messages begin, if that is not the first frame.
        self.messages_from = None
        # The date of each frame by its source time, if the output has boxes with dates.
        self.frame_dates = {}
        # The source times between which a replay was asked for, once that has ended.
        self.replayed = None
        self.violations = []
        self.notice = ""
        self.end = None
        self.is_finished = False
        self._decoders = {}
        self._zero_date = None
        self._window = []
        self._window_pts = 0

    def check_running(self):
        if self.is_finished:
            raise Finished

    def save(self, suffix, data):
        if self.file:
            with open(f"{self.file}.{suffix}", "ab") as file:
                file.write(data)

    def configure(self, codec, extradata=None):
        decoder = av.CodecContext.create(codec, "r")
        decoder.thread_count = 1
        decoder.extradata = extradata
        if codec.startswith("pcm_"):
            decoder.sample_rate = clips.G711_RATE
            decoder.layout = "mono"
        self._decoders[decoder.type] = decoder

    def decode(self, kind, pts, packet):
        self.check_running()
        packet.time_base = MICROSECOND
        packet.pts = round(pts * 1e6)
        try:
            frames = self._decoders[kind].decode(packet)
        except av.FFmpegError:
            # The judge notices the missing frame.
            return
        for frame in frames:
            if kind == "video":
                self._add_frame(frame)
            else:
                kind_of_sample, scale = (np.int16, 2**15) if frame.format.name == "s16" else (np.float32, 1)
                samples = np.frombuffer(frame.planes[0], kind_of_sample, frame.samples) / scale
                self.add_audio(pts, samples, frame.sample_rate)
                pts += frame.samples / frame.sample_rate

    def flush_video(self):
        """Takes the frames that the decoder holds back for reordering."""
        for frame in self._decoders["video"].decode(None):
            self._add_frame(frame)

    def _add_frame(self, frame):
        self.add_picture(frame.pts / 1e6, timecode.frame_time(frame), frame.height)

    def add_picture(self, pts, source, height):
        if source is not None:
            self.pictures.append(Picture(pts, source, height, self.announces_audio))
            if self._zero_date is not None:
                self.frame_dates[source] = self._zero_date + pts

    def add_message(self, text, box=None):
        self.check_running()
        self.messages.append(Message(json.loads(text), box))

    def add_event_box(self, box):
        if box.scheme == JSON_SCHEME:
            self.add_message(box.data, box)
            if box.value != self.messages[-1].json["name"]:
                self.violations.append("the value of a box is not its message's name")
        elif box.scheme == KLV_SCHEME:
            self.klv_boxes.append(box)
        elif box.scheme == DATE_SCHEME:
            self._zero_date = datetime.fromisoformat(box.data.decode()).timestamp() - box.pts

    def add_image(self, pts, jpeg):
        for frame in av.CodecContext.create("mjpeg", "r").decode(padded(jpeg)):
            self.add_picture(pts, timecode.frame_time(frame), frame.height)

    def add_audio(self, pts, samples, rate):
        self.audio_timestamps.append(pts)
        if abs(self._window_pts + sum(map(len, self._window)) / rate - pts) > 0.02 or not self._window:
            self._window = []
            self._window_pts = pts
        self._window.append(samples)
        duration = sum(map(len, self._window)) / rate
        if duration >= timecode.WINDOW_SECONDS:
            source = timecode.tone_time(np.concatenate(self._window), rate)
            if source is not None:
                self.tones.append(Tone(self._window_pts + duration / 2, source))
            self._window = []

    def save_timeline(self):
        lines = [f"joined at {self.joined:.1f}; end: {self.end}"]
        for item in sorted(self.pictures + self.tones, key=lambda item: item.source):
            lines.append(f"{type(item).__name__:7} source {item.source:.3f} offset {item.pts - item.source:.3f}")
        lines += [json.dumps(message.json)[:200] for message in self.messages]
        self.save("txt", "\n".join(lines).encode())
