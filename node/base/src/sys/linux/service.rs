//! Manages the systemd unit of `deploy/weft.service` through `systemctl`.

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use crate::exit::Exit;
use crate::sys::service::{NAME, ServiceLayout, ServiceState};

/// Where the service logs.
pub const LOG_HINT: &str = "`journalctl -u weft` shows its log";

/// How to get the rights to manage the service.
pub const RIGHTS_HINT: &str = "run this with sudo";

const UNIT: &str = include_str!("../../../../../deploy/weft.service");
const UNIT_FILE: &str = "/etc/systemd/system/weft.service";

/// The unit of the Debian package, which ours would hide.
const PACKAGED_UNIT_FILE: &str = "/lib/systemd/system/weft.service";

/// The first with the unit's `@system-service`. Earlier ones kill the process at its first system call.
const SYSTEMD_VERSION_MIN: u32 = 239;

/// The locations that the unit uses.
pub(crate) fn layout() -> io::Result<ServiceLayout> {
    let [program, config, home] = ["/usr/local/bin/weft", "/etc/weft/weft.yml", "/var/lib/weft"].map(Into::into);
    Ok(ServiceLayout { program, config, home })
}

/// Creates the service's user, who can be given access to the configuration file. systemd creates the folders.
pub fn prepare(_: &ServiceLayout) -> io::Result<()> {
    ensure_unpackaged()?;
    ensure_supported(&run("systemctl", &["--version"])?)?;
    // `getent` would also find the dynamic user of a running service.
    if !fs::read_to_string("/etc/passwd")?.lines().any(|line| line.starts_with("weft:")) {
        run("useradd", &["--system", "--user-group", "--home-dir", "/var/lib/weft", "--shell", "/bin/false", NAME])?;
    }
    Ok(())
}

/// Writes a configuration file that only root and the service can read, because it holds passwords.
pub fn write_config(file: &Path, contents: &[u8]) -> io::Result<()> {
    if let Some(folder) = file.parent().filter(|folder| !folder.exists()) {
        fs::create_dir_all(folder)?;
        fs::set_permissions(folder, fs::Permissions::from_mode(0o755))?;
    }
    crate::sys::fs::private_file().create(true).truncate(true).open(file)?.write_all(contents)?;
    run("chgrp", &[NAME, &file.to_string_lossy()])?;
    fs::set_permissions(file, fs::Permissions::from_mode(0o640))
}

/// Makes the service the owner of a folder and all that is in it.
pub fn give_to_service(folder: &Path) -> io::Result<()> {
    // With the dot, `chown` follows the link by which systemd replaces the folder, and no other.
    run("chown", &["-R", &format!("{NAME}:"), &folder.join(".").to_string_lossy()]).map(drop)
}

/// Installs the unit and enables it. A unit with other contents is kept as `weft.service.old`.
pub fn register(layout: &ServiceLayout) -> io::Result<()> {
    fs::set_permissions(&layout.program, fs::Permissions::from_mode(0o755))?;
    if fs::read(UNIT_FILE).is_ok_and(|unit| unit != UNIT.as_bytes()) {
        fs::rename(UNIT_FILE, format!("{UNIT_FILE}.old"))?;
    }
    fs::write(UNIT_FILE, UNIT)?;
    fs::set_permissions(UNIT_FILE, fs::Permissions::from_mode(0o644))?;
    systemctl(&["daemon-reload"])?;
    systemctl(&["enable", NAME]).map(drop)
}

/// Fails if [`unregister`] is not allowed.
pub fn ensure_removable() -> io::Result<()> {
    ensure_unpackaged()
}

/// Disables and removes the unit.
pub fn unregister() -> io::Result<()> {
    systemctl(&["disable", NAME])?;
    fs::remove_file(UNIT_FILE)?;
    systemctl(&["daemon-reload"]).map(drop)
}

/// Asks the manager to start the service.
pub fn start() -> io::Result<()> {
    systemctl(&["start", NAME]).map(drop)
}

/// Asks the manager to stop the service.
pub fn stop() -> io::Result<()> {
    systemctl(&["stop", NAME]).map(drop)
}

/// Queries the manager.
pub fn state() -> io::Result<ServiceState> {
    if !Path::new("/run/systemd/system").is_dir() {
        return Err(io::Error::other("this machine does not run systemd: have its service manager start `weft`"));
    }
    let properties = run("systemctl", &["show", NAME, "--property=LoadState,ActiveState,MainPID,ExecMainStatus"])?;
    Ok(parse_state(&properties))
}

/// systemd needs no protocol: it sends signals and reads the exit code.
pub(crate) fn host(node: impl FnOnce() -> Exit) -> io::Result<Exit> {
    Ok(node())
}

fn parse_state(properties: &str) -> ServiceState {
    let property = |name: &str| properties.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
    let number = |name| property(name)?.parse::<u32>().ok().filter(|number| *number != 0);
    match (property("ActiveState"), number("MainPID")) {
        (Some("active" | "reloading"), Some(pid)) => ServiceState::Running(pid),
        (Some("active" | "activating"), _) => ServiceState::Starting,
        (Some("deactivating"), _) => ServiceState::Stopping,
        _ if property("LoadState") == Some("not-found") => ServiceState::NotInstalled,
        (Some("failed"), _) => ServiceState::Stopped(number("ExecMainStatus")),
        _ => ServiceState::Stopped(None),
    }
}

fn ensure_unpackaged() -> io::Result<()> {
    if Path::new(PACKAGED_UNIT_FILE).exists() {
        return Err(io::Error::other("the package `weft` provides the service: upgrade or remove it with apt"));
    }
    ensure_root()
}

/// Checks the output of `systemctl --version`.
fn ensure_supported(output: &str) -> io::Result<()> {
    match output.split(|c: char| !c.is_ascii_digit()).find_map(|digits| digits.parse::<u32>().ok()) {
        Some(version) if version < SYSTEMD_VERSION_MIN => Err(io::Error::other(format!(
            "the service needs systemd {SYSTEMD_VERSION_MIN} or later, and this machine has {version}: start `weft` from \
             a unit of your own"
        ))),
        _ => Ok(()),
    }
}

fn ensure_root() -> io::Result<()> {
    // SAFETY: `geteuid` takes no arguments and cannot fail.
    if unsafe { libc::geteuid() } == 0 { Ok(()) } else { Err(io::ErrorKind::PermissionDenied.into()) }
}

fn systemctl(arguments: &[&str]) -> io::Result<String> {
    ensure_root()?;
    run("systemctl", arguments)
}

/// Returns a program's output, or an error that quotes its message.
fn run(program: &str, arguments: &[&str]) -> io::Result<String> {
    // `su` keeps an ordinary user's `PATH`, which lacks `useradd`.
    let output = Command::new(program).args(arguments).env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin").output();
    let output = output.map_err(|error| io::Error::other(format!("cannot run {program}: {error}")))?;
    if !output.status.success() {
        let (arguments, message) = (arguments.join(" "), String::from_utf8_lossy(&output.stderr));
        return Err(io::Error::other(format!("`{program} {arguments}` failed: {}", message.trim())));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_unit_states() {
        for (load, active, pid, status, expected) in [
            ("not-found", "inactive", 0, 0, ServiceState::NotInstalled),
            ("loaded", "inactive", 0, 15, ServiceState::Stopped(None)),
            ("loaded", "failed", 0, 2, ServiceState::Stopped(Some(2))),
            ("loaded", "activating", 0, 3, ServiceState::Starting),
            ("loaded", "active", 77, 0, ServiceState::Running(77)),
            ("not-found", "deactivating", 77, 0, ServiceState::Stopping),
        ] {
            let text = format!("MainPID={pid}\nExecMainStatus={status}\nLoadState={load}\nActiveState={active}\n");
            assert_eq!(parse_state(&text), expected);
        }
    }

    #[test]
    fn old_systemd_is_refused() {
        let outputs =
            ["systemd 219\n+PAM", "systemd 237", "systemd 239 (239-78.el8)", "systemd 257~rc1 (257~rc1-4)", ""];
        assert_eq!(outputs.map(|output| ensure_supported(output).is_ok()), [false, false, true, true, true]);
    }

    #[test]
    fn unit_matches_layout() {
        let ServiceLayout { program, home, .. } = layout().unwrap();
        let (program, home) = (program.display(), home.display());
        assert!(UNIT.contains(&format!("\nExecStart={program} --data {home}/data service run\n")));
        assert!(UNIT.contains(&format!("\nWorkingDirectory={home}\n")));
    }
}
