"""Tests of summary.py. `tests/run` runs them."""

import contextlib
import io
import re
import tempfile
import unittest
from pathlib import Path
from xml.etree import ElementTree

import summary


def panic(message, thread="cluster::x"):
    head = f"thread '{thread}' (4711) panicked at tests/src/wait.rs:16:9:"
    return f"\n{head}\n{message}\nnote: run with `RUST_BACKTRACE=1`\n"


SLOW = panic("[timing] waited 21s instead of 20s for a leader")
PASSED = None


def judge(first, second=(), program=summary.SYSTEM):
    """The retried tests and the exit code, given each test's output in the first and the second try."""
    return summarize(first, second, program)[:2]


def summarize(first, second, program, repeat=()):
    """Like `judge`, followed by the printed text."""
    with tempfile.TemporaryDirectory() as folder:
        run = Path(folder)
        (run / "stages").write_text("tests\t61\t2\t1.5\t0\n")
        (run / "cpu").write_text(f"{program}\tt0\t0.25\n")
        for attempt, outputs in ("first", first), ("first-2", repeat), ("second", second):
            suite = ElementTree.Element("testsuite")
            for number, output in enumerate(outputs):
                case = ElementTree.SubElement(suite, "testcase", classname=program, name=f"t{number}", time="1")
                if output is not PASSED:
                    ElementTree.SubElement(case, "failure")
                    ElementTree.SubElement(case, "system-err").text = output
            ElementTree.ElementTree(suite).write(run / f"{attempt}.xml")
        with contextlib.redirect_stdout(io.StringIO()) as printed, contextlib.redirect_stderr(io.StringIO()):
            summary.retry(run)
            retried = re.findall(r"test\(=(\w+)\)", printed.getvalue())
            return retried, summary.report(run, folder, 1), printed.getvalue()


class Judging(unittest.TestCase):
    def test_green_run_passes(self):
        self.assertEqual(judge([PASSED]), ([], 0))

    def test_timing_failure_gets_one_retry(self):
        self.assertEqual(judge([SLOW, PASSED], [PASSED]), (["t0"], 0))
        self.assertEqual(judge([SLOW], [SLOW]), (["t0"], 1))
        self.assertEqual(judge([SLOW]), (["t0"], 1))

    def test_timing_failure_in_a_joined_thread_is_retried(self):
        for echo in "a reader: Any { .. }", "a scoped thread panicked":
            self.assertEqual(judge([SLOW + panic(echo)], [PASSED]), (["t0"], 0))

    def test_other_failures_are_final(self):
        for output in [
            panic("a and b own cam under epoch 7"),
            panic("after 50s still waiting for the stored path"),
            panic("the node said:\n[timing] x"),
            panic("a reader: Any { .. }"),
            SLOW + panic("a frame was repeated", thread="reader"),
            SLOW + "\n[fatal] node a: thread 'worker' panicked at x.rs:1:1:\n",
            "\n[fatal] a went from epoch 7 of cam back to 6\n" + SLOW,
            "killed by a signal",
        ]:
            with self.subTest(output):
                self.assertEqual(judge([output], [PASSED]), ([], 1))

    def test_node_panic_in_the_retry_fails_the_run(self):
        self.assertEqual(judge([SLOW], ["\n[fatal] node a: thread 'worker' panicked at x.rs:1:1:\n"]), (["t0"], 1))

    def test_unit_tests_are_not_retried(self):
        self.assertEqual(judge([SLOW], program="weft-cluster"), ([], 1))

    def test_mass_failures_are_not_retried(self):
        self.assertEqual(judge([SLOW] * (summary.RETRIES_MAX + 1)), ([], 1))

    def test_report_names_the_cause_of_each_try(self):
        printed = summarize([SLOW], [panic("no route\nthe logs")], summary.SYSTEM)[2]
        self.assertRegex(printed, r"FAILED .* t0\n +\[timing\] waited 21s .*\n +no route\n +logs: ")

    def test_report_has_wall_and_cpu_times(self):
        printed = summarize([PASSED], [], summary.SYSTEM)[2]
        self.assertRegex(printed, r"0:01.0 +0:00.2 +weft-tests::system t0")
        self.assertRegex(printed, r"1:01.0 +0:03.5 +tests")

    def test_one_failed_run_fails_a_stress_test(self):
        for first, repeat in ([SLOW], [PASSED]), ([PASSED], [SLOW]):
            _, code, printed = summarize(first, [], summary.SYSTEM, repeat)
            self.assertEqual(code, 1)
            self.assertIn("in 1 of 2 runs", printed)

    def test_marks_match_the_harness(self):
        harness = Path(__file__).parents[1].joinpath("src/failure.rs").read_text()
        self.assertIn(f'TIMING: &str = "{summary.TIMING}"', harness)
        self.assertIn(f'FATAL: &str = "{summary.FATAL}"', harness)


if __name__ == "__main__":
    unittest.main()
