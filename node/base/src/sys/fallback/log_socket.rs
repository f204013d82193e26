//! Only Linux has local sockets for syslog and journald. On Windows, the event log takes their place.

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
        Err(io::Error::new(io::ErrorKind::Unsupported, "this system has no local syslog or journald: log to a file"))
    }

    /// Unreachable.
    pub const fn send(&self, _: &[u8]) -> io::Result<()> {
        match *self {}
    }
}
