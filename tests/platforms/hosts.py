"""The systems that a released program runs on."""

import re
import shutil
from dataclasses import dataclass
from pathlib import Path

from kit import ROOT
from kit.commands import Word, attempt, run
from kit.waiting import wait
from support import TOOLS, WORK, unpack


@dataclass
class Host:
    """Runs programs after `prefix`, which ends with an `env` or a `chroot` so that it can take a working directory."""

    prefix: list[Word]
    program: Path
    # The address that nodes listen on; empty for all of IPv4 and IPv6.
    listen_host: str = ""

    def command(self, *arguments: Word, program: Word | None = None) -> list[Word]:
        return [*self.prefix, program or self.program, *arguments]

    def name(self, path: Path) -> str:
        """A file's name as the program sees it."""
        return str(path)

    def hook(self, folder: Path) -> str:
        """A command that creates a folder. A bare system has no other program for that."""
        return f"'{self.name(self.program)}' man {self.name(folder)}"


class Emulated(Host):
    def hook(self, folder: Path) -> str:
        # qemu-user cannot start another ARM program.
        return f"mkdir {folder}"


class Wine(Host):
    prefix_folder = WORK / "wine"
    drive_c = prefix_folder / "drive_c"

    def name(self, path: Path) -> str:
        return "Z:" + str(path).replace("/", "\\")

    def windows(self, program: Word, *arguments: Word) -> list[Word]:
        return self.command(*arguments, program=program)

    def wineserver(self, option: str) -> None:
        run(*self.prefix[:-1], "/usr/lib/wine/wineserver64", option, cwd=WORK)

    def start_after_shutdown(self) -> None:
        self.wineserver("--wait")
        # Services inherit the output of the process that starts Wine, and end with Wine's last other process.
        keep_alive = self.windows("cmd", "/c", "ping -n 100000 127.0.0.1 >nul")
        run("sh", "-c", 'exec "$@" >>"$0" 2>&1 </dev/null &', WORK / "events.log", *keep_alive, cwd=WORK)
        wait("Wine to start", lambda: attempt("pgrep", "--full", "^ping -n 100000").returncode == 0)

    def release_leaked_ports(self) -> None:
        """Restarts Wine if it holds a port. Wine 10 can leak the socket of a process that is killed while using it."""
        if "wineserver" in run("ss", "--tcp", "--udp", "--listening", "--numeric", "--processes"):
            self.wineserver("--kill")
            self.start_after_shutdown()


def chroot(root: Path, *shared: Path) -> list[Word]:
    """Mounts the shared folders in `root`, in the tests' private namespace, and returns a prefix that enters it."""
    for folder in (Path("/proc"), Path("/dev"), *shared):
        (inside := root / folder.relative_to("/")).mkdir(parents=True, exist_ok=True)
        run("mount", "--bind", folder, inside)
    # Keeps the working directory, which `chroot` would reset.
    return ["sh", "-c", 'exec unshare --root="$0" --wd="$PWD" "$@"', root]


def debian_root(name: str) -> Path:
    """A disposable copy of the Debian 13 system."""
    (layers := WORK / name).mkdir()
    run("mount", "-t", "tmpfs", "tmpfs", layers)
    upper, scratch, root = (layers / part for part in ("upper", "scratch", "root"))
    for folder in upper, scratch, root:
        folder.mkdir()
    run("mount", "-t", "overlay", "overlay", f"-olowerdir={TOOLS}/debian,upperdir={upper},workdir={scratch}", root)
    return root


def linux() -> Host:
    return Host([], unpack("linux-x86_64", WORK / "linux") / "weft")


def old_linux() -> Host:
    """A root folder with glibc 2.17 and nothing else: no shell, no /etc, no other library."""
    (libraries := WORK / "bare/lib64").mkdir(parents=True)
    for name in "ld-linux-x86-64.so.2", "libc.so.6", "libm.so.6", "libdl.so.2", "libpthread.so.0":
        shutil.copy(TOOLS / "conda/x86_64-conda-linux-gnu/sysroot/lib64" / name, libraries)
    return Host(chroot(libraries.parent, WORK), unpack("linux-x86_64", WORK / "old") / "weft")


def static_linux() -> Host:
    """A root folder without any library."""
    return Host(chroot(WORK / "empty", WORK), unpack("linux-x86_64-musl", WORK / "static") / "weft")


def emulated(system: str, emulator: str, libraries: str) -> Host:
    # qemu-user does not know the socket option IPV6_DONTFRAG.
    return Emulated([emulator, "-L", libraries], unpack(system, WORK / system) / "weft", "0.0.0.0")


def wine() -> Wine:
    # Wine prints the event log on its `eventlog` channel.
    variables = [f"WINEPREFIX={Wine.prefix_folder}", "WINEDEBUG=-all,+eventlog", "LANG=C.UTF-8"]
    root = debian_root("wine-system")
    # Wine lists the network interfaces from there.
    run("mount", "-t", "sysfs", "-o", "ro", "sysfs", root / "sys")
    enter = [*chroot(root, WORK, ROOT), "/usr/bin/env", "--ignore-environment", *variables]
    # A folder with a space, as in most Windows profiles.
    host = Wine([*enter, "/usr/lib/wine/wine64"], unpack("windows-x86_64", WORK / "My Downloads") / "weft.exe")
    Wine.prefix_folder.mkdir()
    run(*host.windows("wineboot", "--init"), cwd=WORK, timeout=600)
    host.start_after_shutdown()
    for library in "ws2_32", "iphlpapi":
        add_shim(host.program, library)
    return host


def add_shim(program: Path, library: str) -> None:
    """Builds wine_shim.c as a stand-in for a system library, and makes the program import that."""
    source, stand_in = Path(__file__).with_name("wine_shim.c"), f"{library[:-1]}x.dll"
    imports = run("x86_64-w64-mingw32-objdump", "-p", program)
    tables = re.findall(rf"DLL Name: {library}.dll\n.*\n((?:.+\n)+)", imports, re.IGNORECASE)
    names = {line.split()[2] for table in tables for line in table.splitlines()}
    exports = [f"{it} = shim_{it}" if f"shim_{it}(" in source.read_text() else f"{it} = {library}.{it}" for it in names]
    (definition := WORK / "shim.def").write_text("\n".join(["EXPORTS", *exports, ""]))
    output: list[Word] = ["-shared", "-o", Wine.drive_c / "windows/system32" / stand_in]
    run("x86_64-w64-mingw32-gcc", "-Wall", "-Werror", *output, source, definition, "-lws2_32", "-liphlpapi")
    program.write_bytes(re.sub(rb"(?i)%b\.dll\0" % library.encode(), stand_in.encode() + b"\0", program.read_bytes()))
