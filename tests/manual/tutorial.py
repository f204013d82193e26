"""Follows a tutorial on machines that are network namespaces."""

import contextlib
import os
import re
import signal
import subprocess
import time
from pathlib import Path

ROOT = Path(__file__).parents[2]
PATIENCE_SECONDS = 90

# A `bash` block, with an optional comment above it and an optional block of output below it.
STEP = re.compile(r"(<!-- test: background -->\n)?```bash\n(.*?)```\n(?:\n```text\n(.*?)```)?", re.DOTALL)


def normalize(text: str) -> str:
    """Removes what differs between runs: ids, numbers with their units, and the widths of columns."""
    text = re.sub(r"\b[0-9a-f]{8,}\b|(?<![A-Za-z\d])\d[\d.:TZ-]*( ?([kKMG]i?)?(B|bit/s)\b| ?m?s\b)?", "0", text)
    return " ".join(text.split())


def matches(expected: str, output: str) -> bool:
    """Whether a command printed what the page shows. `…` stands for any text."""
    parts = [re.escape(normalize(part)) for part in expected.split("…")]
    return re.fullmatch(".*".join(parts), normalize(output)) is not None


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

    def run(self, script: str, expected: str = "…", exit_code: int = 0) -> str:
        """Repeats a script until it has this output and exit code, because an earlier step may still be starting."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while True:
            process = self.spawn(script, subprocess.PIPE)
            output, _ = process.communicate(timeout=2 * PATIENCE_SECONDS)
            if process.returncode == exit_code and matches(expected, output):
                return output
            assert time.monotonic() < deadline, (
                f"{script}\nexited with {process.returncode}:\n{output}\nexpected:\n{expected}\nlog:\n{self.log()}"
            )
            time.sleep(1)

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
        self.text = (ROOT / f"docs/tutorials/{name}.md").read_text()
        self.steps = STEP.findall(self.text)

    def step(self, machine: Machine, command: str, exit_code: int = 0) -> None:
        """Runs the page's next block, which must contain `command`."""
        is_background, script, expected = self.steps.pop(0)
        assert command in script, f"{self.name}: the next step lacks `{command}`:\n{script}"
        if is_background:
            machine.start(script)
        else:
            machine.run(script, expected or "…", exit_code)

    def watch(self, machine: Machine, url: str, login: str = "") -> None:
        """Plays the video at `url` in Chromium, and saves the page's picture in target/screenshots."""
        machine.run(f"node '{ROOT}/tests/browser/tutorial.mjs' '{ROOT}/target/screenshots' {self.name} {url} {login}")
