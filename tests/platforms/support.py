"""Commands, waiting, and the files of the release."""

import os
import re
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
TOOLS = ROOT / "tests/.platform-tools"
DIST = Path(os.environ["DIST"])
# Removed after the run. Every root folder has it mounted at the same place.
WORK = Path(os.environ["TMPDIR"])

Word = str | Path


def attempt(*command: Word, timeout: float = 180, **options: Any) -> subprocess.CompletedProcess[str]:
    """Output goes through files, because Wine's background processes would keep a pipe open."""
    with open(WORK / "stdout", "w+", errors="replace") as out, open(WORK / "stderr", "w+", errors="replace") as err:
        os.unlink(out.name)
        os.unlink(err.name)
        done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=out, stderr=err, timeout=timeout, **options)
        out.seek(0)
        err.seek(0)
        return subprocess.CompletedProcess(command, done.returncode, out.read(), err.read())


def run(*command: Word, **options: Any) -> str:
    done = attempt(*command, **options)
    assert done.returncode == 0, f"{command}:\n{done.stdout}{done.stderr}"
    return done.stdout


def wait[T](what: str, condition: Callable[[], T | None], seconds: float = 60) -> T:
    limit = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < limit, f"timed out waiting for {what}"
        time.sleep(0.2)
    return result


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
    section = (ROOT / "docs/start/install.md").read_text().split(f"# {heading}\n", 1)[1]
    return str(re.findall(rf"```{language}\n(.*?)```", section, re.DOTALL)[0])
