"""Tests of targets.py. `tests/run` runs them last, and names the folder of its reports in RUN."""

import os
import unittest
from pathlib import Path

import summary
import targets

TARGETS = list(targets.targets())


def holders(name):
    return {target.name for target in TARGETS if target.may_hold(name)}


class Finding(unittest.TestCase):
    def test_one_test_needs_one_program(self):
        self.assertEqual(holders("http_tunnel_publishes_during_slow_claim"), {"weft-rtsp"})
        self.assertEqual(holders("owner_loss::takeover_raises"), {"system"})
        self.assertEqual(holders("no_such_test_anywhere"), set())

    def test_generated_tests_are_found_where_they_run(self):
        self.assertLessEqual({"weft-rtsp", "weft-rtmp"}, holders("hung_authenticator_times_out"))

    def test_every_test_that_ran_is_found(self):
        by_binary = {target.binary: target for target in TARGETS}
        ran = summary.read(Path(os.environ["RUN"]), "first")
        self.assertTrue(ran)
        self.assertEqual([test for test in ran if not by_binary[test[0]].may_hold(test[1])], [])
