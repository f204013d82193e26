"""Evaluates a run of tests/run from its stages and nextest's JUnit reports.

    summary.py retry RUN                    prints a filterset of the tests that failed only by timing
    summary.py report RUN TARGET SECONDS    keeps logs, prints times and failures, and exits with 1 if anything failed

The folder RUN holds `stages` (name, seconds, exit code), `first*.xml` and, after a second try, `second.xml`.
"""

import re
import sys
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

# Only the tests in this binary are retried.
SYSTEM = "weft-tests::system"

# More failures than this are not flakiness, and retrying them one by one would take longer than the run itself.
RETRIES_MAX = 20

# How much of a panic's first line the report repeats.
CAUSE_LENGTH_MAX = 300

# The markers defined in tests/src/failure.rs.
TIMING = "[timing]"
FATAL = "[fatal]"

# The first line of each panic's message.
PANIC = re.compile(r"^.*thread '.*panicked at .*\n(.*)", re.MULTILINE)

# Joining a thread that has panicked causes a second panic, which adds no information.
ECHO = re.compile(r": Any \{ \.\. \}$|^a scoped thread panicked$")


class Result(NamedTuple):
    seconds: float
    passed: bool
    output: str


def read(run, attempt):
    """Returns the results of the first or second attempt, keyed by binary and test name."""
    cases = (case for file in run.glob(f"{attempt}*.xml") for case in ElementTree.parse(file).iter("testcase"))
    return {
        (case.get("classname"), case.get("name")): Result(
            float(case.get("time")),
            case.find("failure") is None and case.find("error") is None,
            case.findtext("system-out", "") + case.findtext("system-err", ""),
        )
        for case in cases
        if case.find("skipped") is None
    }


def causes(result):
    """The first line of each panic that is not an echo of another."""
    return [message for message in PANIC.findall(result.output) if not ECHO.search(message)]


def may_retry(test, result):
    """Whether this is a whole-system test that failed only because of timing."""
    if test[0] != SYSTEM or result.passed or FATAL in result.output:
        return False
    found = causes(result)
    return bool(found) and all(cause.startswith(TIMING) for cause in found)


def retry(run):
    names = [test[1] for test, result in read(run, "first").items() if may_retry(test, result)]
    if len(names) > RETRIES_MAX:
        print(f"{len(names)} whole-system tests failed: too many for a second try", file=sys.stderr)
    elif names:
        print(f"binary_id({SYSTEM}) & ({' | '.join(f'test(={name})' for name in names)})")


def timed(seconds, what):
    minutes, seconds = divmod(round(float(seconds)), 60)
    return f"{minutes:4}:{seconds:02}  {what}"


def keep_logs(folder, first, second):
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "first-try.txt").write_text(first.output)
    (folder / "second-try.txt").unlink(missing_ok=True)
    if second and not second.passed:
        (folder / "second-try.txt").write_text(second.output)


def report(run, target, total):
    first, second = read(run, "first"), read(run, "second")
    stages = [line.split("\t") for line in (run / "stages").read_text().splitlines()]

    by_time = sorted(first, key=lambda test: -first[test].seconds)
    times = [timed(first[test].seconds, test[1]) for test in by_time]
    Path(target, "test-times.txt").write_text("\n".join(times) + "\n")
    print(f"\n== the slowest tests (all: {target}/test-times.txt)", *times[:10], sep="\n")
    print("\n== where the time went", *(timed(seconds, name) for name, seconds, _ in stages), timed(total, "in all\n"), sep="\n")

    flaky, failed = [], [name.strip() for name, _, code in stages if code != "0"]
    for test, result in first.items():
        if not result.passed:
            folder, again = Path(target, "failed", test[1]), second.get(test)
            keep_logs(folder, result, again)
            is_flaky = may_retry(test, result) and again and again.passed
            # A CI service may keep only the end of the output, and none of the files.
            why = [cause[:CAUSE_LENGTH_MAX] for attempt in (result, again) if attempt for cause in causes(attempt)[:2]]
            (flaky if is_flaky else failed).append("\n        ".join([" ".join(test), *why, f"logs: {folder}"]))
    for label, found in ("FLAKY ", flaky), ("FAILED", failed):
        for what in found:
            print(f"{label}  {what}")
    print(f"== {'FAILED' if failed else 'passed'}: {len(first)} tests, {len(flaky)} flaky, {len(failed)} failures")
    return 1 if failed else 0


if __name__ == "__main__":
    command, folder, *more = sys.argv[1:]
    sys.exit({"retry": retry, "report": report}[command](Path(folder), *more))
