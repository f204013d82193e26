"""A camera for the tests: ONVIF with the habits of real ones, and GStreamer's ONVIF server for its streams.

    camera.py HOST HTTP_PORT RTSP_PORT [HABIT …]

It prints what happens to it as lines of JSON, and a POST to /control changes it. services.py lists the habits.
"""

import sys
import threading
from http.server import ThreadingHTTPServer

import discovery
import streams
from services import Camera, report
from soap import SoapHandler


def main() -> None:
    host, http_port, rtsp_port, *habits = sys.argv[1:]
    camera = Camera(int(rtsp_port), set(habits))
    loop = streams.serve(host, rtsp_port, has_speaker="mute" not in habits)
    server = ThreadingHTTPServer((host, int(http_port)), lambda *request: SoapHandler(camera, *request))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    if "discoverable" in habits:
        threading.Thread(target=discovery.answer, args=(discovery.listen(host), http_port), daemon=True).start()
    report(event="ready")
    loop.run()


main()
