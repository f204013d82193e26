"""The Debian package's name and the unit's commands. tests/platforms/run installs both on a real system."""

import re
import shlex
import signal
from pathlib import Path

import pytest

from harness import DEPLOY
from kit.commands import run
from kit.processes import Processes

ARCHIVE = [
    "weft",
    "weft.sample.yml",
    "CHANGELOG.md",
    "LICENSE-APACHE",
    "LICENSE-MIT",
    "THIRD-PARTY-LICENSES.txt",
    "completions/_weft",
    "completions/weft.bash",
    "completions/weft.fish",
    "man/weft.1",
]


@pytest.mark.parametrize(("version", "debian_version"), [("1.2.0", "1.2.0"), ("1.2.0-rc.1", "1.2.0~rc.1")])
def test_package_name_has_no_tilde(tmp_path: Path, version: str, debian_version: str) -> None:
    for name in ARCHIVE:
        file = tmp_path / "archive" / name
        file.parent.mkdir(exist_ok=True)
        file.write_text(name)
    run(DEPLOY / "packaging/debian/build", tmp_path / "archive", version, "amd64", "2.17", "Test", tmp_path)
    (package,) = tmp_path.glob("*.deb")
    assert package.name == f"weft_{version}_amd64.deb"
    assert run("dpkg-deb", "--field", package, "Version").strip() == debian_version


def test_reload_needs_no_procps(servers: Processes) -> None:
    (line,) = re.findall(r"^ExecReload=(.*)", (DEPLOY / "weft.service").read_text(), re.MULTILINE)
    service = servers.start("sleep", "60")
    command = [word.replace("${MAINPID}", str(service.pid)) for word in shlex.split(line)]
    assert command[0] == "/bin/sh"
    run("env", "PATH=/nonexistent", *command)
    assert service.wait(10) == -signal.SIGHUP
