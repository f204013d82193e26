"""A broadcast with ad breaks and ID3 tags, and a judge of what readers get of it. threefive makes and reads the cues.

    python cues.py send FILE PORT    sends MPEG-TS of ffmpeg over UDP in real time, with cues and tags added
    python cues.py judge FILE        checks that each cue and tag has the timestamp of the frame that it names

The video has ten frames a second, and shows each frame's number as eight bars. A cue names its frame by its event, and
a tag by its text.
"""

import socket
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import av
from threefive import Stream
from threefive.crc import crc32
from threefive.encode import mk_splice_insert

PACKET_BYTES = 188
MAP_PID, VIDEO_PID, CUE_PID, TAG_PID = 0x1000, 0x100, 0x300, 0x301
TICKS_PER_FRAME = 9000

# A break begins every four seconds and lasts for two. Each of its ends is announced seven seconds before.
CUE_INTERVAL_FRAMES = 20
CUE_LEAD_FRAMES = 70
TAG_INTERVAL_FRAMES = 7


def packet(pid: int, counter: int, payload: bytes) -> bytes:
    """One packet that starts a section or a PES packet."""
    return bytes([0x47, 0x40 | pid >> 8, pid & 0xFF, 0x10 | counter % 16]) + payload.ljust(184, b"\xff")


def with_streams(table: bytes) -> bytes:
    """Adds the streams of cues and tags to the packet of a program map."""
    length = (table[6] & 0xF) << 8 | table[7]
    descriptor = b"\x26\x0d\xff\xffID3 \xffID3 \x00\x0f"
    entries = b"\x86" + (0xE000 | CUE_PID).to_bytes(2) + b"\xf0\x00"
    entries += b"\x15" + (0xE000 | TAG_PID).to_bytes(2) + (0xF000 | len(descriptor)).to_bytes(2) + descriptor
    section = b"\x02" + (0xB000 | length + len(entries)).to_bytes(2) + table[8 : 4 + length] + entries
    return packet(MAP_PID, table[3], b"\0" + section + crc32(section).to_bytes(4))


def cue(number: int, pts: int) -> bytes:
    begins_break = number // CUE_INTERVAL_FRAMES % 2 == 0
    section = mk_splice_insert(number, pts=pts / 90000, duration=2.0 if begins_break else None).bytes()
    return packet(CUE_PID, number // CUE_INTERVAL_FRAMES, b"\0" + section)


def tag(number: int, stamp: bytes) -> bytes:
    text = b"\x03" + str(number).encode()
    frame = b"TIT2" + len(text).to_bytes(4) + b"\0\0" + text
    body = b"\x84\x80\x05" + stamp + b"ID3\x04\0\0" + len(frame).to_bytes(4) + frame
    return packet(TAG_PID, number // TAG_INTERVAL_FRAMES, b"\0\0\x01\xbd" + len(body).to_bytes(2) + body)


def frames_with_data(stream: bytes) -> Iterator[list[bytes]]:
    """Yields the packets of each frame, with the cue and the tag that follow it."""
    packets: list[bytes] = []
    added: list[bytes] = []
    number = 0
    for at in range(0, len(stream), PACKET_BYTES):
        one = stream[at : at + PACKET_BYTES]
        pid = int.from_bytes(one[1:3]) & 0x1FFF
        if pid == VIDEO_PID and one[1] & 0x40:
            yield packets + added
            packets, added = [], []
            pes = one[one.index(b"\0\0\x01\xe0") :]
            if (number + CUE_LEAD_FRAMES) % CUE_INTERVAL_FRAMES == 0:
                added.append(cue(number + CUE_LEAD_FRAMES, Stream.mk_pts(pes) + CUE_LEAD_FRAMES * TICKS_PER_FRAME))
            if number % TAG_INTERVAL_FRAMES == 0:
                added.append(tag(number, bytes([0x20 | pes[9] & 0xF]) + pes[10:14]))
            number += 1
        packets.append(with_streams(one) if pid == MAP_PID else one)


def send(file: Path, port: int) -> None:
    sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    begun = time.monotonic()
    for number, packets in enumerate(frames_with_data(file.read_bytes())):
        time.sleep(max(0, begun + number / 10 - time.monotonic()))
        for at in range(0, len(packets), 7):
            sender.sendto(b"".join(packets[at : at + 7]), ("127.0.0.1", port))


def shown_number(frame: av.VideoFrame) -> int:
    row = frame.to_ndarray(format="gray")[frame.height // 2]
    return sum(1 << bit for bit in range(8) if row[(2 * bit + 1) * frame.width // 16] > 127)


def check(what: str, named: list[tuple[int, int]], frames: dict[int, int], interval: int) -> None:
    """Each pair is a number and a timestamp."""
    numbers = [number for number, _ in named]
    assert numbers and numbers == list(range(numbers[0], numbers[-1] + 1, interval)), f"{what}: {numbers}"
    met = [(number, pts) for number, pts in named if min(frames) <= pts <= max(frames)]
    wrong = [(number, pts, frames.get(pts)) for number, pts in met if frames.get(pts) != number % 256]
    assert not wrong, f"{what} at other frames: {wrong}"
    print(f"{what}: {len(met)}")


def judge(file: Path) -> None:
    frames: dict[int, int] = {}
    tags: list[tuple[int, int]] = []
    with av.open(str(file), format="mpegts") as container:
        for one in container.demux():
            if one.stream.type == "video" and not one.is_corrupt:
                frames |= {frame.pts: shown_number(frame) for frame in one.decode()}
            elif one.stream.id == 501 and one.size:
                tags.append((int(bytes(one)[21:]), one.pts))
    cues = [
        (one.command.splice_event_id, round((one.command.pts_time + one.info_section.pts_adjustment) * 90000) % 2**33)
        for one in Stream(str(file)).decode_next()
    ]
    check("cues", cues, frames, CUE_INTERVAL_FRAMES)
    check("tags", tags, frames, TAG_INTERVAL_FRAMES)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["send", file, port]:
            send(Path(file), int(port))
        case ["judge", file]:
            judge(Path(file))
        case _:
            sys.exit(__doc__)
