//! The code that Linux and macOS share.

pub mod account;
pub mod descriptors;
pub mod event_log;
pub mod fs;
pub mod local_socket;
pub mod machine;
pub mod process;
mod reaper;
pub mod resources;
pub mod signal;
pub mod socket;
pub mod time_zone;

use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};
use std::sync::atomic::{AtomicBool, Ordering};

pub use self::native::{firewall, log_socket, usage};
pub(crate) use self::native::{port_table, service};
#[cfg(target_os = "linux")]
use super::linux as native;
#[cfg(target_os = "macos")]
use super::macos as native;

static RESTARTS: AtomicBool = AtomicBool::new(false);

/// Runs the program, unless this process was started as the [`reaper`].
pub fn run_main(main: fn() -> ExitCode) -> ExitCode {
    if reaper::run_if_requested() {
        return ExitCode::SUCCESS;
    }
    // The name can no longer be read once an upgrade has replaced the file.
    let program = std::env::current_exe();
    let code = main();
    if RESTARTS.load(Ordering::Relaxed) {
        let error = match program {
            Ok(program) => Command::new(program).args(std::env::args_os().skip(1)).exec(),
            Err(error) => error,
        };
        let _ = writeln!(std::io::stderr(), "cannot restart: {error}");
    }
    code
}

/// Makes the program start again in this process when it has finished. Returns whether this system can do that.
pub fn restart_on_exit() -> bool {
    RESTARTS.store(true, Ordering::Relaxed);
    true
}
