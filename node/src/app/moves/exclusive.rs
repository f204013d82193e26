//! Moves a source with `sourceExclusive`: its owner disconnects before the new node connects.
//!
//! The owner keeps the path meanwhile, and lets only one node try. If that one fails, the owner connects again.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};
use tracing::warn;
use weft_cluster::ownership::NodeId;
use weft_cluster::task::{spawn_local, spawn_local_on};
use weft_proto::id::PathName;

use super::SourceMoves;
use super::queries::{ResumeSource, SuspendSource};

/// How long a node waits for the owner to disconnect.
const SUSPEND_TIMEOUT: Duration = Duration::from_secs(3);

/// How long the owner stays disconnected if it hears nothing. This outlasts the request and the other node's attempt.
const SUSPENSION_MAX: Duration = Duration::from_secs(15);

/// How often the owner checks whether it still has the path.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl SourceMoves {
    /// Starts the handover, if the source is exclusive. Returns whether it did.
    pub(super) fn take_exclusive(self: &Arc<Self>, path: &PathName) -> bool {
        let (rule, owner) = (self.cluster.source_rule(path), self.owner(path));
        let state = self.cluster.state().read();
        let is_wanted = rule.is_exclusive && rule.permits_path(&state, self.cluster.id(), path);
        let Some(owner) = owner.filter(|owner| is_wanted && *owner != self.cluster.id()) else {
            return false;
        };
        let (moves, path) = (self.clone(), path.clone());
        spawn_local_on(&self.control, async move || moves.take_from(owner, path).await)
    }

    async fn take_from(self: Arc<Self>, owner: NodeId, path: PathName) {
        if self.ask(owner, SuspendSource { path: path.to_string() }, SUSPEND_TIMEOUT).await != Some(true) {
            return;
        }
        if let Err(error) = self.take(&path, false).await {
            warn!(%path, "cannot take over the source: {error}");
            if timeout(SUSPEND_TIMEOUT, self.sources.disconnected(&path)).await.is_ok() {
                self.ask(owner, ResumeSource { path: path.to_string() }, SUSPEND_TIMEOUT).await;
            }
        }
    }

    /// Disconnects from a source for `node`, unless another handover is under way. Returns whether it may connect.
    pub(super) async fn suspend(self: &Arc<Self>, path: &PathName, node: NodeId) -> bool {
        let rule = self.cluster.source_rule(path);
        let is_permitted = rule.is_exclusive && rule.permits_path(&self.cluster.state().read(), node, path);
        if !is_permitted || !self.owns(path) || self.grants.lock().contains_key(path) {
            return false;
        }
        let grant = (node, Instant::now());
        self.grants.lock().insert(path.clone(), grant);
        self.sources.suspended.send_modify(|paths| _ = paths.insert(path.clone()));
        let (moves, watched) = (self.clone(), path.clone());
        spawn_local(async move {
            // The assignment ends a moment after the ownership, and would start the source again.
            let is_assigned = || moves.fabric.assignments().borrow().iter().any(|it| it.path == watched);
            while grant.1.elapsed() < SUSPENSION_MAX && (moves.owns(&watched) || is_assigned()) {
                sleep(POLL_INTERVAL).await;
            }
            moves.resume(&watched, |current| current == grant);
        });
        // A source that was waiting to retry needs a moment to see that it is suspended.
        sleep(POLL_INTERVAL).await;
        let is_free = timeout(SUSPEND_TIMEOUT, self.sources.disconnected(path)).await.is_ok() && self.owns(path);
        if !is_free {
            self.resume(path, |current| current == grant);
        }
        is_free
    }

    /// Ends a source's suspension, if its grant `is_meant`.
    pub(super) fn resume(&self, path: &PathName, is_meant: impl Fn((NodeId, Instant)) -> bool) {
        let mut grants = self.grants.lock();
        if grants.get(path).is_some_and(|grant| is_meant(*grant)) {
            grants.remove(path);
            self.sources.suspended.send_modify(|paths| _ = paths.remove(path));
        }
    }
}
