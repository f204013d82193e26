"""The shipped HAProxy configuration does not make a public client look private."""

from pathlib import Path

from harness import DEPLOY, OWN_ADDRESS, PUBLIC_ADDRESS, Node, admits, connect, http_status
from kit.commands import attempt, run
from kit.processes import Processes
from kit.waiting import wait


def publishes(balancer: Node, source: str) -> bool:
    """Whether an encoder at this address may publish over RTMP."""
    # ffmpeg's RTMP takes no local address, so the route chooses it.
    run("ip", "route", "replace", balancer.address, "dev", "nodes", "src", source)
    video = ["-re", "-f", "lavfi", "-i", "testsrc2=size=160x120:duration=1", "-c:v", "libx264", "-pix_fmt", "yuv420p"]
    result = attempt("ffmpeg", "-nostdin", *video, "-f", "flv", f"rtmp://{balancer.address}/show")
    run("ip", "route", "del", balancer.address)
    return result.returncode == 0


def test_public_client_stays_public(servers: Processes, tmp_path: Path) -> None:
    balancer = Node("balancer", "10.87.60.9", "", "")
    connect(balancer)
    trust = f"hlsTrustedProxies: [{balancer.address}]\nrtmpTrustedProxies: [{balancer.address}]"
    trusting = Node("node1", "10.87.60.1", trust, "")
    unaware = Node("node2", "10.87.60.2", "logLevel: info", "")

    for node in [trusting, unaware]:
        connect(node)
        (node.folder / "weft.yml").write_text(node.config)
        servers.start(*node.inside("weft"))
        node.wait_ready()
        config = (DEPLOY / "haproxy.cfg").read_text()
        for name in ["node1", "node2", "node3"]:
            config = config.replace(f" {name}\n", f" {node.address}\n")
        (tmp_path / "haproxy.cfg").write_text(config)

        with Processes() as proxies:
            proxies.start(*balancer.inside("haproxy", "-db", "-f", f"{tmp_path}/haproxy.cfg"))
            wait("HAProxy", lambda: http_status(f"http://{balancer.address}:8888/~ready") == 200)
            assert admits(balancer, OWN_ADDRESS)
            for header in ["", "X-Forwarded-For: 10.0.0.1", "X-Real-IP: 10.0.0.1", "Forwarded: for=10.0.0.1"]:
                assert not admits(balancer, PUBLIC_ADDRESS, header=header), (node.host, header)
            # A node that does not expect the PROXY header admits nobody.
            assert publishes(balancer, OWN_ADDRESS) == (node is trusting)
            assert not publishes(balancer, PUBLIC_ADDRESS)
