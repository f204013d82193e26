"""Live media from `weft-chaos load`, for what ffmpeg cannot send or read. Shares of a core are in percent."""

import json

from measuring import new_certificate

from .media import clip, publish
from .server import BASELINE, Server


def load(server, *words):
    """Returns the server's share of a core under a load that must lose nothing much."""
    options = f"load -q --json --max-loss 1 --warmup 2s --duration 4s --user {server.login} --pid {server.process.pid}"
    process = server.processes.start(Server.generator, *options.split(), *map(str, words))
    assert process.wait() == 0, process.log()
    return json.loads(process.log())["server"]["cpu_percent"]


def launch(server, **settings):
    local = {"webrtcIPsFromInterfaces": False, "webrtcAdditionalHosts": ["127.0.0.1"]}
    server.launch(paths={"all_others": {}}, **local, **settings)


def publishers(server, count):
    ports = server.processes.ports
    even = (port for port in ports if port % 2 == 0 and next(ports) == port + 1)
    udp = {"rtspTransports": ["tcp", "udp"]}
    for (rtp, rtcp), port in zip([("rtp", "rtcp"), ("srtp", "srtcp")], even, strict=False):
        udp |= {f"{rtp}Address": f"127.0.0.1:{port}", f"{rtcp}Address": f"127.0.0.1:{port + 1}"}
    cert, key = new_certificate(server.folder)
    rtsps = server.processes.free_address()
    launch(server, rtspEncryption="optional", rtspsAddress=rtsps, rtspServerCert=cert, rtspServerKey=key, **udp)
    targets = {
        "WHIP": [f"whip://{server.address('webrtc')}/whip"],
        "RTSP with UDP": [server.url("rtsp", "/udp"), "--transport", "udp"],
        "RTSPS": [f"rtsps://{rtsps}/tls", "--ca", cert],
    }
    for protocol, target in targets.items():
        yield (
            f"Published over {protocol}, in %",
            load(server, "--publishers", count, "--readers", 0, "--publish", *target),
        )


def high_bitrate(server, megabits):
    launch(server)
    one = ["--bitrate", f"{megabits}M", "--readers", 1, "--publish"]
    hls = server.url("hls", "/rtmp/index.m3u8")
    yield "From RTMP to HLS, in %", load(server, *one, server.url("rtmp", "/rtmp"), "--read", hls)
    yield "From SRT to SRT, in %", load(server, *one, server.url("srt", "/srt"))


def moq_viewers(server, count):
    """MediaMTX has another dialect, so the baseline is WHEP, which also encrypts datagrams for each viewer."""
    if not server.is_weft:
        return
    cert, key = new_certificate(server.folder)
    addresses = {f"moq{listener}Address": server.processes.free_address() for listener in ("QUIC", "HTTP2", "HTTP3")}
    launch(server, moq=True, moqServerCert=cert, moqServerKey=key, capacityReaders=2 * count, **addresses)
    viewers = ["--publish", server.url("rtsp", "/cam"), "--readers", count, "--ca", cert, "--read"]
    yield "MoQ, in %", load(server, *viewers, f"moqt://{addresses['moqQUICAddress']}/cam")
    yield f"{BASELINE}MoQ, in %", load(server, *viewers, f"whep://{server.address('webrtc')}/cam")


def http_viewers(server, count):
    """The baseline is RTMP."""
    if not server.is_weft:
        return
    launch(server)
    publisher, *_ = publish(server, clip(server, "clip"), ["cam"])
    upgrade = [
        "Connection: Upgrade",
        "Upgrade: websocket",
        "Sec-WebSocket-Version: 13",
        f"Sec-WebSocket-Key: {'A' * 22}==",
    ]
    cases = {"`stream.flv`, in %": ["/cam/stream.flv"], "WebSocket, in %": ["/cam/stream.mp4", *upgrade]}
    for case, (rest, *headers) in cases.items():
        with server.reading("hls", rest, count, *headers):
            server.wait_readers("cam", count)
            yield case, server.share_of_core()
    publisher.kill()
    rtmp = load(
        server, "--publish", server.url("rtsp", "/load"), "--readers", count, "--read", server.url("rtmp", "/load")
    )
    yield from ((BASELINE + case, rtmp) for case in cases)
