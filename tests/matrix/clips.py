"""Encodes the video and audio of the feeds, once for each run."""

import os
from dataclasses import dataclass
from fractions import Fraction
from functools import cache
from typing import NamedTuple

import av

import timecode

SECONDS = 85
AUDIO_RATE = 16_000
AAC_SAMPLES = 1024
G711_RATE = 8_000
G711_SAMPLES = 320
AAC_CONFIG = bytes.fromhex("1408")
OPUS_RATE = 48_000
# One channel, without pre-skip (RFC 7845 section 5.1).
OPUS_HEAD = b"OpusHead" + bytes.fromhex("0101000080bb0000000000")
# The key of a local set of MISB ST 0601.
KLV_KEY = bytes.fromhex("060e2b34020b01010e01030101000000")


@dataclass(frozen=True)
class Encoding:
    codec: str = "h264"
    height: int = 96
    frame_rate: int = 10
    keyframe_seconds: float = 2
    options: str = "bframes=0"
    drops_frames: bool = False
    start: int = 0
    # The time from one frame to the next, if frames are left out.
    frame_seconds: int = 0

    def frame_times(self):
        numbers = range(
            self.start * self.frame_rate, SECONDS * self.frame_rate, self.frame_seconds * self.frame_rate or 1
        )
        return [number / self.frame_rate for number in numbers if not (self.drops_frames and number % 47 in (45, 46))]


class Frame(NamedTuple):
    kind: str
    dts: float
    pts: float
    is_key: bool
    data: bytes


@cache
def video(encoding):
    """Returns frames as the encoder puts them out: H.264 and H.265 in Annex B, with parameter sets at each keyframe."""
    library, options = _encoder(encoding)
    encoder = av.CodecContext.create(library, "w")
    encoder.width = encoding.height * 4 // 3
    encoder.height = encoding.height
    encoder.pix_fmt = "yuv420p"
    encoder.framerate = encoding.frame_rate
    encoder.time_base = Fraction(1, encoding.frame_rate)
    encoder.thread_count = 1
    encoder.options = options
    packets = []
    for seconds in encoding.frame_times():
        frame = timecode.draw(seconds, encoder.width, encoder.height)
        frame.pts = round(seconds * encoding.frame_rate)
        packets += encoder.encode(frame)
    return _frames("video", packets + encoder.encode(None), encoding.frame_rate)


def _encoder(encoding):
    """Returns its name and its options."""
    interval = round(encoding.keyframe_seconds * encoding.frame_rate)
    if encoding.codec == "av1":
        # It would print its settings.
        os.environ["SVT_LOG"] = "1"
        return "libsvtav1", {"preset": "11", "svtav1-params": f"keyint={interval}:pred-struct=1:lp=1"}
    if encoding.codec == "vp9":
        return "libvpx-vp9", {"g": str(interval), "deadline": "realtime", "cpu-used": "8", "lag-in-frames": "0"}
    library = {"h264": "x264", "h265": "x265"}[encoding.codec]
    options = f"keyint={interval}:min-keyint={interval}:scenecut=0:repeat-headers=1:{encoding.options}"
    return f"lib{library}", {"preset": "superfast", f"{library}-params": options}


@cache
def audio():
    return _encode_tone("aac", AUDIO_RATE, "fltp", {"aac_coder": "fast", "aac_pns": "0", "cutoff": "5000"})


@cache
def opus():
    return _encode_tone("libopus", OPUS_RATE, "flt", {"application": "lowdelay", "compression_level": "0"})


def _encode_tone(codec, rate, sample_format, options):
    encoder = av.CodecContext.create(codec, "w")
    encoder.sample_rate = rate
    encoder.layout = "mono"
    encoder.format = sample_format
    encoder.bit_rate = 24_000
    encoder.options = options
    frame = av.AudioFrame.from_ndarray(timecode.tone(SECONDS, rate)[None], format=sample_format, layout="mono")
    frame.sample_rate = rate
    frame.pts = 0
    return _frames("audio", [packet for packet in encoder.encode(frame) if packet.pts >= 0], rate)


@cache
def g711():
    encoder = av.CodecContext.create("pcm_mulaw", "w")
    encoder.sample_rate = G711_RATE
    encoder.layout = "mono"
    encoder.format = "s16"
    frame = av.AudioFrame.from_ndarray(timecode.tone(SECONDS, G711_RATE)[None], format="fltp", layout="mono")
    frame.sample_rate = G711_RATE
    data = b"".join(map(bytes, encoder.encode(frame)))
    starts = range(0, len(data), G711_SAMPLES)
    return [Frame("audio", at / G711_RATE, at / G711_RATE, True, data[at : at + G711_SAMPLES]) for at in starts]


@cache
def klv(encoding):
    """Returns a local set for each frame. Its only item is a time stamp with the source time."""
    frames = []
    for seconds in encoding.frame_times():
        item = b"\x02\x08" + round(seconds * 1e6).to_bytes(8)
        frames.append(Frame("klv", seconds, seconds, True, KLV_KEY + bytes([len(item)]) + item))
    return frames


def _frames(kind, packets, rate):
    return [Frame(kind, packet.dts / rate, packet.pts / rate, packet.is_keyframe, bytes(packet)) for packet in packets]
