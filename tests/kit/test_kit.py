"""The parts of the kit that decide whether a test fails."""

import unittest

from kit.manual import Block, blocks, matches
from kit.processes import Processes


class Kit(unittest.TestCase):
    def test_panic_in_a_log_fails(self) -> None:
        with self.assertRaisesRegex(AssertionError, "panicked at"), Processes(quiet=True) as processes:
            processes.start("echo", "thread 'worker' panicked at src/lib.rs:1:1").wait()

    def test_comparison_ignores_figures_but_not_words(self) -> None:
        self.assertTrue(matches("door  recording 900 KB\n…", "door recording 1.2 MB\nmore"))
        self.assertFalse(matches("door recording", "door stopped"))
        self.assertFalse(matches("H264", "H265"))
        self.assertFalse(matches("3 nodes", "2 nodes", exact_figures=True))

    def test_blocks_know_the_text_above(self) -> None:
        found = blocks("Run:\n```sh\nweft\n```\n\n```text\nready\n```\nDone.\n")
        self.assertEqual(found, [Block("sh", "weft\n", "Run:\n"), Block("text", "ready\n", "\n\n")])
