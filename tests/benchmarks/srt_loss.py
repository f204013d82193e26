"""Compares the packets that Weft and libsrt lose on a bad link: tests/benchmarks/run srt_loss WEFT [SEED...]

For each seed, three links run side by side for 60 s: libsrt to libsrt, libsrt to Weft, and Weft to libsrt. Each drops
5 % of its datagrams and delays them by 50 ms, in both directions. The latency is 400 ms. All carry the same 2 Mbit/s
stream. A loss is a packet that the receiver gave up, by its own statistics. The machine must be idle: waiting for a
core adds to the round trip.
"""

import contextlib
import json
import random
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections import deque
from pathlib import Path

from kit.node import Node
from kit.processes import Processes

LOSS, DELAY, LATENCY_MS, SECONDS = 0.05, 0.05, 400, 60


def lossy_link(processes, server, seed):
    """Forwards datagrams between one caller and `server`, and returns the address to call."""
    own = processes.enter_context(socket.socket(type=socket.SOCK_DGRAM))
    own.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 << 20)
    own.bind(("127.0.0.1", 0))
    server = ("127.0.0.1", int(server.split(":")[1]))
    dice = [random.Random(f"{seed} {direction}") for direction in range(2)]

    def forward():
        caller, queue = None, deque()
        while True:
            while queue and queue[0][0] <= time.monotonic():
                own.sendto(*queue.popleft()[1:])
            own.settimeout(max(queue[0][0] - time.monotonic(), 1e-4) if queue else 0.1)
            try:
                datagram, sender = own.recvfrom(2048)
            except TimeoutError:
                continue
            caller = caller if sender == server else sender
            if dice[sender == server].random() >= LOSS:
                queue.append((time.monotonic() + DELAY, datagram, caller if sender == server else server))

    def until_closed():
        with contextlib.suppress(OSError):
            forward()

    threading.Thread(target=until_closed, daemon=True).start()
    return f"127.0.0.1:{own.getsockname()[1]}"


def transmit(processes, source, target, stats=None):
    report = ["-s:200", "-pf:json", "-fullstats", f"-statsout:{stats}"] if stats else []
    processes.start("srt-live-transmit", "-q", *report, source, target)


def libsrt_counts(stats):
    text = stats.read_text()
    received = json.JSONDecoder().raw_decode(text[text.rindex('{"sid"', 0, text.rindex('{"sid"')) :])[0]["recv"]
    return received["packetsDropped"], received["packetsLost"], received["packets"]


def run(weft, clip, seed):
    """Returns, for each link, the packets given up, those missing at first, and those received."""
    with Processes(quiet=True) as processes:
        folder = processes.folder
        listener, sink, *feeds = (processes.free_address() for _ in range(4))
        node = Node.on_free_ports(processes, [weft], ["api", "srt"], logLevel="error").start()
        node.wait_ready()
        srt = node.address("srt")
        options = f"latency={LATENCY_MS}"
        transmit(processes, f"srt://{listener}?mode=listener&{options}", f"udp://{sink}", folder / "libsrt.json")
        transmit(processes, f"udp://{feeds[0]}", f"srt://{lossy_link(processes, listener, seed)}?{options}")
        publisher = f"srt://{lossy_link(processes, srt, seed)}?{options}&streamid=publish:lossy"
        transmit(processes, f"udp://{feeds[1]}", publisher)
        targets = [*(f"udp://{feed}?pkt_size=1316" for feed in feeds), f"srt://{srt}?streamid=publish:clean"]
        outputs = [word for target in targets for word in ["-c", "copy", "-f", "mpegts", target]]
        processes.start("ffmpeg", "-loglevel", "error", "-re", "-stream_loop", "-1", "-i", clip, *outputs)
        node.wait_online("clean")
        reader = f"srt://{lossy_link(processes, srt, seed)}?{options}&streamid=read:clean"
        transmit(processes, reader, f"udp://{sink}", folder / "weft.json")
        time.sleep(SECONDS)
        row = next(row for row in node.call("GET", "/v3/srtconns/list")["items"] if row["path"] == "lossy")
        return {
            "libsrt to libsrt": libsrt_counts(folder / "libsrt.json"),
            "libsrt to Weft": (row["packetsReceivedDrop"], row["packetsReceivedLoss"], row["packetsReceived"]),
            "Weft to libsrt": libsrt_counts(folder / "weft.json"),
        }


def main():
    weft, seeds = str(Path(sys.argv[1]).resolve()), sys.argv[2:] or ["1"]
    with tempfile.TemporaryDirectory() as folder:
        clip = f"{folder}/clip.nut"
        encode = "-f lavfi -i testsrc2=size=320x240:rate=30:duration=10,noise=alls=60:allf=t"
        encode += " -f lavfi -i sine=duration=10"
        encode += " -c:v libx264 -preset ultrafast -g 60 -b:v 2M -maxrate 2M -bufsize 1M -c:a aac"
        subprocess.run(["ffmpeg", "-loglevel", "error", "-nostdin", *encode.split(), clip], check=True)
        for seed in seeds:
            for link, (dropped, missing, received) in run(weft, clip, seed).items():
                counts = f"{dropped} lost; {missing} missing at first, {received} received"
                print(f"seed {seed}, {link}: {counts}", flush=True)


if __name__ == "__main__":
    main()
