"""Runs a cluster of two nodes on loopback. `owner` has every stream, and `hop` relays them."""

import secrets
import tempfile
from contextlib import contextmanager
from pathlib import Path

from kit.node import DEFAULT_SERVERS, Endpoints, Node
from kit.processes import Processes
from kit.waiting import wait

PLACES = ("owner", "hop")
PASSWORD = secrets.token_hex(8)
LISTENERS = [*DEFAULT_SERVERS, "webrtcLocalUDP"]
MOQ_LISTENERS = ["moqHTTP2", "moqHTTP3", "moqQUIC"]
COMMON_SETTINGS = {
    "api": True,
    "moq": False,
    "rtspTransports": ["tcp"],
    "webrtcIPsFromInterfaces": False,
    "webrtcAdditionalHosts": ["127.0.0.1"],
}


def start_cluster(processes, program, hls_variant):
    """Returns the nodes by their names."""
    shared = {"hlsVariant": hls_variant, "moq": True}
    nodes = start_nodes(processes, program, {place: settings(place) | shared for place in PLACES})
    wait("the trial of ffmpeg", lambda: "this node can transcode" in nodes["owner"].log())
    return nodes


def start_nodes(processes, program, settings_by_name):
    """Forms a cluster, and returns its nodes by their names."""
    secret = processes.folder / "cluster.key"
    secret.touch(0o600)
    secret.write_text(secrets.token_hex(32))
    peers = {name: processes.free_mesh_address() for name in settings_by_name}
    bootstrap = {"expect": len(peers), "peers": list(peers.values()), "secretFile": "../cluster.key"}
    users = [
        {"user": "any", "permissions": [{"action": action} for action in ("publish", "read", "playback", "data")]},
        {"user": "admin", "pass": PASSWORD, "permissions": [{"action": "api"}]},
    ]
    nodes = {}
    for name, own in settings_by_name.items():
        cluster = own.get("cluster", {}) | {"node": name, "address": peers[name], "bootstrap": bootstrap}
        keys = COMMON_SETTINGS | own | {"playback": True, "authInternalUsers": users, "cluster": cluster}
        listeners = [*LISTENERS, "playback", *(MOQ_LISTENERS if keys["moq"] else [])]
        nodes[name] = Node.on_free_ports(processes, [program], listeners, **keys).start()
        nodes[name].login = f"admin:{PASSWORD}"
    for node in nodes.values():
        node.wait_ready()
    return nodes


@contextmanager
def lone_node(program, paths):
    """Runs one node with a playback server."""
    with tempfile.TemporaryDirectory(prefix="weft-matrix-") as folder, Processes(Path(folder), quiet=True) as processes:
        keys = COMMON_SETTINGS | {"playback": True, "transcodeEncoder": "software", "paths": paths}
        node = Node.on_free_ports(processes, [Path(program).resolve()], [*LISTENERS, "playback"], **keys).start()
        node.wait_ready()
        try:
            yield node
        finally:
            print(node.log())


def start_mediamtx(processes, program):
    """Returns one MediaMTX for both places."""
    ports = {listener: next(processes.ports) for listener in LISTENERS}
    node = Node(processes, [program], ports, Endpoints(ports).settings("127.0.0.1") | COMMON_SETTINGS).start()
    wait("MediaMTX", lambda: node.poll("/v3/paths/list"))
    return dict.fromkeys(PLACES, node)


def settings(place):
    return {
        "transcodeEncoder": "software" if place == "owner" else "none",
        "ffmpegPath": str(Path(__file__).resolve().with_name("ffmpeg")),
        "transcodeSlots": 64,
        # This path starts the trial of ffmpeg.
        "paths": {"unused": {"transcode": ["h264"]}},
        "cluster": {
            # A stall of the machine must cause no failover, and no loss on the relay.
            "heartbeat": "250ms",
            "electionTimeout": "1500ms",
            "suspectAfter": "20s",
            "downAfter": "40s",
            "relayLatencyMax": "5s",
        },
    }
