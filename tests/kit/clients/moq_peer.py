"""Reads and publishes with moq-rs, the reference client of Media over QUIC.

    python moq_peer.py read URL [NAME]       prints the catalog, then a line of JSON for each frame and message
    python moq_peer.py publish URL [NAME]    publishes the fragmented MP4 on its standard input, as CMAF
    python moq_peer.py annexb URL [NAME]     publishes the H.264 on its standard input, in hang's own container

`https://` is WebTransport, and `moqt://` native QUIC. Any certificate is accepted, unless FINGERPRINT is set.
"""

import asyncio
import json
import os
import sys

import moq

MAX_AGE_MICROS = 10_000_000


def say(**fields: object) -> None:
    print(json.dumps(fields), flush=True)


async def read_media(broadcast: moq.BroadcastConsumer, name: str, track: moq.Video | moq.Audio) -> None:
    subscription = moq.Subscription(max_age_us=MAX_AGE_MICROS)
    async for frame in await broadcast.subscribe_media(name, track, subscription):
        say(track=name, micros=frame.timestamp_us, key=frame.keyframe, bytes=len(frame.payload))


async def read_data(broadcast: moq.BroadcastConsumer) -> None:
    track = await broadcast.subscribe_track("data", moq.Subscription(max_age_us=MAX_AGE_MICROS))
    # Each group is a QUIC stream, and the library's default order skips one that was overtaken.
    async for group in track.groups_as_arrived():
        async for frame in group:
            say(track="data", group=group.sequence, **json.loads(frame.payload))


async def read(client: moq.Client, name: str) -> None:
    broadcast = await client.announced_broadcast(name)
    catalog = await broadcast.catalog()
    tracks = catalog.video | catalog.audio
    say(catalog={name: track.codec for name, track in tracks.items()})
    await asyncio.gather(read_data(broadcast), *(read_media(broadcast, *entry) for entry in tracks.items()))


async def publish(client: moq.Client, name: str, is_mp4: bool) -> None:
    broadcast = client.create_broadcast(name)
    if is_mp4:
        producer = broadcast.publish_container_stream(moq.ContainerFormat.FMP4)
    else:
        producer = broadcast.publish_video_stream(moq.VideoFormat.AVC3)
    broadcast.announce()
    while chunk := await asyncio.to_thread(os.read, 0, 1 << 16):
        producer.write(chunk)
    producer.finish()
    broadcast.close()


async def main(verb: str, url: str, name: str = "") -> None:
    pin = os.environ.get("FINGERPRINT")
    trust = {"tls_fingerprints": [pin]} if pin else {"tls_verify": False}
    async with moq.Client(url, reconnect=False, websocket_enabled=False, **trust) as client:
        work = read(client, name) if verb == "read" else publish(client, name, verb == "publish")
        tasks = [asyncio.create_task(work), asyncio.create_task(client.session.closed())]
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        say(ended=[repr(task.exception()) for task in done])
        client.session.shutdown()
        await asyncio.wait(tasks[1:])
        # The close must leave before the exit, which is abrupt because a thread that reads cannot be cancelled.
        await asyncio.sleep(0.2)
        os._exit(0)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
