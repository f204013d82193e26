"""Follows the manual's Compose page from top to bottom, with one function for each section."""

import re
import signal
import subprocess
from contextlib import ExitStack, closing

from clients import Viewer, api, can_play, can_publish, publisher, request
from kit.manual import matches, sections
from project import TIMEOUT, Project, wait
from steps import COMPOSE_PAGE, UPGRADE_SECTION, Steps

ADMIN = "admin:a-long-password"
QUERY = "?user=admin&pass=a-long-password"
DEMO = f"http://{ADMIN}@127.0.0.1:7888/demo/index.m3u8"
GATEWAY = "10.187.54.1"


def test_commands_work_in_order(project: Project) -> None:
    page = sections(COMPOSE_PAGE)
    del page[UPGRADE_SECTION]
    steps = Steps(project, "".join(page.values()))
    project.check_out()
    project.run("docker image rm --force weft weft:ffmpeg")

    log_in(start(project, steps))
    add_camera(project, steps)
    check_addresses(project, page["Addresses"])
    edit_file(project, steps)
    kill_node(project, steps)
    scale_pool(project, steps)
    project.run("docker compose stop demo demo-standby")
    steps.run()
    project.wait_for_nodes(*"abcd")
    add_edge(project, steps)
    move_recordings(project, steps)
    add_monitoring(project, steps)
    stop(project, steps)
    assert not steps.blocks


def setup_token(output: str) -> str:
    return str(re.findall(r":9997/console/#setup\?token=(\w+)", output)[-1])


def start(project: Project, steps: Steps) -> str:
    log = project.top / "up.log"
    with log.open("w") as output:
        up = subprocess.Popen(
            steps.take("sh").split(), cwd=project.top, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )
    try:
        expected = "…" + steps.take("text") + "…"
        wait("the image", lambda: up.poll() is not None or project.run("docker image ls --quiet weft:latest"))
        wait("the setup link", lambda: up.poll() is not None or matches(expected, log.read_text(), exact_figures=True))
        wait("the balancer", lambda: request(7997, "/ready")[0] == 200)
        api(9997, "/v3/setup/check", body={"token": setup_token(log.read_text())})
    finally:
        up.send_signal(signal.SIGINT)
        up.wait(TIMEOUT)
        print(log.read_text())
    token = setup_token(steps.run())
    project.wait_for_nodes(*"abc")
    project.wait_for_problems()
    return token


def log_in(token: str) -> None:
    """Sends the requests of the console's forms."""
    assert request(7997, "/v3/paths/list", ADMIN)[0] == 401
    assert can_publish("rtsp://127.0.0.1:7554/open")
    name, password = ADMIN.split(":")
    api(9997, "/v3/setup/administrator", body={"token": token, "user": name, "pass": password})
    wait("the login", lambda: request(7997, "/v3/paths/list", ADMIN)[0] == 200)
    assert request(7997, "/console/")[0] == 200
    assert_closed()


def assert_closed() -> None:
    assert request(7997, "/v3/paths/list")[0] == 401
    assert request(7996, "/list?path=yard")[0] == 401
    assert not can_publish("rtsp://127.0.0.1:7554/open")


def add_camera(project: Project, steps: Steps) -> None:
    """The camera is a standalone node that plays its filler."""
    project.append("camera.yml", "paths: {stream: {alwaysAvailable: yes, alwaysAvailableTracks: [{codec: H264}]}}")
    project.run("docker run --detach --name camera.example --network weft_default -v $PWD/camera.yml:/weft.yml weft")
    api(7997, "/v3/config/paths/add/door", ADMIN, {"source": "rtsp://camera.example:8554/stream"})
    steps.check_output()
    assert can_play(f"rtsp://127.0.0.1:7554/door{QUERY}")
    assert can_play(f"rtmp://127.0.0.1:7935/door{QUERY}")
    assert can_play(f"http://{ADMIN}@127.0.0.1:7888/door/index.m3u8")
    assert request(7889, "/door/", ADMIN)[0] == 200


def check_addresses(project: Project, text: str) -> None:
    rows = [row for row in text.splitlines() if re.match(r"\| (\**Balancer|`[abc]`)", row)]
    documented = {("127.0.0.1", port) for port in re.findall(r"\d+", "".join(rows))}
    assert {(address, port) for _, _, address, port in project.ports()} == documented


def edit_file(project: Project, steps: Steps) -> None:
    project.append("deploy/compose/weft.yml", steps.take("yaml"))
    wait("the reload", lambda: api(7997, "/v3/config/global/get", ADMIN)["logLevel"] == "warn")
    project.wait_for_problems("usersNotApplied", "fileDiffers")
    steps.run()
    project.wait_for_problems()
    assert {"door", "yard"} <= {path["name"] for path in api(7997, "/v3/config/paths/list", ADMIN)["items"]}
    assert can_publish("rtsp://encoder:change-me@127.0.0.1:7554/stage")
    assert_closed()
    for port in [7996, 9996]:
        wait_for_footage(port)


def wait_for_footage(port: int) -> None:
    wait("footage", lambda: b'"start"' in request(port, "/list?path=yard", ADMIN)[1])


def kill_node(project: Project, steps: Steps) -> None:
    steps.run()
    project.wait_for_standby()
    with closing(Viewer(DEMO)) as viewer:
        viewer.wait_for_video(grey=False)
        steps.run()
        viewer.wait_for_video(grey=True)
        api(7997, "/v3/paths/list", ADMIN)
        steps.run()
        viewer.wait_for_video(grey=False)


def scale_pool(project: Project, steps: Steps) -> None:
    def pool_protocols() -> set[str]:
        sessions = [one for one in project.ask("sessions")["items"] if one["node"] in pool]
        assert all(one["remoteAddr"].startswith(f"{GATEWAY}:") for one in sessions), "the balancer hides its clients"
        return {one["protocol"] for one in sessions}

    def serves_hls(node: str) -> bool:
        muxers = api(7997, "/v3/hlsmuxers/list", ADMIN)["items"]
        return any(muxer["node"] == node and muxer["bytesSent"] for muxer in muxers)

    with closing(Viewer(DEMO)) as viewer:
        steps.run()
        pool = {node["name"] for node in project.nodes() if node["role"] == "pool"}
        assert len(pool) == 3
        wait("HLS on each pool node", lambda: all(map(serves_hls, pool)))
        for protocol, viewers_port, port in [("rtsp", 6554, 7554), ("rtmp", 6935, 7935)]:
            with ExitStack() as stack:
                # One more client than there are core nodes.
                url = f"{protocol}://127.0.0.1:{viewers_port}/demo{QUERY}"
                for reader in [stack.enter_context(closing(Viewer(url))) for _ in range(4)]:
                    reader.wait_for_video(grey=False)
                assert protocol in pool_protocols()
            assert all(can_publish(f"{protocol}://127.0.0.1:{port}/stage{QUERY}") for _ in range(4))

        project.run(f"docker kill {pool.pop()}")
        project.wait_for_nodes(*"abc", *pool)
        viewer.wait_for_video(grey=False)
        steps.run()
        project.wait_for_nodes(*"abc")
        viewer.wait_for_video(grey=False)
    project.wait_for_problems()


def add_edge(project: Project, steps: Steps) -> None:
    token = steps.run().strip()
    project.append(".env", steps.take("text").replace("TOKEN", token))
    steps.run()
    (project.top / ".env").unlink()
    project.wait_for_nodes(*"abcd", "edge")
    url = "rtsp://encoder:change-me@127.0.0.1:12554/shop"
    wait("the edge to accept a publisher", lambda: can_publish(url))
    with subprocess.Popen(publisher(url, TIMEOUT)) as encoder:
        wait("the edge's stream", lambda: can_play(f"rtsp://127.0.0.1:7554/shop{QUERY}"))
        encoder.kill()
    assert {address for _, _, address, _ in project.ports()} == {"127.0.0.1"}


def move_recordings(project: Project, steps: Steps) -> None:
    def segments() -> set[str]:
        return {segment["start"] for segment in api(9997, "/v3/recordings/get/yard", ADMIN)["segments"]}

    before = segments()
    disk = project.top / "disk"
    disk.mkdir()
    project.include("recordings.yml")
    project.append(".env", steps.take("text").replace("/srv/weft", str(disk)))
    assert "a is running" in project.attempt("docker compose run --rm move-recordings a").stderr
    commands = steps.take("sh")
    for node in "abcd":
        project.run(commands.replace(" a\n", f" {node}\n"))
    wait("earlier and new recordings", lambda: before and before < segments())
    assert len(list(disk.glob("*/yard/*.mp4"))) > len(before)


def add_monitoring(project: Project, steps: Steps) -> None:
    project.include("monitoring.yml")
    token = project.run("docker compose exec a weft cluster token --pool").strip()
    project.append(".env", f"WEFT_POOL=1\nWEFT_POOL_JOIN={token}\n")
    steps.run()
    wait("four scraped nodes", lambda: b'"4"' in request(9090, "/api/v1/query?query=sum(up)")[1])
    assert_closed()


def stop(project: Project, steps: Steps) -> None:
    secret = project.secret()
    assert len(secret) > 40
    project.run("docker rm --force --volumes camera.example")
    steps.run()
    assert not project.run("docker ps --all --quiet")
    project.run("docker compose --profile more up --wait balancer d")
    assert project.secret() == secret
    api(7997, "/v3/config/paths/get/door", ADMIN)
    assert "#setup" not in project.run("docker compose logs a")
    steps.run()
    assert not project.run("docker ps --all --quiet; docker volume ls --quiet")
