//! Counts datagrams that the OS refused to send, and logs them at a limited rate.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;
use tracing::{debug, warn};
use weft_cluster::LogThrottle;

/// Minimum interval between log lines for one port.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The send errors of one port.
#[derive(Debug)]
pub(super) struct SendErrors {
    port: SocketAddr,
    /// Datagrams lost since the last log line.
    count: Cell<usize>,
    throttle: RefCell<LogThrottle>,
}

impl SendErrors {
    pub(super) const fn of(port: SocketAddr) -> Self {
        Self { port, count: Cell::new(0), throttle: RefCell::new(LogThrottle::new(LOG_INTERVAL)) }
    }

    /// Counts lost datagrams, and logs the error unless one was logged recently.
    pub(super) fn add(&self, to: SocketAddr, datagrams: usize, error: &io::Error) {
        if error.kind() == io::ErrorKind::ConnectionRefused {
            // The client has closed its port; its session notices by itself.
            debug!(%to, "the client's UDP port is closed");
            return;
        }
        self.count.set(self.count.get() + datagrams);
        if self.throttle.borrow_mut().allows(Instant::now()) {
            let lost = self.count.replace(0);
            warn!(port = %self.port, %to, lost, "datagrams cannot be sent: {error}");
        }
    }
}
