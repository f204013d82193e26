"""A cluster that was started with the files and the program of a release keeps its volumes, secret and ports."""

import os
import shutil

import pytest

from clients import api, can_publish, request
from kit import ROOT
from kit.manual import sections
from project import Project, wait
from steps import COMPOSE_PAGE, UPGRADE_SECTION, Steps

LOGIN = "owner:a-long-password"
SETTINGS = """
readTimeout: 17s
authInternalUsers: [{user: owner, pass: a-long-password, permissions: [{action: api}, {action: publish}]}]
"""


def start_release(project: Project, compose: str) -> None:
    release = os.environ["WEFT_RELEASE"]
    project.run(f"git -C {ROOT} archive {release} deploy | tar -x; docker tag weft:{release} weft")
    project.folder = project.top / "deploy/compose"
    project.append("weft.yml", SETTINGS)
    # A secret in a file, which only another user may read, takes the place of the generated one.
    project.run("mkdir -m 700 secrets; head -c 32 /dev/urandom | base64 >secrets/cluster.key; chown -R 1000 secrets")
    project.run(f"{compose} up --detach")
    project.wait_for_nodes(*"abc")


@pytest.mark.parametrize("compose", ["docker compose", "docker-compose"])
def test_release_keeps_its_cluster(project: Project, compose: str) -> None:
    if not shutil.which(compose.split()[0]):
        pytest.skip(f"{compose} is not installed")
    start_release(project, compose)
    wait_for_login(9997)
    api(9997, "/v3/config/paths/add/door", LOGIN, {"maxReaders": 7})
    before = project.nodes()
    images = node_images(project)
    ports = project.ports()
    secret = (project.folder / "secrets/cluster.key").read_text()

    def assert_kept(api_port: int) -> None:
        project.wait_for_nodes(*"abc")
        # The version changes only with the next release, so it cannot tell the programs apart.
        wait("the new image", lambda: node_images(project).isdisjoint(images))
        wait_for_login(api_port)
        assert {node["id"] for node in project.nodes()} == {node["id"] for node in before}
        assert project.secret() == secret and ports <= project.ports()
        assert api(api_port, "/v3/config/paths/get/door", LOGIN)["maxReaders"] == 7
        assert api(api_port, "/v3/config/global/get", LOGIN)["readTimeout"] == "17s"
        assert can_publish(f"rtsp://{LOGIN}@127.0.0.1:8554/door") and not can_publish("rtsp://127.0.0.1:8554/door")

    edited = (project.folder / "weft.yml").read_text()
    project.check_out()
    (project.folder / "weft.yml").write_text(edited)
    steps = Steps(project, sections(COMPOSE_PAGE)[UPGRADE_SECTION])
    project.run(steps.take("sh").replace("docker compose", compose))
    assert_kept(9997)

    steps.run()
    project.folder = project.top
    project.append(".env", steps.take("text"))
    steps.run()
    assert_kept(7997)
    assert not steps.blocks
    # The old secret still admits nodes.
    project.run("docker compose up --wait d")
    project.wait_for_nodes(*"abcd")


def node_images(project: Project) -> set[str]:
    nodes = [one for one in project.containers() if one["Config"]["Hostname"] in {"a", "b", "c"}]
    return {node["Image"] for node in nodes}


def wait_for_login(port: int) -> None:
    wait("a ready node", lambda: request(port, "/ready")[0] == request(port, "/v3/paths/list", LOGIN)[0] == 200)
