"""The bytes of the pages, as a browser with a cache asks for them."""

import gzip
import re
from urllib.parse import urljoin

from kit import api

# A script, a style sheet, or a module that a script imports.
REFERENCE = re.compile(r"""(?:src=|href=|^import [^;]*?)["']([\w./-]+\.(?:js|css))["']""", re.MULTILINE)


def visit(server, listener, page, cache):
    """Returns the kilobytes of a page and of all that it loads. `cache` has the tag and the text of each file."""
    waiting, seen, size = [page], {page}, 0
    while waiting:
        file = waiting.pop()
        tag, text = cache.get(file, (None, ""))
        headers = {"Accept-Encoding": "gzip"} | ({"If-None-Match": tag} if tag else {})
        status, answer, body = server.raw_get(listener, file, api.basic(server.login), **headers)
        assert status in (200, 304), f"{file}: {status}"
        size += len(body) + len(str(answer))
        if status == 200:
            text = (gzip.decompress(body) if answer["Content-Encoding"] else body).decode()
            cache[file] = answer["ETag"], text
        # A browser does not ask again for what has not expired.
        if "max-age" in answer.get("Cache-Control", ""):
            cache.setdefault("fresh", set()).add(file)
        found = {urljoin(file, name) for name in REFERENCE.findall(text)} - seen - cache.get("fresh", set())
        seen |= found
        waiting += found
    return size / 1000


def visits(server, _):
    server.launch(paths={"cam": {}})
    pages = [("The HLS page", "hls", "/cam/"), ("The WebRTC page", "webrtc", "/cam/")]
    for name, listener, page in pages + [("The console", "api", "/console/")] * server.is_weft:
        cache = {}
        yield f"{name}, in kB", visit(server, listener, page, cache)
        yield f"{name} again, in kB", visit(server, listener, page, cache)
