//! Time limits of a node that stops.

use std::time::Duration;

/// Time for a stopping node to hand over leadership and promote remote standbys: a few round trips and an election.
pub(crate) const HANDOVER_TIMEOUT: Duration = Duration::from_millis(700);

/// How long shutdown waits for sessions to end.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(4);
