"""Follows the tutorial with three nodes. The test receives the spans in place of Jaeger."""

import re
import threading
from collections.abc import Iterator
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.trace.v1.trace_pb2 import Span

from clients import Viewer
from kit.manual import sections
from project import Project, wait
from steps import Steps

# Each with the name of its service.
Spans = list[tuple[str, Span]]


@pytest.fixture
def spans() -> Iterator[Spans]:
    received: Spans = []

    class Collector(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            for batch in ExportTraceServiceRequest.FromString(body).resource_spans:
                service = next(one.value.string_value for one in batch.resource.attributes if one.key == "service.name")
                received.extend((service, span) for scope in batch.scope_spans for span in scope.spans)
            self.send_response_only(200)
            self.send_header("Content-Length", "0")
            self.end_headers()

    with ThreadingHTTPServer(("", 4318), Collector) as server:
        threading.Thread(target=server.serve_forever).start()
        yield received
        server.shutdown()


def test_tutorial_shows_a_trace_and_loses_no_frame(project: Project, spans: Spans) -> None:
    text = "".join(sections("tutorials/three-nodes.md").values())
    (search,) = re.findall(r"the service `(.*?)` and the operation `(.*?)`", text)
    documented = set(re.findall(r"^\| `(.*?)`", text, re.MULTILINE))
    assert documented

    def found_spans() -> set[str]:
        traces = {span.trace_id for service, span in spans if (service, span.name) == search}
        return {span.name for _, span in spans if span.trace_id in traces}

    steps = Steps(project, text)
    project.check_out()
    project.include("monitoring.yml")
    steps.run()
    steps.check_output()
    project.wait_for_standby()
    with closing(Viewer("http://127.0.0.1:7888/demo/index.m3u8")) as viewer:
        viewer.wait_for_video(grey=False)
        steps.check_output()
        steps.run()
        viewer.wait_for_video(grey=True)
        steps.check_output()
        steps.check_output()
        wait(f"the spans {documented}", lambda: documented <= found_spans())
        steps.run()
        viewer.wait_for_video(grey=False)
    steps.check_output()

    steps.run()
    steps.check_output()
    # It must not be repeated, because only the first run kills a node.
    counted = steps.run()
    assert steps.take("text").strip() in counted
    steps.check_output()
    steps.run()
    assert not steps.blocks and not project.run("docker ps --all --quiet; docker volume ls --quiet")
