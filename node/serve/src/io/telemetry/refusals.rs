//! Logs refused clients: the first refusal immediately, and repeats as one line per minute. Players retry every few
//! seconds and would otherwise flood the log.

use std::fmt::Display;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::info;
use weft_cluster::LogThrottle;

/// Minimum interval between log lines for the same refusal.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Number of distinct refusals that are logged in that interval. A flood must not fill the queue of the log.
const KNOWN_MAX: usize = 1024;

/// The recent refusals, by their hash.
static KNOWN: Mutex<LogThrottle<u64>> = Mutex::new(LogThrottle::keyed(LOG_INTERVAL, KNOWN_MAX));

/// A client whose request was refused.
#[derive(Clone, Copy, Debug)]
pub struct RefusedClient<'a> {
    /// `reader` or `publisher`.
    pub who: &'static str,
    /// The protocol's display name.
    pub protocol: &'static str,
    /// The requested path, as the client sent it.
    pub path: &'a str,
    /// The client's address.
    pub peer: SocketAddr,
}

impl RefusedClient<'_> {
    /// Logs the refusal unless the same one was logged recently.
    pub fn log(&self, why: impl Display) {
        let why = why.to_string();
        let mut hasher = DefaultHasher::new();
        (self.who, self.protocol, self.path, self.peer.ip(), &why).hash(&mut hasher);
        let Some(before) = KNOWN.lock().record(hasher.finish(), Instant::now()) else {
            return;
        };
        let Self { who, protocol, path, peer } = self;
        match before {
            0 => info!(%path, %peer, protocol, "{who} refused: {why}"),
            times => info!(%path, %peer, protocol, times, "{who} refused again: {why}"),
        }
    }
}
