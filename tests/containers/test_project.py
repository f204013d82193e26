"""Properties of the Compose project that its page does not walk through."""

import json
from contextlib import closing

from clients import Viewer, can_publish, request
from kit.manual import sections
from project import Project, wait
from steps import Steps


def build(project: Project) -> str:
    """Builds the first stage as the image `stage`, and returns its layers."""
    project.run("docker build --quiet --network none --file deploy/Dockerfile --target build --tag stage .")
    return project.run("docker image inspect --format '{{.RootFS.Layers}}' stage")


def test_only_source_edits_rebuild(project: Project) -> None:
    project.check_out()
    first = build(project)
    for name in [".env", "compose.yaml", "README.md", "deploy/compose/.env", "deploy/compose/weft.yml"]:
        project.append(name, "# edited\n")
    assert build(project) == first
    project.append("node/src/main.rs", "// edited\n")
    assert build(project) != first

    # The stand-in for Rust compiles nothing, so check that the workspace is complete.
    project.run("docker cp $(docker create stage sh):/src context")
    project.run("cd context; cargo metadata --no-deps --offline --format-version 1; test -f deploy/weft.service")


def test_rebuild_compiles_only_changes(project: Project) -> None:
    project.check_out()
    build(project)
    # As in another clone: all files have new times, and one that differs is older than the previous build.
    project.check_out()
    project.append("node/src/main.rs", "// from another clone\n")
    project.run("touch --date 2001-01-01 node/src/main.rs")
    build(project)
    assert project.run("docker cp $(docker create stage sh):/compiled - | tar -xO") == "./node/src/main.rs\n"


def test_windows_checkout_keeps_lf(project: Project) -> None:
    project.check_out()
    project.run("git init; git add .gitattributes deploy; rm -r deploy; git -c core.autocrlf=true checkout deploy")
    assert not project.attempt(r"grep -rl $'\r' deploy").stdout


def test_chaos_runs_beside_the_cluster(project: Project) -> None:
    project.check_out()
    project.run("docker compose up --wait")
    secret = project.secret()
    blocks = Steps(project, "".join(sections("operate/chaos.md").values())).blocks
    (commands,) = [block.code for block in blocks if "chaos.yml" in block.code]
    # Stop before the experiment, whose verdict depends on the machine's speed.
    project.folder = project.top / "deploy/compose"
    project.run(commands.partition("WEFT_CHAOS_USER")[0])
    project.append(".env", "COMPOSE_PROJECT_NAME=storm\n")
    project.wait_for_nodes(*"abc")
    assert project.secret() != secret


def test_balancer_serves_without_a_quorum(project: Project) -> None:
    project.check_out()
    project.run("docker compose --profile demo up --wait")
    project.wait_for_standby()
    earlier = len(project.run("docker compose logs balancer"))
    project.run("docker compose kill b c")

    def has_noticed() -> bool:
        log = project.run("docker compose logs balancer")[earlier:]
        return all(f"'{name}' has no server available" in log for name in ["rtsp-and-rtmp", "rtsp-and-rtmp-viewers"])

    wait("the balancer to find no ready node", has_noticed)
    for port in [7554, 6554]:
        with closing(Viewer(f"rtsp://127.0.0.1:{port}/demo")) as viewer:
            viewer.wait_for_video(grey=False)
    assert b"no quorum" in request(7997, "/ready")[1]


def test_containers_bypass_the_clients_proxy(project: Project) -> None:
    project.check_out()
    # Docker passes these settings to every container. Nothing listens on that port.
    proxy = {"httpProxy": "http://127.0.0.1:9", "noProxy": "127.0.0.1,a"}
    project.run('cp -a "$DOCKER_CONFIG" client')
    (project.top / "client/config.json").write_text(json.dumps({"proxies": {"default": proxy}}))
    project.run("DOCKER_CONFIG=$PWD/client docker compose --profile demo up --wait")
    assert "http_proxy=" in project.run("docker compose exec -T balancer env")
    project.wait_for_standby()


def test_open_ports_need_a_login(project: Project) -> None:
    """Docker's proxy gives these clients the gateway's address, as Docker Desktop does with every client."""
    urls = ["rtsp://127.0.0.1:7554/cam", "rtmp://127.0.0.1:7935/cam", "rtsp://127.0.0.1:8554/cam"]
    project.check_out()
    project.run("docker compose up --wait")
    assert all(map(can_publish, urls))

    project.append(".env", "WEFT_BIND=0.0.0.0\n")
    project.run("docker compose --profile demo up --wait")
    assert not any(map(can_publish, urls))
    assert request(7888, "/demo/index.m3u8")[0] == request(7996, "/list?path=demo")[0] == 401
    project.wait_for_standby()

    permissions = "[{action: publish}, {action: read}, {action: playback}]"
    users = f"authInternalUsers: [{{user: any, ips: [10.0.0.0/8, 100.64.0.0/10], permissions: {permissions}}}]"
    project.run(f"echo '{users}' | docker compose exec -T a weft config import --merge --yes /dev/stdin")
    project.run("docker compose up --wait")
    assert can_publish(urls[0])


def test_cluster_forms_with_open_ports(project: Project) -> None:
    project.check_out()
    project.run("WEFT_BIND=0.0.0.0 docker compose up --wait")
    project.wait_for_nodes(*"abc")
    assert not can_publish("rtsp://127.0.0.1:7554/cam")
    assert "#setup" in project.run("docker compose exec a weft setup")
    project.wait_for_problems()
