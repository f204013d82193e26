"""Each deployment offers a disk for recordings, and existing installations keep their recordings when they add it."""

import getpass
import json
import re
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import yaml

from harness import CHART, DEPLOY, IMAGE, RELEASED_CHART, compose_programs, documented, get, http_status, render
from kit.commands import attempt, run
from kit.processes import Processes
from kit.waiting import wait

WORKING_FOLDER = "/var/lib/weft"


def storage(statefulset: Any) -> Any:
    spec = statefulset["spec"]
    return spec["volumeClaimTemplates"], spec["template"]["spec"]["containers"][0]["volumeMounts"]


@pytest.mark.usefixtures("kubernetes")
@pytest.mark.parametrize("values", ["reuse-values", "reset-then-reuse-values"])
def test_upgrade_keeps_the_volumes(values: str) -> None:
    name = f"weft-{values}"
    run("helm", "install", name, RELEASED_CHART, IMAGE)
    before = storage(get(f"statefulset/{name}"))
    run("helm", "upgrade", name, CHART, f"--{values}")
    assert storage(get(f"statefulset/{name}")) == before

    refused = attempt(
        "helm", "upgrade", name, CHART, f"--{values}", "--set=recordings.enabled=true,recordings.size=1Gi"
    )
    assert refused.returncode != 0 and documented("Add the volume to an existing release") in refused.stderr
    assert json.loads(run("helm", "status", name, "--output=json"))["info"]["status"] == "deployed"


def start_pods() -> dict[str, Any]:
    """Stands in for the kubelet by marking the release's pods as ready, and returns them by name."""
    listed = run("kubectl", "get", "pods", "--selector=app.kubernetes.io/instance=weft", "--output=json")
    pods = {pod["metadata"]["name"]: pod for pod in json.loads(listed)["items"]}
    pending = [name for name, pod in pods.items() if pod["status"]["phase"] == "Pending"]
    patch = json.dumps({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})
    for name in pending:
        run("kubectl", "patch", "pod", name, "--subresource=status", "--type=merge", "--patch", patch)
    return pods


@pytest.mark.usefixtures("kubernetes")
def test_documented_steps_add_the_volume(servers: Processes) -> None:
    controllers = ["--controllers=statefulset,garbagecollector", "--leader-elect=false", "--secure-port=0"]
    servers.start("kube-controller-manager", f"--kubeconfig={Path.home()}/.kube/config", *controllers)
    run("helm", "install", "weft", RELEASED_CHART, IMAGE)
    wait("the pods", lambda: len(start_pods()) == 3)
    kept = ["secret/weft", *(f"pvc/data-weft-{ordinal}" for ordinal in range(3))]
    before = [get(resource)["metadata"]["uid"] for resource in kept]

    commands = "sleep() { :; }\n" + documented("kubectl delete statefulset .*?\ndone")
    steps = servers.start("env", f"--chdir={DEPLOY.parent}", "bash", "-ec", commands)

    def has_finished() -> bool:
        ready = [pod for pod in start_pods().values() if pod["status"]["phase"] == "Running"]
        assert len(ready) >= 2, "the quorum is lost"
        return steps.poll() is not None

    wait("the steps to finish", has_finished)
    assert steps.returncode == 0
    assert [get(resource)["metadata"]["uid"] for resource in kept] == before
    for name in ["weft-0", "weft-1", "weft-2"]:
        spec = get(f"pod/{name}")["spec"]
        claims = {volume.get("persistentVolumeClaim", {}).get("claimName") for volume in spec["volumes"]}
        assert claims >= {f"data-{name}", f"recordings-{name}"} and len(spec["initContainers"]) == 1
        assert get(f"pvc/recordings-{name}")["spec"]["resources"]["requests"]["storage"] == "100Gi"

    # The pod that recovers a cluster must mount the new volume too.
    recovery = json.loads(run("bash", "-ec", documented("kubectl get statefulset weft -o json .*?'(?= \\| kubectl)")))
    recovery["metadata"]["name"] = "recovery"
    run("kubectl", "create", "--dry-run=server", "--filename=-", stdin=json.dumps(recovery))


def test_compose_adds_a_folder_to_each_node() -> None:
    files = [f"--file={DEPLOY}/compose/{name}.yml" for name in ["docker-compose", "recordings"]]
    for compose in compose_programs():
        assert "name a folder" in attempt(compose, *files, "config").stderr
        merged = yaml.safe_load(run("env", "RECORDINGS=/disk", compose, *files, "--profile=more", "config"))
        assert set(merged["services"]) - {"pool", "secret", "move-recordings"} == set("abcd")
        for name in "abcd":
            service = merged["services"][name]
            assert f"state-{name}" in str(service["volumes"])
            mounts = {(one["source"], one["target"]) for one in service["volumes"] if isinstance(one, dict)}
            assert (f"/disk/{name}", f"{WORKING_FOLDER}/recordings") in mounts


def segments() -> list[str]:
    body = json.loads(run("curl", "--silent", "--fail", "http://127.0.0.1:9997/v3/recordings/list"))
    return [segment["start"] for item in body["items"] for segment in item["segments"]]


def record(working: Path) -> list[str]:
    """Runs a node until it has recorded a new segment, and returns the segments that it listed at the start."""
    with Processes() as servers:
        node = servers.start("env", f"--chdir={working}", "weft", "--set=pathDefaults.record=yes")
        wait("the node", lambda: http_status("http://127.0.0.1:9997/ready") == 200)
        earlier = segments()
        servers.start("weft-chaos", "load", "--readers=0", "--bitrate=200k", "--duration=600s", "--quiet")
        wait("a new segment", lambda: len(segments()) > len(earlier))
        node.terminate()
        assert node.wait(30) == 0
    return earlier


def move_with_script(working: Path, disk: Path) -> subprocess.CompletedProcess[str]:
    return attempt(DEPLOY / "move-recordings", working, disk, getpass.getuser())


def move_for_systemd(working: Path, disk: Path) -> None:
    for _ in range(2):
        assert move_with_script(working, disk).returncode == 0


def move_for_chart(working: Path, disk: Path) -> None:
    pod = render("StatefulSet", "--set=recordings.enabled=true,recordings.moveImage=sh")["spec"]["template"]["spec"]
    (mover,), (node,) = pod["initContainers"], pod["containers"]
    *shell, script = mover["command"]
    for mount in mover["volumeMounts"]:
        script = script.replace(mount["mountPath"], str({"data": working, "recordings": disk}[mount["name"]]))
    for _ in range(2):
        run(*shell, script)
    assert not any((working / "recordings").iterdir())
    mounts = {mount["name"]: Path(mount["mountPath"]) for mount in node["volumeMounts"]}
    run("mount", "--bind", disk, working / mounts["recordings"].relative_to(mounts["data"]))


@pytest.fixture
def disk(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("disk")
    run("mount", "-t", "tmpfs", "-o", "size=4g", "tmpfs", folder)
    return folder


@pytest.mark.parametrize("move", [move_for_systemd, move_for_chart])
def test_moved_recordings_are_still_listed(tmp_path: Path, disk: Path, move: Callable[[Path, Path], None]) -> None:
    record(tmp_path)
    old = {file.name: file.read_bytes() for file in tmp_path.rglob("*.mp4")}
    move(tmp_path, disk)
    assert {file.name: file.read_bytes() for file in disk.rglob("*.mp4")} == old
    assert len(record(tmp_path)) == len(old) > 0
    assert len(list(disk.rglob("*.mp4"))) > len(old)


def test_failed_move_keeps_the_recordings(tmp_path: Path, disk: Path) -> None:
    segment = tmp_path / "recordings/cam/segment.mp4"
    segment.parent.mkdir(parents=True)
    segment.write_bytes(bytes(100_000))
    (tmp_path / "unmounted").mkdir()
    assert "no disk is mounted" in move_with_script(tmp_path, tmp_path / "unmounted").stderr
    run("mount", "-o", "remount,size=16k", disk)
    assert "No space left" in move_with_script(tmp_path, disk).stderr
    with pytest.raises(AssertionError, match="No space left"):
        move_for_chart(tmp_path, disk)
    assert segment.read_bytes() == bytes(100_000)


def test_unit_allows_writing_to_the_disk() -> None:
    default = re.search(r"disk=\${2:-(.*?)}", (DEPLOY / "move-recordings").read_text())
    assert default and f"\nReadWritePaths=-{default[1]}/recordings\n" in (DEPLOY / "weft.service").read_text()
