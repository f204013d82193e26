"""Parses HLS playlists as far as the reader needs them."""

import re
from dataclasses import dataclass, field


@dataclass
class Segment:
    number: int
    # None while only its parts are listed.
    uri: str | None = None
    map: str | None = None
    is_gap: bool = False
    parts: list = field(default_factory=list)


def attributes(text):
    return {name: value.strip('"') for name, value in re.findall(r'([A-Z0-9-]+)=("[^"]*"|[^,]*)', text)}


class Playlist:
    def __init__(self, text):
        self.lines = [line for line in text.splitlines() if line]
        self.tags = {}
        for line in self.lines:
            if line.startswith("#EXT-X-"):
                name, _, value = line.removeprefix("#EXT-X-").partition(":")
                self.tags.setdefault(name, []).append(value)


class MultivariantPlaylist(Playlist):
    def __init__(self, text):
        super().__init__(text)
        self.renditions = [attributes(value) for value in self.tags.get("MEDIA", [])]
        self.variants = [
            attributes(line) | {"URI": following}
            for line, following in zip(self.lines, [*self.lines[1:], ""], strict=False)
            if line.startswith("#EXT-X-STREAM-INF:")
        ]


class MediaPlaylist(Playlist):
    def __init__(self, text):
        super().__init__(text)
        self.sequence = int(self.tags.get("MEDIA-SEQUENCE", [0])[0])
        self.segments = list(self._segments())
        self.complete = [segment for segment in self.segments if segment.uri]

    def _segments(self):
        segment = Segment(self.sequence)
        for line in self.lines:
            tag, _, value = line.partition(":")
            match tag:
                case "#EXT-X-MAP":
                    segment.map = attributes(value)["URI"]
                case "#EXT-X-GAP":
                    segment.is_gap = True
                case "#EXT-X-PART":
                    segment.parts.append(attributes(value))
                case _ if not line.startswith("#"):
                    segment.uri = line
                    yield segment
                    segment = Segment(segment.number + 1, map=segment.map)
        if segment.parts:
            yield segment
