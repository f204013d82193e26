//! Unix stream sockets, which Tokio does not support on Windows.

use std::io;
use std::path::PathBuf;

/// Stands in for an accepted connection.
pub type LocalStream = tokio::io::Empty;

/// A listener that cannot exist.
#[derive(Debug)]
pub enum LocalListener {}

impl LocalListener {
    /// Always fails.
    pub async fn bind(_: PathBuf) -> io::Result<Self> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "Unix sockets are not supported on Windows: use UDP"))
    }

    /// Unreachable.
    pub async fn accept(&self) -> io::Result<LocalStream> {
        match *self {}
    }
}
