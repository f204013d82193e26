//! Reports what a node is waiting for before it has joined its cluster.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::{info, warn};

use crate::mesh::PortFailure;

/// Nothing is logged for this long, which covers a normal bootstrap.
const QUIET_PERIOD: Duration = Duration::from_secs(3);

/// The minimum interval between identical log lines.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// A human-readable bootstrap status, for logs and status requests. Clones share state.
#[derive(Clone, Debug, Default)]
pub struct BootstrapProgress {
    message: Arc<Mutex<ProgressMessage>>,
    notice: Arc<Mutex<Option<BootstrapNotice>>>,
    /// Shared with the mesh, which starts at some point of the bootstrap.
    pub(crate) port_failure: PortFailure,
}

/// A way in which a running node differs from its `cluster` section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapNotice {
    /// It serves alone. The text describes the missing peers.
    WaitingForPeers(String),
    /// Its join token is for the nodes at these addresses, but it is a member of another cluster.
    TokenIgnored(String),
    /// Its bootstrap secret is not the one that the cluster's keys derive from.
    SecretChanged,
}

#[derive(Debug, Default)]
struct ProgressMessage {
    reason: String,
    since: Option<Instant>,
    logged: Option<(String, Instant)>,
}

impl BootstrapProgress {
    /// The current notice for the operator.
    pub fn notice(&self) -> Option<BootstrapNotice> {
        self.notice.lock().clone()
    }

    pub(super) fn set_notice(&self, notice: Option<BootstrapNotice>) {
        *self.notice.lock() = notice;
    }

    /// Describes what the node is waiting for.
    pub fn reason(&self) -> String {
        let message = self.message.lock();
        if message.reason.is_empty() { "this node is starting".to_owned() } else { message.reason.clone() }
    }

    /// Updates the reason for waiting. Logs it if the wait is long, and again when it changes.
    pub(crate) fn set_waiting(&self, reason: &str) {
        if self.message.lock().should_log(reason, Instant::now()) {
            warn!("not in a cluster yet: {reason}");
        }
    }

    /// Clears the status and logs the outcome.
    pub(crate) fn finish(&self, reason: &str) {
        *self.message.lock() = ProgressMessage::default();
        info!("{reason}");
    }
}

impl ProgressMessage {
    fn should_log(&mut self, reason: &str, now: Instant) -> bool {
        reason.clone_into(&mut self.reason);
        let since = *self.since.get_or_insert(now);
        let is_known = |(logged, at): &(String, Instant)| logged == reason && now.duration_since(*at) < REPEAT_INTERVAL;
        let should_log = now.duration_since(since) >= QUIET_PERIOD && !self.logged.as_ref().is_some_and(is_known);
        if should_log {
            self.logged = Some((reason.to_owned(), now));
        }
        should_log
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_logging_is_rate_limited() {
        let (mut message, start) = (ProgressMessage::default(), Instant::now());
        let mut lines = |reason: &str, from: u64, to: u64| {
            (from..to).filter(|second| message.should_log(reason, start + Duration::from_secs(*second))).count()
        };
        assert_eq!(lines("b is not there", 0, 3), 0);
        assert_eq!(lines("b is not there", 3, 60), 1);
        assert_eq!(lines("b has another secret", 60, 119), 1);
        assert_eq!(lines("b has another secret", 119, 180), 1);
    }
}
