"""An upgrade stops no pod while another is down. The controller is real, and the tests stand in for the kubelet."""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from harness import CHART, DEPLOY, IMAGE, RELEASED_CHART, documented, get, render_all
from jobs import LOGS
from kit.commands import attempt, run
from kit.processes import Processes
from kit.waiting import wait

RESTART = "--set=config.logLevel=debug"
OVERRIDE = "--set=checkReady=false"
JOB = "--set=checkReadyImage=kubectl"


@pytest.fixture(scope="module", autouse=True)
def controller(kubernetes: None) -> Iterator[None]:
    flags = ["--controllers=statefulset", "--leader-elect=false", "--secure-port=0"]
    with Processes() as servers:
        servers.start("kube-controller-manager", f"--kubeconfig={Path.home()}/.kube/config", *flags)
        yield


class Release:
    def __init__(self, name: str, *flags: str, chart: str | Path = CHART) -> None:
        self.name = name
        run("helm", "install", name, chart, IMAGE, "--set=minReadySeconds=0", *flags)
        wait("the pods", lambda: len(self.pods()) == get(f"statefulset/{name}")["spec"]["replicas"])
        self.settle()

    def pods(self) -> dict[str, Any]:
        listed = run("kubectl", "get", "pods", f"--selector=app.kubernetes.io/instance={self.name}", "--output=json")
        return {pod["metadata"]["name"]: pod for pod in json.loads(listed)["items"]}

    def uids(self) -> set[str]:
        return {pod["metadata"]["uid"] for pod in self.pods().values()}

    def report(self, pod: str, *, ready: bool, started: bool) -> None:
        container = {"name": "weft", "image": "weft", "ready": ready, "started": started}
        conditions = [{"type": "Ready", "status": str(ready)}]
        patch = json.dumps({"status": {"phase": "Running", "conditions": conditions, "containerStatuses": [container]}})
        run("kubectl", "patch", "pod", pod, "--subresource=status", "--type=merge", "--patch", patch)

    def crash(self, ordinal: int) -> None:
        self.report(f"{self.name}-{ordinal}", ready=False, started=False)

    def start_new_pods(self) -> None:
        for name, pod in self.pods().items():
            if pod["status"]["phase"] == "Pending":
                self.report(name, ready=True, started=True)

    def settle(self) -> None:
        def has_rolled_out() -> bool:
            self.start_new_pods()
            status = run("kubectl", "rollout", "status", f"statefulset/{self.name}", "--watch=false")
            return "complete" in status

        wait("the rollout", has_rolled_out)

    def upgrade(self, *flags: str) -> subprocess.CompletedProcess[str]:
        return attempt("helm", "upgrade", self.name, CHART, "--reuse-values", *flags)

    def allows(self, *flags: str) -> bool:
        done = self.upgrade("--dry-run=server", *flags)
        assert done.returncode == 0 or "not ready: " in done.stderr, done.stderr
        return done.returncode == 0


@pytest.mark.parametrize(("name", "chart"), [("weft-down", CHART), ("weft-released", RELEASED_CHART)])
def test_upgrade_waits_for_all_pods(name: str, chart: str | Path) -> None:
    release = Release(name, chart=chart)
    before = release.uids()
    release.crash(0)
    refused = release.upgrade(RESTART)
    assert refused.returncode != 0 and f"not ready: {name}-0. " in refused.stderr
    assert documented("--set checkReady=false") in refused.stderr
    assert get(f"statefulset/{name}")["metadata"]["generation"] == 1 and release.uids() == before
    history = json.loads(run("helm", "history", name, "--output=json"))
    assert [revision["status"] for revision in history] == ["deployed"]

    release.report(f"{name}-0", ready=True, started=True)
    done = release.upgrade(RESTART)
    assert done.returncode == 0 and "checkReady" not in done.stdout
    release.settle()
    assert not release.uids() & before


def test_override_stops_a_second_pod() -> None:
    release = Release("weft-forced")
    before = release.pods()["weft-forced-2"]["metadata"]["uid"]
    release.crash(0)
    assert "checkReady is off" in release.upgrade(RESTART, OVERRIDE).stdout
    wait("the controller to stop the last pod", lambda: before not in release.uids())


def test_documented_steps_repair_a_pod(servers: Processes) -> None:
    release = Release("weft-repaired")
    release.crash(0)
    commands = documented(r"helm upgrade [^\n]*checkReady=false.*?checkReady=true").replace(" weft", " weft-repaired")
    steps = servers.start("env", f"--chdir={DEPLOY.parent}", "bash", "-ec", commands)

    def has_finished() -> bool:
        release.start_new_pods()
        return steps.poll() is not None

    wait("the steps to finish", has_finished)
    assert steps.returncode == 0
    assert {pod["spec"]["containers"][0]["resources"]["limits"]["memory"] for pod in release.pods().values()} == {"2Gi"}
    release.crash(0)
    assert not release.allows(RESTART)


def test_changes_that_stop_no_pod_pass() -> None:
    release = Release("weft-calm")
    # Without a quorum, the surviving node runs but is not ready.
    release.crash(0)
    release.crash(1)
    release.report("weft-calm-2", ready=False, started=True)
    assert release.allows("--set=service.publishNotReadyAddresses=true")
    assert release.allows("--set=replicas=4")
    assert "not ready: weft-calm-0, weft-calm-1, weft-calm-2. " in release.upgrade(RESTART).stderr


def test_scaling_down_needs_the_remaining_pods() -> None:
    release = Release("weft-four", "--set=replicas=4")
    release.crash(3)
    assert release.allows("--set=replicas=3")
    assert not release.allows("--set=replicas=3", RESTART)
    release.crash(1)
    assert not release.allows("--set=replicas=3")


def test_canary_is_promoted_only_if_ready() -> None:
    release = Release("weft-canary")
    assert release.upgrade(RESTART, "--set=partition=2").returncode == 0
    release.settle()
    assert release.allows("--set=partition=0")
    release.crash(0)
    assert not release.allows("--set=partition=0")
    run("helm", "rollback", "weft-canary")


def test_terminating_pod_is_not_ready() -> None:
    release = Release("weft-leaving")
    run("kubectl", "patch", "pod/weft-leaving-1", "--patch", json.dumps({"metadata": {"finalizers": ["test/hold"]}}))
    run("kubectl", "delete", "pod/weft-leaving-1", "--wait=false")
    assert not release.allows(RESTART)


def test_release_without_running_nodes_passes() -> None:
    release = Release("weft-idle")
    for ordinal in range(3):
        release.crash(ordinal)
    assert release.allows(RESTART)
    run("kubectl", "scale", "statefulset/weft-idle", "--replicas=0")
    assert release.upgrade(RESTART, "--force-conflicts").returncode == 0


def test_job_checks_without_lookups() -> None:
    release = Release("weft-argo")
    release.crash(0)
    # The chart's own check passes this upgrade, because it restarts nothing.
    assert release.upgrade(JOB).returncode != 0
    assert "Waiting for 1 pods to be ready" in LOGS["weft-argo-ready"]

    assert "weft-ready" not in render_all("Job", JOB, OVERRIDE)
    release.report("weft-argo-0", ready=True, started=True)
    assert release.upgrade(JOB, RESTART).returncode == 0
    assert "complete" in LOGS["weft-argo-ready"]
    assert attempt("kubectl", "get", "rolebinding/weft-argo-ready").returncode != 0


def test_job_passes_before_the_installation() -> None:
    """Argo CD runs the hooks of an upgrade at the first sync too."""
    hooks = run("helm", "template", "weft-new", CHART, IMAGE, JOB, "--show-only=templates/ready-job.yaml")
    run("kubectl", "create", "--filename=-", stdin=hooks)
    run("kubectl", "wait", "--for=condition=Complete", "job/weft-new-ready")
