//! Windows has neither a syslog daemon nor journald. The [event log](super::event_log) takes their place.

use std::io;

/// Unused.
pub const SYSLOG: &str = "";

/// Unused.
pub const JOURNAL: &str = "";

/// A socket that cannot exist.
#[derive(Debug)]
pub enum LogSocket {}

impl LogSocket {
    /// Always fails.
    pub fn new(_: &str) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Unreachable.
    pub const fn send(&self, _: &[u8]) -> io::Result<()> {
        match *self {}
    }
}
