//! The Windows implementation.

pub mod account;
pub mod descriptors;
pub mod event_log;
pub mod firewall;
pub mod fs;
pub mod local_socket;
pub mod machine;
pub(crate) mod port_table;
pub mod process;
pub mod resources;
pub(crate) mod service;
mod service_host;
pub mod signal;
mod snapshot;
pub mod socket;
pub mod time_zone;
pub mod usage;

use std::process::ExitCode;

pub use super::fallback::log_socket;

/// The main thread's stack on Linux. Windows gives it as little as 1 MB.
const MAIN_STACK_BYTES: usize = 8 << 20;

/// Runs the program on a thread with a large enough stack.
pub fn run_main(main: fn() -> ExitCode) -> ExitCode {
    match std::thread::Builder::new().name("main".into()).stack_size(MAIN_STACK_BYTES).spawn(main) {
        Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
        Err(_) => main(),
    }
}

/// Returns false, because Windows cannot replace the program of a process.
pub const fn restart_on_exit() -> bool {
    false
}
