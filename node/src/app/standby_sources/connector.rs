//! Connects this node to a source as its standby, and finds out whether the camera drops the owner's connection for it.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use weft_cluster::fitness::Task;
use weft_cluster::membership::{Cluster, OwnerChangeReason, OwnershipHistory, PathHistory};
use weft_cluster::ownership::NodeId;
use weft_cluster::path::{Identity, SessionInfo};
use weft_cluster::task::spawn_local;
use weft_cluster::{Fabric, ReaderHandle};
use weft_proto::id::PathName;

const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// If the owner's stream ends or stalls this soon after the standby has started, the standby is taken for the cause.
const DISPLACEMENT_WINDOW: Duration = Duration::from_secs(5);

/// The time for this node to learn of a move or a drain that has ended the owner's connection.
const COMMIT_WAIT: Duration = Duration::from_millis(250);

/// The time for a dead owner to be declared down.
const VERDICT_WAIT: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(super) struct StandbyConnector {
    pub(super) cluster: Cluster,
    pub(super) fabric: Fabric,
    pub(super) history: Arc<OwnershipHistory>,
}

impl StandbyConnector {
    /// Pulls a source as its standby until the guard is dropped. `has_displaced` may be set after that, because the standby
    /// usually takes over from the connection that it has displaced.
    pub(super) fn connect(&self, path: PathName, has_displaced: Rc<Cell<bool>>) -> DropGuard {
        let stop = CancellationToken::new();
        let guard = stop.clone().drop_guard();
        let this = self.clone();
        spawn_local(async move {
            let Some(relay) = stop.run_until_cancelled(this.await_stream(&path)).await else { return };
            let watch = async {
                if this.displaces_owner(&path, relay).await {
                    has_displaced.set(true);
                }
            };
            let pull = async {
                this.fabric.set_standby_source(&path, true);
                stop.cancelled().await;
                this.fabric.set_standby_source(&path, false);
            };
            tokio::join!(biased; watch, pull);
        });
        guard
    }

    /// While the owner gets nothing, a second connection would only use up the camera's login attempts.
    async fn await_stream(&self, path: &PathName) -> ReaderHandle {
        let identity = Identity { user: String::new(), address: None };
        let info = SessionInfo { kind: "hidden", id: String::new(), identity };
        loop {
            let relay = self.fabric.demand(path.clone(), info.clone()).await;
            sleep(RETRY_INTERVAL).await;
            if let Ok(relay) = relay
                && self.fabric.await_publisher(path).await.is_ok()
            {
                return relay;
            }
        }
    }

    /// Whether the owner loses the stream soon, and not through a move, a drain or its own failure.
    async fn displaces_owner(&self, path: &PathName, relay: ReaderHandle) -> bool {
        let Some(owner) = self.fabric.owner(path) else { return false };
        let before = self.history.of(path);
        let loses_stream = async {
            let has_left = timeout(DISPLACEMENT_WINDOW, relay.publisher_leaves()).await.is_ok();
            drop(relay);
            // Some cameras only stop sending, so that the owner hands the path over.
            if !has_left && self.history.of(path) == before {
                return false;
            }
            sleep(if has_left { COMMIT_WAIT } else { VERDICT_WAIT }).await;
            true
        };
        tokio::select! {
            biased;
            () = self.await_other_cause(path, owner, before.as_ref()) => false,
            has_lost = loses_stream => has_lost,
        }
    }

    /// Returns when the source is moved, or its owner is drained or fails. It looks at each change of the state, because
    /// a drain can be undone at once, and the history has only the last change.
    async fn await_other_cause(&self, path: &PathName, owner: NodeId, before: Option<&PathHistory>) {
        let Some(incarnation) = self.serving_incarnation(owner) else { return };
        loop {
            let seen = self.cluster.state().applied();
            let change = self.history.of(path).filter(|after| Some(after) != before).and_then(|after| after.before);
            let was_moved = matches!(change, Some((_, OwnerChangeReason::Moved)));
            if was_moved || self.serving_incarnation(owner) != Some(incarnation) {
                return;
            }
            self.cluster.state().wait_for_change(seen).await;
        }
    }

    /// Returns a node's incarnation, unless it is down or being drained.
    fn serving_incarnation(&self, node: NodeId) -> Option<u64> {
        let state = self.cluster.state().read();
        if !Task::Own.is_open_to(&state, node) {
            return None;
        }
        Some(state.members().get(node)?.incarnation)
    }
}
