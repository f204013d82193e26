"""The camera's HTTP side: checks logins, and passes requests on to its services."""

import base64
import hashlib
import json
import re
import time
from datetime import datetime
from http.server import BaseHTTPRequestHandler
from xml.etree import ElementTree

from services import ENVELOPE, PASSWORD, USER, Camera, SoapFaultError, report

FAULT = (
    "<s:Fault><s:Code><s:Value>s:Sender</s:Value><s:Subcode><s:Value>ter:{}</s:Value></s:Subcode></s:Code></s:Fault>"
)
LOCKED = "<s:Fault><s:Reason><s:Text>Locked: wrong password too many times</s:Text></s:Reason></s:Fault>"

# The seconds by which the time of a login may differ from the camera's.
TOLERANCE = 5


def md5(*parts: str) -> str:
    return hashlib.md5(":".join(parts).encode()).hexdigest()


class SoapHandler(BaseHTTPRequestHandler):
    def __init__(self, camera: Camera, *request: object) -> None:
        self.camera = camera
        super().__init__(*request)

    def log_message(self, *_: object) -> None:
        pass

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.path == "/control":
            self.camera.control(**json.loads(body))
            self.respond(200, "{}")
        elif "off" in self.camera.habits:
            self.respond(404, "<!DOCTYPE html><html>Not found</html>")
        else:
            self.call(ElementTree.fromstring(body))

    def call(self, envelope: ElementTree.Element) -> None:
        request = envelope.find("{*}Body")[0]
        operation = request.tag.split("}")[1]
        is_public = operation == "GetSystemDateAndTime" and "secret-time" not in self.camera.habits
        takes_digest = "digest" in self.camera.habits
        if operation == "PullMessages" and "drops-pulls" in self.camera.habits:
            time.sleep(2)
            return
        if f"hangs-up-on-{operation}" in self.camera.habits:
            return
        try:
            if not is_public and "locked" in self.camera.habits:
                self.respond(400, ENVELOPE.format(LOCKED))
                return
            if f"denies-{operation}" in self.camera.habits:
                raise SoapFaultError("NotAuthorized")
            if not is_public and takes_digest and not self.has_digest():
                report(event="challenged")
                challenge = f'Digest realm="camera", qop="auth", nonce="{self.camera.boots}"'
                self.respond(401, "", {"WWW-Authenticate": challenge})
                return
            if not is_public and not takes_digest:
                self.check_token(envelope)
            content = self.camera.call(operation, request, envelope)
            self.respond(200, ENVELOPE.format(f"<{operation}Response>{content}</{operation}Response>"))
        except SoapFaultError as fault:
            report(event="fault", operation=operation, code=str(fault))
            self.respond(400, ENVELOPE.format(FAULT.format(fault)))

    def has_digest(self) -> bool:
        fields = dict(re.findall(r'(\w+)="?([^",]*)', self.headers.get("Authorization", "")))
        if fields and "new-password" in self.camera.habits:
            report(event="wrong login")
            return False
        nonces = [str(self.camera.boots), fields.get("nc", ""), fields.get("cnonce", ""), "auth"]
        return fields.get("response") == md5(md5(USER, "camera", PASSWORD), *nonces, md5("POST", self.path))

    def check_token(self, envelope: ElementTree.Element) -> None:
        names = ["Username", "Password", "Nonce", "Created"]
        user, digest, nonce, created = (envelope.findtext(f".//{{*}}{name}", "") for name in names)
        expected = hashlib.sha1(base64.b64decode(nonce) + (created + PASSWORD).encode()).digest()
        if (user, base64.b64decode(digest)) != (USER, expected) or "new-password" in self.camera.habits:
            if user:
                report(event="wrong login")
            raise SoapFaultError("NotAuthorized")
        sent = datetime.strptime(created, "%Y-%m-%dT%H:%M:%S%z")
        if abs((sent - self.camera.now()).total_seconds()) > TOLERANCE:
            raise SoapFaultError("MessageExpired" if "secret-time" in self.camera.habits else "NotAuthorized")

    def respond(self, status: int, body: str, headers: dict[str, str] | None = None) -> None:
        self.send_response(status)
        for name, value in {"Content-Length": str(len(body.encode())), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body.encode())
