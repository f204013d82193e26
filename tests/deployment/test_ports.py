"""Upgrades keep both ports for WebRTC's media, although client-side patches merge ports by number alone."""

from pathlib import Path

import pytest

from harness import CHART, IMAGE, RELEASED_CHART, USERS, documented, get
from kit.commands import attempt, run

pytestmark = pytest.mark.usefixtures("kubernetes")

POD_SERVICES = f"{USERS},podServices.enabled=true,podServices.host=$(POD_NAME).example"
UDP = ("UDP", 8189)


def tcp(address: str) -> str:
    return f"--set=config.webrtcLocalTCPAddress={address}"


def install(name: str, *flags: str, server_side: bool = False, chart: str | Path = CHART) -> None:
    run("helm", "install", name, chart, IMAGE, f"--server-side={server_side}", *flags)


def upgrade(name: str, *flags: str) -> list[str | Path]:
    return ["helm", "upgrade", name, CHART, "--reuse-values", *flags]


def media_ports(name: str) -> set[tuple[str, int]]:
    """The ports that the pod, its Service and the NetworkPolicy all have."""
    (container,) = get(f"statefulset/{name}")["spec"]["template"]["spec"]["containers"]
    ports = {(one["protocol"], one["containerPort"]) for one in container["ports"] if "webrtc-" in one["name"]}
    assert ports == {(one["protocol"], one["port"]) for one in get(f"service/{name}-0")["spec"]["ports"]}
    rules = get(f"networkpolicy/{name}")["spec"]["ingress"]
    assert ports <= {(one["protocol"], one["port"]) for rule in rules for one in rule["ports"]}
    return ports


def test_tcp_is_added_and_removed() -> None:
    install("weft-tcp", POD_SERVICES)
    refused = attempt(*upgrade("weft-tcp", tcp(":8189")))
    assert refused.returncode != 0 and "Use :8190 instead" in refused.stderr
    run(*upgrade("weft-tcp", tcp(":8190")))
    assert media_ports("weft-tcp") == {UDP, ("TCP", 8190)}
    run(*upgrade("weft-tcp", tcp("")))
    assert media_ports("weft-tcp") == {UDP}


def test_shared_number_keeps_working() -> None:
    install("weft-shared", POD_SERVICES, tcp(":8189"))
    run(*upgrade("weft-shared", "--set=config.playback=true"))
    assert media_ports("weft-shared") == {UDP, ("TCP", 8189)}
    for address in ["", ":8190"]:
        assert "would lose a port" in attempt(*upgrade("weft-shared", tcp(address))).stderr
    flags = [*documented("--set checkConfig=false").split(), documented("--server-side=true")]
    run(*upgrade("weft-shared", tcp(":8190"), *flags))
    assert media_ports("weft-shared") == {UDP, ("TCP", 8190)}


def test_server_side_apply_allows_sharing() -> None:
    install("weft-applied", POD_SERVICES, server_side=True)
    run(*upgrade("weft-applied", tcp(":8189")))
    assert media_ports("weft-applied") == {UDP, ("TCP", 8189)}


@pytest.mark.parametrize("port", [8189, 8190])
def test_values_of_the_released_chart_pass(port: int) -> None:
    name = f"weft-{port}"
    install(name, tcp(f":{port}"), chart=RELEASED_CHART)
    run(*upgrade(name))
    (container,) = get(f"statefulset/{name}")["spec"]["template"]["spec"]["containers"]
    assert UDP in {(one["protocol"], one["containerPort"]) for one in container["ports"]}
