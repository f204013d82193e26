"""Reads `stream.flv` as mpegts.js does. PyAV would hide the header's flags, and any track that starts late."""

import timed_data
import web
from capture import padded

HEADER_BYTES = 13
HAS_AUDIO = 4
AUDIO_TAG = 8
VIDEO_TAG = 9
SCRIPT_TAG = 18
IS_ENHANCED = 0x80
CODECS = {7: "h264", 12: "hevc", b"avc1": "h264", b"hvc1": "hevc"}
SEQUENCE_START = 0
CODED_FRAMES = 1
CODED_FRAMES_WITHOUT_DELAY = 3


def read(target, session):
    read_chunks(web.chunks(target.url("hls", "/stream.flv")), session)


def read_chunks(chunks, session):
    pending = b""
    has_header = False
    for chunk in chunks:
        session.save("flv", chunk)
        pending += chunk
        if not has_header and len(pending) >= HEADER_BYTES:
            has_header = True
            session.announces_audio = bool(pending[4] & HAS_AUDIO)
            pending = pending[HEADER_BYTES:]
        # A tag has a header of 11 bytes, and is followed by its size.
        while (end := 11 + int.from_bytes(pending[1:4], "big")) + 4 <= len(pending):
            dts = int.from_bytes(pending[7:8] + pending[4:7], "big") / 1000
            if pending[0] == VIDEO_TAG:
                _video(session, dts, pending[11:end])
            elif pending[0] == AUDIO_TAG:
                _audio(session, dts, pending[11:end])
            elif pending[0] == SCRIPT_TAG and (text := timed_data.from_script_tag(pending[11:end])):
                session.add_message(text)
            pending = pending[end + 4 :]


def _audio(session, dts, body):
    if body[1] == SEQUENCE_START:
        session.configure("aac", body[2:])
    else:
        session.decode("audio", dts, padded(body[2:]))


def _video(session, dts, body):
    is_enhanced = body[0] & IS_ENHANCED
    packet_type = body[0] & 15 if is_enhanced else body[1]
    if packet_type == SEQUENCE_START:
        session.configure(CODECS[body[1:5] if is_enhanced else body[0] & 15], body[5:])
    elif packet_type == CODED_FRAMES:
        data = body[5 if is_enhanced else 2 :]
        session.decode("video", dts + int.from_bytes(data[:3], "big", signed=True) / 1000, padded(data[3:]))
    elif packet_type == CODED_FRAMES_WITHOUT_DELAY:
        session.decode("video", dts, padded(body[5:]))
