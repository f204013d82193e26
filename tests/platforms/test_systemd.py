"""`weft service` and the Debian package, on a Debian system that systemd runs in a container."""

import json
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from hosts import Host, debian_root
from kit.commands import attempt, run
from kit.processes import Processes
from kit.waiting import wait
from nodes import Node, Ports, move, publish, read
from support import released, unpack

PORTS = Ports(21000)
CONFIG = PORTS.settings() | {"pathDefaults": {"record": True}}


class Machine:
    """It shares the tests' network."""

    def __init__(self, processes: Processes):
        self.processes, self.root = processes, debian_root(f"{processes.folder.name}-system")
        run("systemd-machine-id-setup", f"--root={self.root}")
        self.boot()

    def boot(self) -> None:
        flags = ["--boot", "--register=no", "--keep-unit", "--console=read-only", "--machine=weft-test"]
        nspawn = ["env", "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1", "SYSTEMD_NSPAWN_LOCK=0", "systemd-nspawn", *flags]
        self.container = self.processes.start(*nspawn, f"--directory={self.root}")
        self.init = wait("systemd", lambda: attempt("pgrep", "-x", "-P", str(self.container.pid), "systemd").stdout)
        wait("the boot", lambda: self.shell("systemctl is-system-running", None).strip() in ("running", "degraded"))

    def shut_down(self) -> None:
        self.container.terminate()
        self.container.wait(90)

    def shell(self, script: str, code: int | None = 0) -> str:
        path = "PATH=/usr/local/bin:/usr/sbin:/usr/bin"
        done = attempt(
            "nsenter", "--all", f"--target={self.init.strip()}", "/usr/bin/env", "-i", path, "sh", "-c", script
        )
        assert code in (None, done.returncode), done
        return done.stdout + done.stderr

    def pid(self) -> int | None:
        pid: int | None = json.loads(self.shell("weft service status --json", None)).get("pid")
        return pid

    def files(self) -> set[str]:
        """Weft's files, without the tests' own and without systemd's run-time state."""
        return set(self.shell("find /etc /usr /var/lib -ipath '*weft*'").split())


@pytest.fixture
def machine(processes: Processes) -> Iterator[Machine]:
    booted = Machine(processes)
    unpack("linux-x86_64", booted.root / "opt").rename(booted.root / "opt/new")
    (booted.root / "opt/my.yml").write_text(json.dumps(CONFIG))
    yield booted
    print(booted.shell("journalctl --unit weft --no-pager", None)[-5000:])
    booted.shut_down()


def test_service_life(machine: Machine, processes: Processes) -> None:
    unprivileged = "setpriv --reuid=nobody --regid=nogroup --clear-groups"
    assert "run this with sudo" in machine.shell(f"{unprivileged} /opt/new/weft service install", 1)
    machine.shell("echo 'rtspAdress: :1' >/opt/bad.yml; /opt/new/weft service install --config /opt/bad.yml", 2)
    assert machine.files() == set()

    machine.shell("umask 077; /opt/new/weft service install --config /opt/my.yml && weft service start")
    assert machine.shell(f"stat -c %U /proc/{machine.pid()}; stat -c %a%G /etc/weft/weft.yml") == "weft\n640weft\n"
    publish(processes, PORTS, "cam")
    read(processes, PORTS, "cam")
    assert "RTSP listening" in machine.shell("journalctl --unit weft")
    assert "only the running node" in machine.shell("weft doctor")

    for restart in "kill -KILL $(systemctl show weft --value -p MainPID)", "/opt/new/weft service install":
        before = machine.pid()
        machine.shell(restart)
        wait("a new process", lambda before=before: machine.pid() not in (before, None))  # type: ignore[misc]
        PORTS.wait_ready()
    machine.shut_down()
    machine.boot()
    PORTS.wait_ready()

    machine.shell("weft service stop && cp /opt/bad.yml /etc/weft/weft.yml")
    assert "its configuration is invalid" in machine.shell("weft service start", 1)
    assert "exit code 2" in machine.shell("weft service status", 1)
    machine.shell("weft service uninstall")
    assert "not installed" in machine.shell("weft service status", 1)
    assert any("/recordings/cam/" in file for file in machine.files())


def test_service_drains_on_stop(machine: Machine, linux: Host, processes: Processes, tmp_path: Path) -> None:
    camera = Node(linux, processes, 24000).start()
    camera.wait_ready()
    publish(processes, camera, "cam")
    (secret := tmp_path / "cluster.key").write_text("x" * 44)
    shutil.copy(secret, machine.root / "opt")

    def member(base: int, secret_file: str) -> dict[str, object]:
        bootstrap = {"expect": 3, "secretFile": secret_file, "peers": [f"127.0.0.1:2{n}700" for n in (1, 2, 3)]}
        cluster = {"node": f"n{base}", "address": f"127.0.0.1:{base + 700}", "bootstrap": bootstrap}
        return {"cluster": cluster, "paths": {"cam": {"source": camera.url("rtsp", "/cam")}}}

    other, _ = [Node(linux, processes, base, **member(base, str(secret))).start() for base in (22000, 23000)]
    (machine.root / "opt/my.yml").write_text(json.dumps(PORTS.settings() | member(21000, "/opt/cluster.key")))
    machine.shell("/opt/new/weft service install --config /opt/my.yml && weft service start")
    PORTS.wait_ready()
    move(other, linux, "cam", "n21000")

    machine.shell("weft service stop")
    log = machine.shell("journalctl --unit weft --output cat")
    assert log.index("draining the node") < log.index("moving sources to other nodes") < log.index("stopping"), log
    assert "`serviceDrainTimeout` has passed" not in log
    assert other.poll("/v3/paths/get/cam")["ready"]


def test_package_installs_and_purges(machine: Machine, processes: Processes) -> None:
    shutil.copy(released("*_amd64.deb"), machine.root / "opt/weft.deb")
    machine.shell("dpkg --install /opt/weft.deb && dpkg --verify weft")
    wait("the default ports", lambda: attempt("curl", "--fail", "http://127.0.0.1:9997/ready").returncode == 0)
    assert "remove it with apt" in machine.shell("weft service uninstall", 1)
    before = machine.pid()
    machine.shell("install -m 640 -g weft /opt/my.yml /etc/weft/weft.yml && dpkg --install /opt/weft.deb")
    assert machine.pid() not in (before, None)
    PORTS.wait_ready()
    publish(processes, PORTS, "cam")
    read(processes, PORTS, "cam")

    assert "keeping the recordings" in machine.shell("rm /etc/weft/weft.yml && dpkg --purge weft")
    assert PORTS.get("api", "/health") is None
    kept = {file for file in machine.files() if "/recordings" not in file}
    assert kept == {"/var/lib/weft", "/var/lib/private/weft"}

    machine.shell("rm -r /var/lib/private/weft/recordings && dpkg --install /opt/weft.deb && dpkg --purge weft")
    assert machine.files() == set()


@pytest.mark.parametrize(("architecture", "mark"), [("arm64", "AArch64"), ("armhf", "hard-float ABI")])
def test_arm_package_holds_arm_program(architecture: str, mark: str, tmp_path: Path) -> None:
    run("dpkg-deb", "--extract", released(f"*_{architecture}.deb"), tmp_path)
    assert mark in run("readelf", "--file-header", tmp_path / "usr/bin/weft")
    assert os.access(tmp_path / "usr/bin/weft", os.X_OK)
