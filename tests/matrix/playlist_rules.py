"""Asks the program `hls_rules` which rules a playlist breaks. The rules are in tests/src/hls/rules.rs."""

import json
import os
import subprocess
import threading

from kit import ROOT

PROGRAM = os.environ.get("WEFT_HLS_RULES", ROOT / "target/debug/hls_rules")


class Checker(subprocess.Popen):
    """Adds the violations in the playlists of one session to it."""

    def __init__(self, session, is_native):
        arguments = ["--native"] if is_native else []
        super().__init__([PROGRAM, *arguments], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.session = session
        self.lock = threading.Lock()

    def check(self, text, number=None):
        """Checks the media playlist with this number, or else the multivariant playlist."""
        with self.lock:
            print(json.dumps({"id": number, "text": text}), file=self.stdin, flush=True)
            self.session.violations += json.loads(self.stdout.readline() or '["the playlist checker crashed"]')
