//! The sockets of the system's log daemons.

use std::io;
pub use std::os::unix::net::UnixDatagram as LocalDatagramSocket;
use std::path::PathBuf;
use std::time::Duration;

/// Where syslog listens.
pub const SYSLOG: &str = "/dev/log";

/// Where journald listens.
pub const JOURNAL: &str = "/run/systemd/journal/socket";

/// Sends to a daemon by the socket's name, so that the daemon may start later or restart.
#[derive(Debug)]
pub struct LogSocket {
    socket: LocalDatagramSocket,
    path: PathBuf,
}

impl LogSocket {
    /// For the daemon at `path`.
    pub fn new(path: impl Into<PathBuf>) -> io::Result<Self> {
        let socket = LocalDatagramSocket::unbound()?;
        socket.set_write_timeout(Some(SEND_WITHIN))?;
        Ok(Self { socket, path: path.into() })
    }

    /// Sends one message. A daemon that has failed is not waited for until it takes one again.
    pub fn send(&self, message: &[u8]) -> io::Result<()> {
        let sent = self.socket.send_to(message, &self.path);
        self.socket.set_nonblocking(sent.is_err())?;
        sent.map(drop).map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", self.path.display())))
    }
}

/// The kernel queues as few as ten messages, so a burst has to wait for the daemon.
const SEND_WITHIN: Duration = Duration::from_millis(500);
