"""The chart is valid for Kubernetes, and its configuration, probes and hook work on real nodes."""

import json

import pytest
import yaml

from harness import CHART, IMAGE, USERS, http_status, node_of, render, render_all, start_cluster
from jobs import LOGS
from kit.commands import attempt, run
from kit.processes import Processes
from kit.waiting import wait

IMPORT = "--set=importConfig.enabled=true"


@pytest.mark.usefixtures("kubernetes")
@pytest.mark.parametrize(
    ("level", "flags"),
    [
        ("restricted", [IMPORT, "--set=checkReadyImage=kubectl,pool.enabled=true,pool.existingSecret=token"]),
        ("privileged", ["--values=all-values.yml"]),
    ],
)
def test_kubernetes_accepts_manifests_and_pod(level: str, flags: list[str]) -> None:
    run("helm", "lint", "--strict", CHART, IMAGE, *flags)
    run("kubectl", "create", "namespace", level)
    run("kubectl", "label", "namespace", level, f"pod-security.kubernetes.io/enforce={level}")
    create = ["kubectl", "create", "--namespace", level, "--validate=strict", "--filename=-"]
    run(*create, stdin=run("helm", "template", "weft", CHART, IMAGE, "--namespace", level, *flags))
    # The server validates little of a StatefulSet's template until it becomes a pod.
    spec = render("StatefulSet", *flags)["spec"]
    pod = spec["template"] | {"apiVersion": "v1", "kind": "Pod"}
    pod["metadata"]["name"] = "weft-0"
    pod["spec"]["volumes"] += [claim["metadata"] | {"emptyDir": {}} for claim in spec["volumeClaimTemplates"]]
    run(*create, stdin=json.dumps(pod))
    run("kubectl", "create", "--namespace", level, "serviceaccount", "default")
    for name, owner in (render_all("Job", *flags) | render_all("Deployment", *flags)).items():
        pod = owner["spec"]["template"] | {"apiVersion": "v1", "kind": "Pod"}
        pod.setdefault("metadata", {})["name"] = name
        run(*create, stdin=json.dumps(pod))


@pytest.mark.usefixtures("kubernetes")
def test_scaling_keeps_the_secret_and_the_pods() -> None:
    read = ["kubectl", "get", "secret/s-weft", "statefulset/s-weft", "-o=jsonpath={..data}{..spec.template}"]
    run("helm", "install", "s", CHART, IMAGE)
    before = run(*read)
    run("helm", "upgrade", "s", CHART, IMAGE, "--set=replicas=5")
    assert '{"cluster.key":' in before and "containers" in before and run(*read) == before


@pytest.mark.usefixtures("kubernetes")
def test_upgrade_checks_the_configuration() -> None:
    read = ["kubectl", "get", "statefulset/c-weft", "-o=jsonpath={.metadata.generation}"]
    run("helm", "install", "c", CHART, IMAGE)
    assert attempt("helm", "upgrade", "c", CHART, IMAGE, "--set=config.logLevl=debug").returncode != 0
    assert "did you mean `logLevel`" in LOGS["c-weft-check"] and run(*read) == "1"
    assert "NOT APPLIED" not in run("helm", "upgrade", "c", CHART, IMAGE, "--set=config.logLevel=debug")
    assert "config.paths has changed" in run("helm", "upgrade", "c", CHART, IMAGE, "--set=config.paths.cam.record=true")
    assert run(*read) == "3"


@pytest.mark.usefixtures("kubernetes")
def test_import_job_has_only_the_rights_it_needs() -> None:
    run("helm", "install", "i-weft", CHART, IMAGE, IMPORT)
    account = "--as=system:serviceaccount:default:i-weft-import"
    status = {"observedGeneration": 1} | dict.fromkeys(["replicas", "readyReplicas", "updatedReplicas"], 3)
    run(
        "kubectl",
        "patch",
        "statefulset/i-weft",
        "--subresource=status",
        "--type=merge",
        "--patch",
        json.dumps({"status": status}),
    )
    (waiting,) = render_all("Job", IMPORT)["weft-import"]["spec"]["template"]["spec"]["initContainers"]
    run("kubectl", account, *(word.replace("weft", "i-weft") for word in waiting["args"]), "--timeout=30s")
    may_exec = ["kubectl", account, "auth", "can-i", "create", "--subresource=exec"]
    assert [attempt(*may_exec, f"pods/{pod}").returncode for pod in ["i-weft-0", "other"]] == [0, 1]
    assert "weft-import" not in render_all("Job", IMPORT, "--set=partition=2"), "a canary imports nothing"


@pytest.mark.parametrize(
    "value", ["replicas=2", "replica=3", "chaos=maybe", "config.apiAddress=:1", "config.playbackAddress=:1"]
)
def test_schema_rejects_invalid_values(value: str) -> None:
    assert "schema" in attempt("helm", "template", CHART, IMAGE, "--set", value).stderr


def test_api_and_chaos_closed_by_default() -> None:
    rules = render("NetworkPolicy")["spec"]["ingress"]
    assert all(rule["from"] for rule in rules), "a rule without peers admits everybody"
    assert {port["port"] for rule in rules for port in rule["ports"]} == {
        8554,
        1935,
        8888,
        8889,
        8189,
        8890,
        9998,
        8700,
        8701,
    }
    assert yaml.safe_load(node_of(render("StatefulSet"), 0).config)["chaos"] is False


def test_playback_port_exposed_when_enabled() -> None:
    flag = "--set=config.playback=true"
    assert 9996 in [port["port"] for port in render_all("Service", flag)["weft"]["spec"]["ports"]]
    assert 9996 in [port["port"] for rule in render("NetworkPolicy", flag)["spec"]["ingress"] for port in rule["ports"]]


@pytest.mark.parametrize(
    ("values", "advice"),
    [
        ("ingress.enabled=true,ingress.hlsHost=a", "ingress.trustedProxies"),
        ("ingress.enabled=true,ingress.trustedProxies={10.0.0.1}", "ingress.hlsHost"),
        ("podServices.enabled=true,podServices.host=a", "podServices.host"),
        ("turn.url=turn:a", "turn.existingSecret"),
        ("config.rtspTransports={multicast}", "rtspTransports"),
        ("config.webrtcLocalTCPAddress=:1", "webrtcLocalTCPAddress"),
        ("config.webrtcLocalTCPAddress=:8890", "such as :8190"),
        ("config.webrtcLocalTCPAddress=:70000", "such as :8190"),
    ],
)
def test_values_that_cannot_work_are_refused(values: str, advice: str) -> None:
    refused = attempt("helm", "template", CHART, IMAGE, USERS, "--set", values)
    assert refused.returncode != 0 and advice in refused.stderr


def test_clients_reach_pods_on_a_cloud() -> None:
    flag = "--values=all-values.yml"
    services, node = render_all("Service", flag), node_of(render("StatefulSet", flag), 4)
    assert node.env["WEFT_WEBRTCADDITIONALHOSTS"].split(",")[1] == services["weft-4"]["metadata"]["annotations"]["name"]
    own, shared = services["weft-4"]["spec"], services["weft"]["spec"]
    assert own["selector"]["statefulset.kubernetes.io/pod-name"] == "weft-4"
    assert {(port["protocol"], port["port"]) for port in own["ports"]} == {("UDP", 8189), ("TCP", 8189)}
    assert own["loadBalancerSourceRanges"] == shared["loadBalancerSourceRanges"] == ["192.0.2.0/24"]
    assert shared["sessionAffinity"] == "ClientIP"

    rules = render("Ingress", flag)["spec"]["rules"]
    routes = {rule["host"]: rule["http"]["paths"][0]["backend"]["service"]["port"]["name"] for rule in rules}
    assert routes == {"hls.example": "hls", "webrtc.example": "webrtc"}
    config = yaml.safe_load(node.config)
    assert config["hlsTrustedProxies"] == config["webrtcTrustedProxies"] == ["10.0.0.0/8"]

    policy = render("NetworkPolicy", "--set=config.webrtcLocalTCPAddress=:8189,config.rtspTransports={tcp,udp}")
    ports = {(port["protocol"], port["port"]) for rule in policy["spec"]["ingress"] for port in rule["ports"]}
    assert {("TCP", 8189), ("UDP", 8000), ("UDP", 8001)} <= ports


def test_pod_monitor_job_matches_canary() -> None:
    monitor = render("PodMonitor", "--set=podMonitor.enabled=true,podMonitor.labels.a=b")
    assert monitor["metadata"]["labels"]["a"] == "b"
    assert monitor["spec"]["podMetricsEndpoints"][0]["relabelings"][0]["replacement"] == "weft/default/weft"


def test_probes_follow_drain_and_quorum(servers: Processes) -> None:
    statefulset = render(
        "StatefulSet",
        "--set=chaos=true,publicHost=$(HOST_IP),config.drainDelay=1s",
        "--set=config.webrtcLocalTCPAddress=:8190,config.rtspTransports={tcp,udp}",
        "--set=turn.url=turn:10.87.255.1:3478,turn.existingSecret=turn",
    )
    (container,) = statefulset["spec"]["template"]["spec"]["containers"]
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    nodes = [node_of(statefulset, ordinal) for ordinal in range(3)]
    node = nodes[0]

    def probes() -> list[int]:
        requests = [container[f"{kind}Probe"]["httpGet"] for kind in ["startup", "liveness", "readiness"]]
        return [http_status(f"http://{node.address}:{ports[one['port']]}{one['path']}") for one in requests]

    first, *others = start_cluster(servers, nodes)
    listening = run(*node.inside("ss", "--listening", "--tcp", "--udp", "--numeric", "--no-header"))
    assert set(ports.values()) <= {int(line.split()[4].rpartition(":")[2]) for line in listening.splitlines()}
    assert http_status(f"http://{node.address}:{ports['metrics']}/metrics") == 200
    assert http_status(f"http://{node.address}:{ports['api']}/v3/paths/list") == 401
    assert http_status(f"http://{node.address}:{ports['hls']}/~ready") == 200
    options = run("curl", "--silent", "--include", "--request", "OPTIONS", f"http://{node.address}:8889/cam/whep")
    assert '<turn:10.87.255.1:3478>; rel="ice-server"; username=' in options and '"secret"' not in options
    fault = json.dumps({"peer": "*", "delayMs": 1, "durationSeconds": 1})
    run(*node.inside("curl", "--fail", "http://127.0.0.1:9997/cluster/faults", "--data", fault))

    changed = render("StatefulSet", "--set=config.paths.door.maxReaders=7")
    (node.folder / "new.yml").write_text(node_of(changed, 0).config)
    arguments = render_all("Job", IMPORT)["weft-import"]["spec"]["template"]["spec"]["containers"][0]["args"]
    run(
        *node.inside(
            *(word.replace("/etc/weft/weft.yml", "new.yml") for word in arguments[arguments.index("--") + 1 :])
        )
    )
    read_path = nodes[1].inside("curl", "http://127.0.0.1:9997/v3/config/paths/get/door")
    wait("the imported path", lambda: json.loads(run(*read_path)).get("maxReaders") == 7)

    run(*node.inside(*container["lifecycle"]["preStop"]["exec"]["command"]))
    assert probes() == [200, 200, 503]
    first.terminate()
    assert first.wait(30) == 0
    servers.start(*node.inside("weft"))
    wait("the pod to be ready", lambda: probes() == [200, 200, 200])
    wait("the drain to end", lambda: {one["state"] for one in nodes[1].status()["nodes"]} == {"up"})

    for process in others:
        process.kill()
    wait("the pod to be alive but not ready", lambda: probes() == [200, 200, 503])
