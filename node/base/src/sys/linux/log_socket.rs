//! Sockets for syslog and journald.

use std::io;
pub use std::os::unix::net::UnixDatagram as LocalDatagramSocket;
use std::path::PathBuf;
use std::time::Duration;

/// The path of the syslog socket.
pub const SYSLOG: &str = "/dev/log";

/// The path of the journald socket.
pub const JOURNAL: &str = "/run/systemd/journal/socket";

/// Sends to a daemon by socket path instead of connecting, so that the daemon can start later or restart.
#[derive(Debug)]
pub struct LogSocket {
    socket: LocalDatagramSocket,
    path: PathBuf,
}

impl LogSocket {
    /// Creates a socket for the daemon at `path`.
    pub fn new(path: impl Into<PathBuf>) -> io::Result<Self> {
        let socket = LocalDatagramSocket::unbound()?;
        socket.set_write_timeout(Some(SEND_TIMEOUT))?;
        Ok(Self { socket, path: path.into() })
    }

    /// Sends one message. After a failure, sends are non-blocking until one succeeds again.
    pub fn send(&self, message: &[u8]) -> io::Result<()> {
        let sent = self.socket.send_to(message, &self.path);
        self.socket.set_nonblocking(sent.is_err())?;
        sent.map(drop).map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", self.path.display())))
    }
}

/// The kernel queues as few as ten messages, so a burst has to wait for the daemon.
const SEND_TIMEOUT: Duration = Duration::from_millis(500);
