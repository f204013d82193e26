"""The playlist checker accepts good playlists, and names the rule that a bad one breaks."""

import unittest

import playlist_rules
from playlist import MediaPlaylist, MultivariantPlaylist

INDEX = """#EXTM3U
#EXT-X-MEDIA:TYPE=AUDIO,GROUP-ID="a",NAME="main",LANGUAGE="und",URI="audio.m3u8"
#EXT-X-STREAM-INF:BANDWIDTH=9,AVERAGE-BANDWIDTH=8,CODECS="avc1.64000a,mp4a.40.2",RESOLUTION=8x6,FRAME-RATE=10,AUDIO="a"
video.m3u8
"""

PARTS = """#EXT-X-PART-INF:PART-TARGET=0.2
#EXT-X-SERVER-CONTROL:PART-HOLD-BACK=0.6,CAN-SKIP-UNTIL=12
#EXT-X-PART:DURATION=0.2,URI="a.mp4"
#EXT-X-PART:DURATION=0.1,URI="b.mp4"
"""


def window(first=10, count=6):
    text = f"#EXTM3U\n#EXT-X-VERSION:9\n#EXT-X-TARGETDURATION:2\n#EXT-X-MEDIA-SEQUENCE:{first}\n"
    text += '#EXT-X-MAP:URI="init.mp4"\n'
    for number in range(first, first + count):
        text += f"#EXT-X-PROGRAM-DATE-TIME:2026-01-01T00:00:{2 * number}Z\n#EXTINF:2.0,\n{number}.mp4\n"
    return text


class PlaylistRules(unittest.TestCase):
    def assert_breaks(self, violations, words):
        violations = set(violations)
        self.assertEqual([words in violation for violation in violations], [True] if words else [], violations)

    def test_multivariant(self):
        for text, words in [
            (INDEX, None),
            (INDEX.replace("BANDWIDTH=9,", ""), "BANDWIDTH"),
            (INDEX.replace('AUDIO="a"', 'AUDIO="b"'), "audio group"),
            (INDEX.replace('LANGUAGE="und",', ""), "LANGUAGE"),
            (INDEX.replace("RESOLUTION=8x6,", ""), "RESOLUTION"),
        ]:
            self.assert_breaks(playlist_rules.multivariant(MultivariantPlaylist(text), True), words)

    def test_native_playlist(self):
        for text, words in [
            (window(), None),
            (window().removeprefix("#EXTM3U"), "first line"),
            (window().replace("2.0,", "2.5,"), "exceeds the target"),
            (window().replace("VERSION:9", "VERSION:3"), "version 6"),
            (window(count=5), "six segments"),
            (window() + PARTS, "got parts"),
        ]:
            self.assert_breaks(playlist_rules.media(MediaPlaylist(text), True), words)

    def test_parts(self):
        for text, words in [
            (PARTS, None),
            (PARTS.replace("DURATION=0.1", "DURATION=0.3"), "exceeds the part target"),
            (PARTS.replace("DURATION=0.2", "DURATION=0.16"), "85%"),
            (PARTS.replace("BACK=0.6", "BACK=0.3"), "PART-HOLD-BACK"),
            (PARTS.replace("UNTIL=12", "UNTIL=11"), "CAN-SKIP-UNTIL"),
        ]:
            self.assert_breaks(playlist_rules.media(MediaPlaylist(window(count=1) + text), False), words)

    def test_updates(self):
        for text, words in [
            (window(11), None),
            (window(9, 7), "went back"),
            (window(10, 5), "from the end"),
            (window(15, 2), "three target durations"),
            (window().replace("DURATION:2", "DURATION:3"), "target duration changed"),
            (window().replace("12.mp4", "other.mp4"), "uri changed"),
            (window().replace("12.mp4", "#EXT-X-DISCONTINUITY\n12.mp4"), "discontinuity"),
        ]:
            self.assert_breaks(playlist_rules.update(MediaPlaylist(window()), MediaPlaylist(text), True), words)
