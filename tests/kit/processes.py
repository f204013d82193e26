"""Background processes that end with their test."""

import re
import subprocess
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from kit.commands import Word
from kit.ports import free_ports


class Process(subprocess.Popen[bytes]):
    """A process whose output goes to a file."""

    def __init__(self, command: list[Word], log_file: Path, **options: Any) -> None:
        self.log_file = log_file
        with log_file.open("wb") as output:
            super().__init__(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, **options)

    def log(self) -> str:
        return self.log_file.read_text(errors="replace")


class Processes(ExitStack):
    """Kills its processes on exit, and fails if one has reported a panic.

    Their logs are in `folder`, which is temporary by default. Unless `quiet` is set they are also printed, so that
    pytest shows them if a test fails. With `detach`, each process has a session of its own, because Linux shares a
    busy CPU equally among sessions.
    """

    def __init__(self, folder: Path | None = None, *, quiet: bool = False, detach: bool = False) -> None:
        super().__init__()
        self.folder = folder or Path(self.enter_context(TemporaryDirectory()))
        self.ports = free_ports()
        self.callback(self.ports.close)
        self._quiet = quiet
        self._detach = detach
        self._count = 0

    def free_address(self) -> str:
        return f"127.0.0.1:{next(self.ports)}"

    def free_mesh_address(self) -> str:
        """An address for `cluster.address`. The node relays media on the port after it."""
        while True:
            port = next(self.ports)
            if next(self.ports) == port + 1:
                return f"127.0.0.1:{port}"

    def start(self, *command: Word, **options: Any) -> Process:
        """Starts a process. The options are those of `subprocess.Popen`."""
        self._count += 1
        # Ctrl-C does not reach another session, so the kernel must end the process with its parent.
        guard = ["setpriv", "--pdeathsig", "KILL"] if self._detach else []
        log_file = self.folder / f"{self._count}.log"
        process = Process([*guard, *command], log_file, start_new_session=self._detach, **options)
        self.callback(self._stop, process)
        return process

    def _stop(self, process: Process) -> None:
        process.kill()
        process.wait()
        log = process.log()
        if not self._quiet:
            print(f"--- {process.args!r}\n{log}")
        panic = re.search(r"^.*panicked.*\n?.*", log, re.MULTILINE)
        assert not panic, panic[0]
