"""Runs rtc.py without consent checks, like GStreamer with Debian 12's libnice or ffmpeg's first WHIP muxer."""

import pathlib
import runpy

import aioice.ice

# Seconds between two checks (RFC 7675 section 5.1): longer than any test.
aioice.ice.CONSENT_INTERVAL = 3600

runpy.run_path(str(pathlib.Path(__file__).with_name("rtc.py")), run_name="__main__")
