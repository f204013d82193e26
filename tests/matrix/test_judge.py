"""The judge passes a clean session and fails damaged ones, and the long plan has its coverage."""

import unittest

import clips
import judge
import plans
from capture import Session, padded
from plans import Cell


def faults(feed="steady", audio_delay=0, keeps=lambda _: True):
    session = Session(joined=3, file=None)
    session.announces_audio = True
    session.configure("h264")
    session.configure("aac", clips.AAC_CONFIG)
    for frame in clips.video(clips.Encoding()) + clips.audio():
        if frame.pts < 32 and keeps(frame):
            session.decode(frame.kind, frame.pts + (audio_delay if frame.kind == "audio" else 0), padded(frame.data))
    return "; ".join(judge.faults(Cell(feed, "plain", "mp4", "owner", "first"), [session]))


class Judge(unittest.TestCase):
    def test_sync_limit(self):
        for sign in (1, -1):
            self.assertEqual(faults(audio_delay=sign * 0.09), "")
            self.assertIn("out of sync", faults(audio_delay=sign * 0.11))

    def test_no_recovery(self):
        self.assertIn("does not continue", faults(keeps=lambda frame: frame.pts < 12))
        self.assertIn("no audio", faults(keeps=lambda frame: frame.kind == "video" or frame.pts < 12))

    def test_only_keyframes(self):
        self.assertIn("frames are missing", faults(keeps=lambda frame: frame.is_key))

    def test_announced_audio_without_samples(self):
        self.assertIn("no samples", faults("audio-absent", keeps=lambda frame: frame.kind == "video"))

    def test_coverage(self):
        cells = plans.long()
        with self.assertRaises(AssertionError):
            plans.assert_coverage([cell for cell in cells if not cell.matches("pause/plain/srt")])
