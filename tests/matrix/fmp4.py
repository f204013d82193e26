"""Reads fragmented MP4 piece by piece, as Media Source Extensions do. libavformat ignores a second `moov`."""

import io
import struct

import av

from capture import EventBox, padded

NON_SYNC = 0x10000

# The optional fields of ISO 14496-12, sections 8.8.7 and 8.8.8: flag, name and format.
TFHD = [(1, "base", "Q"), (2, "entry", "I"), (8, "duration", "I"), (0x10, "size", "I"), (0x20, "flags", "I")]
TRUN = [(1, "offset", "i"), (4, "flags", "I")]
SAMPLE = [(0x100, "duration", "I"), (0x200, "size", "I"), (0x400, "flags", "I"), (0x800, "delay", "i")]


class Demuxer:
    """Passes samples to `session`, if there is one."""

    def __init__(self, session, has_separate_audio=False):
        self.session = session
        self.has_separate_audio = has_separate_audio
        self.pending = b""
        self.moof = b""
        self.tracks = {}

    def append(self, data):
        """Returns, for each video sample that `data` completes, whether it is a keyframe."""
        keyframes = []
        self.pending += data
        for name, box in _boxes(self.pending):
            self.pending = self.pending[len(box) :]
            if name == b"moov":
                self._initialize(box)
            elif name == b"moof":
                self.moof = box
            elif name == b"emsg" and self.session:
                self.session.add_event_box(_event_box(box))
            elif name == b"mdat":
                for traf in _children(self.moof, b"traf"):
                    keyframes += self._read_track(traf, self.moof + box)
        return keyframes

    def _initialize(self, moov):
        with av.open(io.BytesIO(moov), format="mp4") as container:
            self.tracks = {stream.id: (stream.type, float(stream.time_base)) for stream in container.streams}
            if self.session:
                self.session.announces_audio = self.has_separate_audio or bool(container.streams.audio)
                for stream in container.streams:
                    self.session.configure(stream.codec_context.name, stream.codec_context.extradata)

    def _read_track(self, traf, fragment):
        tfhd = io.BytesIO(_children(traf, b"tfhd")[0][8:])
        flags, track = struct.unpack(">II", tfhd.read(8))
        defaults = {"flags": 0, "delay": 0} | _fields(tfhd, flags, TFHD)
        kind, time_base = self.tracks[track]
        dts = int.from_bytes(_children(traf, b"tfdt")[0][12:], "big")
        for box in _children(traf, b"trun"):
            trun = io.BytesIO(box[8:])
            flags, count = struct.unpack(">II", trun.read(8))
            first = _fields(trun, flags, TRUN)
            offset = first.get("offset", 0)
            for index in range(count):
                sample = defaults | ({} if index else first) | _fields(trun, flags, SAMPLE)
                if self.session and sample["size"]:
                    packet = padded(fragment[offset : offset + sample["size"]])
                    self.session.decode(kind, (dts + sample["delay"]) * time_base, packet)
                if kind == "video":
                    yield not sample["flags"] & NON_SYNC
                offset += sample["size"]
                dts += sample["duration"]


def _event_box(box):
    """ISO/IEC 23009-1 section 5.10.3.3."""
    version, rate, ticks, _, number = struct.unpack_from(">B3xIQII", box, 8)
    assert version == 1, f"an emsg box has version {version}"
    scheme, value, data = box[32:].split(b"\0", 2)
    return EventBox(scheme.decode(), value.decode(), number, ticks / rate, data)


def _boxes(data):
    while 8 <= (size := int.from_bytes(data[:4], "big")) <= len(data):
        yield data[4:8], data[:size]
        data = data[size:]


def _children(parent, wanted):
    return [box for name, box in _boxes(parent[8:]) if name == wanted]


def _fields(stream, flags, layout):
    present = [(name, ">" + code) for flag, name, code in layout if flags & flag]
    return {name: struct.unpack(code, stream.read(struct.calcsize(code)))[0] for name, code in present}
