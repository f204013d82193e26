//! Datagrams that the system refused to send: counted, and named once in a while.

use std::cell::Cell;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tracing::{debug, warn};

/// Errors of a port that are named: one line says what is wrong, and thousands a second would say no more.
const EVERY: Duration = Duration::from_secs(10);

/// What a port could not send.
#[derive(Debug)]
pub(super) struct SendErrors {
    port: SocketAddr,
    /// Since the last line.
    count: Cell<usize>,
    logged_at: Cell<Option<Instant>>,
}

impl SendErrors {
    pub(super) const fn of(port: SocketAddr) -> Self {
        Self { port, count: Cell::new(0), logged_at: Cell::new(None) }
    }

    /// Counts some, and says so if it has not just done it.
    pub(super) fn add(&self, to: SocketAddr, datagrams: usize, error: &io::Error) {
        if error.kind() == io::ErrorKind::ConnectionRefused {
            // The client has closed its port; its session notices by itself.
            debug!(%to, "the client's UDP port is closed");
            return;
        }
        self.count.set(self.count.get() + datagrams);
        if self.logged_at.get().is_none_or(|logged| logged.elapsed() >= EVERY) {
            self.logged_at.set(Some(Instant::now()));
            let lost = self.count.replace(0);
            warn!(port = %self.port, %to, lost, "datagrams cannot be sent: {error}");
        }
    }
}
