"""The chart's pool stays apart from the core pods, scales, and joins real nodes."""

from pathlib import Path
from typing import Any

import pytest

from harness import (
    CHART,
    IMAGE,
    RELEASED_CHART,
    Node,
    connect,
    documented,
    environment,
    get,
    http_status,
    node_of,
    render,
    render_all,
    start_cluster,
)
from kit.commands import attempt, run
from kit.processes import Processes
from kit.waiting import wait

POOL = "--set=pool.enabled=true,pool.existingSecret=token"
AUTOSCALING = "--set=pool.autoscaling.enabled=true"
ALL_VALUES = "--values=all-values.yml"


def test_pool_is_optional_and_restarts_no_core_pod() -> None:
    assert not render_all("Deployment") and not render_all("HorizontalPodAutoscaler", AUTOSCALING)
    assert not render_all("HorizontalPodAutoscaler", POOL)
    assert render("StatefulSet", POOL, "--set=pool.nodeSelector.a=b") == render("StatefulSet")


def test_selectors_separate_pool_and_core() -> None:
    flags = [ALL_VALUES, "--set=podMonitor.enabled=true"]
    pods = {kind: render(kind, *flags)["spec"]["template"] for kind in ["StatefulSet", "Deployment"]}

    def selects(selector: Any, labels: dict[str, str]) -> bool:
        is_listed = all(labels[one["key"]] in one["values"] for one in selector.get("matchExpressions", []))
        return is_listed and selector.get("matchLabels", selector).items() <= labels.items()

    def selected(selector: Any) -> set[str]:
        return {kind for kind, pod in pods.items() if selects(selector, pod["metadata"]["labels"])}

    for kind in ["Service", "PodDisruptionBudget"]:
        resources = render_all(kind, *flags)
        assert selected(resources["weft"]["spec"]["selector"]) == {"StatefulSet"}
        assert selected(resources["weft-pool"]["spec"]["selector"]) == {"Deployment"}
    policy = render("NetworkPolicy", *flags)["spec"]
    for part in [policy, policy["ingress"][0]["from"][0], policy["egress"][0]["to"][0]]:
        assert selected(part["podSelector"]) == set(pods)
    assert selected(render("PodMonitor", *flags)["spec"]["selector"]) == set(pods)


def test_pool_inherits_values_but_no_host_ports() -> None:
    pod = render("Deployment", ALL_VALUES)["spec"]["template"]["spec"]
    assert pod["nodeSelector"] == {"pool": "viewers"} and pod["tolerations"] == [{"operator": "Exists"}]
    assert "hostPort" not in str(pod) and "PUBLICHOST" not in str(pod) and "turn.example" in str(pod)
    # An annotation may be all that keeps a cloud's balancer private.
    assert render_all("Service", ALL_VALUES)["weft-pool"]["metadata"]["annotations"] == {"a": "b"}


def test_ingress_sends_only_hls_to_the_pool() -> None:
    for flag, hls in [("false", "weft"), ("true", "weft-pool")]:
        rules = render("Ingress", ALL_VALUES, f"--set=pool.ingress={flag}")["spec"]["rules"]
        assert [rule["http"]["paths"][0]["backend"]["service"]["name"] for rule in rules] == [hls, "weft"]


def test_canary_pauses_the_pool() -> None:
    assert [render("Deployment", POOL, f"--set=partition={at}")["spec"]["paused"] for at in [0, 2]] == [False, True]


@pytest.mark.parametrize(
    ("values", "advice"),
    [
        ("pool.existingSecret=", "weft cluster token --pool"),
        # As after `--reuse-values` since a chart without a pool.
        ("pool.replicas=null", "--reset-then-reuse-values"),
        ("pool.replicas=57", "at most 56 pods"),
        ("pool.replicas=0,pool.ingress=true", "without pods"),
        ("pool.autoscaling.enabled=true,pool.autoscaling.maxReplicas=57", "at most 56 pods"),
        ("pool.autoscaling.enabled=true,pool.autoscaling.maxReplicas=1", "above maxReplicas"),
        ("pool.autoscaling.enabled=true,pool.autoscaling.metric=capacity", "config.capacityReaders"),
    ],
)
def test_impossible_pool_is_refused(values: str, advice: str) -> None:
    assert advice in attempt("helm", "template", CHART, IMAGE, POOL, "--set", values).stderr


@pytest.mark.usefixtures("kubernetes")
def test_upgrade_keeps_the_autoscaled_size() -> None:
    run("helm", "install", "p-weft", RELEASED_CHART, IMAGE)
    upgrade: list[str | Path] = ["helm", "upgrade", "p-weft", CHART, "--reset-then-reuse-values"]
    run(*upgrade, *documented(r"--set pool.enabled\S*").split())
    assert get("deployment/p-weft-pool")["spec"]["replicas"] == 3
    run(*upgrade, *documented(r"--set pool.autoscaling\S*").split())
    target = get("hpa/p-weft-pool")["spec"]["scaleTargetRef"]
    run("kubectl", "scale", target["kind"], target["name"], "--replicas=7")
    run(*upgrade, "--set=pool.autoscaling.metric=capacity,config.capacityReaders=100")
    assert get("deployment/p-weft-pool")["spec"]["replicas"] == 7
    assert get("hpa/p-weft-pool")["spec"]["metrics"][0]["pods"]["target"]["averageValue"] == "700m"


def test_pods_join_and_leave(servers: Processes) -> None:
    flags = [
        "--namespace=pool",
        POOL,
        AUTOSCALING,
        "--set=pool.autoscaling.metric=capacity,config.capacityReaders=10,config.drainDelay=2s",
    ]
    core = [node_of(render("StatefulSet", *flags), ordinal, "10.87.40") for ordinal in range(3)]
    start_cluster(servers, core)
    metric = render("HorizontalPodAutoscaler", *flags)["spec"]["metrics"][0]["pods"]["metric"]["name"]

    def roles() -> dict[str, str]:
        return {one["name"]: one["role"] for one in core[0].status()["nodes"]}

    template = render("Deployment", *flags)["spec"]["template"]
    assert "secretName" not in str(template) and "/run/secrets" not in str(template)
    (container,) = template["spec"]["containers"]
    name = "weft-pool-5d9c7b6f48-x7k2p"
    address = "10.87.40.10"
    env = environment(container, name, address)
    assert "WEFT_JOIN" in env
    env["WEFT_JOIN"] = run(*core[0].inside("weft", "cluster", "token", "--pool")).strip()
    # No other pod can resolve the name of a Deployment's pod.
    node = Node(f"{name}.invalid", address, template["metadata"]["annotations"]["weft.yml"], "", env)
    connect(node)
    (node.folder / "weft.yml").write_text(node.config)
    process = servers.start(*node.inside("weft", *container["args"]))
    node.wait_ready()
    wait("a pool node", lambda: roles().get(name) == "pool")
    assert f"\n{metric} " in run("curl", "--fail", f"http://{address}:9998/metrics")
    process.terminate()
    wait("the drain", lambda: http_status(f"http://{address}:9997/ready") == 503)
    assert process.wait(template["spec"]["terminationGracePeriodSeconds"]) == 0
    wait("the node to leave", lambda: name not in roles())
