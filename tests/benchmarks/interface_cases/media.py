"""Live media other than the fan-out to viewers, which `weft-chaos load` measures. Shares of a core are in percent."""

import time

from kit import commands

from .footage import FFMPEG
from .server import BASELINE, Server, program_cost

X264 = ["-c:v", "libx264", "-preset", "veryfast", "-bf", "0"]
X265 = ["-c:v", "libx265", "-preset", "ultrafast", "-x265-params", "log-level=error"]
AUDIO_CODECS = {
    "AAC": ["-c:a", "aac"],
    "Opus": ["-c:a", "libopus"],
    "G.711": ["-c:a", "pcm_mulaw", "-ar", "8000", "-ac", "1"],
}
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


def conversions(server, count):
    if not server.is_weft:
        return
    server.launch(paths={"all_others": {}})
    source = clip(server, "clip", size="160x90")
    for source_name, target_name in (("AAC", "Opus"), ("Opus", "AAC"), ("G.711", "AAC")):
        case, file = f"{source_name} to {target_name} for each, in %", server.folder / f"{source_name}.nut"
        commands.run(*FFMPEG, "-i", source, "-c:v", "copy", *AUDIO_CODECS[source_name], file)
        paths = [f"{source_name}/cam{number}" for number in range(count)]
        started = publish(server, file, paths)
        plain = server.share_of_core()
        for path in paths:
            reader = ["-rtsp_transport", "tcp", "-i", server.rtsp_url(f"{path}?audio={target_name.lower()}")]
            started.append(server.processes.start(*FFMPEG, *reader, "-c", "copy", "-f", "null", "-"))
            server.wait_readers(path, 1)
        yield case, (server.share_of_core() - plain) / count
        for process in started:
            process.kill()
        minute = ["-stream_loop", "14", "-i", file, "-vn", *AUDIO_CODECS[target_name], "-f", "null", "-"]
        yield BASELINE + case, program_cost(*FFMPEG, *minute) / (15 * CLIP_SECONDS * 10)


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
