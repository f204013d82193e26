"""The unit tests of `proto`, which tests/platforms/run has built for each system."""

import re

from hosts import Host
from kit import ROOT
from kit.commands import run
from support import WORK


def passed(host: Host, target: str) -> int:
    [program] = WORK.glob(f"{target}.*")
    output = run(*host.command(program=program), cwd=ROOT / "proto", timeout=1800)
    return int(re.findall(r"test result: ok\. (\d+) passed; 0 failed", output)[0])


def test_proto_passes_everywhere(windows: Host, arm64: Host) -> None:
    assert passed(windows, "x86_64-pc-windows-gnu") == passed(arm64, "aarch64-unknown-linux-gnu") > 0


def test_proto_passes_on_armv7(armv7: Host) -> None:
    assert passed(armv7, "armv7-unknown-linux-gnueabihf") > 0
