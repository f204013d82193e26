"""Judges the law "Data as sent": a reader gets each message of its frames once, unaltered and with its date."""

import json
from base64 import b64decode
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from capture import Message, Session
from kit.node import Node

ACCEPTED = 204
INVALID = 400
# After no response, or after the owner has given none, a message may arrive or not.
UNCONFIRMED = (0, 504)

# The dates of a recording's copy are a microsecond later.
POSTED_DATE_SECONDS = 2e-6
# A frame's date is known to 0.2 ms, and boxes count in ticks of 90 kHz.
FRAME_SECONDS = 0.001

EXAMPLES_MAX = 4


@dataclass
class Sent:
    """A message that was posted, or that the camera has sent."""

    # Its JSON, without the date.
    content: Mapping[str, Any]
    # The source time of the frame that it describes.
    frame: float
    # In Unix seconds. For the camera's messages it is that of the frame, if the detector has seen that.
    date: float | None
    # Names it in a fault.
    label: str
    status: int = ACCEPTED
    # The node to which it was posted.
    node: Node | None = None
    # The source time of the response.
    answered: float = 0.0

    @property
    def is_klv(self) -> bool:
        return self.content["name"] == "klv"


def faults(sent: list[Sent], session: Session, start: float, end: float) -> Iterator[str]:
    """Messages of the frames between two source times must arrive. The other rules apply to all."""
    by_content = {_identity(item.content): item for item in sent}
    received = [(by_content.get(_identity(message.json)), message) for message in session.messages]
    known = [(item, message) for item, message in received if item]
    counts = Counter(item.label for item, _ in known)
    # Where two recordings overlap, a replay repeats frames, and each showing has its messages.
    showings = Counter(picture.source for picture in session.pictures)
    allowed = {item.label: max(1, showings[item.frame]) for item, _ in known}

    yield from _fault("are lost", (item.label for item in missing(sent, session, start, end)))
    yield from _fault("are repeated", (label for label, count in counts.items() if count > allowed[label]))
    yield from _fault("are altered", (json.dumps(message.json)[:80] for item, message in received if not item))
    refused = [item for item, _ in known if item.status not in (ACCEPTED, *UNCONFIRMED)]
    yield from _fault("arrive after a refusal", (f"{item.label}: {item.status}" for item in refused))
    yield from _fault("have wrong dates", _misdated(known))

    boxed = [(item, message) for item, message in known if message.box]
    yield from _fault("are not at their frame", _misplaced(boxed, session))
    yield from _fault("share the id of a box", _shared_ids(boxed))
    klv = [(item, message) for item, message in boxed if item.is_klv and start <= item.frame <= end]
    yield from _fault("lack their box of MISB ST 1910", _without_klv_box(klv, session))


def missing(sent: list[Sent], session: Session, start: float, end: float) -> list[Sent]:
    """Returns the accepted messages of the frames between two source times that have not arrived."""
    arrived = {_identity(message.json) for message in session.messages}
    owed = [item for item in sent if item.status == ACCEPTED and start <= item.frame <= end]
    return [item for item in owed if _identity(item.content) not in arrived]


def first_frame(session: Session) -> float:
    """Returns the source time from which a session must have the messages. That includes its cached frames."""
    if session.messages_from is not None:
        return session.messages_from
    return min((picture.source for picture in session.pictures), default=session.joined)


def date_of(message: Message) -> float:
    return datetime.fromisoformat(message.json["date"]).timestamp()


def _identity(content: Mapping[str, Any]) -> str:
    # The server adds `data` to KLV, by decoding its bytes.
    added = ("date", "data") if content.get("name") == "klv" else ("date",)
    return json.dumps({key: value for key, value in content.items() if key not in added}, sort_keys=True)


def _misdated(pairs: list[tuple[Sent, Message]]) -> Iterator[str]:
    for item, message in pairs:
        if "date" not in message.json:
            yield f"{item.label}: none"
        elif item.date is not None:
            error = date_of(message) - item.date
            if abs(error) > (FRAME_SECONDS if item.is_klv else POSTED_DATE_SECONDS):
                yield f"{item.label}: {error:+.6f} s"


def _misplaced(pairs: list[tuple[Sent, Message]], session: Session) -> Iterator[str]:
    timestamps = defaultdict(list)
    for picture in session.pictures:
        timestamps[picture.source].append(picture.pts)
    for item, message in pairs:
        # A late message may describe a frame from before the session, and a replay may repeat a frame.
        error = min((message.box.pts - pts for pts in timestamps[item.frame]), key=abs, default=0)
        if abs(error) > FRAME_SECONDS:
            yield f"{item.label}: {error:+.4f} s"


def _shared_ids(pairs: list[tuple[Sent, Message]]) -> Iterator[str]:
    """A player drops a box that has the value and id of an earlier one."""
    first: dict[tuple[str, int], Sent] = {}
    for item, message in pairs:
        if first.setdefault((message.box.value, message.box.id), item) is not item:
            yield item.label


def _without_klv_box(pairs: list[tuple[Sent, Message]], session: Session) -> Iterator[str]:
    boxes = {(box.pts, box.data) for box in session.klv_boxes}
    for item, message in pairs:
        if (message.box.pts, b64decode(item.content["base64"])) not in boxes:
            yield item.label


def _fault(what: str, examples: Iterable[str]) -> Iterator[str]:
    if found := list(examples):
        yield f"messages {what} [{len(found)}: {', '.join(found[:EXAMPLES_MAX])}]"
