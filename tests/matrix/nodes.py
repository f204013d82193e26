"""Runs a cluster of two nodes on loopback. `owner` has every stream, and `hop` relays them."""

import base64
import contextlib
import ctypes
import json
import os
import random
import secrets
import signal
import socket
import subprocess
import time
from pathlib import Path

import web

PLACES = ("owner", "hop")
PROTOCOLS = ("api", "rtsp", "rtmp", "srt", "hls", "webrtc")
PASSWORD = secrets.token_hex(8)
PR_SET_PDEATHSIG = 1


def free_ports():
    """Yields ports of the slots that tests/src/ports.rs describes. They are reserved while the generator lives."""
    slots = range(10_000, 32_000, 50)
    with contextlib.ExitStack() as locks:
        for first in random.sample(slots, len(slots)):
            with contextlib.suppress(OSError):
                locks.enter_context(socket.socket(type=socket.SOCK_DGRAM)).bind(("127.0.0.1", first))
                yield from range(first + 1, first + slots.step)


def isolate_process():
    """Gives a forked child its own session, as `start_process` does, and ends it with its parent."""
    os.setsid()
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def start_process(command, log):
    """Starts a program in a session of its own, because Linux shares a busy CPU equally among sessions."""
    with log.open("w") as output:
        guarded = ["setpriv", "--pdeathsig", "KILL", *command]
        return subprocess.Popen(
            guarded, cwd=log.parent, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True
        )


def wait_for(state, condition):
    limit = time.monotonic() + 60
    while time.monotonic() < limit:
        with contextlib.suppress(OSError, web.Refused):
            if condition():
                return
        time.sleep(0.2)
    raise TimeoutError(f"timed out waiting for {state}")


class Node:
    def __init__(self, folder, ports):
        self.folder = folder
        self.log = folder / "weft.log"
        self.ports = {name: next(ports) for name in (*PROTOCOLS, "ice", "cluster", "relay")}

    def address(self, protocol):
        return f"127.0.0.1:{self.ports[protocol]}"

    def url(self, protocol, target):
        return f"{protocol if protocol in ('rtsp', 'rtmp') else 'http'}://{self.address(protocol)}/{target}"

    def api(self, route, method="GET", body=None):
        login = base64.b64encode(f"admin:{PASSWORD}".encode()).decode()
        client = web.Client({"Authorization": f"Basic {login}", "Content-Type": "application/json"})
        return client.open(self.url("api", route), method, body and json.dumps(body)).read()

    def configure(self, peers):
        settings = {f"{protocol}Address": self.address(protocol) for protocol in PROTOCOLS} | {
            "api": True,
            "moq": False,
            "rtspTransports": ["tcp"],
            "webrtcLocalUDPAddress": self.address("ice"),
            "webrtcIPsFromInterfaces": False,
            "webrtcAdditionalHosts": ["127.0.0.1"],
            "transcodeEncoder": "software" if self.folder.name == "owner" else "none",
            "ffmpegPath": str(Path(__file__).resolve().with_name("ffmpeg")),
            "transcodeSlots": 64,
            "authInternalUsers": [
                {"user": "any", "permissions": [{"action": "publish"}, {"action": "read"}]},
                {"user": "admin", "pass": PASSWORD, "permissions": [{"action": "api"}]},
            ],
            # This path starts the trial of ffmpeg.
            "paths": {"unused": {"transcode": ["h264"]}},
            "cluster": {
                "node": self.folder.name,
                "address": self.address("cluster"),
                # A stall of the machine must cause no failover, and no loss on the relay.
                "heartbeat": "250ms",
                "electionTimeout": "1500ms",
                "suspectAfter": "20s",
                "downAfter": "40s",
                "relayLatencyMax": "5s",
                "bootstrap": {"expect": len(peers), "peers": peers, "secretFile": "../cluster.key"},
            },
        }
        self.folder.mkdir()
        (self.folder / "weft.yml").write_text(json.dumps(settings, indent=2))


@contextlib.contextmanager
def cluster(program, folder):
    ports = free_ports()
    nodes = {place: Node(folder / place, ports) for place in PLACES}
    (folder / "cluster.key").touch(0o600)
    (folder / "cluster.key").write_text(secrets.token_hex(32))
    with contextlib.ExitStack() as processes:
        for node in nodes.values():
            node.configure([peer.address("cluster") for peer in nodes.values()])
            process = start_process([program, "--config", "weft.yml", "--data", "data"], node.log)
            processes.callback(processes.enter_context(process).kill)
        wait_for("the cluster", lambda: [node.api("ready") for node in nodes.values()])
        wait_for("the trial of ffmpeg", lambda: "this node can transcode" in nodes["owner"].log.read_text())
        yield nodes
