"""The Compose overlay is consistent, and all queries return data in a Prometheus that scrapes its nodes."""

import json
import math
import re
import shutil
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import yaml

from harness import DEPLOY, Node, compose_programs, http_status, load, query, start_cluster
from kit.commands import run
from kit.processes import Processes
from kit.waiting import wait

FILES = [f"--file={DEPLOY}/compose/{name}.yml" for name in ["docker-compose", "monitoring"]]
RULES = [rule for group in load("prometheus/alerts.yml")["groups"] for rule in group["rules"]]


def services() -> Any:
    return json.loads(run("docker-compose", *FILES, "config", "--format=json"))["services"]


def mounted(service: Any, target: str) -> Path:
    return next(Path(volume["source"]) for volume in service["volumes"] if volume["target"] == target)


def dashboard_queries() -> list[str]:
    text = (DEPLOY / "grafana/weft.json").read_text()
    dashboard = json.loads(text.replace("$job", "weft").replace("$instance", ".*").replace("$__rate_interval", "1m"))
    panels = [target["expr"] for panel in dashboard["panels"] if panel["type"] != "row" for target in panel["targets"]]
    variables = [one["query"] for one in dashboard["templating"]["list"] if one["type"] == "query"]
    return panels + [re.sub(r"label_values\((.*), (\w+)\)", r"count by (\2) (\1)", one) for one in variables]


def canary_queries(canary: str, window: str) -> dict[str, str]:
    arguments = {"job": "weft", "canary": canary, "window": window}
    return {
        one["name"]: re.sub(r"{{args.(\w+)}}", lambda name: arguments[name[1]], one["provider"]["prometheus"]["query"])
        for one in load("canary/analysis.yml")["spec"]["metrics"]
    }


def selectors(expression: str) -> list[str]:
    """The series that an expression reads, with their matchers."""
    bare = re.sub(r', ".*?"', "", expression)
    bare = re.sub(r"\b(by|on|without) \(.*?\)|\[\w+\]|\b(bool|or|and|unless|sum|max|count)\b|\w+\(", " ", bare)
    found = re.findall(r"[A-Za-z_]\w*(?:{.*?})?", bare)
    assert found, expression
    return found


def wait_for_data(expression: str) -> None:
    wait(f"data for {expression}", lambda: any(map(math.isfinite, query(expression))))


def add_path(node: Node, name: str, keys: dict[str, Any]) -> None:
    run(*node.inside("curl", "--fail", f"http://127.0.0.1:9997/v3/config/paths/add/{name}", "--data", json.dumps(keys)))


def add_user(node: Node, name: str, permission: str) -> None:
    """Stands in for add-user.sh, which tests/containers/run runs."""
    user = json.dumps({"user": name, "pass": "secret", "permissions": [json.loads(permission)]})
    run(*node.inside("curl", "--fail", "http://127.0.0.1:9997/v3/config/internal-users/add", "--data", user))


def start_transcoder(servers: Processes, node: Node) -> None:
    """A transcoder has series only while its output has a reader."""
    add_path(node, "stage", {"transcode": ["90p"]})
    url = f"rtsp://{node.host}:8554/stage"
    encode = "-v error -re -f lavfi -i testsrc2=size=320x180:rate=5 -c:v libx264 -tune zerolatency -g 5"
    servers.start("ffmpeg", *encode.split(), "-f", "rtsp", "-rtsp_transport", "tcp", url)
    wait_for_data('paths{name="stage", state="ready"}')
    wait_for_data("count(weft_transcoder_slots) == 3")
    servers.start("ffmpeg", *f"-v error -rtsp_transport tcp -i {url}?rendition=90p -c copy -f null -".split())


def test_each_compose_version_merges_overlay() -> None:
    for compose in compose_programs():
        node = yaml.safe_load(run(compose, *FILES, "config"))["services"]["a"]
        assert {"OTEL_EXPORTER_OTLP_ENDPOINT", "WEFT_WEBRTCLOCALUDPADDRESS"} <= set(node["environment"])
        assert node["volumes"] == yaml.safe_load(run(compose, FILES[0], "config"))["services"]["a"]["volumes"]


def test_overlay_files_are_consistent() -> None:
    merged = services()
    for service in merged.values():
        assert all(Path(one["source"]).exists() for one in service.get("volumes", []) if one["type"] == "bind")
    (provider,) = load("compose/monitoring/dashboards.yml")["providers"]
    assert mounted(merged["grafana"], provider["options"]["path"]) == DEPLOY / "grafana"
    collector = load("compose/monitoring/collector.yml")
    for kind, names in collector["service"]["pipelines"]["traces"].items():
        assert set(names) == set(collector[kind])
    port = collector["receivers"]["otlp"]["protocols"]["http"]["endpoint"].removeprefix("0.0.0.0:")
    assert merged["a"]["environment"]["OTEL_EXPORTER_OTLP_ENDPOINT"] == f"http://collector:{port}"
    assert urlsplit(collector["exporters"]["otlphttp"]["endpoint"]).hostname in merged
    assert [merged[node]["environment"]["OTEL_SERVICE_NAME"] for node in "abc"] == ["weft-a", "weft-b", "weft-c"]


def test_every_alert_fires_when_it_should() -> None:
    assert {test["name"] for test in load("prometheus/alerts.test.yml")["tests"]} >= {rule["alert"] for rule in RULES}
    run("promtool", "test", "rules", DEPLOY / "prometheus/alerts.test.yml")


def test_every_canary_check_can_fail(tmp_path: Path) -> None:
    faults = {
        ("up", "c"): "1 1 0 1 1",
        ("process_start_time_seconds", "c"): "1 1 9 9 9",
        ("weft_cluster_quorum", "a"): "1 1 0 1 1",
        ("weft_mesh_connected", "c"): "1 1 0 1 1",
        ("weft_raft_failed_proposals_total", "c"): "0 0 1 1 1",
        ("weft_frames_skipped_total", "a"): "0+60x4",
        ("weft_frames_skipped_total", "c"): "0+200x4",
        ("weft_frame_latency_seconds_sum", "c"): "0+11x4",
        ("weft_frame_latency_seconds_count", "c"): "0+100x4",
    }
    series = [
        {"series": f'{name}{{job="weft", instance="{node}"}}', "values": values}
        for (name, node), values in faults.items()
    ]
    failing = {"eval_time": "4m", "exp_samples": [{"labels": "{}", "value": 0}]}
    checks = [{"expr": expression, **failing} for expression in canary_queries("c", "4m").values()]
    test = {"interval": "1m", "input_series": series, "promql_expr_test": checks}
    (tmp_path / "test.yml").write_text(json.dumps({"tests": [test]}))
    run("promtool", "test", "rules", tmp_path / "test.yml")


def test_queries_match_real_series(servers: Processes, tmp_path: Path) -> None:
    merged = services()
    config = (mounted(merged["a"], "/etc/weft") / "weft.yml").read_text()
    env = {name: value for name, value in merged["a"]["environment"].items() if name.startswith("WEFT_METRICS")}
    nodes = [Node(name, f"10.87.20.{at}", config, "/run/secrets/cluster_key", env) for at, name in enumerate("abc", 1)]
    shutil.copy(mounted(merged["prometheus"], "/etc/prometheus/alerts.yml"), tmp_path)
    scraping = tmp_path / "prometheus.yml"
    scraping.write_text(mounted(merged["prometheus"], "/etc/prometheus/prometheus.yml").read_text().replace("5s", "1s"))
    Path("/run/login").mkdir()
    Path("/run/login/password").write_text("secret")
    run("promtool", "check", "config", scraping)
    servers.start("prometheus", f"--config.file={scraping}", f"--storage.tsdb.path={tmp_path}/data")
    processes = start_cluster(servers, nodes)
    add_user(nodes[0], *merged["prometheus-user"]["command"])
    wait("Prometheus", lambda: http_status("http://127.0.0.1:9090/-/ready") == 200)
    # The claim comes after the first scrape, so that commits have a rate.
    wait_for_data("sum(up) == 3")
    urls = ["--publish=rtsp://a:8554/cam", "--read=rtsp://c:8554/cam"]
    servers.start("weft-chaos", "load", *urls, "--readers=2", "--bitrate=200k", "--duration=600s", "--quiet")
    add_path(nodes[0], "door", {"source": "rtsp://127.0.0.1:554/off"})
    start_transcoder(servers, nodes[0])

    dashboard, canary = dashboard_queries(), canary_queries("c", "4s")
    expressions = [*dashboard, *canary.values(), *(rule["expr"] for rule in RULES)]
    for selector in {selector for expression in expressions for selector in selectors(expression)}:
        # These exist only during a fault. The system tests in `edge_boxes.rs` check the series of refused boxes.
        if not selector.startswith(("ALERTS{", "weft_cluster_member{", "weft_edge_refused_boxes")):
            wait_for_data(selector)
    for expression in dashboard:
        wait_for_data(expression)
    for rule in RULES:
        query(rule["expr"])
    for check in [*canary.values(), *canary_queries("b", "4s").values()]:
        wait_for_data(f"({check}) == 1")

    processes[2].kill()
    wait_for_data(f"({canary['scraped']}) == 0")
    wait_for_data('ALERTS{alertname="WeftNodeDown", job="weft", node="c"}')
