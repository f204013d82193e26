"""The files of a release, and their verification exactly as docs/start/install.md describes it."""

import json
import os
import re
import shutil
import tomllib
from pathlib import Path

import pytest
from cyclonedx.schema import SchemaVersion  # type: ignore[import-not-found]
from cyclonedx.validation.json import JsonStrictValidator  # type: ignore[import-not-found]

from kit import ROOT
from kit.commands import attempt, run
from support import DIST, documented, released, unpack

SHELLS = {"sh": ["sh", "-c"], "powershell": ["pwsh", "-NoProfile", "-Command"]}


@pytest.mark.parametrize(("language", "archive"), [("sh", "*-linux-arm64.tar.xz"), ("powershell", "*.zip")])
def test_verification_detects_changes(language: str, archive: str, tmp_path: Path) -> None:
    (keys := tmp_path / "keys").mkdir(0o700)
    (download := tmp_path / "download").mkdir()
    for file in released(archive), *DIST.glob("SHA256SUMS*"), DIST / "signing-key.asc":
        shutil.copy(file, download)

    def is_verified() -> bool:
        variables = os.environ | {"GNUPGHOME": str(keys), "DOTNET_SYSTEM_GLOBALIZATION_INVARIANT": "1"}
        done = attempt(*SHELLS[language], documented("Verify", language), cwd=download, env=variables)
        print(done.stdout, done.stderr)
        assert (done.returncode == 0) == ("Verified" in done.stdout)
        return done.returncode == 0

    assert is_verified()
    [file] = download.glob(archive)
    content = bytearray(file.read_bytes())
    content[len(content) // 2] ^= 1
    file.write_bytes(content)
    assert not is_verified()
    # The checksums now match the changed archive, but not their signature.
    (download / "SHA256SUMS").write_text(run("sha256sum", file.name, cwd=download))
    assert not is_verified()
    shutil.copy(DIST / "SHA256SUMS", download)
    file.unlink()
    assert not is_verified()


def test_checksums_cover_every_file() -> None:
    listed = {line.split()[1] for line in (DIST / "SHA256SUMS").read_text().splitlines()}
    assert {file.name for file in DIST.iterdir()} - listed == {"SHA256SUMS", "SHA256SUMS.asc", "signing-key.asc"}
    run("sha256sum", "--check", "SHA256SUMS", cwd=DIST)
    assert "PRIVATE" not in (DIST / "signing-key.asc").read_text()


@pytest.mark.parametrize(
    "system", ["linux-x86_64", "linux-x86_64-musl", "linux-arm64", "linux-armv7", "windows-x86_64"]
)
def test_archive_and_sbom(system: str, tmp_path: Path) -> None:
    folder = unpack(system, tmp_path)
    for name in "LICENSE-MIT", "INSTALL.md", "completions/weft.ps1", "completions/_weft", "man/weft-service-install.1":
        assert (folder / name).stat().st_size > 0
    assert (folder / "weft.sample.yml").read_text() == (ROOT / "deploy/weft.yml").read_text()

    text = released(f"*-{system}.cdx.json").read_text()
    assert JsonStrictValidator(SchemaVersion.V1_5).validate_str(text) is None
    crates = {f"{it['name']} {it['version']}" for it in json.loads(text)["components"] if "purl" in it}
    assert any(crate.startswith("windows-service ") for crate in crates) == ("windows" in system)
    notices = (folder / "THIRD-PARTY-LICENSES.txt").read_text()
    assert [crate for crate in crates if f"\n{crate} (" not in notices] == []
    assert ("The musl C library" in notices) == ("musl" in system)
    # Panic messages name the folder of each crate that they come from.
    [program] = [file for file in folder.iterdir() if file.stem == "weft"]
    pattern = rb"registry/src/[^/]+/([a-z0-9_-]+?)-(\d+\.\d+\.\d[a-z0-9.+-]*)/"
    linked = {b" ".join(found).decode() for found in re.findall(pattern, program.read_bytes())}
    assert len(linked) > 100 and linked - crates - standard_library_crates() == set()


def standard_library_crates() -> set[str]:
    """A standard library that was built from source names the folders of its own dependencies."""
    lock = Path(os.environ["RUST_SYSROOT"], "lib/rustlib/src/rust/library/Cargo.lock")
    packages = tomllib.loads(lock.read_text())["package"] if lock.exists() else []
    return {f"{it['name']} {it['version']}" for it in packages}


def test_windows_needs_only_system_libraries(tmp_path: Path) -> None:
    headers = run("x86_64-w64-mingw32-objdump", "-p", unpack("windows-x86_64", tmp_path) / "weft.exe")
    libraries = re.findall(r"DLL Name: (\S+)", headers.lower().replace("dll name", "DLL Name"))
    assert "ws2_32.dll" in libraries and not [name for name in libraries if name.startswith("lib")]


@pytest.mark.parametrize("system", ["linux-arm64", "linux-armv7"])
def test_arm_needs_only_old_glibc(system: str, tmp_path: Path) -> None:
    versions = re.findall(r"GLIBC_2\.(\d+)", run("readelf", "--version-info", unpack(system, tmp_path) / "weft"))
    assert max(map(int, versions)) == 17


def test_workflow_passes_actionlint() -> None:
    run("actionlint", *ROOT.glob(".github/workflows/*.yml"), cwd=ROOT)
