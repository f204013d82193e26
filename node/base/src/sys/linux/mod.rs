//! The Linux implementation.

pub mod datagrams;
pub mod event_log;
pub mod firewall;
pub mod fs;
pub mod local_socket;
pub mod log_socket;
pub mod machine;
pub(crate) mod port_table;
pub mod process;
mod reaper;
pub mod resources;
pub(crate) mod service;
pub mod signal;
pub mod socket;
pub mod time_zone;
pub mod usage;

use std::process::ExitCode;

/// Runs the program, unless this process was started as the [`reaper`].
pub fn run_main(main: fn() -> ExitCode) -> ExitCode {
    if reaper::run_if_requested() { ExitCode::SUCCESS } else { main() }
}
