"""The workflows and Dependabot's settings, as far as they can be checked without GitHub."""

import re
import tomllib
from pathlib import Path
from typing import Any

import pytest

from harness import DEPLOY, load
from kit.commands import attempt, run

ROOT = DEPLOY.parent
WORKFLOWS = sorted(ROOT.glob(".github/workflows/*.yml"))
JOBS = {f"{file.stem}/{name}": job for file in WORKFLOWS for name, job in load(file)["jobs"].items()}
CONTAINER_JOBS = {name: job for name, job in JOBS.items() if "container" in job}
MANIFEST = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]
DEBIAN = 13
DEBIAN_NAME = "trixie"


@pytest.mark.parametrize("job", CONTAINER_JOBS.values(), ids=list(CONTAINER_JOBS))
def test_container_job_trusts_the_checkout(job: Any, tmp_path: Path) -> None:
    run("git", "init", tmp_path)
    # Git's own switch stands in for chown, which a user namespace does not allow.
    variables = ["GIT_TEST_ASSUME_DIFFERENT_OWNER=1", f"GIT_CONFIG_SYSTEM={tmp_path}/system"]
    in_job = ["env", f"--chdir={tmp_path}", f"GITHUB_WORKSPACE={tmp_path}", *variables]
    assert "dubious ownership" in attempt(*in_job, "git", "ls-files").stderr

    first_script = next(step["run"] for step in job["steps"] if "run" in step)
    assert "safe.directory" in first_script
    run(*in_job, "sh", "-ec", first_script)
    run(*in_job, "HOME=/nonexistent", "git", "ls-files")


def test_bases_are_one_debian_release() -> None:
    rust = f"rust:{MANIFEST['package']['rust-version']}-{DEBIAN_NAME}"
    assert {job["container"]["image"] for job in CONTAINER_JOBS.values()} == {rust}

    bases = re.findall(r"^(?:ARG \w+=|FROM )(\w\S*[:/]\S+)", (DEPLOY / "Dockerfile").read_text(), re.MULTILINE)
    assert bases == [rust, f"gcr.io/distroless/cc-debian{DEBIAN}", f"debian:{DEBIAN}-slim"]
    assert f'"debian-{DEBIAN}-amd64-*"' in (DEPLOY / "terraform/main.tf").read_text()


def test_nightly_checks_advisories() -> None:
    assert {"run": "cargo deny check advisories"} in JOBS["nightly/advisories"]["steps"]


def updates(ecosystem: str) -> Any:
    entries = load(ROOT / ".github/dependabot.yml")["updates"]
    return next(entry for entry in entries if entry["package-ecosystem"] == ecosystem)


@pytest.mark.parametrize(("ecosystem", "lock"), [("cargo", "Cargo.lock"), ("npm", "package-lock.json")])
def test_dependabot_sees_every_lock_file(ecosystem: str, lock: str) -> None:
    # The checks have their own HOME and environment, so git does not know which repositories the user trusts.
    files = run("git", "-c", f"safe.directory={ROOT}", "-C", ROOT, "ls-files", f"*{lock}").split()
    assert set(updates(ecosystem)["directories"]) == {str(Path("/", file).parent) for file in files}


def test_dependabot_skips_reviewed_pins() -> None:
    versions = {name: one if isinstance(one, str) else one["version"] for name, one in MANIFEST["dependencies"].items()}
    pinned = {name for name, version in versions.items() if version.startswith("=") and "openraft" not in name}
    assert {rule["dependency-name"] for rule in updates("cargo")["ignore"]} == pinned


def test_dependabot_sees_every_compose_image() -> None:
    files = [file for file in DEPLOY.glob("compose/*.yml") if re.search(r"\bimage: \w", file.read_text())]
    assert {file.name for file in files} == {"compose.images.yml", "docker-compose.yml"}
