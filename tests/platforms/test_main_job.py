"""What every released program must do, on each system."""

import json
from pathlib import Path
from urllib.parse import urlencode

import pytest

from hosts import Host
from kit.commands import run
from kit.processes import Processes
from kit.waiting import wait
from nodes import Node, decoded_frames, publish, read

PUBLISHERS = ["rtsp/tcp", "rtsp/udp", "rtsps/tcp", "rtmp", "srt", "webrtc"]
READERS = [*PUBLISHERS, "hls"]


@pytest.fixture(params=["windows", "arm64", "armv7", "glibc_2_17", "musl"])
def host(request: pytest.FixtureRequest) -> Host:
    found: Host = request.getfixturevalue(request.param)
    return found


def test_every_protocol(host: Host, processes: Processes) -> None:
    node = Node(host, processes, 21000, rtspEncryption="optional", metrics=True)
    certificate = "req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout server.key -out server.crt"
    run("openssl", *certificate.split(), cwd=node.folder)
    node.start().wait_ready()
    for protocol in PUBLISHERS:
        publisher = publish(processes, node, protocol, protocol)
        for reader in READERS if protocol == "rtsp/tcp" else ["rtsp/tcp"]:
            read(processes, node, protocol, reader)
        publisher.kill()
    assert b"\nprocess_resident_memory_bytes " in (node.get("metrics", "/metrics") or b"")
    node.stop()


def test_pulled_sources(host: Host, linux: Host, processes: Processes) -> None:
    origin = Node(linux, processes, 22000).start()
    origin.wait_ready()
    publish(processes, origin, "cam")
    paths = {
        "tcp": {"source": origin.url("rtsp", "/cam"), "rtspTransport": "tcp"},
        "udp": {"source": origin.url("rtsp", "/cam"), "rtspTransport": "udp"},
        "rtmp": {"source": origin.url("rtmp", "/cam")},
        "srt": {"source": origin.url("srt", "?streamid=read:cam")},
        "hls": {"source": origin.url("hls", "/cam/index.m3u8")},
        "whep": {"source": origin.url("webrtc", "/cam/whep").replace("http:", "whep:")},
    }
    node = Node(host, processes, 21000, paths=paths).start()
    for path in paths:
        node.wait_online(path)
        read(processes, node, path)


def test_recording_hook_reload_and_restart(host: Host, processes: Processes, tmp_path: Path) -> None:
    settings = {
        "record": True,
        "recordPath": host.name(tmp_path / "my videos/%path/%Y-%m-%d_%H-%M-%S-%f"),
        "recordSegmentDuration": "2s",
        "runOnReady": host.hook(tmp_path / "hook-$MTX_PATH"),
    }
    node = Node(host, processes, 21000, playback=True, paths={"cam": settings}).start()
    node.wait_ready()
    publisher = publish(processes, node, "cam")
    wait("the hook", (tmp_path / "hook-cam").exists)
    wait("three segments", lambda: len(list(tmp_path.glob("my videos/cam/*.mp4"))) >= 3)

    node.configure(paths={"cam": settings, "added": {}})
    wait("the reload", lambda: node.poll("/v3/config/paths/get/added"))
    read(processes, node, "cam")
    assert publisher.poll() is None
    run("curl", "--fail", "--data", '{"maxReaders": 7}', node.url("api", "/v3/config/paths/add/by-api"))

    node.stop()
    node.start().wait_ready()
    assert node.poll("/v3/config/paths/get/by-api")["maxReaders"] == 7
    first = json.loads(node.get("playback", "/list?path=cam") or "[]")[0]
    query = urlencode({"path": "cam", "start": first["start"], "duration": 4, "format": "mp4"})
    (tmp_path / "clip.mp4").write_bytes(node.get("playback", f"/get?{query}") or b"")
    assert decoded_frames("-i", tmp_path / "clip.mp4", limit=100) in range(59, 62)
    assert "cam" in run(*host.command("paths", "--api", node.url("api", "")), cwd=node.folder)
    node.stop()
