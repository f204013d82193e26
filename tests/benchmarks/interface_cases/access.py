"""Users and tokens."""

import json
import threading
import time
from base64 import urlsafe_b64encode
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

from kit import commands

from .server import ADMIN

# The hash of "secret", with the parameters that the manual suggests.
ARGON2 = "argon2:$argon2id$v=19$m=32768,t=3,p=1$c2FsdHNhbHQ$AF+0IabNv4n1aEx+LsAvv27qhA2v9L2mzUnSk4dLbxo"


def permissions(number):
    return [{"action": action, "path": rf"~^shop{number}/\w+$"} for action in ("read", "playback")]


def user(number):
    return {"user": f"user{number}", "pass": f"secret{number}", "permissions": permissions(number)}


def many_users(server, count):
    users = [ADMIN, *map(user, range(count))]
    paths = {f"shop{number}/door": {} for number in range(5 * count)}
    yield "Start, with five paths each", server.launch(authInternalUsers=users, paths=paths)
    yield "Add a path", server.cost(lambda run: server.call("POST", f"/v3/config/paths/add/new{run}", {}))

    def add_user(run):
        users.append(user(count + run))
        if server.is_weft:
            server.call("POST", "/v3/config/internal-users/add", users[-1])
        else:
            server.call("PATCH", "/v3/config/global/patch", {"authInternalUsers": users})

    yield "Add a user", server.cost(add_user)
    yield "Add a path after that", server.cost(lambda run: server.call("POST", f"/v3/config/paths/add/next{run}", {}))
    if server.is_weft:
        link = {"path": "shop0/door", "action": "read", "validForSeconds": 3600}
        yield "Add a link", server.cost(lambda _: server.call("POST", "/v3/links/add", link))
    yield "A request", server.plain_request_cost()


def hashed_password(server, _):
    server.launch(authInternalUsers=[ADMIN, ADMIN | {"user": "hashed", "pass": ARGON2}])
    server.login = "hashed:secret"
    yield "A request with Argon2", server.request_cost("api", "/v3/info", runs=1)
    yield "The next one", server.request_cost("api", "/v3/info", runs=1, batch=10)


class Backend(SimpleHTTPRequestHandler):
    """Serves files, and accepts whatever is posted."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def start_backend(server):
    """Returns its URL."""
    backend = ThreadingHTTPServer(("127.0.0.1", 0), partial(Backend, directory=server.folder))
    threading.Thread(target=backend.serve_forever, daemon=True).start()
    server.processes.callback(backend.shutdown)
    return f"http://127.0.0.1:{backend.server_port}"


def endpoint(server, _):
    server.launch(authMethod="http", authHTTPAddress=start_backend(server), authHTTPExclude=[])
    yield "A request that an endpoint decides", server.plain_request_cost()


def encoded(data):
    return urlsafe_b64encode(data if isinstance(data, bytes) else json.dumps(data).encode()).decode().rstrip("=")


def signed_token(folder, claims):
    """Makes a key, writes its `jwks.json`, and returns a token."""
    key, unsigned, signature = (folder / name for name in ("key.pem", "unsigned", "signature"))
    commands.run("openssl", "genrsa", "-out", key, "2048")
    modulus = bytes.fromhex(commands.run("openssl", "rsa", "-in", key, "-noout", "-modulus").partition("=")[2])
    public = {"kty": "RSA", "kid": "1", "alg": "RS256", "n": encoded(modulus), "e": "AQAB"}
    (folder / "jwks.json").write_text(json.dumps({"keys": [public]}))
    unsigned.write_text(f"{encoded({'alg': 'RS256', 'kid': '1'})}.{encoded(claims)}")
    commands.run("openssl", "dgst", "-sha256", "-sign", key, "-out", signature, unsigned)
    return f"{unsigned.read_text()}.{encoded(signature.read_bytes())}"


def token_with_patterns(server, count):
    granted = [permissions(number)[1] for number in range(count)]
    token = signed_token(server.folder, {"exp": int(time.time()) + 3600, "mediamtx_permissions": granted})
    jwks = f"{start_backend(server)}/jwks.json"
    server.launch(authMethod="jwt", authJWTJWKS=jwks, authJWTExclude=[{"action": "api"}], paths={"all_others": {}})

    def requests(_):
        for _ in range(50):
            status, *_ = server.raw_get("playback", f"/list?path=shop{count - 1}/door", f"Bearer {token}")
            assert status in (400, 404), status

    yield "A request with a JWT", server.cost(requests) / 50
