"""The judge passes a clean session and fails damaged ones, and the long plan has its coverage."""

import json
import unittest
from base64 import b64encode

import clips
import detector
import judge
import messages
import plans
from capture import JSON_SCHEME, KLV_SCHEME, EventBox, Session, padded
from messages import Sent
from plans import Cell
from recordings import date_text

EPOCH = 1_800_000_000
# The reader's timestamp of source time zero.
OFFSET = 10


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


class Messages(unittest.TestCase):
    """Ten frames have a post each, and the last one also has KLV. Each test damages what the reader gets."""

    def setUp(self):
        self.sent = [Sent(detector.content(frame), frame, EPOCH + frame, f"post {frame}") for frame in range(10)]
        self.sent.append(Sent({"name": "klv", "base64": b64encode(b"set").decode()}, 9, EPOCH + 9, "KLV"))
        self.lines = [item.content | {"date": date_text(item.date)} for item in self.sent]
        self.times = [OFFSET + item.frame for item in self.sent]
        self.ids = list(range(len(self.sent)))
        self.order = list(range(len(self.sent)))
        self.klv = b"set"

    def faults(self, start=0):
        session = Session(joined=0, file=None)
        for frame in range(10):
            session.add_picture(OFFSET + frame, frame, 96)
        for index in self.order:
            line = self.lines[index]
            data = json.dumps(line).encode()
            session.add_event_box(EventBox(JSON_SCHEME, line["name"], self.ids[index], self.times[index], data))
        session.add_event_box(EventBox(KLV_SCHEME, "KLV1:01FC", 0, OFFSET + 9, self.klv))
        return list(messages.faults(self.sent, session, start, 9))

    def test_as_sent(self):
        self.order.reverse()
        self.lines[10]["data"] = {"latitude": None}
        self.assertEqual(self.faults(), [])

    def test_lost(self):
        self.order = self.order[1:-1]
        self.assertEqual(self.faults(), ["messages are lost [2: post 0, KLV]"])
        self.assertEqual(self.faults(start=1), ["messages are lost [1: KLV]"])

    def test_repeated(self):
        self.order.append(3)
        self.assertEqual(self.faults(start=5), ["messages are repeated [1: post 3]"])

    def test_altered(self):
        for index, change in [
            (1, {"language": "pt"}),
            (2, {"data": []}),
            (5, {"base64": "AA=="}),
            (3, {"duration": 1}),
        ]:
            self.setUp()
            self.lines[index] |= change
            self.assertRegex("; ".join(self.faults(start=6)), r"^messages are altered \[1: [^;]*$")

    def test_misdated(self):
        self.lines[3]["date"] = date_text(EPOCH + 3.00001)
        self.lines[10]["date"] = date_text(EPOCH + 8.9)
        self.assertEqual(self.faults(), ["messages have wrong dates [2: post 3: +0.000010 s, KLV: -0.100000 s]"])

    def test_box_at_another_time(self):
        self.times[3] += 0.002
        self.assertEqual(self.faults(), ["messages are not at their frame [1: post 3: +0.0020 s]"])

    def test_shared_id(self):
        self.ids[3] = self.ids[2]
        self.assertEqual(self.faults(), ["messages share the id of a box [1: post 3]"])

    def test_altered_klv_box(self):
        self.klv = b"other"
        self.assertEqual(self.faults(), ["messages lack their box of MISB ST 1910 [1: KLV]"])

    def test_refused(self):
        self.sent[3].status = 404
        self.assertEqual(self.faults(), ["messages arrive after a refusal [1: post 3: 404]"])
        self.order.remove(3)
        self.assertEqual(self.faults(), [])

    def test_unconfirmed_arrives_at_most_once(self):
        self.sent[3].status = 504
        self.sent[4].status = 504
        self.order.remove(3)
        self.assertEqual(self.faults(), [])
        self.order.append(4)
        self.assertEqual(self.faults(), ["messages are repeated [1: post 4]"])
