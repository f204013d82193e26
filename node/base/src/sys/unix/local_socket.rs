//! Unix stream sockets that other programs on this machine write to.

use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::os::unix::net::UnixListener;
use std::path::PathBuf;

/// An accepted connection.
pub type LocalStream = tokio::net::UnixStream;

/// A listening socket. Dropping it removes its file.
#[derive(Debug)]
pub struct LocalListener {
    listener: tokio::net::UnixListener,
    file: Option<SocketFile>,
}

#[derive(Debug)]
struct SocketFile {
    path: PathBuf,
    /// The inode and its modification time, which tell this file from a successor's.
    identity: (u64, i64, i64),
}

impl LocalListener {
    /// Listens at `path`. Replaces a socket that nobody listens on, but never another kind of file.
    pub async fn bind(path: PathBuf) -> io::Result<Self> {
        let is_stale = tokio::net::UnixStream::connect(&path)
            .await
            .is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused);
        let bind = move || {
            if is_stale && path.symlink_metadata().is_ok_and(|file| file.file_type().is_socket()) {
                // Binding reports a failure.
                let _ = std::fs::remove_file(&path);
            }
            let listener = UnixListener::bind(&path)?;
            listener.set_nonblocking(true)?;
            io::Result::Ok((listener, SocketFile { identity: identity(&path)?, path }))
        };
        let (listener, file) = tokio::task::spawn_blocking(bind).await??;
        Ok(Self { listener: tokio::net::UnixListener::from_std(listener)?, file: Some(file) })
    }

    /// Waits for a connection.
    pub async fn accept(&self) -> io::Result<LocalStream> {
        Ok(self.listener.accept().await?.0)
    }
}

impl Drop for LocalListener {
    fn drop(&mut self) {
        let (Some(file), Ok(runtime)) = (self.file.take(), tokio::runtime::Handle::try_current()) else { return };
        runtime.spawn_blocking(move || {
            if identity(&file.path).is_ok_and(|found| found == file.identity) {
                // The next listener replaces a file that is left behind.
                let _ = std::fs::remove_file(&file.path);
            }
        });
    }
}

fn identity(path: &std::path::Path) -> io::Result<(u64, i64, i64)> {
    path.symlink_metadata().map(|file| (file.ino(), file.mtime(), file.mtime_nsec()))
}
