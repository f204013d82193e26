"""The camera's RTSP side: two profiles, and a back channel that reports the pitch and level of what it plays."""

import array
import itertools
import math

import gi

from services import PASSWORD, USER, report

gi.require_version("Gst", "1.0")
gi.require_version("GstRtspServer", "1.0")
from gi.repository import GLib, Gst, GstRtspServer  # noqa: E402

VIDEO = (
    "( videotestsrc is-live=true pattern=ball ! video/x-raw,format=I420,width={},height={},framerate=10/1"
    " ! x264enc speed-preset=ultrafast tune=zerolatency key-int-max=10 threads=1"
    " ! rtph264pay name=pay0 config-interval=-1 )"
)
SPEAKER = (
    '( capsfilter caps="application/x-rtp,media=audio,payload=0,clock-rate=8000,encoding-name=PCMU"'
    " name=depay_backchannel ! rtppcmudepay ! mulawdec"
    " ! appsink name=speaker emit-signals=true async=false sync=false )"
)

# Half a second.
BLOCK_SAMPLES = 4000


def serve(host: str, port: str, *, has_speaker: bool) -> GLib.MainLoop:
    Gst.init(None)
    server = GstRtspServer.RTSPOnvifServer.new()
    server.set_address(host)
    server.set_service(port)
    token, auth = GstRtspServer.RTSPToken(), GstRtspServer.RTSPAuth()
    token.set_string("media.factory.role", "user")
    auth.add_basic(GstRtspServer.RTSPAuth.make_basic(USER, PASSWORD), token)
    server.set_auth(auth)
    role = Gst.Structure.new_from_string("user, media.factory.access=true, media.factory.construct=true")
    for name, size in [("main", (640, 360)), ("sub", (320, 180)), ("channel", (160, 90))]:
        factory = GstRtspServer.RTSPOnvifMediaFactory.new()
        factory.set_media_gtype(GstRtspServer.RTSPOnvifMedia)
        factory.set_launch(VIDEO.format(*size))
        # One encoder serves all channels of a recorder.
        factory.set_shared(name == "channel")
        factory.set_latency(20)
        if has_speaker:
            factory.set_backchannel_launch(SPEAKER)
        factory.add_role_from_structure(role)
        factory.connect("media-configure", watch, name)
        server.get_mount_points().add_factory(f"/{name}", factory)
    server.attach(None)
    return GLib.MainLoop()


def watch(_factory: object, media: GstRtspServer.RTSPMedia, name: str) -> None:
    speaker = media.get_element().get_by_name("speaker")
    if speaker:
        name = "speaker"
        speaker.connect("new-sample", listen, array.array("h"))
        media.connect("target-state", lambda *_: check_transports(media))
    report(event=f"{name} opened")
    media.connect("unprepared", lambda _: report(event=f"{name} closed"))


def listen(speaker: Gst.Element, samples: array.array) -> Gst.FlowReturn:
    buffer = speaker.emit("pull-sample").get_buffer()
    report(event="played", samples=buffer.get_size() // 2)
    samples.frombytes(buffer.extract_dup(0, buffer.get_size()))
    if len(samples) >= BLOCK_SAMPLES:
        crossings = sum((a < 0) != (b < 0) for a, b in itertools.pairwise(samples))
        level = math.sqrt(2 * sum(sample * sample for sample in samples) / len(samples)) / 32768
        report(event="heard", pitch=crossings * 4000 / len(samples), level=level)
        del samples[:]
    return Gst.FlowReturn.OK


def check_transports(media: GstRtspServer.RTSPMedia) -> None:
    """Without a transport for the video, the pipeline fails, and sometimes takes the speaker with it."""
    streams = [media.get_stream(index) for index in range(media.n_streams())]
    if len({stream.is_complete() for stream in streams}) > 1:
        report(event="incomplete")
