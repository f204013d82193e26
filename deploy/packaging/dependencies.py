"""Lists what is linked into `weft` for one target, as a file of licences and as a CycloneDX SBOM.

Usage: dependencies.py TARGET LICENCE-FILE SBOM-FILE
"""

import json
import os
import re
import subprocess
import sys
import uuid
from collections import defaultdict
from datetime import UTC, datetime
from importlib.metadata import distribution
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
LICENCE_FILE = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)
SOURCE_SUFFIXES = {".rs", ".c", ".h", ".go", ".py", ".sh", ".toml", ".json", ".yml"}
RULE = "=" * 79
IJG_CREDIT = "This software is based in part on the work of the Independent JPEG Group."

Crate = dict[str, Any]


def output(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout


def label(crate: Crate) -> str:
    return f"{crate['name']} {crate['version']}"


def linked_crates(target: str) -> dict[str, set[str]]:
    """Maps each crate to its direct dependencies. Unlike `cargo metadata`, this resolves features as the build does."""
    flags = ["--locked", "--package=weft-node", f"--target={target}", "--edges=normal,no-proc-macro", "--prefix=depth"]
    graph: dict[str, set[str]] = {}
    parents: list[str] = []
    for depth, name, version in re.findall(r"^(\d+)(\S+) v(\S+)", output("cargo", "tree", *flags), re.MULTILINE):
        parents[int(depth) :] = [f"{name} {version}"]
        graph.setdefault(parents[-1], set())
        if len(parents) > 1:
            graph[parents[-2]].add(parents[-1])
    return graph


def expression(crate: Crate) -> str:
    """Old crates write `MIT/Apache-2.0`."""
    return re.sub(r"\s*/\s*", " OR ", crate["license"])


def licence_texts(crate: Crate) -> list[str]:
    """Includes the licences of bundled C code. A crate that ships no file gets the standard text of its licence."""
    files = sorted(Path(crate["manifest_path"]).parent.rglob("*"))
    found = [it for it in files if it.is_file() and LICENCE_FILE.match(it.name) and it.suffix not in SOURCE_SUFFIXES]
    if found:
        return [file.read_text(errors="replace") for file in found]
    choices = expression(crate).split(" OR ")
    if "Apache-2.0" in choices:
        return [(ROOT / "LICENSE-APACHE").read_text()]
    authors = ", ".join(crate["authors"]) or f"the authors of {crate['name']}"
    if "BSD-2-Clause" in choices:
        return [f"Copyright (c) {authors}\n\n{Path(__file__).with_name('BSD-2-Clause.txt').read_text()}"]
    if "MIT" in choices:
        terms = (ROOT / "LICENSE-MIT").read_text().partition("Permission is hereby")
        return [f"Copyright (c) {authors}\n\n{terms[1]}{terms[2]}"]
    sys.exit(f"{label(crate)} has no licence file, and its licence ({crate['license']}) has no standard text here")


def runtime_texts(target: str) -> dict[str, str]:
    """The toolchain links its own libraries into the program."""
    texts = {"The Rust standard library": (ROOT / "LICENSE-APACHE").read_text()}
    if "windows" in target:
        return texts | {"The MinGW-w64 runtime": Path("/usr/share/doc/mingw-w64-common/copyright").read_text()}
    zig = Path(str(distribution("ziglang").locate_file("ziglang")))
    if "musl" in target:
        texts["The musl C library"] = (zig / "lib/libc/musl/COPYRIGHT").read_text()
    unwind = (zig / "lib/libunwind/LICENSE.TXT").read_text()
    return texts | {"Zig's compiler runtime": (zig / "LICENSE").read_text(), "LLVM's libunwind": unwind}


def licences(crates: list[Crate], target: str) -> str:
    users: dict[str, set[str]] = defaultdict(set)
    for crate in crates:
        for text in licence_texts(crate):
            users[text.strip()].add(f"{label(crate)} ({expression(crate)})")
    for name, text in runtime_texts(target).items():
        users[text.strip()].add(name)
    sections = ["\n".join([RULE, *sorted(names), RULE, "", text, ""]) for text, names in users.items()]
    head = "Weft contains the following software, under the licences shown. Each crate's source is on crates.io."
    return "\n".join([head, f"{IJG_CREDIT}\n", *sections])


def component(crate: Crate, checksums: dict[str, str]) -> dict[str, Any]:
    entry = {"type": "library", "bom-ref": label(crate), "name": crate["name"], "version": crate["version"]}
    entry["licenses"] = [{"expression": expression(crate)}]
    # Only crates from the registry have a package URL and a checksum.
    if crate["source"]:
        entry["purl"] = f"pkg:cargo/{crate['name']}@{crate['version'].replace('+', '%2B')}"
        entry["hashes"] = [{"alg": "SHA-256", "content": checksums[label(crate)]}]
    return entry


def sbom(crates: list[Crate], graph: dict[str, set[str]], target: str) -> dict[str, Any]:
    entry = r'name = "(.+)"\nversion = "(.+)"\nsource = .+\nchecksum = "(.+)"'
    checksums = {f"{it[0]} {it[1]}": it[2] for it in re.findall(entry, (ROOT / "Cargo.lock").read_text())}
    program, *libraries = [component(crate, checksums) for crate in crates]
    time = datetime.fromtimestamp(int(os.environ["SOURCE_DATE_EPOCH"]), UTC).isoformat()
    properties = {"target": target, "rustc": output("rustc", "--version").strip()}
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "serialNumber": uuid.uuid5(uuid.NAMESPACE_OID, f"{program['bom-ref']} {target} {time}").urn,
        "version": 1,
        "metadata": {
            "timestamp": time,
            "component": program | {"type": "application", "name": "weft"},
            "properties": [{"name": f"weft:{name}", "value": value} for name, value in properties.items()],
        },
        "components": libraries,
        "dependencies": [{"ref": name, "dependsOn": sorted(used)} for name, used in graph.items()],
    }


def main(target: str, licence_file: str, sbom_file: str) -> None:
    metadata = json.loads(output("cargo", "metadata", "--locked", "--format-version=1", f"--filter-platform={target}"))
    known, graph = {label(crate): crate for crate in metadata["packages"]}, linked_crates(target)
    crates = [known[name] for name in graph]
    Path(licence_file).write_text(licences([crate for crate in crates if crate["source"]], target))
    Path(sbom_file).write_text(json.dumps(sbom(crates, graph, target), indent=1) + "\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
