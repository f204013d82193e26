from collections.abc import Iterator
from pathlib import Path

import pytest

import hosts
from kit.commands import run
from kit.processes import Processes


@pytest.fixture(scope="session", autouse=True)
def network() -> None:
    """WebRTC clients ignore loopback, so the namespace gets a second address."""
    for command in (
        "link set lo up",
        "link add lan type veth peer name switch",
        "address add 10.87.0.1/24 dev lan",
        "link set lan up",
        "link set switch up",
        "route add 224.0.0.0/4 dev lan",
    ):
        run("ip", *command.split())


@pytest.fixture
def processes(tmp_path: Path) -> Iterator[Processes]:
    with Processes(tmp_path) as started:
        yield started


@pytest.fixture(scope="session")
def linux() -> hosts.Host:
    return hosts.linux()


@pytest.fixture(scope="session")
def glibc_2_17() -> hosts.Host:
    return hosts.old_linux()


@pytest.fixture(scope="session")
def arm64() -> hosts.Host:
    return hosts.emulated("linux-arm64", "qemu-aarch64", "/usr/aarch64-linux-gnu")


@pytest.fixture(scope="session")
def armv7() -> hosts.Host:
    return hosts.emulated("linux-armv7", "qemu-arm", "/usr/arm-linux-gnueabihf")


@pytest.fixture(scope="session")
def musl() -> hosts.Host:
    return hosts.static_linux()


@pytest.fixture(scope="session")
def wine() -> hosts.Wine:
    return hosts.wine()


@pytest.fixture
def windows(wine: hosts.Wine) -> hosts.Wine:
    wine.release_leaked_ports()
    return wine
