"""The example is valid for the real provider's schema, and nodes with its generated files form a cluster."""

import json
import os
import re
import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml

from harness import DEPLOY, OWN_ADDRESS, PUBLIC_ADDRESS, Node, admits, http_status, start_cluster
from kit.commands import run
from kit.processes import Processes


@pytest.fixture(scope="module")
def events(tmp_path_factory: pytest.TempPathFactory) -> list[Any]:
    """The output of `tofu test`, which applies the defaults and then plans disks for recordings."""
    tmp_path = tmp_path_factory.mktemp("tofu")
    local = shutil.ignore_patterns(".terraform*", "*.tfstate*", "*.tfvars", "*.key")
    shutil.copytree(DEPLOY / "terraform", tmp_path / "terraform", ignore=local)
    shutil.copy(DEPLOY / "weft.service", tmp_path)
    tofu = ["tofu", f"-chdir={tmp_path}/terraform"]
    run(*tofu, "fmt", "-check", "-diff")
    run(*tofu, "init", f"-plugin-dir={os.environ['PROVIDERS']}")
    # `tofu test` includes the checks of `tofu validate`.
    return [json.loads(line) for line in run(*tofu, "test", "-json", "-verbose").splitlines()]


def test_adding_disks_changes_no_machine(events: list[Any]) -> None:
    plan = next(event["test_plan"] for event in events if "test_plan" in event)
    changes = [(one["type"], *one["change"]["actions"]) for one in plan["resource_changes"]]
    expected = [("aws_ebs_volume", "create")] * 3 + [("aws_volume_attachment", "create")] * 3
    assert sorted(change for change in changes if change[1] != "no-op") == expected
    # The user data contains the unit, which changes between releases. A mocked provider cannot show the effect.
    assert re.search(r"ignore_changes = \[.*\buser_data\b", (DEPLOY / "terraform/main.tf").read_text())


def test_machines_form_a_cluster(servers: Processes, events: list[Any]) -> None:
    state = next(event["test_state"] for event in events if "test_state" in event)

    nodes = []
    for resource in state["values"]["root_module"]["resources"]:
        if resource["type"] == "aws_instance":
            machine = resource["values"]
            written = yaml.safe_load(machine["user_data"])["write_files"]
            files = {Path(file["path"]).name: file["content"] for file in written}
            assert files["weft.service"] == (DEPLOY / "weft.service").read_text()
            credential = files["cluster.conf"].split("LoadCredential=")[1].split(":")[0]
            secret = f"/run/credentials/weft.service/{credential}"
            nodes.append(Node(f"{resource['index']}.example", machine["private_ip"], files["weft.yml"], secret))
    start_cluster(servers, nodes)
    assert len({member["zone"] for member in nodes[0].status()["nodes"]}) == 3
    assert http_status(f"http://{nodes[0].address}:9998/metrics") == 200
    # A balancer in the VPC would connect from the first address.
    assert not admits(nodes[0], OWN_ADDRESS) and not admits(nodes[0], PUBLIC_ADDRESS)
    assert "#setup?token=" in run(*nodes[0].inside("weft", "setup"))


@pytest.mark.parametrize("networks", [[], ["192.0.2.0/24"]])
def test_only_listed_networks_need_no_login(tmp_path: Path, networks: list[str]) -> None:
    variables = {
        "name": "a",
        "node": {"zone": "z", "address": "10.87.0.10"},
        "peers": [],
        "public_host": "h",
        "network": "10.87.0.0/16",
        "anonymous_networks": networks,
        "unit": "",
    }
    expression = (
        f'jsonencode(yamldecode(templatefile("{DEPLOY}/terraform/cloud-init.yml.tftpl", {json.dumps(variables)})))'
    )
    rendered = json.loads(json.loads(run("tofu", f"-chdir={tmp_path}", "console", stdin=expression)))
    users = yaml.safe_load(rendered["write_files"][0]["content"])["authInternalUsers"]
    assert [user.get("ips") for user in users if "publish" in str(user)] == ([networks] if networks else [])
