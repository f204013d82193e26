"""Compares the CPU time of a viewer by protocol: tests/benchmarks/run viewer_cost WEFT WEFT_CHAOS [VIEWERS [ROUNDS]]

One stream of 2 Mbit/s with audio is read over MoQ, WHEP and a WebSocket with TLS, without loss and with 2 % of the
viewers' packets dropped in both directions. A viewer's cost is the node's CPU time with all viewers, less that with
one, which has the publisher and the work that viewers share. The node has one core, and the viewers have the others.

It runs in a network namespace of its own, and needs `nft`. That link has no delay, and no segmentation offload,
because a dropped packet would otherwise be a whole frame.
"""

import contextlib
import json
import os
import socket
import ssl
import statistics
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kit.processes import Processes
from measuring import allow_descriptors, new_certificate, start_node

WEFT, CHAOS = (Path(name).resolve() for name in sys.argv[1:3])
VIEWERS = int(sys.argv[3]) if len(sys.argv) > 3 else 200
ROUNDS = int(sys.argv[4]) if len(sys.argv) > 4 else 3
SERVER_CORE, *CLIENT_CORES = sorted(os.sched_getaffinity(0))
LOSS_PERCENTS = (0, 2)
SECONDS = 8

# The listener that carries each protocol's media.
MEDIA_LISTENERS = {"MoQ": "moqQUIC", "WHEP": "webrtcLocalUDP", "WebSocket": "hls"}
LISTENERS = ["api", "webrtc", "moqHTTP2", "moqHTTP3", *MEDIA_LISTENERS.values()]


class WebSocketViewer(threading.Thread):
    """Reads `stream.mp4` and counts its bytes. `weft-chaos load` has no reader for it."""

    def __init__(self, node, context):
        super().__init__(daemon=True)
        self.connection = context.wrap_socket(
            socket.create_connection(("127.0.0.1", node.ports["hls"])), server_hostname="127.0.0.1"
        )
        self.connection.sendall(
            f"GET /load/stream.mp4 HTTP/1.1\r\nHost: {node.address('hls')}\r\nConnection: Upgrade\r\n"
            "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
            "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n".encode()
        )
        response = self.connection.recv(4096)
        assert response.startswith(b"HTTP/1.1 101"), response
        self.bytes = 0
        self.first = self.last = time.monotonic()
        self.start()

    def run(self):
        with self.connection, contextlib.suppress(OSError):
            while data := self.connection.recv(1 << 16):
                self.bytes += len(data)
                self.last = time.monotonic()


def drop_packets(port, percent):
    rules = "".join(f"th {end} {port} numgen random mod 100 < {percent} drop;" for end in ("sport", "dport"))
    table = f"table inet loss {{ chain input {{ type filter hook input priority 0; {rules} }}; }}"
    subprocess.run(["nft", f"flush ruleset; {table if percent else ''}"], check=True)


def start_server(processes):
    """Returns the node, and the file of its certificate."""
    certificate, key = new_certificate(processes.folder)
    settings = {
        "capacityReaders": 2 * VIEWERS,
        "moq": True,
        "moqServerCert": certificate,
        "moqServerKey": key,
        "hlsEncryption": True,
        "hlsServerCert": certificate,
        "hlsServerKey": key,
        "webrtcIPsFromInterfaces": False,
        "webrtcAdditionalHosts": ["127.0.0.1"],
    }
    return start_node(processes, ["taskset", "-c", str(SERVER_CORE), WEFT], LISTENERS, **settings), certificate


def measure(protocol, count, loss_percent):
    """Returns the node's CPU usage in percent of a core, and the Mbit/s that a viewer gets."""
    with Processes(quiet=True) as processes:
        node, certificate = start_server(processes)
        drop_packets(node.ports[MEDIA_LISTENERS[protocol]], loss_percent)
        readers = {
            "MoQ": f"--readers {count} --read moqt://{node.address('moqQUIC')}/load --ca {certificate}",
            "WHEP": f"--readers {count} --read whep://{node.address('webrtc')}/load",
            "WebSocket": "--readers 0",
        }
        words = f"load -q --json --max-loss 100 --duration {SECONDS}s --pid {node.process.pid} {readers[protocol]}"
        # The viewers of a WebSocket must join before the end of the warm-up.
        words += f" --warmup {3 + count // 50}s --publish {node.url('rtsp', '/load')}"
        load = processes.start(CHAOS, *words.split())
        viewers = []
        if protocol == "WebSocket":
            node.wait_online("load")
            context = ssl.create_default_context(cafile=certificate)
            # A lost SYN takes a second, so joining one by one would outlast the warm-up.
            with ThreadPoolExecutor(20) as pool:
                viewers = list(pool.map(lambda _: WebSocketViewer(node, context), range(count)))
        assert load.wait() == 0, load.log()
        report = json.loads(load.log())
        rate = report["delivered"]["gbit_per_second"] * 1000 / count
        if viewers:
            assert all(viewer.last - viewer.first > SECONDS for viewer in viewers), "a WebSocket has ended early"
            rate = statistics.mean(viewer.bytes * 8e-6 / (viewer.last - viewer.first) for viewer in viewers)
        return report["server"]["cpu_percent"], rate


def enter_user_namespace():
    """Makes an ordinary user root of the namespaces that follow."""
    user = os.getuid()
    os.unshare(os.CLONE_NEWUSER)
    Path("/proc/self/uid_map").write_text(f"0 {user} 1")


def main():
    if os.getuid():
        enter_user_namespace()
    os.unshare(os.CLONE_NEWNET)
    subprocess.run(["ip", "link", "set", "lo", "up", "mtu", "1500", "gso_max_segs", "1"], check=True)
    allow_descriptors()
    os.sched_setaffinity(0, CLIENT_CORES)
    costs = {(protocol, loss): [] for loss in LOSS_PERCENTS for protocol in MEDIA_LISTENERS}
    for _ in range(ROUNDS):
        shared = {protocol: measure(protocol, 1, 0)[0] for protocol in MEDIA_LISTENERS}
        for (protocol, loss), figures in costs.items():
            cpu, rate = measure(protocol, VIEWERS, loss)
            figures.append((cpu - shared[protocol]) * 10 / (VIEWERS - 1))
            usage = f"{cpu:.1f} % of a core, and {shared[protocol]:.1f} % with one viewer"
            print(f"{protocol}, {loss} % loss: {usage}; each gets {rate:.2f} Mbit/s", flush=True)
    print(f"CPU time of a viewer in ms a second, median of {ROUNDS} rounds:")
    for (protocol, loss), figures in costs.items():
        print(f"{protocol}, {loss} % loss: {statistics.median(figures):.2f}")


if __name__ == "__main__":
    main()
