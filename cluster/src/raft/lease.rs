//! Ends the lease of a leader that is known to be gone.
//!
//! For as long as the lease lasts, openraft refuses every vote. It can end the lease for a leadership transfer, but only
//! for the rest of the term, so one false alarm would leave that leader unprotected for good. Skipping Raft's clock ends
//! the lease too, and the leader's next message renews it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::clock::{self, RaftInstant};

/// This follower's copy of the leader's lease. Clones share state.
#[derive(Clone)]
pub(super) struct LeaderLease {
    duration: Duration,
    renewed: Arc<Mutex<RaftInstant>>,
}

impl LeaderLease {
    pub(super) fn new(duration: Duration) -> Self {
        Self { duration, renewed: Arc::new(Mutex::new(RaftInstant::at_present())) }
    }

    /// Runs the handling of a leader's message. openraft renews the lease at some point in between.
    pub(super) async fn renewed_by<R>(&self, handling: impl Future<Output = R>) -> R {
        *self.renewed.lock() = RaftInstant::at_present();
        let response = handling.await;
        *self.renewed.lock() = RaftInstant::at_present();
        response
    }

    /// Does nothing if the lease has ended already.
    pub(super) fn end(&self) {
        let renewed = *self.renewed.lock();
        clock::skip_to(renewed + self.duration + Duration::from_millis(1));
    }
}
