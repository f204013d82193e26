"""Takes commands and their expected output from the pages of the manual."""

import re
import time
from collections.abc import Callable
from typing import NamedTuple

from kit import ROOT
from kit.commands import Outcome

PATIENCE_SECONDS = 90

# Ids, and numbers with their units.
FIGURE = re.compile(r"\b[0-9a-f]{8,}\b|(?<![A-Za-z\d])\d[\d.:TZ-]*( ?([kKMG]i?)?(B|bit/s)\b| ?m?s\b)?")


class Block(NamedTuple):
    language: str
    code: str
    # The text between the previous block and this one.
    above: str


def page(name: str) -> str:
    return (ROOT / "docs" / name).read_text()


def sections(name: str) -> dict[str, str]:
    """The text below each second-level heading of a page."""
    _, *parts = re.split(r"^## (.*)$", page(name), flags=re.MULTILINE)
    return dict(zip(parts[::2], parts[1::2], strict=True))


def blocks(text: str) -> list[Block]:
    parts = re.split(r"^```(\w+)\n(.*?)^```", text, flags=re.MULTILINE | re.DOTALL)
    return [Block(*fields) for fields in zip(parts[1::3], parts[2::3], parts[::3], strict=False)]


def matches(expected: str, output: str, *, exact_figures: bool = False) -> bool:
    """Whether a command printed what the page shows. `…` stands for any text, and the widths of columns may differ."""

    def normalize(text: str) -> str:
        return " ".join((text if exact_figures else FIGURE.sub("0", text)).split())

    parts = [re.escape(normalize(part)) for part in expected.split("…")]
    return re.fullmatch(".*".join(parts), normalize(output)) is not None


def repeat(
    attempt: Callable[[str], Outcome], script: str, expected: str, *, exit_code: int = 0, exact_figures: bool = False
) -> str:
    """Repeats a script until it has this output and exit code, because an earlier step may still be starting."""
    limit = time.monotonic() + PATIENCE_SECONDS
    while True:
        done = attempt(script)
        if done.returncode == exit_code and matches(expected, done.stdout, exact_figures=exact_figures):
            return done.stdout
        output = f"{done.stdout}{done.stderr or ''}"
        assert time.monotonic() < limit, f"{script}\nexited with {done.returncode}:\n{output}\nexpected:\n{expected}"
        time.sleep(1)
