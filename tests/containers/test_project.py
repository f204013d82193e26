"""Properties of the Compose project that its page does not walk through."""

from contextlib import closing

from clients import Viewer, request
from manual import Steps, sections
from project import Project, wait


def test_only_source_edits_rebuild(project: Project) -> None:
    def build() -> str:
        return project.run("docker build --quiet --network none --file deploy/Dockerfile --target build .")

    project.check_out()
    first = build()
    for name in [".env", "compose.yaml", "README.md", "deploy/compose/.env", "deploy/compose/weft.yml"]:
        project.append(name, "# edited\n")
    assert build() == first
    project.append("node/src/main.rs", "// edited\n")
    assert build() != first

    # The stand-in for Rust compiles nothing, so check that the workspace is complete.
    project.run(f"docker cp $(docker create {first.strip()} sh):/src context")
    project.run("cd context; cargo metadata --no-deps --offline --format-version 1; test -f deploy/weft.service")


def test_windows_checkout_keeps_lf(project: Project) -> None:
    project.check_out()
    project.run("git init; git add .gitattributes deploy; rm -r deploy; git -c core.autocrlf=true checkout deploy")
    assert not project.attempt(r"grep -rl $'\r' deploy").stdout


def test_chaos_runs_beside_the_cluster(project: Project) -> None:
    project.check_out()
    project.run("docker compose up --wait")
    secret = project.secret()
    blocks = Steps(project, "".join(sections("operate/chaos.md").values())).blocks
    (commands,) = [code for _, code in blocks if "chaos.yml" in code]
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
    project.run("docker compose kill b c")
    wait("the loss of the quorum", lambda: b"no quorum" in request(9997, "/ready")[1])
    # The first viewer takes longer than the balancer needs to take a node out.
    for port in [7554, 6554, 7554]:
        with closing(Viewer(f"rtsp://127.0.0.1:{port}/demo")) as viewer:
            viewer.wait_for_video(grey=False)
    assert b"no quorum" in request(7997, "/ready")[1]
