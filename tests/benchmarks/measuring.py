"""Helpers of the benchmarks: a quiet node, CPU time and quantiles."""

import resource
from pathlib import Path

from kit import commands
from kit.node import Node
from kit.waiting import wait

BUSY_LOOP = ["sh", "-c", "while :; do :; done"]


def start_node(processes, program, listeners=(), env=None, **settings):
    """Starts a node that serves RTSP over TCP, and has only these other listeners."""
    settings = {"logLevel": "error", "rtspTransports": ["tcp"]} | settings
    node = Node.on_free_ports(processes, program, ["rtsp", *listeners], **settings).start(env=env)
    wait("the node", lambda: node.is_listening("rtsp"), interval=0.05)
    return node


def allow_descriptors():
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def cpu_seconds(process):
    """Returns CPU time by thread id, because threads of the blocking pool come and go."""
    files = Path(f"/proc/{process.pid}").glob("task/*/schedstat")
    return {int(file.parent.name): int(file.read_text().split()[0]) / 1e9 for file in files}


def quantiles(seconds):
    ms = sorted(value * 1000 for value in seconds)
    return f"p50 {ms[len(ms) // 2]:.2f}, p99 {ms[len(ms) * 99 // 100]:.2f}, longest {ms[-1]:.2f} ms of {len(ms)}"


def new_certificate(folder):
    """Returns the files of a certificate for 127.0.0.1 and of its key."""
    certificate, key = (str(folder / name) for name in ("server.crt", "server.key"))
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=weft"
    request += " -addext subjectAltName=IP:127.0.0.1"
    commands.run("openssl", *request.split(), "-out", certificate, "-keyout", key)
    return certificate, key
