//! Tracks how long a node has been without its cluster. Performs no I/O.

use std::time::Duration;

use weft_proto::time::Now;

/// How long a node waits for its cluster before it starts sources from its last known configuration.
const OFFLINE_AFTER: Duration = Duration::from_secs(3);

/// How often it then looks for sources to start.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// Tracks how long a node has been without its cluster.
#[derive(Debug, Default)]
pub(crate) struct OutageTimer {
    down_since: Option<Now>,
    scanned: Option<Now>,
    pub(crate) is_offline: bool,
}

impl OutageTimer {
    /// Records the current state. Returns whether to look for sources to start.
    pub(crate) fn update(&mut self, is_up: bool, now: Now) -> bool {
        self.down_since = if is_up { None } else { self.down_since.or(Some(now)) };
        self.is_offline = self.down_since.is_some_and(|since| now.since(since) >= OFFLINE_AFTER);
        let is_due = self.is_offline && self.scanned.is_none_or(|at| now.since(at) >= SCAN_INTERVAL);
        if is_due {
            self.scanned = Some(now);
        }
        is_due
    }
}
