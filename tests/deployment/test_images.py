"""The image with ffmpeg is published, and each deployment can select it. tests/containers/run builds and runs it."""

import re
from pathlib import Path

import pytest
import yaml

from harness import DEPLOY, compose_programs, load, render
from kit.commands import run

VERSION = load("helm/weft/Chart.yaml")["appVersion"]


def stages() -> dict[str, list[str]]:
    """The Dockerfile's instructions by stage."""
    _, *parts = re.split(r"^FROM .* AS ([\w-]+)$", (DEPLOY / "Dockerfile").read_text(), flags=re.MULTILINE)
    bodies = [re.findall(r"^[A-Z].*", body, re.MULTILINE) for body in parts[1::2]]
    return dict(zip(parts[::2], bodies, strict=True))


def test_variants_differ_only_in_packages() -> None:
    install, variable, *rest = stages()["ffmpeg"]
    assert "apt-get install" in install and rest == stages()["minimal"]
    assert "va-driver-all" in install and "NVIDIA_DRIVER_CAPABILITIES" in variable
    assert list(stages())[-1] == "minimal"


def test_release_pushes_both_variants(tmp_path: Path) -> None:
    script = load("../.github/workflows/release.yml")["jobs"]["image"]["steps"][-1]["run"]
    variables = ["GITHUB_REPOSITORY=Owner/Weft", "GITHUB_REF_NAME=v1.2.0"]
    calls = run("env", f"--chdir={tmp_path}", *variables, "bash", "-ec", 'docker() { echo "$*"; }\n' + script)
    pushed = re.findall(r"--push --tag \S+/owner/weft:(.*) \.$", calls, re.MULTILINE)
    assert pushed == ["1.2.0", "1.2.0-ffmpeg --target ffmpeg"]


@pytest.mark.parametrize(
    ("tag", "expected"),
    [("", f"{VERSION}-ffmpeg"), ("v1", "v1-ffmpeg"), ("v1-ffmpeg", "v1-ffmpeg"), ("v1@sha256:ab", "v1@sha256:ab")],
)
def test_chart_selects_the_variant(tag: str, expected: str) -> None:
    for kind in ["StatefulSet", "Job"]:
        pod = render(kind, f"--set=image.variant=ffmpeg,image.tag={tag}")["spec"]["template"]["spec"]
        assert pod["containers"][0]["image"] == f"weft:{expected}"


@pytest.mark.parametrize(("variable", "target"), [("", "minimal"), ("ffmpeg", "ffmpeg")])
def test_compose_selects_the_variant(variable: str, target: str) -> None:
    for compose in compose_programs():
        config = run("env", f"WEFT_TARGET={variable}", compose, f"--file={DEPLOY}/compose/docker-compose.yml", "config")
        assert yaml.safe_load(config)["services"]["a"]["build"]["target"] == target


@pytest.mark.parametrize(("file", "expected"), [("gpu.yml", "/dev/dri"), ("nvidia.yml", "driver: nvidia")])
def test_compose_passes_a_gpu(file: str, expected: str) -> None:
    files = [f"--file={DEPLOY}/compose/{name}" for name in ("docker-compose.yml", file)]
    for compose in compose_programs():
        services = yaml.safe_load(run("env", "RENDER_GROUP=109", compose, *files, "config"))["services"]
        assert all(expected in yaml.dump(services[name]) for name in "abc")


def test_chart_passes_a_gpu() -> None:
    pod = render("StatefulSet", "--set=supplementalGroups={109},runtimeClassName=nvidia")["spec"]["template"]["spec"]
    assert pod["securityContext"]["supplementalGroups"] == [109] and pod["runtimeClassName"] == "nvidia"


def test_wget_never_uses_a_proxy() -> None:
    """BusyBox's wget ignores no_proxy, and Docker passes the client's proxy to every container."""
    lines = run("grep", "--recursive", "--no-filename", "--word-regexp", "wget", DEPLOY).splitlines()
    calls = [line for line in lines if not line.lstrip().startswith("#")]
    assert calls and [call for call in calls if not re.search(r'wget,? -Y,? "?off\b', call)] == []
