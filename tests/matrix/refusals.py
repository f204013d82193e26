"""The cells that get no video by design. Their table is the one in tests/CLIENTS.md."""

import re
from pathlib import Path
from typing import NamedTuple


class Refusal(NamedTuple):
    cells: str
    # "response", or "log" where the reader cannot see a reason.
    channel: str
    # The reason contains each of these.
    words: list


def _read_table():
    text = (Path(__file__).parents[1] / "CLIENTS.md").read_text().partition("### Refusals")[2]
    rows = re.findall(r"^\| `(.+?)` \|.+\| (response|log) \|(.+)\|$", text, re.MULTILINE)
    return [Refusal(cells, channel, re.findall("`(.+?)`", words)) for cells, channel, words in rows]


REFUSALS = _read_table()


def expected(cell):
    return next((refusal for refusal in REFUSALS if cell.matches(refusal.cells)), None)
