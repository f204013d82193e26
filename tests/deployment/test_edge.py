"""The Compose overlay isolates its edge, and publishes the ports that the core nodes advertise."""

import json

import yaml

from harness import DEPLOY, compose_programs
from kit.commands import run

FLAGS = [*(f"--file={DEPLOY}/compose/{name}.yml" for name in ["docker-compose", "edge"]), "--profile=edge"]


def test_edge_shares_no_network_or_secret() -> None:
    for compose in compose_programs():
        services = yaml.safe_load(run(compose, *FLAGS, "config"))["services"]
        edge = services.pop("edge")
        assert list(edge["networks"]) == ["shop"] and "secret" not in str(edge)
        assert edge["command"] == ["--mode", "edge"]
        assert all("shop" not in other.get("networks", {}) for other in services.values())
        assert all("WEFT_WEBRTCLOCALUDPADDRESS" in services[core]["environment"] for core in "abc")


def test_advertised_ports_are_published() -> None:
    services = json.loads(run("docker-compose", *FLAGS, "--profile=more", "config", "--format=json"))["services"]
    assert not {8700, 8701} & {port["target"] for port in services.pop("edge")["ports"]}
    assert "ports" not in services.pop("pool") | services.pop("secret")
    assert set(services) == set("abcd")
    for core in services.values():
        host, text = core["environment"]["WEFT_CLUSTER_ADVERTISE"].split(":")
        ports = [port for port in core["ports"] if port["host_ip"] == host]
        published = {(int(port["published"]), port["target"], port["protocol"]) for port in ports}
        assert published == {(int(text), 8700, "tcp"), (int(text), 8700, "udp"), (int(text) + 1, 8701, "udp")}
