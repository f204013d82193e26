"""The chart exposes a release only if its values say who gets in, and no upgrade opens a closed cluster."""

import json
import re
from pathlib import Path
from textwrap import dedent
from typing import Any

import pytest
import yaml

from harness import (
    CHART,
    IMAGE,
    OWN_ADDRESS,
    PUBLIC_ADDRESS,
    RELEASED_CHART,
    USERS,
    Node,
    admits,
    documented,
    get,
    node_of,
    render,
    render_all,
    start_cluster,
)
from kit.commands import Outcome, attempt, run
from kit.processes import Processes
from kit.waiting import wait

BALANCER = "--set=service.type=LoadBalancer"
EXPOSURES = [
    BALANCER,
    "--set=service.type=NodePort",
    "--set=hostPorts=true",
    "--set=ingress.enabled=true,ingress.hlsHost=a,ingress.trustedProxies={10.0.0.1}",
    "--set=podServices.enabled=true,podServices.host=$(POD_NAME).example",
]
REFUSAL = "do not say who gets in"


def users(*entries: Any) -> str:
    return f"--set-json=config.authInternalUsers={json.dumps(entries)}"


def refusal(*flags: str) -> str:
    done = attempt("helm", "template", CHART, IMAGE, *flags)
    assert done.returncode != 0
    return done.stderr


def form(servers: Processes, subnet: int, *flags: str) -> Node:
    statefulset = render("StatefulSet", f"--namespace=access-{subnet}", *flags)
    nodes = [node_of(statefulset, ordinal, f"10.87.{subnet}") for ordinal in range(3)]
    start_cluster(servers, nodes)
    return nodes[0]


def run_import_job(node: Node, *flags: str) -> Outcome:
    (node.folder / "new.yml").write_text(node_of(render("StatefulSet", *flags), 0).config)
    job = render_all("Job", "--set=importConfig.enabled=true", *flags)["weft-import"]
    arguments = job["spec"]["template"]["spec"]["containers"][0]["args"]
    command = [word.replace("/etc/weft/weft.yml", "new.yml") for word in arguments[arguments.index("--") + 1 :]]
    return attempt(*node.inside(*command))


@pytest.mark.parametrize("exposure", EXPOSURES)
def test_exposure_needs_access_rules(exposure: str) -> None:
    message = refusal(exposure)
    assert REFUSAL in message and exposure.split("=")[1] in message
    render("StatefulSet", exposure, USERS)


@pytest.mark.parametrize(
    "flag",
    [
        users({"user": "any", "permissions": [{"action": "read"}]}),
        users(),
        "--set=config.authMethod=http",
        "--set=config.authMethod=jwt,config.authInternalUsersFirst=true",
    ],
)
def test_chart_adds_no_access(flag: str) -> None:
    config = yaml.safe_load(node_of(render("StatefulSet", BALANCER, flag), 0).config)
    assert "publish" not in str(config["authInternalUsers"])


@pytest.mark.parametrize("values", ["config.authMethod=internal", "service.loadBalancerSourceRanges={10.0.0.0/8}"])
def test_other_values_are_no_access_rules(values: str) -> None:
    assert REFUSAL in refusal(BALANCER, f"--set={values}")


def test_copied_defaults_are_no_access_rules(tmp_path: Path) -> None:
    for chart in [str(CHART), RELEASED_CHART]:
        (tmp_path / "values.yml").write_text(run("helm", "show", "values", chart))
        assert REFUSAL in refusal(BALANCER, f"--values={tmp_path}/values.yml")


@pytest.mark.parametrize("name", ["WEFT_AUTHMETHOD", "MTX_AUTHINTERNALUSERS_3_USER"])
def test_variables_need_a_list(name: str) -> None:
    variable = f"--set=env[0].name={name},env[0].value=x"
    assert "authInternalUsers: []" in refusal(variable)
    render("StatefulSet", variable, BALANCER, users())


def test_suggested_values_close_the_cluster(servers: Processes, tmp_path: Path) -> None:
    (suggested,) = re.findall(r"(?:^  .*\n)+", refusal(BALANCER), re.MULTILINE)
    assert dedent(suggested) in documented(r"```text\nconfig:\n  authInternalUsers:.*?```")
    (tmp_path / "values.yml").write_text(suggested)
    node = form(servers, 50, BALANCER, f"--values={tmp_path}/values.yml")
    assert not admits(node, OWN_ADDRESS) and admits(node, PUBLIC_ADDRESS, "admin:secret")
    run("curl", "--fail", f"http://{node.address}:9998/metrics")
    run(*node.inside("sh", "-ec", documented("weft cluster backup - > FILE") + "; test -s FILE"))


def test_users_from_variables(servers: Processes) -> None:
    fields = {"USER": "ann", "PASS": "secret", "PERMISSIONS_0_ACTION": "read"}
    env = [{"name": f"WEFT_AUTHINTERNALUSERS_0_{name}", "value": value} for name, value in fields.items()]
    node = form(servers, 51, BALANCER, users(), f"--set-json=env={json.dumps(env)}")
    assert not admits(node, OWN_ADDRESS) and admits(node, PUBLIC_ADDRESS, "ann:secret")


def test_default_admits_only_private_networks(servers: Processes) -> None:
    node = form(servers, 52)
    assert admits(node, OWN_ADDRESS) and not admits(node, PUBLIC_ADDRESS)
    # An Ingress that the chart does not know of.
    assert not admits(node, OWN_ADDRESS, header=f"X-Forwarded-For: {PUBLIC_ADDRESS}")


def test_import_opens_no_closed_cluster(servers: Processes) -> None:
    ann, bob = ({"user": name, "pass": "secret", "permissions": [{"action": "read"}]} for name in ["ann", "bob"])
    node = form(servers, 53)
    assert run_import_job(node, "--set=config.paths.door.maxReaders=1").returncode == 0
    assert run_import_job(node).returncode == 0
    assert run_import_job(node, users(ann, bob)).returncode == 0
    wait("the cluster to close", lambda: not admits(node, OWN_ADDRESS))

    for flags in [[], [users()], [users({"user": "any", "permissions": [{"action": "read"}]})]]:
        refused = run_import_job(node, *flags)
        assert refused.returncode != 0 and "--yes" in refused.stderr
    assert not admits(node, OWN_ADDRESS) and admits(node, OWN_ADDRESS, "bob:secret")

    assert run_import_job(node, users(ann)).returncode == 0
    wait("the user's removal", lambda: not admits(node, OWN_ADDRESS, "bob:secret"))


@pytest.mark.usefixtures("kubernetes")
@pytest.mark.parametrize(("name", "chart"), [("weft-inner", CHART), ("weft-inner-released", RELEASED_CHART)])
def test_users_come_before_exposure(name: str, chart: str | Path) -> None:
    run("helm", "install", name, chart, IMAGE)
    upgrade: list[str | Path] = ["helm", "upgrade", name, CHART, "--reuse-values"]
    assert REFUSAL in attempt(*upgrade, BALANCER).stderr
    for exposure in EXPOSURES:
        assert "two upgrades" in attempt(*upgrade, exposure, USERS).stderr
    assert "config.authInternalUsers has changed" in run(*upgrade, USERS)
    run(*upgrade, BALANCER)
    assert get(f"service/{name}")["spec"]["type"] == "LoadBalancer"


@pytest.mark.usefixtures("kubernetes")
@pytest.mark.parametrize("at", [0, 2])
def test_exposed_release_can_add_users(at: int) -> None:
    name = f"weft-outer-{at}"
    run("helm", "install", name, RELEASED_CHART, IMAGE, EXPOSURES[at])
    for reuse in ["--reuse-values", "--reset-then-reuse-values"]:
        assert REFUSAL in attempt("helm", "upgrade", name, CHART, reuse).stderr
    assert "NOT APPLIED" in run("helm", "upgrade", name, CHART, "--reset-then-reuse-values", USERS)
