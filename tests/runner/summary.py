"""Evaluates a run of tests/run from its stages and nextest's JUnit reports.

    summary.py retry RUN                    prints a filterset of the tests that failed only by timing
    summary.py report RUN TARGET SECONDS    keeps logs, prints times and failures, and exits with 1 if anything failed

The folder RUN holds `stages` (name, wall, user and system seconds, exit code), `cpu` (program, test, seconds),
`first*.xml` and, after a second try, `second.xml`.
"""

import re
import sys
from collections import Counter
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

# Only the tests in this binary are retried.
SYSTEM = "weft-tests::system"

# More failures than this are not flakiness, and retrying them one by one would take longer than the run itself.
RETRIES_MAX = 20

# How much of a panic's first line the report repeats.
CAUSE_LENGTH_MAX = 300

# The length of the lists of slow tests, and their heading.
TESTS_SHOWN = 10
COLUMNS = "    wall      CPU"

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


def results(run, attempt):
    """Yields the binary and name of each test of the first or second attempt, with its result."""
    for file in run.glob(f"{attempt}*.xml"):
        for case in ElementTree.parse(file).iter("testcase"):
            if case.find("skipped") is None:
                passed = case.find("failure") is None and case.find("error") is None
                output = case.findtext("system-out", "") + case.findtext("system-err", "")
                yield (case.get("classname"), case.get("name")), Result(float(case.get("time")), passed, output)


def read(run, attempt):
    """Maps each test to its result. A test that ran several times, under stress, gets a failed one if it has any."""
    return dict(sorted(results(run, attempt), key=lambda item: not item[1].passed))


def rows(file):
    return [line.split("\t") for line in file.read_text().splitlines()] if file.exists() else []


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


def timed(wall, cpu, what):
    return f"{clock(wall)} {clock(cpu)}  {what}"


def clock(seconds):
    minutes, tenths = divmod(round(float(seconds) * 10), 600)
    return f"{minutes:3}:{tenths / 10:04.1f}"


def print_times(run, target, total, first):
    cpu = {(binary, name): float(seconds) for binary, name, seconds in reversed(rows(run / "cpu"))}
    line = {test: timed(result.seconds, cpu.get(test, 0), " ".join(test)) for test, result in first.items()}
    slowest = [line[test] for test in sorted(first, key=lambda test: -first[test].seconds)]
    Path(target).mkdir(exist_ok=True)
    Path(target, "test-times.txt").write_text("\n".join([COLUMNS, *slowest]) + "\n")
    if first:
        print(f"\n== the slowest tests (all: {target}/test-times.txt)", COLUMNS, *slowest[:TESTS_SHOWN], sep="\n")
    if len(first) > TESTS_SHOWN:
        costliest = sorted(first, key=lambda test: -cpu.get(test, 0))[:TESTS_SHOWN]
        print("\n== the tests with the most CPU time", COLUMNS, *map(line.get, costliest), sep="\n")
    stages = [(wall, float(user) + float(system), name) for name, wall, user, system, _ in rows(run / "stages")]
    stages.append((total, sum(stage[1] for stage in stages), "in all\n"))
    print("\n== where the time went", COLUMNS, *(timed(*stage) for stage in stages), sep="\n")


def keep_logs(folder, first, second):
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "first-try.txt").write_text(first.output)
    (folder / "second-try.txt").unlink(missing_ok=True)
    if second and not second.passed:
        (folder / "second-try.txt").write_text(second.output)


def report(run, target, total):
    first, second = read(run, "first"), read(run, "second")
    failures = Counter(test for test, result in results(run, "first") if not result.passed)
    runs = Counter(test for test, _ in results(run, "first"))
    print_times(run, target, total, first)

    flaky, failed = [], [name for name, *_, code in rows(run / "stages") if code != "0"]
    for test, result in first.items():
        if not result.passed:
            folder, again = Path(target, "failed", test[1]), second.get(test)
            keep_logs(folder, result, again)
            is_flaky = may_retry(test, result) and again and again.passed
            # A CI service may keep only the end of the output, and none of the files.
            why = [cause[:CAUSE_LENGTH_MAX] for attempt in (result, again) if attempt for cause in causes(attempt)[:2]]
            why += [f"in {failures[test]} of {runs[test]} runs"] if runs[test] > 1 else []
            (flaky if is_flaky else failed).append("\n        ".join([" ".join(test), *why, f"logs: {folder}"]))
    for label, found in ("FLAKY ", flaky), ("FAILED", failed):
        for what in found:
            print(f"{label}  {what}")
    print(f"== {'FAILED' if failed else 'passed'}: {len(first)} tests, {len(flaky)} flaky, {len(failed)} failures")
    return 1 if failed else 0


if __name__ == "__main__":
    command, folder, *more = sys.argv[1:]
    sys.exit({"retry": retry, "report": report}[command](Path(folder), *more))
