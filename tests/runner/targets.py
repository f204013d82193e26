"""Finds the test programs that may hold a test, from the sources and without compiling.

    targets.py find NAME...    prints `unit PACKAGE` or `test TARGET` for each, and exits with 1 if there is none

It may name a program too many, but never one too few; test_targets.py checks that against the tests that have run.
"""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[2]

TEST = re.compile(r"#\[[\w:]*test\b[^\n]*\]\s*(?:#\[.*\]\s*|//.*\s*)*(?:async )?fn (\w+)")
MODULE = re.compile(r"\bmod (\w+) \{")
MACRO = re.compile(r"^( *)macro_rules! (\w+) \{(.*?)^\1\}", re.MULTILINE | re.DOTALL)


class Target(NamedTuple):
    kind: str
    name: str
    # nextest's name for the program.
    binary: str
    # For each file with tests, its modules as `::module::` and its tests as `::test`.
    files: list[str]

    def may_hold(self, name):
        """Whether a test's full name may contain `name`."""
        parts = name.split("::")
        pieces = [
            ("::" if at > 0 else "") + part + ("::" if at < len(parts) - 1 else "") for at, part in enumerate(parts)
        ]
        return any(all(piece in words for piece in pieces) for words in self.files)


def sources(entry):
    """Maps the files of the target with this entry point to their text."""
    files = entry.parent.rglob("*.rs") if entry.name in ("lib.rs", "main.rs") else [entry]
    return {file.relative_to(entry.parent).with_suffix(""): file.read_text() for file in files}


def words_of(path, text, macros):
    """The modules and tests of a file. A macro that generates tests may use any of its words, or of its caller's."""
    tests = TEST.findall(text)
    # With `#[path]`, the file `x_test.rs` is the module `x::tests`.
    modules = [*path.parts, re.sub(r"_tests?$", "", path.name), "tests", *MODULE.findall(text)]
    for name, body in macros.items():
        if f"{name}!" in text:
            generated = re.findall(r"\w+", text + body)
            tests += generated
            modules += generated
    return " ".join([f"::{module}::" for module in modules] + [f"::{test}" for test in tests]) if tests else None


def has_tests(target):
    """The whole-system tests have `test = false`, which keeps them out of a plain `cargo test`."""
    return target["test"] or target["kind"] == ["test"]


def targets():
    command = ["cargo", "metadata", "--no-deps", "--offline", "--format-version=1"]
    packages = json.loads(subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE).stdout)["packages"]
    tested = [(package["name"], target) for package in packages for target in package["targets"] if has_tests(target)]
    texts = [sources(Path(target["src_path"])) for _, target in tested]
    defined = (
        found for files in texts for text in files.values() if "macro_rules!" in text for found in MACRO.findall(text)
    )
    macros = {name: body for _, name, body in defined if "test]" in body}
    for (package, target), files in zip(tested, texts, strict=True):
        words = [found for path, text in files.items() if (found := words_of(path, text, macros))]
        name = target["name"]
        match target["kind"][0]:
            case "test":
                yield Target("test", name, f"{package}::{name}", words)
            case "example":
                yield Target("unit", package, f"{package}::example/{name}", words)
            case _:
                yield Target("unit", package, package, words)


def find(names):
    # Options are for nextest.
    names = [name for name in names if not name.startswith("-")]
    found = {(target.kind, target.name) for target in targets() if any(map(target.may_hold, names))}
    if not found:
        sys.exit(f"no test has a name that contains {' or '.join(names)}")
    print(*(f"{kind} {name}" for kind, name in sorted(found)), sep="\n")


if __name__ == "__main__":
    {"find": find}[sys.argv[1]](sys.argv[2:])
