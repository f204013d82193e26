"""Takes the JSON of messages out of the tracks that `data=1` adds to MPEG-TS, FLV and RTSP."""

import re
from collections.abc import Iterator

from aiortc.rtp import RtpPacket

from kit.rtsp import RtspClient

ID3_START = b"ID3\x04\x00\x00"
ID3_HEADER_BYTES = 10
# UTF-8, and the description.
TXXX_START = b"\x03weft\x00"

AMF_STRING = b"\x02"
AMF_LONG_STRING = b"\x0c"
ON_DATA = AMF_STRING + b"\x00\x06onData"

RTSP_MEDIA = re.compile(r"application .*^a=rtpmap:\d+ weft-data/90000\s", re.DOTALL | re.MULTILINE)


def from_id3(tag: bytes) -> bytes:
    """Reads a PES packet's payload, which must be one tag of ID3v2.4 with one frame."""
    assert tag.startswith(ID3_START), f"no tag of ID3v2.4: {tag[:ID3_HEADER_BYTES]!r}"
    frame = tag[ID3_HEADER_BYTES:]
    assert _synchsafe(tag[6:10]) == len(frame), "the ID3 tag does not fill its packet"
    body = frame[ID3_HEADER_BYTES:]
    assert frame.startswith(b"TXXX") and _synchsafe(frame[4:8]) == len(body), "the ID3 tag is not one TXXX frame"
    assert body.startswith(TXXX_START), f"the TXXX frame is not Weft's: {body[:10]!r}"
    # The value may end with a terminator.
    return body.removeprefix(TXXX_START).removesuffix(b"\x00")


def from_script_tag(body: bytes) -> bytes | None:
    """Reads `onData` in AMF0. Returns None for other scripts."""
    if not body.startswith(ON_DATA):
        return None
    value = body.removeprefix(ON_DATA)
    assert value.startswith((AMF_STRING, AMF_LONG_STRING)), "`onData` has no string"
    text_start = 3 if value.startswith(AMF_STRING) else 5
    text = value[text_start:]
    assert int.from_bytes(value[1:text_start]) == len(text), "`onData` is not one string"
    return text


def play_rtsp(client: RtspClient) -> int:
    """Starts to read all media, and returns the channel of the messages."""
    media = client.describe().split("\nm=")[1:]
    assert RTSP_MEDIA.match(media[-1]), f"the last media has no messages: {media[-1]!r}"
    client.play_tracks([re.findall(r"^a=control:(\S+)", text, re.MULTILINE)[0] for text in media])
    return 2 * (len(media) - 1)


def from_rtp(client: RtspClient, channel: int) -> Iterator[bytes]:
    text = b""
    timestamp = None
    while True:
        number, data = client.read_packet()
        if number == channel:
            packet = RtpPacket.parse(data)
            # ffmpeg stops copying a track whose timestamps go back.
            step = 0 if timestamp is None else (packet.timestamp - timestamp) % 2**32
            assert step < 2**31, "a late message has an earlier timestamp"
            timestamp = packet.timestamp
            text += packet.payload
            if packet.marker:
                yield text
                text = b""


def _synchsafe(field: bytes) -> int:
    assert max(field) < 0x80, f"an ID3 size is not synchsafe: {field.hex()}"
    return sum(byte << 7 * place for place, byte in enumerate(reversed(field)))
