//! Only Windows has an event log. On Linux, a service's output goes to the journal.

use std::io;

use tracing::Level;

/// Whether the system has an event log, which then takes the place of syslog and journald.
pub const EXISTS: bool = false;

/// Always fails.
pub fn report(_: Level, _: &str) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
