"""Reads an interval of a recording from a playback server: as a list of messages, an export, or an HLS replay."""

import json
from datetime import UTC, datetime
from typing import NamedTuple
from urllib.parse import urlencode, urljoin

import fmp4
import web
from capture import Session
from kit.node import Node
from kit.waiting import wait
from playlist import MediaPlaylist, MultivariantPlaylist

# Frames are dated by their arrival, so an interval of dates is not exactly one of source time.
DATE_ERROR_SECONDS = 0.5


class Footage(NamedTuple):
    node: Node
    path: str
    # The date of source time zero.
    epoch: float
    start: float
    end: float

    def wait(self) -> None:
        """Waits until the recording has passed the end."""
        route = f"/list?path={self.path}&start={date_text(self.epoch + self.end)}"
        wait("the footage", lambda: json.loads(self.node.get("playback", route) or "[]"), 15)

    def url(self, route: str, parameters: str) -> str:
        start = date_text(self.epoch + self.start)
        return self.node.url("playback", f"/{route}?path={self.path}&start={start}&{parameters}")

    def download_url(self, container: str) -> str:
        return self.url("get", f"duration={self.end - self.start:.3f}&format={container}")

    def rtsp_url(self, parameters: dict[str, str]) -> str:
        dates = {"from": date_text(self.epoch + self.start), "to": date_text(self.epoch + self.end)}
        return self.node.url("rtsp", f"/{self.path}?{urlencode(dates | parameters)}")


def message_list(footage: Footage, session: Session) -> None:
    footage.wait()
    session.messages_from = footage.start + DATE_ERROR_SECONDS
    response = web.Client().open(footage.url("data", f"end={date_text(footage.epoch + footage.end)}"))
    for message in json.load(response):
        session.add_message(json.dumps(message))


def export(footage: Footage, session: Session) -> None:
    footage.wait()
    # The frames before the start are only there for the decoder.
    session.messages_from = footage.start + DATE_ERROR_SECONDS
    data = web.Client().open(footage.download_url("fmp4")).read()
    session.save("mp4", data)
    fmp4.Demuxer(session).append(data)


def replay(footage: Footage, session: Session) -> None:
    footage.wait()
    client = web.Client()
    index = MultivariantPlaylist(client.open(footage.download_url("hls")).read().decode())
    url = urljoin(client.url, index.variants[0]["URI"])

    def complete_playlist() -> MediaPlaylist | None:
        playlist = MediaPlaylist(client.open(url).read().decode())
        return playlist if "ENDLIST" in playlist.tags else None

    playlist = wait("the end of the replay", complete_playlist, 20)
    session.save("m3u8", "\n".join(playlist.lines).encode())
    demuxer = fmp4.Demuxer(session)
    loaded_map = None
    for segment in playlist.complete:
        for uri in [segment.uri] if segment.map == loaded_map else [segment.map, segment.uri]:
            data = client.open(urljoin(url, uri)).read()
            session.save("mp4", data)
            demuxer.append(data)
        loaded_map = segment.map


def date_text(seconds: float) -> str:
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%S.%fZ}"


READERS = {"list": message_list, "export": export, "replay": replay}
