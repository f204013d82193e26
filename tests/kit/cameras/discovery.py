"""Answers WS-Discovery probes with a hostile name, and with an address that is not the camera's."""

import socket

from services import report

GROUP = "239.255.255.250"
SCOPES = "onvif://www.onvif.org/name/%3Cb%3EFront%20door onvif://www.onvif.org/hardware/Model-1"


def listen(host: str) -> socket.socket:
    listener = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    listener.bind(("", 3702))
    listener.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(GROUP) + socket.inet_aton(host))
    return listener


def answer(listener: socket.socket, port: str) -> None:
    found = (
        "<Envelope><Body><ProbeMatches><ProbeMatch><Types>dn:NetworkVideoTransmitter</Types>"
        f"<Scopes>{SCOPES}</Scopes><XAddrs>http://0.0.0.0:{port}/onvif/device_service</XAddrs>"
        "</ProbeMatch></ProbeMatches></Body></Envelope>"
    )
    while True:
        probe, sender = listener.recvfrom(65536)
        report(event="probe", has_login=b"Security" in probe)
        try:
            listener.sendto(found.encode(), sender)
        except OSError:
            report(event="unreachable prober")
