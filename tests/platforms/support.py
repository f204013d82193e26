"""The files of the release."""

import os
from pathlib import Path

from kit import ROOT, manual
from kit.commands import run

TOOLS = ROOT / "tests/.platform-tools"
DIST = Path(os.environ["DIST"])
# Removed after the run. Every root folder has it mounted at the same place.
WORK = Path(os.environ["TMPDIR"])


def released(pattern: str) -> Path:
    [file] = DIST.glob(pattern)
    return file


def unpack(system: str, into: Path) -> Path:
    """Unpacks a system's archive, and returns its folder."""
    into.mkdir(parents=True, exist_ok=True)
    if "windows" in system:
        run("unzip", "-q", released(f"*-{system}.zip"), "-d", into)
    else:
        run("tar", "-xf", released(f"*-{system}.tar.xz"), "-C", into)
    [folder] = into.glob(f"weft-*-{system}")
    return folder


def documented(heading: str, language: str) -> str:
    """The first code block in this language below a heading of the installation guide."""
    section = manual.page("start/install.md").split(f"# {heading}\n", 1)[1]
    return next(block.code for block in manual.blocks(section) if block.language == language)
