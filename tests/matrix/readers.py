"""One function for each output. It reads one connection into a session, and returns when the server ends it."""

import itertools
import time
from functools import partial

import av

import flv
import fmp4
import frames
import hls
import moq_clients
import recordings
import srt
import timed_data
import web
import whep
from camera import spawn
from capture import Finished
from kit.rtsp import RtspClient

POLL_SECONDS = 0.5

# A recording is read up to this long after the late readers join.
RECORDED_SECONDS = 5


def rtsp(target, session):
    _demux(session, target.url("rtsp"), "rtsp", rtsp_transport="tcp")


def rtmp(target, session):
    _demux(session, target.url("rtmp"), "flv")


def rtsp_data(target, session):
    """libavformat hides the marker bit, so the messages have a second connection."""

    def read_messages(client, channel):
        with client:
            try:
                for text in timed_data.from_rtp(client, channel):
                    session.add_message(text)
            except Finished:
                pass
            except Exception as error:
                session.violations.append(f"the connection for messages has failed: {error!r}")

    # This one starts first, so that it has the messages of all frames of the other.
    client = RtspClient(target.node.address("rtsp"), f"{target.scene.path}?{target.query}")
    spawn(read_messages, client, timed_data.play_rtsp(client))
    rtsp(target, session)


def rtmp_data(target, session):
    """libavformat's FLV demuxer hides `onData`, so this takes the FLV that its RTMP client puts out."""
    with av.open(target.url("rtmp"), format="data") as container:
        flv.read_chunks(map(bytes, container.demux()), session)


def srt_caller(target, session):
    stream_id = f"read:{target.scene.path}" + (f":{target.query}" if target.query else "")
    _demux(session, Pipe(srt.chunks(target.node.ports["srt"], stream_id), session, "ts"), "mpegts")


def ts(target, session):
    _demux(session, Pipe(web.chunks(target.url("hls", "/stream.ts")), session, "ts"), "mpegts")


def mjpeg(target, session):
    _demux(session, Pipe(web.chunks(target.url("hls", "/stream.mjpeg")), session, "mjpeg"), "mpjpeg")


def mp4(target, session, transport=web.chunks):
    demuxer = fmp4.Demuxer(session)
    for chunk in transport(target.url("hls", "/stream.mp4")):
        session.save("mp4", chunk)
        demuxer.append(chunk)


def recorder(target, session):
    """Follows the files as they grow. One hop away, they are the second copy."""
    target.scene.patch({"record": True} | ({"recordCopies": 2} if target.cell.place == "hop" else {}))
    demuxer = fmp4.Demuxer(session)
    positions = {}
    while True:
        session.check_running()
        for file in sorted((target.node.folder / "recordings" / target.scene.path).glob("*.mp4")):
            data = file.read_bytes()
            demuxer.append(data[positions.get(file, 0) :])
            positions[file] = len(data)
        time.sleep(POLL_SECONDS)


def forward(target, session):
    """Receives the stream as an RTMP server."""
    _demux(session, target.scene.forward(target), "flv", listen="1")


def snapshot(target, session):
    """Dates each image with the time of its request."""
    while True:
        session.check_running()
        requested = target.scene.clock.now()
        if not session.pictures or requested >= target.scene.feed.late_join:
            response = web.Client().open(target.url("hls", "/snapshot.jpg"))
            image = response.read()
            session.save("mjpeg", image)
            count = len(session.pictures)
            session.add_image(requested, image)
            for picture in session.pictures[max(count, 1) :]:
                session.date_errors.append(web.frame_date(response) - target.scene.clock.epoch - picture.source)
        time.sleep(POLL_SECONDS)


def sse(target, session):
    with web.Client().open(target.url("hls", "/data.sse")) as response:
        # It begins at the newest keyframe, which is this one at the latest.
        now = target.scene.clock.now()
        session.messages_from = now - now % target.scene.feed.encoding.keyframe_seconds
        for line in response:
            session.save("sse", line)
            if line.startswith(b"data:"):
                session.add_message(line.removeprefix(b"data:"))


def recorded(read, target, session):
    """Reads the recording once, when it has all that is judged."""
    scene = target.scene
    end = scene.feed.late_join + RECORDED_SECONDS
    scene.clock.wait_until(end)
    read(recordings.Footage(target.node, scene.path, scene.clock.epoch, session.joined, end), session)
    while True:
        session.check_running()
        time.sleep(POLL_SECONDS)


def rtsp_replay(parameters, footage, session):
    """libavformat returns at the BYE."""
    began = time.monotonic()
    _demux(session, footage.rtsp_url(parameters), "rtsp", rtsp_transport="tcp")
    session.flush_video()
    is_early = time.monotonic() - began < footage.end - footage.start - recordings.DATE_ERROR_SECONDS
    if is_early and "rateControl" not in parameters:
        session.violations.append("the replay is faster than real time")
    session.replayed = (footage.start, footage.end)


READERS = {
    "rtsp": rtsp,
    "rtmp": rtmp,
    "srt": srt_caller,
    "whep": whep.read,
    "hls": hls.read,
    "apple": partial(hls.read, is_native=True),
    "mp4": mp4,
    "flv": flv.read,
    "ts": ts,
    "websocket": partial(mp4, transport=web.messages),
    "mjpeg": mjpeg,
    "recorder": recorder,
    "forward": forward,
    "snapshot": snapshot,
}

# Only paths with the key `data` have these.
DATA_READERS = {
    "sse": sse,
    "rtsp-data": rtsp_data,
    "rtmp-data": rtmp_data,
    "srt-data": srt_caller,
    "flv-data": flv.read,
    "ts-data": ts,
    "whep-data": partial(whep.read, takes_data=True),
    **{name: partial(recorded, read) for name, read in recordings.READERS.items()},
}

LIVE_PROTOCOLS = ("rtsp", "rtmp", "srt", "whep", "hls", "apple", "mp4", "flv", "ts", "websocket")
KEYFRAME_READERS = {name + frames.ONLY_KEYFRAMES: READERS[name] for name in LIVE_PROTOCOLS}
# libavformat's FLV demuxer waits for dozens of frames before it returns any.
KEYFRAME_READERS["rtmp-key"] = rtmp_data

REPLAY_READERS = {
    "rtsp-replay": partial(recorded, partial(rtsp_replay, {})),
    "rtsp-replay-fast": partial(recorded, partial(rtsp_replay, {"rateControl": "no"})),
    "rtsp-replay-key": partial(recorded, partial(rtsp_replay, {"rateControl": "no", "frames": "key"})),
}

MOQ_READERS = {
    "moq": partial(moq_clients.read, "https"),
    "moqt": partial(moq_clients.read, "moqt"),
    "moq-key": partial(moq_clients.read, "https"),
}

ALL_READERS = READERS | DATA_READERS | KEYFRAME_READERS | REPLAY_READERS | MOQ_READERS
NEED_RECORDING = (*recordings.READERS, *REPLAY_READERS)

# An output with this suffix has `data=1` in its URL.
ASKS_FOR_DATA = "-data"
CARRY_MESSAGES = ("hls", "apple", "mp4", "websocket", "moq", "moqt", *DATA_READERS)
WITHOUT_MEDIA = ("sse", "list")


class Pipe:
    """Presents chunks as a file for libavformat. A refusal is raised by the constructor."""

    def __init__(self, chunks, session, suffix):
        self.chunks = chunks
        self.save = partial(session.save, suffix)
        self.pending = next(chunks, b"")

    def read(self, size):
        self.pending = self.pending or next(self.chunks, b"")
        data = self.pending[:size]
        self.pending = self.pending[size:]
        self.save(data)
        return data


def _demux(session, source, container_format, **options):
    options |= {"analyzeduration": "3000000", "fpsprobesize": "0", "threads": "1"}
    with av.open(source, format=container_format, options=options) as container:
        streams = [*container.streams.video[:1], *container.streams.audio[:1]]
        session.announces_audio = bool(container.streams.audio)
        for stream in streams:
            if stream.codec_context:
                session.configure(stream.codec_context.name, stream.codec_context.extradata)
        # libavformat gives this name to a track of type 0x15 whose metadata descriptor has the format `ID3 `.
        id3_streams = [stream for stream in container.streams.data if stream.name == "timed_id3"]
        for packet in itertools.takewhile(lambda packet: packet.size, container.demux(streams + id3_streams)):
            if packet.stream.type == "data":
                session.add_message(timed_data.from_id3(bytes(packet)))
                continue
            # libavformat leaves the first frame over RTSP without a timestamp.
            session.decode(packet.stream.type, float((packet.pts or 0) * packet.time_base), packet)
