"""Live media other than the fan-out to viewers, which `weft-chaos load` measures. Shares of a core are in percent."""

import contextlib
import threading
import time
from http.client import HTTPConnection

from kit import api, commands

from .footage import FFMPEG
from .server import BASELINE, Server, program_cost

X264 = ["-c:v", "libx264", "-preset", "veryfast", "-bf", "0"]
X265 = ["-c:v", "libx265", "-preset", "ultrafast", "-x265-params", "log-level=error"]
CLIP_SECONDS = 4


def clip(server, name, size="640x360", codec=X264):
    """Encodes video of 2 Mbit/s with AAC."""
    file = server.folder / f"{name}.mp4"
    sources = ["-f", "lavfi", "-i", f"testsrc2=s={size}:r=25", "-f", "lavfi", "-i", "anoisesrc=r=48000"]
    options = [*codec, "-g", "50", "-b:v", "2M", "-pix_fmt", "yuv420p", "-c:a", "aac", "-ac", "2"]
    commands.run(*FFMPEG, *sources, "-t", str(CLIP_SECONDS), *options, file)
    return file


def publish(server, file, paths, protocol="RTSP"):
    """Returns the publishers, once all are online."""
    user, password = server.login.split(":")
    targets = {
        "RTSP": lambda path: ["rtsp", "-rtsp_transport", "tcp", server.rtsp_url(path)],
        "RTMP": lambda path: ["flv", server.url("rtmp", f"/{path}?user={user}&pass={password}")],
        "SRT": lambda path: ["mpegts", server.url("srt", f"?streamid=publish:{path}:{server.login}&pkt_size=1316")],
    }
    looped = [*FFMPEG, "-re", "-stream_loop", "-1", "-i", file, "-c", "copy", "-f"]
    started = [server.processes.start(*looped, *targets[protocol](path)) for path in paths]
    for path in paths:
        server.wait_online(path)
    return started


def publishers(server, count):
    server.launch(paths={"all_others": {}})
    file, paths = clip(server, "clip"), [f"cam{number}" for number in range(count)]
    for protocol in ("RTMP", "SRT"):
        started = publish(server, file, [f"{protocol}/{path}" for path in paths], protocol)
        yield f"Published over {protocol}, in %", server.share_of_core()
        for process in started:
            process.terminate()
            process.wait()
    publish(server, file, paths)
    yield "Published over RTSP, in %", server.share_of_core()

    sources = {"RTSP": server.rtsp_url("{}"), "HLS": f"http://{server.login}@{server.address('hls')}/{{}}/index.m3u8"}
    for protocol, source in sources.items():
        puller = Server(server.processes, server.program[0])
        puller.launch(settles=False, paths={path: {"source": source.format(path)} for path in paths})
        for path in paths:
            puller.wait_online(path)
        yield f"Pulled over {protocol}, in %", puller.share_of_core()
        puller.process.kill()


def absent_cameras(server, count):
    source = {"source": f"rtsp://{server.processes.free_address()}/cam"}
    server.launch(paths={f"cam{number}": source | {"sourceOnDemand": True} for number in range(count)})
    before = server.context_switches(), time.monotonic()
    yield "Idle on demand, in %", server.share_of_core()
    yield "Its wake-ups in a second", (server.context_switches() - before[0]) / (time.monotonic() - before[1])
    server.process.kill()
    failing = Server(server.processes, server.program[0])
    failing.launch(settles=False, paths={f"cam{number}": source for number in range(count)})
    yield "Failing, in %", failing.share_of_core(seconds=10)


def read_stream(server, rest):
    with contextlib.closing(HTTPConnection(server.address("hls"))) as connection, contextlib.suppress(Exception):
        connection.request("GET", rest, headers={"Authorization": api.basic(server.login)})
        response = connection.getresponse()
        while response.read1():
            pass


def http_viewers(server, count):
    if not server.is_weft:
        return
    server.launch(paths={"cam": {}})
    publish(server, clip(server, "clip"), ["cam"])
    for _ in range(count):
        threading.Thread(target=read_stream, args=(server, "/cam/stream.flv"), daemon=True).start()
    server.wait_readers("cam", count)
    yield "`stream.flv`, in %", server.share_of_core()


def conversions(server, count):
    if not server.is_weft:
        return
    server.launch(paths={"all_others": {}})
    file, paths = clip(server, "clip", size="160x90"), [f"cam{number}" for number in range(count)]
    publish(server, file, paths)
    plain = server.share_of_core()
    for path in paths:
        reader = ["-rtsp_transport", "tcp", "-i", server.rtsp_url(f"{path}?audio=opus"), "-c", "copy", "-f", "null"]
        server.processes.start(*FFMPEG, *reader, "-")
        server.wait_readers(path, 1)
    yield "AAC to Opus for each, in %", (server.share_of_core() - plain) / count
    minute = program_cost(*FFMPEG, "-stream_loop", "14", "-i", file, "-vn", "-c:a", "libopus", "-f", "null", "-")
    yield f"{BASELINE}AAC to Opus for each, in %", minute / (15 * CLIP_SECONDS * 10)


def snapshots(server, megapixels):
    """The baseline is ffmpeg's first frame, less the time that it needs to start."""
    if not server.is_weft:
        return
    server.launch(paths={"all_others": {}})
    height = round((megapixels * 1e6 * 9 / 16) ** 0.5 / 16) * 16
    for name, codec in {"H.264": X264, "H.265": X265}.items():
        file, case = clip(server, name, f"{height * 16 // 9 // 16 * 16}x{height}", codec), f"A snapshot of {name}"
        publish(server, file, [name])
        yield case, server.request_cost("hls", f"/{name}/snapshot.jpg", runs=1)
        still = program_cost(*FFMPEG, "-threads", "1", "-i", file, "-frames:v", "1", server.folder / "still.jpg")
        yield BASELINE + case, still - program_cost("ffmpeg", "-version")
