"""Rendered files and nodes for the checks. Each node has its own network, so its configuration runs unchanged."""

import json
import os
import re
import shutil
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import mkdtemp
from typing import Any
from urllib.parse import quote

import yaml

from kit import ROOT, api, manual
from kit.commands import run
from kit.processes import Process, Processes
from kit.waiting import wait

DEPLOY = ROOT / "deploy"
CHART = DEPLOY / "helm/weft"
# `helm package` of the chart of the last release, commit 86859979.
RELEASED_CHART = "weft-0.5.0.tgz"
IMAGE = "--set=image.repository=weft"
# Within the Terraform example's network.
OWN_ADDRESS = "10.87.255.1"
# A second address of the tests, outside the private networks.
PUBLIC_ADDRESS = "203.0.113.9"
USERS = "--set=config.authInternalUsers[0].user=ann,config.authInternalUsers[0].pass=secret"


def load(path: str | Path) -> Any:
    return yaml.safe_load((DEPLOY / path).read_text())


def get(resource: str) -> Any:
    return json.loads(run("kubectl", "get", resource, "--output=json"))


def documented(pattern: str) -> str:
    found = re.search(pattern, manual.page("cluster/kubernetes.md"), re.DOTALL)
    assert found, pattern
    return found[0]


def render_all(kind: str, *flags: str) -> dict[str, Any]:
    documents = yaml.safe_load_all(run("helm", "template", "weft", CHART, IMAGE, *flags))
    return {document["metadata"]["name"]: document for document in documents if document and document["kind"] == kind}


def render(kind: str, *flags: str) -> Any:
    return next(iter(render_all(kind, *flags).values()))


def environment(container: Any, pod: str, address: str) -> dict[str, str]:
    """Resolves a container's variables as a kubelet would. Optional Secrets are absent, and others hold `secret`."""
    fields = {"metadata.name": pod, "status.hostIP": address}
    env: dict[str, str] = {}
    for variable in container["env"]:
        source = variable.get("valueFrom", {})
        if source.get("secretKeyRef", {}).get("optional"):
            continue
        value = fields[source["fieldRef"]["fieldPath"]] if "fieldRef" in source else variable.get("value", "secret")
        for known, replacement in env.items():
            value = value.replace(f"$({known})", replacement)
        env[variable["name"]] = value
    return env


def compose_programs() -> set[Path]:
    found = filter(None, (shutil.which("docker-compose", path=folder) for folder in os.get_exec_path()))
    return {Path(program).resolve() for program in found}


def http_status(url: str) -> int:
    return api.request(url, timeout=5).status


def query(expression: str) -> list[float]:
    response = api.call(f"http://127.0.0.1:9090/api/v1/query?query={quote(expression)}")
    return [float(series["value"][1]) for series in response["data"]["result"]]


@dataclass
class Node:
    host: str
    address: str
    config: str
    secret_file: str
    env: dict[str, str] = field(default_factory=dict)
    folder: Path = field(default_factory=lambda: Path(mkdtemp()))

    def inside(self, *command: str) -> list[str]:
        variables = [f"{name}={value}" for name, value in self.env.items()]
        named = ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', self.host.split(".")[0]]
        network = ["nsenter", f"--net=/run/netns/{self.address}"]
        return [*network, *named, "env", f"--chdir={self.folder}", *variables, *command]

    def status(self) -> Any:
        return json.loads(run(*self.inside("weft", "cluster", "status", "--json")))

    def wait_ready(self) -> None:
        wait(f"{self.host} to be ready", lambda: http_status(f"http://{self.address}:9997/ready") == 200)


def admits(node: Node, source: str, login: str = "", header: str = "") -> bool:
    """Whether a viewer at this address may read a path, on which nobody publishes."""
    flags = ["--interface", source, "--header", header, *(["--user", login] if login else [])]
    url = f"http://{node.address}:8888/cam/index.m3u8"
    status = run("curl", "--silent", "--location", "--output", "/dev/null", "--write-out", "%{http_code}", *flags, url)
    assert status in {"401", "404"}, status
    return status == "404"


def node_of(statefulset: Any, ordinal: int, subnet: str = "10.87.10") -> Node:
    """Builds a node from the pod template, as a kubelet would."""
    template, metadata = statefulset["spec"]["template"], statefulset["metadata"]
    (container,) = template["spec"]["containers"]
    name, address = f"{metadata['name']}-{ordinal}", f"{subnet}.{ordinal + 1}"
    env = environment(container, name, address)
    secrets = next(mount["mountPath"] for mount in container["volumeMounts"] if mount["name"] == "secret")
    host = f"{name}.{statefulset['spec']['serviceName']}.{metadata['namespace']}.svc"
    return Node(host, address, template["metadata"]["annotations"]["weft.yml"], f"{secrets}/cluster.key", env)


def start_cluster(processes: Processes, nodes: list[Node]) -> list[Process]:
    for node in nodes:
        connect(node)
        (node.folder / "weft.yml").write_text(node.config)
        secret = Path(node.secret_file)
        assert secret.is_relative_to("/run"), "only /run is private"
        secret.parent.mkdir(parents=True, exist_ok=True)
        secret.write_text("0123456789abcdef" * 3)
        run(*node.inside("weft", "config", "check", "weft.yml"))
    started = [processes.start(*node.inside("weft")) for node in nodes]
    for node in nodes:
        node.wait_ready()
    expected = {(node.host.split(".")[0], "up") for node in nodes}
    wait("one cluster", lambda: {(one["name"], one["state"]) for one in nodes[0].status()["nodes"]} == expected)
    return started


def connect(node: Node) -> None:
    name = node.address
    run("ip", "netns", "add", name)
    run("ip", "link", "add", name, "master", "nodes", "type", "veth", "peer", "name", "eth0", "netns", name)
    run("ip", "link", "set", name, "up")
    commands = f"link set lo up\nlink set eth0 up\naddr add {name}/16 dev eth0\nroute add {PUBLIC_ADDRESS} dev eth0\n"
    run("nsenter", f"--net=/run/netns/{name}", "ip", "-batch", "-", stdin=commands)
    with open("/run/hosts", "a") as hosts:
        print(node.address, node.host, file=hosts)
