"""A WHEP reader. aiortc provides the transport; frames are dated by sender reports, as a browser does for lip sync."""

import asyncio
import json

import aioice.ice
from aiortc import RTCConfiguration, RTCPeerConnection, RTCSessionDescription
from aiortc.codecs.h264 import h264_depayload
from aiortc.rtp import RtcpSrPacket

import web
from capture import padded

# aioice would use every interface except loopback.
aioice.ice.get_host_addresses = lambda *_, **__: ["127.0.0.1"]


def read(target, session, takes_data=False):
    asyncio.run(_read(target.url("webrtc", "/whep"), session, takes_data))


class Track:
    """Takes the packets of a receiver, in place of aiortc's jitter buffer and decoder."""

    def __init__(self, connection, kind, rate):
        self.kind = kind
        self.rate = rate
        self.report = None
        self.packets = []
        self.frame = b""
        receiver = connection.addTransceiver(kind, "recvonly").receiver
        receiver._handle_rtp_packet = self._on_rtp
        receiver._handle_rtcp_packet = self._on_rtcp
        self.ssrc = None

    async def _on_rtp(self, packet, arrival_time_ms):
        if packet.payload:
            self.ssrc = self.ssrc or packet.ssrc
            # The other source is RTX, which only probes the bandwidth here.
            if packet.ssrc == self.ssrc:
                self.packets.append(packet)

    async def _on_rtcp(self, packet):
        if isinstance(packet, RtcpSrPacket) and packet.ssrc == self.ssrc:
            self.report = packet.sender_info

    def drain(self, session):
        while self.report and self.packets:
            packet = self.packets.pop(0)
            self.frame += h264_depayload(packet.payload) if self.kind == "video" else packet.payload
            if packet.marker or self.kind == "audio":
                ticks = (packet.timestamp - self.report.rtp_timestamp + 2**31) % 2**32 - 2**31
                session.decode(self.kind, self.report.ntp_timestamp / 2**32 + ticks / self.rate, padded(self.frame))
                self.frame = b""


def _receive_data(connection):
    """Returns a list to which the lines of the channel `data` are added."""
    lines = []
    # The server opens its channels, but only if the offer has a section for them.
    connection.createDataChannel("unused")

    @connection.on("datachannel")
    def on_channel(channel):
        if channel.label == "data":
            channel.on("message", lines.append)

    return lines


async def _read(url, session, takes_data):
    connection = RTCPeerConnection(RTCConfiguration(iceServers=[]))
    tracks = [Track(connection, "video", 90_000), Track(connection, "audio", 48_000)]
    lines = _receive_data(connection) if takes_data else []
    session.configure("h264")
    session.configure("opus")
    try:
        await connection.setLocalDescription(await connection.createOffer())
        response = web.Client({"Content-Type": "application/sdp"}).open(url, "POST", connection.localDescription.sdp)
        if left_out := response.headers["Weft-Left-Out"]:
            session.notice = f"Weft-Left-Out: {left_out}"
        answer = response.read()
        session.save("sdp", answer)
        await connection.setRemoteDescription(RTCSessionDescription(answer.decode(), "answer"))
        while connection.connectionState not in ("failed", "closed"):
            await asyncio.sleep(0.25)
            session.check_running()
            for track in tracks:
                track.drain(session)
            while lines:
                line = lines.pop(0)
                if "rtpTimestamp" not in json.loads(line):
                    session.add_message(line)
    finally:
        await connection.close()
