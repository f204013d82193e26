"""The example fits the real provider's schema, and the files that it gives the machines form a cluster."""

import json
import os
import shutil
from pathlib import Path

import yaml

from harness import DEPLOY, Node, Servers, http_status, run


def test_the_machines_form_a_cluster(servers: Servers, tmp_path: Path) -> None:
    local = shutil.ignore_patterns(".terraform*", "*.tfstate*", "*.tfvars", "*.key")
    shutil.copytree(DEPLOY / "terraform", tmp_path / "terraform", ignore=local)
    shutil.copy(DEPLOY / "weft.service", tmp_path)
    tofu = ["tofu", f"-chdir={tmp_path}/terraform"]
    run(*tofu, "fmt", "-check", "-diff")
    run(*tofu, "init", f"-plugin-dir={os.environ['PROVIDERS']}")
    # It validates first, as `tofu validate` does.
    events = map(json.loads, run(*tofu, "test", "-json", "-verbose").splitlines())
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
    servers.start_cluster(nodes)
    assert len({member["zone"] for member in nodes[0].status()["nodes"]}) == 3
    assert http_status(f"http://{nodes[0].address}:9998/metrics") == 200
