"""Single HTTP requests, which never go through a proxy."""

import json
from base64 import b64encode
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from typing import Any, NamedTuple
from urllib.parse import urlsplit


class Response(NamedTuple):
    # 0 if there was no response. The body is then the error.
    status: int
    body: bytes


def basic(login: str) -> str:
    """The value of an Authorization header for `USER:PASSWORD`."""
    return f"Basic {b64encode(login.encode()).decode()}"


def request(url: str, login: str = "", body: object = None, method: str = "", timeout: float = 30) -> Response:
    """Sends a GET request, or a POST request if there is a body, which is sent as JSON."""
    host = urlsplit(url).netloc
    headers = {"Authorization": basic(login)} if login else {}
    method = method or ("GET" if body is None else "POST")
    with closing(HTTPConnection(host, timeout=timeout)) as connection:
        try:
            connection.request(method, url.partition(host)[2], None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            return Response(response.status, response.read())
        except (OSError, HTTPException) as error:
            return Response(0, str(error).encode())


def call(url: str, login: str = "", body: object = None, method: str = "") -> Any:
    """Returns the JSON response to a request that must succeed."""
    response = request(url, login, body, method, timeout=60)
    assert response.status == 200, f"{url}: {response.status} {response.body!r}"
    return json.loads(response.body or "null")


def poll(url: str, login: str = "", body: object = None, timeout: float = 30) -> Any:
    """Returns the JSON response, or an empty object after any error."""
    response = request(url, login, body, timeout=timeout)
    return json.loads(response.body) if response.status == 200 else {}
