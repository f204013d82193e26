"""The judge of keyframes and replays passes exact sessions, and fails damaged ones."""

import unittest

import frames
from capture import Picture, Session, Tone
from plans import Cell

KEYFRAMES = list(range(2, 25, 2))
# A replay from 3 s to 24 s begins with the keyframe at 2 s.
REPLAYED = [number / 10 for number in range(20, 240)]


def faults(output, times, path="plain", **attributes):
    session = Session(joined=3, file=None)
    session.replayed = (3, 24)
    for time in times:
        session.add_picture(time, time, 96)
    session.tones = [Tone(time, time) for time in times]
    vars(session).update(attributes)
    return frames.faults(Cell("steady", path, output, "owner", "first"), [session])


class Keyframes(unittest.TestCase):
    def test_exact(self):
        self.assertEqual(faults("mp4-key", KEYFRAMES), [])

    def test_missing(self):
        self.assertEqual(faults("mp4-key", [2, *KEYFRAMES[2:]]), ["frames are missing [1: 4.0]"])
        self.assertEqual(faults("mp4-key", KEYFRAMES[:-1]), ["the video does not continue"])
        self.assertEqual(faults("mp4-key", KEYFRAMES[5:]), ["no picture before the disturbance"])

    def test_other_frame(self):
        self.assertEqual(faults("mp4-key", sorted([*KEYFRAMES, 4.1])), ["frames were not asked for [1: 4.1]"])

    def test_first_keyframe_of_a_transcoder(self):
        self.assertEqual(faults("mp4-key", sorted([*KEYFRAMES, 3]), "transcoded"), [])
        self.assertEqual(
            faults("mp4-key", sorted([*KEYFRAMES, 3, 3.1]), "transcoded"), ["frames were not asked for [1: 3.1]"]
        )

    def test_timestamps(self):
        pictures = [Picture(min(time, 20), time, 96, False) for time in KEYFRAMES]
        self.assertEqual(faults("mp4-key", [], pictures=pictures), ["video timestamps do not follow the source"])

    def test_audio(self):
        self.assertEqual(faults("mp4-key", KEYFRAMES, audio_timestamps=[3]), ["keyframes come with audio"])


class Replays(unittest.TestCase):
    def test_exact(self):
        self.assertEqual(faults("rtsp-replay", REPLAYED), [])
        self.assertEqual(faults("rtsp-replay-key", KEYFRAMES), [])

    def test_damaged(self):
        for times, fault in [
            (REPLAYED[1:], "frames are missing [1: 2.0]"),
            (REPLAYED[:-5], "frames are missing [1: 23.5]"),
            (sorted([*REPLAYED, 7.3]), "frames are repeated [1: 7.3]"),
            ([1.9, *REPLAYED], "frames were not asked for [1: 1.9]"),
            ([*REPLAYED, 24.6], "frames were not asked for [1: 24.6]"),
            ([*REPLAYED[:-2], 23.9, 23.8], "frames are out of order"),
        ]:
            self.assertEqual(faults("rtsp-replay", times), [fault])

    def test_no_end(self):
        self.assertEqual(faults("rtsp-replay", REPLAYED, replayed=None), ["the replay does not end"])

    def test_no_audio(self):
        self.assertEqual(faults("rtsp-replay", REPLAYED, tones=[]), ["audio is lost [21.0 s]"])
