//! Refuses the service commands, because Weft does not manage launchd jobs.

use std::io;
use std::path::Path;

pub use self::{
    prepare as register, refuse as ensure_removable, refuse as start, refuse as stop, refuse as unregister,
};
use crate::exit::Exit;
use crate::sys::service::{NAME, ServiceLayout, ServiceState};

/// Unused.
pub const LOG_HINT: &str = "";

/// Unused.
pub const RIGHTS_HINT: &str = "";

/// Always fails.
pub fn refuse() -> io::Result<()> {
    Err(refusal())
}

/// Always fails.
pub fn prepare(_: &ServiceLayout) -> io::Result<()> {
    refuse()
}

/// Always fails.
pub fn write_config(_: &Path, _: &[u8]) -> io::Result<()> {
    refuse()
}

/// Always fails.
pub fn give_to_service(_: &Path) -> io::Result<()> {
    refuse()
}

/// Always fails.
pub fn state() -> io::Result<ServiceState> {
    Err(refusal())
}

pub(crate) fn layout() -> io::Result<ServiceLayout> {
    Err(refusal())
}

/// An operator's own launchd job needs no protocol: launchd sends signals and reads the exit code.
pub(crate) fn host(node: impl FnOnce() -> Exit) -> io::Result<Exit> {
    Ok(node())
}

fn refusal() -> io::Error {
    io::Error::new(
        io::ErrorKind::Unsupported,
        format!("macOS is not supported: start `{NAME}` from a launchd job of your own"),
    )
}
