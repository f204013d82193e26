"""A small HTTP and WebSocket client."""

import base64
import http.client
import os
import socket
from datetime import datetime
from urllib.parse import urljoin, urlsplit

TIMEOUT_SECONDS = 60
BROWSER = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36"
OPCODE_BINARY = 2
OPCODE_CLOSE = 8


class Refused(Exception):
    """The server refused a request. The message has its reason."""


class Client:
    """Sends requests to one server over one connection. `url` is that of the last response, after redirects."""

    def __init__(self, headers=None):
        self.headers = {"User-Agent": BROWSER} | (headers or {})
        self.connection = None
        self.url = None

    def open(self, url, method="GET", body=None):
        self.url = url
        host, target = _split(url)
        self.connection = self.connection or http.client.HTTPConnection(host, timeout=TIMEOUT_SECONDS)
        self.connection.request(method, target, body, self.headers)
        response = self.connection.getresponse()
        if response.status >= 400:
            name = urlsplit(url).path.rpartition("/")[2]
            raise Refused(f"{name}: {response.status} {response.read().decode(errors='replace').strip()}")
        if response.status >= 300:
            response.read()
            return self.open(urljoin(url, response.headers["Location"]), method, body)
        return response


def frame_date(response):
    """The date of a still, in Unix seconds."""
    return datetime.fromisoformat(response.headers["Weft-Date"]).timestamp()


def chunks(url):
    """Yields the body of an endless response as it arrives."""
    with Client().open(url) as response:
        try:
            yield from iter(response.read1, b"")
        except http.client.IncompleteRead, ConnectionError:
            return


def messages(url):
    """Yields the binary messages of a WebSocket (RFC 6455)."""
    host, target = _split(url)
    address = (urlsplit(url).hostname, urlsplit(url).port)
    with socket.create_connection(address, TIMEOUT_SECONDS) as connection, connection.makefile("rb") as incoming:
        connection.sendall(
            f"GET {target} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: {BROWSER}\r\n"
            "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
            f"Sec-WebSocket-Key: {base64.b64encode(os.urandom(16)).decode()}\r\n\r\n".encode()
        )
        status = incoming.readline().decode()
        headers = http.client.parse_headers(incoming)
        if " 101 " not in status:
            raise Refused(f"{status.strip()} {incoming.read(int(headers.get('Content-Length', 0))).decode().strip()}")
        while len(head := incoming.read(2)) == 2 and head[0] & 15 != OPCODE_CLOSE:
            length = head[1]
            if length >= 126:
                length = int.from_bytes(incoming.read(2 if length == 126 else 8), "big")
            payload = incoming.read(length)
            if head[0] & 15 == OPCODE_BINARY:
                yield payload


def _split(url):
    host = urlsplit(url).netloc
    return host, url.partition(host)[2]
