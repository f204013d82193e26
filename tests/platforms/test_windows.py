"""What is specific to Windows, under Wine."""

import json
import shutil
import socket
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hosts import Host, Wine
from kit.commands import attempt, run
from kit.processes import Processes
from kit.waiting import wait
from nodes import FFMPEG, TEST_STREAM, Node, Ports, move, owner_of, publish, read
from support import WORK


def cluster_settings(name: str, base: int, secret: str) -> dict[str, Any]:
    bootstrap = {"expect": 3, "secretFile": secret, "peers": [f"127.0.0.1:{port}" for port in (21700, 22700, 23700)]}
    return {"node": name, "address": f"127.0.0.1:{base + 700}", "bootstrap": bootstrap}


def is_running(marker: str) -> bool:
    return attempt("pgrep", "--full", marker).returncode == 0


def test_mixed_cluster_fails_over(windows: Wine, linux: Host, processes: Processes, tmp_path: Path) -> None:
    camera = Node(linux, processes, 24000).start()
    camera.wait_ready()
    publish(processes, camera, "cam")
    (secret := tmp_path / "cluster.key").write_text("x" * 44)
    paths = {"all_others": {}, "cam": {"source": camera.url("rtsp", "/cam")}}
    nodes = {
        name: Node(host, processes, base, paths=paths, cluster=cluster_settings(name, base, host.name(secret))).start()
        for name, host, base in [("windows", windows, 21000), ("a", linux, 22000), ("b", linux, 23000)]
    }
    for node in nodes.values():
        node.wait_ready()
    for source, readers in ("windows", ["a", "b"]), ("a", ["windows"]):
        publisher = publish(processes, nodes[source], source)
        for reader in readers:
            read(processes, nodes[reader], source)
        publisher.kill()

    def move_and_kill(owner: str, watcher: str) -> None:
        move(nodes[watcher], linux, "cam", owner)
        source = ["-rtsp_transport", "tcp", "-i", nodes[watcher].url("rtsp", "/cam")]
        reader = processes.start(*FFMPEG, *source, "-map", "0:v", "-flush_packets", "1", "-f", "framecrc", "-")
        wait("frames", lambda: reader.log().count("\n") > 30)
        nodes[owner].process.kill()
        wait("another owner", lambda: owner_of(nodes[watcher], "cam") not in (owner, None))
        before = reader.log().count("\n")
        wait("frames after the failover", lambda: reader.log().count("\n") > before + 45)
        assert reader.poll() is None
        reader.kill()
        if owner == "windows":
            windows.release_leaked_ports()
        nodes[owner].start().wait_ready()

    move_and_kill("windows", watcher="a")
    move_and_kill("a", watcher="windows")


def test_awkward_path_names_are_recorded(windows: Wine, processes: Processes) -> None:
    node = Node(windows, processes, 21000, playback=True, pathDefaults={"record": True}).start()
    node.wait_ready()
    for path, folder in ("con", "con~"), ("nul.1/cam.", "nul~.1/cam.~"), ("Yard", "Yard"):
        publisher = publish(processes, node, path, "rtmp")
        wait(f"a recording of {path}", lambda path=path: node.get("playback", f"/list?path={path}"))  # type: ignore[misc]
        assert list(node.folder.glob(f"recordings/{folder}/*.mp4"))
        publisher.kill()
    publish(processes, node, "yard")
    wait("the refusal", lambda: "the folder `Yard` has the same name apart from case" in node.log())
    assert node.get("playback", "/list?path=yard") is None
    assert [item["name"] for item in node.poll("/v3/recordings/list")["items"]] == ["Yard", "con", "nul.1/cam."]


def test_open_recording_is_deleted_later(windows: Wine, processes: Processes) -> None:
    node = Node(windows, processes, 21000, pathDefaults={"record": True, "recordDeleteAfter": "2s"}, logLevel="debug")
    (folder := node.folder / "recordings/cam").mkdir(parents=True)
    file = folder / "2020-01-01_00-00-00-000000.mp4"
    # Like many players, the C library opens a file without allowing its deletion.
    source = '#include <stdio.h>\n#include <windows.h>\nint main(int c, char **v) { fopen(v[1], "w"); Sleep(-1); }'
    (node.folder / "hold.c").write_text(source)
    run("x86_64-w64-mingw32-gcc", "-o", "hold.exe", "hold.c", cwd=node.folder)
    holder = processes.start(*windows.windows(node.folder / "hold.exe", file.name), cwd=folder)
    wait("the file", file.exists)
    node.start()
    wait("a postponed deletion", lambda: "expired segment is in use" in node.log())
    assert file.exists() and "cannot delete" not in node.log()
    holder.kill()
    wait("the deletion", lambda: not file.exists())


def test_hooks_end_with_their_descendants(windows: Wine, processes: Processes) -> None:
    node = Node(windows, processes, 21000, pathDefaults={"runOnReady": r"C:\windows\system32\cmd.exe /c .\hook.cmd"})
    (node.folder / "hook.cmd").write_text("echo %MTX_PATH%> path.txt\nstart /b ping -n 777 127.0.0.1\n")
    node.start().wait_ready()
    publisher = publish(processes, node, "first")
    wait("the grandchild", lambda: is_running("n 777"))
    assert (node.folder / "path.txt").read_text().strip() == "first"
    publisher.kill()
    wait("the end of the hook", lambda: not is_running("n 777"))

    publish(processes, node, "second")
    wait("the grandchild", lambda: is_running("n 777"))
    node.process.kill()
    wait("the job to end with the node", lambda: not is_running("n 777"))


def test_only_the_hook_publishes_without_a_password(windows: Wine, processes: Processes) -> None:
    users = [{"user": "any", "permissions": [{"action": "api"}]}]
    paths = {"cam": {"runOnInit": r"cmd /c .\announce.exe hook.txt"}}
    node = Node(windows, processes, 21000, authInternalUsers=users, paths=paths)
    source = Path(__file__).with_name("announce.c")
    run("x86_64-w64-mingw32-gcc", "-Wall", "-Werror", "-o", "announce.exe", source, "-lws2_32", cwd=node.folder)

    def status(name: str) -> str:
        return wait(name, lambda: (node.folder / name).exists() and (node.folder / name).read_text() or None).split()[1]

    node.start()
    assert status("hook.txt") == "200"
    processes.start(*windows.windows(node.folder / "announce.exe", "stranger.txt"), cwd=node.folder)
    assert status("stranger.txt") == "401"


def test_multicast_source(windows: Wine, processes: Processes) -> None:
    node = Node(windows, processes, 21000, paths={"feed": {"source": "udp+mpegts://239.1.2.3:25000"}}).start()
    processes.start(*FFMPEG, *TEST_STREAM, "-f", "mpegts", "udp://239.1.2.3:25000?pkt_size=1316")
    node.wait_online("feed")
    read(processes, node, "feed")


def test_start_and_doctor_explain(windows: Wine, processes: Processes) -> None:
    node = Node(windows, processes, 21000, paths={"local": {"source": "unix+mpegts:///feed.sock"}}).start()
    wait("the source's error", lambda: "Unix sockets are not supported on Windows" in node.log())
    assert "on Windows there are no sources on Unix sockets" in node.log()
    # Wine maps the access control list to a mode.
    assert (node.folder / "weft-data").stat().st_mode & stat.S_IRWXO == 0

    report = run(*windows.command("doctor"), cwd=node.folder)
    assert "only the running node" in report and "WARN" not in report, report
    assert "-Protocol TCP -LocalPort 21554,21888,21889,21935\n" in report, report
    taken = "port 21554 (TCP) is already in use by weft (pid"
    # If a node answered at the API's address, the doctor would only say that the ports are that node's.
    other = ["--data", "other", "--set", "apiAddress=127.0.0.1:21998"]
    report = attempt(*windows.command("doctor", *other, "--json"), cwd=node.folder).stdout
    assert taken in report, report
    # Windows itself would allow a narrower address on the same port.
    second = attempt(*windows.command("--data", "other", "--set", "rtspAddress=127.0.0.1:21554"), cwd=node.folder)
    assert second.returncode == 3 and "is already in use by weft (pid" in second.stdout, second


class TestService:
    home = Wine.drive_c / "ProgramData/Weft"
    program = Wine.drive_c / "Program Files/Weft/weft.exe"
    ports = Ports(21000)

    @pytest.fixture(autouse=True)
    def clean_up(self, windows: Wine, tmp_path: Path) -> Iterator[None]:
        self.windows, self.config = windows, tmp_path / "my.yml"
        self.config.write_text(json.dumps(self.ports.settings() | {"pathDefaults": {"record": True}}))
        yield
        print(self.events())
        self.service("uninstall")
        shutil.rmtree(self.home, ignore_errors=True)

    def service(self, *arguments: str, code: int = 0) -> str:
        done = attempt(*self.windows.command("service", *arguments), cwd=WORK)
        assert done.returncode == code, done
        return done.stdout + done.stderr

    def events(self) -> str:
        return (WORK / "events.log").read_text()

    def test_life(self, processes: Processes) -> None:
        assert "not installed" in self.service("status", code=1)
        assert "use `weft service start`" in self.service("run", code=1)
        self.service("install", "--config", self.windows.name(self.config))
        key = run(*self.windows.windows("reg", "query", r"HKLM\System\CurrentControlSet\Services\weft"), cwd=WORK)
        settings = " ".join(key.split())
        assert r"ObjectName REG_SZ NT SERVICE\weft" in settings and "Start REG_DWORD 0x2" in settings, key
        assert r'"C:\Program Files\Weft\weft.exe"' in settings, key

        self.service("start")
        first = json.loads(self.service("status", "--json"))
        publish(processes, self.ports, "cam")
        read(processes, self.ports, "cam")
        assert list(self.home.glob("recordings/cam/*.mp4")) and (self.home / "data/node").exists()
        assert "RTSP listening" in self.events()
        assert "only the running node" in run(*self.windows.command("doctor"), cwd=WORK)

        # Installing again is how an upgrade and a rollback work.
        self.service("install")
        second = json.loads(self.service("status", "--json"))
        assert (first["state"], second["state"]) == ("running", "running") and first["pid"] != second["pid"]
        self.ports.wait_ready()

        self.service("stop")
        assert json.loads(self.service("status", "--json", code=1)) == {"state": "stopped", "exitCode": 0}
        assert self.events().count('L"stopped') == 2 and self.ports.get("api", "/health") is None
        self.service("uninstall")
        assert "not installed" in self.service("status", code=1)
        assert self.program.exists() and list(self.home.glob("recordings/cam/*.mp4"))

    def test_failures_are_reported(self) -> None:
        self.service("install", "--config", self.windows.name(self.config))
        with socket.create_server(("", 21554)):
            assert "Get-WinEvent" in self.service("start", code=1)
        assert "port 21554 (TCP) is already in use" in self.events()
        (self.home / "weft.yml").write_text("rtspAdress: :1")
        assert "its configuration is invalid" in self.service("start", code=1)
        assert "rtspAdress" in self.events()

    def test_stops_while_waiting_for_its_cluster(self) -> None:
        (secret := self.config.with_name("cluster.key")).write_text("x" * 44)
        cluster = cluster_settings("alone", 21000, self.windows.name(secret))
        self.config.write_text(json.dumps(self.ports.settings() | {"cluster": cluster}))
        self.service("install", "--config", self.windows.name(self.config))
        self.service("start")
        wait("the API", lambda: self.ports.get("api", "/health"))
        assert self.ports.get("api", "/ready") is None
        self.service("stop")
        assert json.loads(self.service("status", "--json", code=1)) == {"state": "stopped", "exitCode": 0}

    def test_planted_folder_is_refused(self) -> None:
        self.home.mkdir()
        (self.home / "weft.yml").write_text("runOnConnect: calc.exe")
        assert "is open to other users" in self.service("install", code=1)
