"""Gives each test an empty folder and an engine without containers."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from project import Project


@pytest.fixture
def project(tmp_path: Path) -> Iterator[Project]:
    assert "WEFT_OWN_ENGINE" in os.environ, "these tests empty their engine: run them with tests/containers/run"
    project = Project(tmp_path)
    yield project
    logs = project.attempt("docker compose --profile '*' logs --no-color; docker compose logs balancer").stdout
    print(logs, project.ask("problems"))
    project.run("docker ps --all --quiet | xargs --no-run-if-empty docker rm --force --volumes")
    project.run("docker volume ls --quiet | xargs --no-run-if-empty docker volume rm")
    project.run("docker network prune --force")
    assert " panicked at " not in logs
