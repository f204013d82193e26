"""Tests deploy/canary/upgrade with real Helm and a real API server. Prometheus and the controller are mocked."""

import json
import subprocess
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread
from typing import Any

import pytest

from harness import CHART, DEPLOY
from kit.commands import run
from kit.processes import Processes
from kit.waiting import wait


class Release:
    """A release whose pods become ready at once. Records each revision of its StatefulSet."""

    def __init__(self, name: str) -> None:
        run("helm", "install", name, CHART, "--set=image.repository=weft,image.tag=old")
        self.resource = f"statefulset/{name}"
        self.steps: list[str] = []
        self.reconcile()

    def reconcile(self) -> None:
        current = json.loads(run("kubectl", "get", self.resource, "--output=json"))
        generation, spec = current["metadata"]["generation"], current["spec"]
        if current["status"].get("observedGeneration") == generation:
            return
        tag = spec["template"]["spec"]["containers"][0]["image"].removeprefix("weft:")
        self.steps.append(f"{tag} from {spec['updateStrategy']['rollingUpdate']['partition']}")
        status: dict[str, Any] = dict.fromkeys(["replicas", "readyReplicas", "updatedReplicas"], 3)
        patch = json.dumps({"status": status | {"observedGeneration": generation, "updateRevision": tag}})
        run("kubectl", "patch", self.resource, "--subresource=status", "--type=merge", "--patch", patch)

    def follow(self, script: subprocess.Popen[bytes]) -> bool:
        has_ended = script.poll() is not None
        self.reconcile()
        return has_ended


@pytest.mark.usefixtures("kubernetes")
@pytest.mark.parametrize(
    ("before", "after", "code", "steps"),
    [
        pytest.param(["1"], ["1"], 0, ["new from 2", "new from 0"], id="healthy"),
        pytest.param(["1"], ["0"], 1, ["new from 2", "old from 0"], id="unhealthy"),
        pytest.param([], [], 2, [], id="no data"),
    ],
)
def test_metrics_decide_the_rollout(
    servers: Processes, before: list[str], after: list[str], code: int, steps: list[str]
) -> None:
    name = f"weft-exit-{code}"
    release = Release(name)

    class Prometheus(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            assert name.encode() in self.rfile.read(int(self.headers["Content-Length"]))
            values = after if release.steps[1:] else before
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"data": {"result": [{"value": [0, value]} for value in values]}}).encode())

    prometheus = servers.enter_context(HTTPServer(("127.0.0.1", 0), Prometheus))
    Thread(target=prometheus.serve_forever).start()
    servers.callback(prometheus.shutdown)
    settings = [f"PROMETHEUS=http://127.0.0.1:{prometheus.server_port}", "WINDOW=1", "ROUNDS=1"]
    script = servers.start("env", *settings, DEPLOY / "canary/upgrade", name, CHART, "--set=image.tag=new")
    wait("the script to end", lambda: release.follow(script))
    assert (script.returncode, release.steps[1:]) == (code, steps)
