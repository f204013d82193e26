"""VLC and mpv as readers. The session gets the video and audio that they put out, without their timestamps."""

import ctypes
import tempfile
import time
from ctypes import CFUNCTYPE, POINTER, c_char_p, c_int64, c_uint, c_void_p
from functools import partial
from pathlib import Path

import numpy as np

import timecode
from kit.processes import Processes

RATE = 16_000
SIDE = 64
POLL_SECONDS = 0.5
VLC_ENDED = 6
SOURCES = {
    "hls": ("hls", "/index.m3u8"),
    "mp4": ("hls", "/stream.mp4"),
    "ts": ("hls", "/stream.ts"),
    "flv": ("hls", "/stream.flv"),
    "rtmp": ("rtmp", ""),
}


class Speaker:
    """Passes mono samples of 16 bits to a session."""

    def __init__(self, session):
        self.session = session
        self.count = 0

    def play(self, data):
        samples = np.frombuffer(data, np.int16) / 2**15
        for start in range(0, len(samples), 1024):
            self.session.add_audio((self.count + start) / RATE, samples[start : start + 1024], RATE)
        self.count += len(samples)


def vlc(source, target, session):
    """Plays with libvlc, which drops late audio before its output just as the program does."""
    library = ctypes.CDLL("libvlc.so.5")
    speaker = Speaker(session)
    planes = np.zeros((3, SIDE * SIDE), np.uint8)

    def create(function, *arguments):
        function.restype = c_void_p
        return c_void_p(function(*arguments))

    @CFUNCTYPE(c_void_p, c_void_p, POINTER(c_void_p))
    def lock(_, pointers):
        for index, plane in enumerate(planes):
            pointers[index] = plane.ctypes.data

    @CFUNCTYPE(None, c_void_p, c_void_p)
    def display(*_):
        session.add_picture(target.scene.clock.now(), timecode.luma_time(planes[0].data, SIDE, SIDE, SIDE), SIDE)

    @CFUNCTYPE(None, c_void_p, c_void_p, c_uint, c_int64)
    def play(_, samples, count, _pts):
        speaker.play(ctypes.string_at(samples, 2 * count))

    options = b"--quiet --aout=adummy --avcodec-hw=none --avcodec-threads=1 --text-renderer=tdummy --no-lua".split()
    instance = create(library.libvlc_new, len(options), (c_char_p * len(options))(*options))
    assert instance, "VLC does not start: apt-get install vlc-plugin-base"
    media = create(library.libvlc_media_new_location, instance, target.url(*source).encode())
    player = create(library.libvlc_media_player_new_from_media, media)
    library.libvlc_video_set_callbacks(player, lock, None, display, None)
    library.libvlc_video_set_format(player, b"I420", SIDE, SIDE, SIDE)
    library.libvlc_audio_set_callbacks(player, play, None, None, None, None, None)
    library.libvlc_audio_set_format(player, b"S16N", RATE, 1)
    library.libvlc_media_player_play(player)
    try:
        while library.libvlc_media_player_get_state(player) < VLC_ENDED:
            session.check_running()
            time.sleep(POLL_SECONDS)
    finally:
        library.libvlc_media_player_stop(player)


def mpv(source, target, session):
    folder = Path(tempfile.mkdtemp(prefix=f"mpv-{target.scene.path}-", dir=target.node.folder))
    (folder / "audio").touch()
    options = (
        "--no-config --load-scripts=no --ytdl=no --osc=no --quiet --vd-lavc-threads=1 --framedrop=no --vo=image "
        "--ao=pcm --ao-pcm-file=audio --ao-pcm-waveheader=no "
        f"--audio-format=s16 --audio-channels=mono --audio-samplerate={RATE}"
    )
    speaker = Speaker(session)
    with Processes(folder, quiet=True, detach=True) as processes, (folder / "audio").open("rb") as audio:
        process = processes.start("mpv", *options.split(), target.url(*source), cwd=folder)
        while process.poll() is None:
            session.check_running()
            speaker.play(audio.read())
            # The newest image may be incomplete.
            for image in sorted(folder.glob("*.jpg"))[:-1]:
                session.add_image(target.scene.clock.now(), image.read_bytes())
                image.unlink()
            time.sleep(POLL_SECONDS)


PLAYERS = {
    f"{player.__name__}-{name}": partial(player, source) for player in (vlc, mpv) for name, source in SOURCES.items()
}
