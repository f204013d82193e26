//! Unix stream sockets, which other programs on this machine connect to.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt as _};
use std::path::{Path, PathBuf};

use socket2::{Domain, SockAddr, Socket, Type};

/// A connection.
pub type LocalStream = tokio::net::UnixStream;

/// Connecting needs the permission to write.
const OWNER_AND_GROUP: u32 = 0o660;

const BACKLOG: i32 = 1024;

/// A listening socket. Dropping it removes its file.
#[derive(Debug)]
pub struct LocalListener {
    listener: tokio::net::UnixListener,
    file: Option<SocketFile>,
}

/// Dropping it removes the file.
#[derive(Debug)]
struct SocketFile {
    path: PathBuf,
    /// The inode and its modification time, which tell this file from a successor's.
    identity: (u64, i64, i64),
}

impl LocalListener {
    /// Listens at `path`. Replaces a socket that nobody listens on, but never another kind of file.
    pub async fn bind(path: PathBuf) -> io::Result<Self> {
        tokio::task::spawn_blocking(move || Self::open(path, None)).await?
    }

    /// Like [`Self::bind`], but only the node's user and the file's group may connect. Blocks.
    pub fn bind_for_group(path: PathBuf) -> io::Result<Self> {
        Self::open(path, Some(OWNER_AND_GROUP))
    }

    /// Waits for a connection.
    pub async fn accept(&self) -> io::Result<LocalStream> {
        Ok(self.listener.accept().await?.0)
    }

    fn open(path: PathBuf, mode: Option<u32>) -> io::Result<Self> {
        let address = SockAddr::unix(&path)?;
        let is_stale =
            new_socket()?.connect(&address).is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused);
        if is_stale && path.symlink_metadata().is_ok_and(|file| file.file_type().is_socket()) {
            // Binding reports a failure.
            let _ = std::fs::remove_file(&path);
        }
        let socket = new_socket()?;
        socket.bind(&address)?;
        let file = SocketFile { identity: identity(&path)?, path };
        // Nobody can connect before `listen`, so nobody gets in with the permissions that the umask left.
        if let Some(mode) = mode {
            std::fs::set_permissions(&file.path, Permissions::from_mode(mode))?;
        }
        socket.listen(BACKLOG)?;
        Ok(Self { listener: tokio::net::UnixListener::from_std(socket.into())?, file: Some(file) })
    }
}

impl Drop for LocalListener {
    fn drop(&mut self) {
        let (Some(file), Ok(runtime)) = (self.file.take(), tokio::runtime::Handle::try_current()) else { return };
        // A runtime that is shutting down drops the closure instead, which removes the file too.
        runtime.spawn_blocking(move || drop(file));
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        if identity(&self.path).is_ok_and(|found| found == self.identity) {
            // The next listener replaces a file that is left behind.
            let _ = std::fs::remove_file(&self.path);
        }
    }
}

/// Connects to the socket at `path`.
pub async fn connect(path: &Path) -> io::Result<LocalStream> {
    LocalStream::connect(path).await
}

fn new_socket() -> io::Result<Socket> {
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

fn identity(path: &Path) -> io::Result<(u64, i64, i64)> {
    path.symlink_metadata().map(|file| (file.ino(), file.mtime(), file.mtime_nsec()))
}
