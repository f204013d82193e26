"""Follows a tutorial on machines that are network namespaces."""

import contextlib
import os
import signal
import subprocess
from itertools import zip_longest
from pathlib import Path

from kit import ROOT, manual
from kit.commands import Outcome


class Machine:
    """A folder and a network namespace that has only loopback."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir()
        self.folder = folder
        self.env = {"PATH": os.environ["PATH"], "HOME": str(folder)}
        command = ["unshare", "--net", "sh", "-c", "ip link set lo up && echo up && exec sleep infinity"]
        holder = subprocess.Popen(command, stdout=subprocess.PIPE, start_new_session=True)
        self.pid = holder.pid
        self.processes = [holder]
        with holder.stdout:
            assert holder.stdout.readline() == b"up\n", "cannot create a network namespace"

    def spawn(self, script: str, output) -> subprocess.Popen:
        process = subprocess.Popen(
            ["nsenter", "--net", f"--target={self.pid}", "bash", "-ec", script],
            cwd=self.folder,
            env=self.env,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )
        self.processes.append(process)
        return process

    def start(self, script: str) -> None:
        with (self.folder / "background.log").open("a") as log:
            self.spawn(script, log)

    def attempt(self, script: str) -> Outcome:
        process = self.spawn(script, subprocess.PIPE)
        output, _ = process.communicate(timeout=2 * manual.PATIENCE_SECONDS)
        # A failure shows the output of the background commands in place of the error output.
        return subprocess.CompletedProcess(script, process.returncode, output, f"\nlog:\n{self.log()}")

    def run(self, script: str, expected: str = "…", exit_code: int = 0) -> str:
        return manual.repeat(self.attempt, script, expected, exit_code=exit_code)

    def log(self) -> str:
        file = self.folder / "background.log"
        return file.read_text()[-5000:] if file.exists() else ""

    def stop(self) -> None:
        for process in self.processes:
            if process.returncode is None:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                process.wait()


class Tutorial:
    def __init__(self, name: str) -> None:
        self.name = name
        self.text = manual.page(f"tutorials/{name}.md")
        blocks = manual.blocks(self.text)
        # Each `bash` block, with the block that follows it.
        self.steps = [pair for pair in zip_longest(blocks, blocks[1:]) if pair[0].language == "bash"]

    def step(self, machine: Machine, command: str, exit_code: int = 0) -> None:
        """Runs the page's next block, which must contain `command`. A `text` block right below it is its output."""
        block, following = self.steps.pop(0)
        assert command in block.code, f"{self.name}: the next step lacks `{command}`:\n{block.code}"
        if block.above.endswith("<!-- test: background -->\n"):
            machine.start(block.code)
            return
        shows_output = following and following.language == "text" and following.above.isspace()
        machine.run(block.code, following.code if shows_output else "…", exit_code)

    def watch(self, machine: Machine, url: str, login: str = "") -> None:
        """Plays the video at `url` in Chromium, and saves the page's picture in target/screenshots."""
        machine.run(f"node '{ROOT}/tests/browser/tutorial.mjs' '{ROOT}/target/screenshots' {self.name} {url} {login}")
