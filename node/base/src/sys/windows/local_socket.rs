//! Unix stream sockets, which Tokio does not support on Windows.

use std::io;
use std::path::{Path, PathBuf};

/// Stands in for an accepted connection.
pub type LocalStream = tokio::io::Empty;

/// A listener that cannot exist.
#[derive(Debug)]
pub enum LocalListener {}

impl LocalListener {
    /// Always fails.
    pub async fn bind(_: PathBuf) -> io::Result<Self> {
        Err(unsupported())
    }

    /// Always fails.
    pub fn bind_for_group(_: PathBuf) -> io::Result<Self> {
        Err(unsupported())
    }

    /// Unreachable.
    pub async fn accept(&self) -> io::Result<LocalStream> {
        match *self {}
    }
}

/// Always fails.
pub async fn connect(_: &Path) -> io::Result<LocalStream> {
    Err(unsupported())
}

fn unsupported() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "Unix sockets are not supported on Windows: use a port")
}
