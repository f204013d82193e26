"""The readers of `data=1` take what the formats specify, and nothing else."""

import unittest

import timed_data

TEXT = b'{"name":"a","data":"' + b"x" * 178 + b'"}'
# The frame's body has 206 bytes, and the frame 216.
ID3_TAG = b"ID3\x04\x00\x00\x00\x00\x01\x58TXXX\x00\x00\x01\x4e\x00\x00\x03weft\x00" + TEXT


class Parsers(unittest.TestCase):
    def test_id3(self):
        self.assertEqual(timed_data.from_id3(ID3_TAG), TEXT)
        plain_size = ID3_TAG.replace(b"\x01\x4e", b"\x00\xce")
        for tag in (ID3_TAG * 2, ID3_TAG[:-1], plain_size, ID3_TAG.replace(b"weft", b"warp")):
            with self.assertRaises(AssertionError):
                timed_data.from_id3(tag)

    def test_script_tag(self):
        self.assertIsNone(timed_data.from_script_tag(b"\x02\x00\x0aonMetaData\x05"))
        for start in (b"\x02\x00\xc8", b"\x0c\x00\x00\x00\xc8"):
            body = b"\x02\x00\x06onData" + start + TEXT
            self.assertEqual(timed_data.from_script_tag(body), TEXT)
            with self.assertRaises(AssertionError):
                timed_data.from_script_tag(body + b"\x05")
