"""Publishes and reads over Media over QUIC with moq-rs, its reference client."""

import asyncio
import json
import threading
from datetime import datetime
from functools import cache

import moq

import clips
from capture import padded

# The listener of each URL scheme: WebTransport, and native QUIC.
LISTENERS = {"https": "moqHTTP3", "moqt": "moqQUIC"}

VIDEO_FORMATS = {
    "h264": moq.VideoFormat.AVC3,
    "h265": moq.VideoFormat.HEV1,
    "av1": moq.VideoFormat.AV01,
    "vp9": moq.VideoFormat.VP9,
}
AUDIO_FORMATS = {"aac": (moq.AudioFormat.AAC, clips.AAC_CONFIG), "opus": (moq.AudioFormat.OPUS, clips.OPUS_HEAD)}
DECODERS = {"avc1": "h264", "hvc1": "hevc", "av01": "libdav1d", "vp09": "vp9", "mp4a": "aac", "opus": "opus"}

# A stall of the machine must cause no loss, so a reader waits for old groups.
PATIENT = moq.Subscription(max_age_us=3_000_000)

# A group of video is as old as its last frame, so its first frame and that frame's messages are up to 2 s older.
PATIENT_FOR_DATA = moq.Subscription(max_age_us=5_500_000)

# With B-frames, a feed's first decode time is negative.
HEAD_START_SECONDS = 1


def publish(node, path, feed, events, clock):
    """Sends the events of a schedule in hang's own container, which has only presentation times."""
    client = _client(node, feed.moq_scheme, path, "")

    async def run():
        async with client:
            broadcast = client.create_broadcast("")
            tracks = {
                "video": broadcast.publish_video(VIDEO_FORMATS[feed.encoding.codec]),
                "audio": broadcast.publish_audio(*AUDIO_FORMATS[feed.audio]),
            }
            broadcast.announce()
            for due, (frame,) in events():
                await asyncio.sleep(due - clock.now())
                tracks[frame.kind].write_frame(frame.data, round((frame.pts + HEAD_START_SECONDS) * 1e6))
                if frame.kind == "audio":
                    tracks["audio"].cut()

    _run(run())


def read(scheme, target, session):
    client = _client(target.node, scheme, target.scene.path, target.query)

    async def run():
        async with client, asyncio.TaskGroup() as tasks:
            reading = tasks.create_task(BroadcastReader(target, session).run(client))
            await client.session.closed()
            reading.cancel()

    try:
        _run(run())
    except ExceptionGroup as error:
        while isinstance(error, ExceptionGroup):
            error = error.exceptions[0]
        raise error from None


def _client(node, scheme, path, query):
    pin = json.loads(node.get("hls", f"/{path}/moq.json"))["fingerprint"]
    url = f"{scheme}://{node.address(LISTENERS[scheme])}/{path}?{query}"
    return moq.Client(url, tls_fingerprints=[pin], reconnect=False, websocket_enabled=False)


def _run(coroutine):
    asyncio.run_coroutine_threadsafe(coroutine, _event_loop()).result()


@cache
def _event_loop():
    """It runs until the scene's process ends, because the library still calls back after a cancellation."""
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return loop


class BroadcastReader:
    """Reads the first video and the first audio of the catalog, and follows the changes of their parameters."""

    def __init__(self, target, session):
        self.target = target
        self.session = session
        # The latest entry of each kind.
        self.entries = {}

    async def run(self, client):
        broadcast = await client.announced_broadcast("")
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._read_dates(broadcast))
            if self.target.has_messages:
                tasks.create_task(self._read_messages(broadcast))
            async for catalog in await broadcast.subscribe_catalog():
                self.session.announces_audio = bool(catalog.audio)
                for kind, tracks in (("video", catalog.video), ("audio", catalog.audio)):
                    if not tracks:
                        continue
                    name = min(tracks)
                    if kind not in self.entries:
                        tasks.create_task(self._read_media(broadcast, kind, name))
                    self.entries[kind] = tracks[name]

    async def _read_media(self, broadcast, kind, name):
        configured = None
        async for frame in await broadcast.subscribe_media(name, self.entries[kind], PATIENT):
            entry = self.entries[kind]
            if entry is not configured and (frame.keyframe or kind == "audio"):
                self.session.configure(DECODERS[entry.codec.partition(".")[0]], entry.description)
                configured = entry
            self.session.decode(kind, frame.timestamp_us / 1e6, padded(frame.payload))

    async def _read_dates(self, broadcast):
        async for item in _read_json(broadcast, "dates"):
            if self.session.pictures:
                picture = self.session.pictures[-1]
                date = datetime.fromisoformat(item["date"]).timestamp() - item["timestamp"] / 1e6 + picture.pts
                self.session.date_errors.append(date - self.target.scene.clock.epoch - picture.source)

    async def _read_messages(self, broadcast):
        async for item in _read_json(broadcast, "data"):
            self.session.add_message(json.dumps(item["message"]))


async def _read_json(broadcast, name):
    """Takes the groups as they arrive, because the library's own order skips one that is overtaken."""
    track = await broadcast.subscribe_track(name, PATIENT_FOR_DATA)
    while group := await track.recv_group():
        async for frame in group:
            yield json.loads(frame.payload)
