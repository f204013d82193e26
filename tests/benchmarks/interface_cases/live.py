"""Timed data, events and usage. Their baseline is the cheapest request of the API."""

import os

from kit import api
from kit.rtsp import RtspClient
from kit.waiting import wait

from .access import start_backend
from .footage import FFMPEG
from .server import ADMIN, BASELINE


def launch_with_camera(server, **path):
    administrator = ADMIN | {"permissions": [*ADMIN["permissions"], {"action": "data"}]}
    server.launch(authInternalUsers=[administrator], paths={"cam": path})
    source = ["-re", "-f", "lavfi", "-i", "testsrc=s=64x64:r=5", "-c:v", "libx264", "-tune", "zerolatency", "-g", "5"]
    url = server.rtsp_url("cam")
    server.processes.start(*FFMPEG, *source, "-pix_fmt", "yuv420p", "-f", "rtsp", "-rtsp_transport", "tcp", url)
    server.wait_online("cam")


def messages(server, count):
    if not server.is_weft:
        return
    launch_with_camera(server, data=["boxes"])
    message = {"name": "boxes", "data": {"box": [0.1, 0.2, 0.3, 0.5]}}

    def post():
        # A path takes a limited number of messages in a second.
        return 200 <= api.request(server.url("hls", "/cam/data.json"), server.login, message).status < 300

    cost = server.cost(lambda _: [wait("a message to be taken", post, interval=0.05) for _ in range(count)], runs=1)
    yield "Post a message", cost / count
    yield f"{BASELINE}Post a message", server.plain_request_cost()


def events(server, count):
    if not server.is_weft:
        return
    launch_with_camera(server, record=True)
    event = {"label": "person", "score": 0.9, "data": {"box": [0.1, 0.2, 0.3, 0.5]}}
    route = "/v3/recordings/events/start/cam?after=1"
    yield "Post an event", server.cost(lambda _: [server.fetch("api", route, event) for _ in range(count)], 1) / count
    yield f"{BASELINE}Post an event", server.plain_request_cost()
    yield "Search a page of 100", server.request_cost("playback", "/events/search?label=person", batch=5)


def usage(server, count):
    """A node that stops sends the record of each path, as it does each minute."""
    if not server.is_weft:
        return
    webhook = {"url": start_backend(server), "secret": "secret", "events": ["usage"]}
    server.launch(webhooks=[webhook], paths={"all_others": {}})
    for number in range(count):
        with RtspClient(server.address("rtsp"), f"cam{number}", f"Authorization: {api.basic(server.login)}") as client:
            client.publish()
    yield f"{BASELINE}A record of usage", server.plain_request_cost()
    before = server.settled_cpu()
    server.process.terminate()
    *_, used = os.wait4(server.process.pid, 0)
    yield "A record of usage", ((used.ru_utime + used.ru_stime) * 1000 - before) / count
