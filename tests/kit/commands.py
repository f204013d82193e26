"""Runs a command to its end."""

import subprocess
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any

Word = str | Path
Outcome = subprocess.CompletedProcess[str]


def attempt(*command: Word, stdin: str = "", timeout: float = 180, **options: Any) -> Outcome:
    """Output goes through files, because a process that stays in the background would keep a pipe open."""
    with TemporaryFile("w+", errors="replace") as out, TemporaryFile("w+", errors="replace") as err:
        options |= {"input": stdin.encode()} if stdin else {"stdin": subprocess.DEVNULL}
        done = subprocess.run(command, stdout=out, stderr=err, timeout=timeout, **options)
        out.seek(0)
        err.seek(0)
        return subprocess.CompletedProcess(command, done.returncode, out.read(), err.read())


def run(*command: Word, **options: Any) -> str:
    """Returns the output of a command that must succeed."""
    done = attempt(*command, **options)
    assert done.returncode == 0, f"{command}:\n{done.stdout}{done.stderr}"
    return done.stdout
