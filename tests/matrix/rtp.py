"""Describes and packs a feed as RTP inside an RTSP connection."""

import base64
import random
import struct

import clips

PAYLOAD_BYTES_MAX = 1400
NTP_EPOCH_OFFSET = 2_208_988_800
PRIVATE_TYPE = 107
# Zero words, which may follow a slice (H.264 section 7.4.2.10).
KEYFRAME_PADDING = b"\0\0\3" * 20_000
OMITTED_NAL_TYPES = {"no-keyframes": (5,), "no-parameter-sets": (7, 8)}
KLV_MEDIA = "m=application 0 RTP/AVP 98\na=rtpmap:98 SMPTE336M/90000\na=control:track2\n"


def describe(encoding, quirks=(), audio="aac", has_klv=False):
    units = _nal_units(clips.video(encoding)[0].data)
    sets = [base64.b64encode(unit).decode() for unit in units]
    if "no-parameter-sets" in quirks:
        parameters = "packetization-mode=1"
    elif encoding.codec == "h264":
        parameters = f"packetization-mode=1;sprop-parameter-sets={sets[0]},{sets[1]}"
    else:
        parameters = f"sprop-vps={sets[0]};sprop-sps={sets[1]};sprop-pps={sets[2]}"
    codec = "H265" if "declares-h265" in quirks else encoding.codec.upper()
    return f"""v=0
o=- 0 0 IN IP4 127.0.0.1
s=Camera
c=IN IP4 127.0.0.1
t=0 0
m=video 0 RTP/AVP 96
a=rtpmap:96 {codec}/90000
a=fmtp:96 {parameters}
a=control:track0
{_describe_audio(audio, quirks)}{KLV_MEDIA if has_klv else ""}""".replace("\n", "\r\n")


def _describe_audio(audio, quirks):
    if audio != "aac":
        return "m=audio 0 RTP/AVP 97\na=rtpmap:97 PCMU/8000\na=control:track1\n" if audio else ""
    rate = "" if "no-audio-rate" in quirks else f"/{clips.AUDIO_RATE}/1"
    return f"""m=audio 0 RTP/AVP 97
a=rtpmap:97 MPEG4-GENERIC{rate}
a=fmtp:97 streamtype=5;mode=AAC-hbr;sizelength=13;indexlength=3;indexdeltalength=3;config={clips.AAC_CONFIG.hex()}
a=control:track1
"""


class Track:
    def __init__(self, index, codec, rate, quirks=()):
        self.quirks = quirks
        self.index = index
        self.codec = codec
        self.rate = rate
        self.ssrc = random.getrandbits(32)
        self.base = random.getrandbits(32)
        self.count = 0

    def pack(self, frames):
        if self.codec == "aac":
            # RFC 3640 section 3.2.
            headers = struct.pack(f">{len(frames) + 1}H", 16 * len(frames), *(len(frame.data) << 3 for frame in frames))
            payloads = [headers + b"".join(frame.data for frame in frames)]
        elif self.codec in ("g711", "klv"):
            payloads = [frame.data for frame in frames]
        else:
            payloads = [payload for unit in self._video_units(frames[0]) for payload in self._fragment(unit)]
        data = b""
        for number, payload in enumerate(payloads, 1):
            self.count += 1
            marked_type = (number == len(payloads)) << 7 | 96 + self.index
            header = struct.pack(">BBHII", 0x80, marked_type, self.count, self._timestamp(frames[0].pts), self.ssrc)
            data += _interleave(2 * self.index, header + payload)
            if "private-packets" in self.quirks and number < len(payloads):
                self.count += 1
                header = struct.pack(">BBHII", 0x80, PRIVATE_TYPE, self.count, 0, self.ssrc)
                data += _interleave(2 * self.index, header + b"private")
        return data

    def _video_units(self, frame):
        omitted = [kind for quirk in self.quirks for kind in OMITTED_NAL_TYPES.get(quirk, ())]
        units = [unit for unit in _nal_units(frame.data) if unit[0] & 31 not in omitted]
        if frame.is_key and "large-keyframes" in self.quirks:
            units[-1] += KEYFRAME_PADDING
        return units

    def sender_report(self, epoch, seconds):
        date = int((epoch + seconds + NTP_EPOCH_OFFSET) * 2**32) % 2**64
        report = struct.pack(">BBHIQIII", 0x80, 200, 6, self.ssrc, date, self._timestamp(seconds), self.count, 0)
        return _interleave(2 * self.index + 1, report)

    def _timestamp(self, seconds):
        return (self.base + round(seconds * self.rate)) % 2**32

    def _fragment(self, unit):
        """RFC 6184 section 5.8, and RFC 7798 section 4.4.3."""
        if len(unit) <= PAYLOAD_BYTES_MAX:
            return [unit]
        header = [unit[0] & 0x60 | 28] if self.codec == "h264" else [49 << 1, unit[1]]
        kind = unit[0] & 31 if self.codec == "h264" else unit[0] >> 1
        starts = range(len(header), len(unit), PAYLOAD_BYTES_MAX)
        return [
            bytes([*header, (at == starts[0]) << 7 | (at == starts[-1]) << 6 | kind]) + unit[at : at + starts.step]
            for at in starts
        ]


def _nal_units(data):
    return [unit.rstrip(b"\0") for unit in data.split(b"\0\0\1")[1:]]


def _interleave(channel, packet):
    return struct.pack(">cBH", b"$", channel, len(packet)) + packet
