//! An edge's own duties: choosing its peers, and serving its own paths while it is cut off.

use std::collections::BTreeMap;
use std::time::Duration;

use tracing::{info, warn};
use weft_proto::id::{Epoch, PathName};
use weft_proto::time::{Now, WallClock};

use crate::membership::bootstrap::BootstrapProgress;
use crate::membership::member::Member;
use crate::mesh::{PeerAddress, Transport};
use crate::ownership::{LOCAL_EPOCH, NodeId, PublisherKind, State};
use crate::raft::RaftStatus;

/// How long an edge waits for its cluster before it starts sources from its last known configuration.
const OFFLINE_AFTER: Duration = Duration::from_secs(3);

/// How often it then looks for sources to start.
const OFFLINE_SCAN_INTERVAL: Duration = Duration::from_secs(1);

const START_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Whether an edge is in contact with its cluster.
#[derive(Debug, Default)]
pub(crate) struct Uplink {
    down_since: Option<Now>,
    scanned: Option<Now>,
    is_offline: bool,
}

impl Uplink {
    /// Whether the edge has been cut off for a while.
    pub(crate) const fn is_offline(&self) -> bool {
        self.is_offline
    }

    /// Records the current state. Returns whether to look for sources to start.
    fn update(&mut self, is_up: bool, now: Now) -> bool {
        self.down_since = if is_up { None } else { self.down_since.or(Some(now)) };
        self.is_offline = self.down_since.is_some_and(|since| now.since(since) >= OFFLINE_AFTER);
        let is_due = self.is_offline && self.scanned.is_none_or(|at| now.since(at) >= OFFLINE_SCAN_INTERVAL);
        if is_due {
            self.scanned = Some(now);
        }
        is_due
    }
}

impl<T: Transport> Member<T> {
    /// Whether this node joined as an edge.
    pub fn is_edge(&self) -> bool {
        self.transport().edge_line().is_some() || self.consensus().state().read().is_edge(self.id())
    }

    /// Waits until an edge has a view or a log that has its own record. It must not serve with its file's settings.
    pub(crate) async fn knows_itself(&self, progress: &BootstrapProgress) {
        let mut has_waited = false;
        while self.transport().edge_line().is_some() && !self.knows(self.id()) {
            let refusal = self.shared.inner.lock().standing.refusal().map(ToString::to_string);
            progress.set_waiting(
                refusal.as_deref().unwrap_or("this edge has no stored settings, and waits for a core node"),
            );
            has_waited = true;
            tokio::time::sleep(START_POLL_INTERVAL).await;
        }
        if has_waited {
            progress.finish("received this edge's settings");
        }
    }

    /// The time by which this node's certificate is judged. An edge goes by the leader's clock, because its own may be
    /// wrong for good.
    pub(crate) fn cluster_wall(&self, leader: Option<NodeId>) -> Option<WallClock> {
        let offset = if self.is_edge() { self.shared.inner.lock().heartbeats.link(leader?)?.offset_micros } else { 0 };
        Some(WallClock::from_unix_micros(self.wall_micros().saturating_add(offset)))
    }

    /// Follows the state of an edge's uplink. Called on every tick.
    pub(crate) fn review_uplink(&self, has_quorum: bool, now: Now) {
        if !self.is_edge() {
            return;
        }
        let is_up = has_quorum && self.is_up();
        let (was_offline, is_due, is_offline) = {
            let uplink = &mut self.shared.inner.lock().uplink;
            (uplink.is_offline, uplink.update(is_up, now), uplink.is_offline)
        };
        match (was_offline, is_offline) {
            (false, true) => warn!("this edge is cut off from its cluster: local sources and viewers continue"),
            (true, false) => info!("this edge is connected to its cluster again"),
            _ => {}
        }
        if was_offline != is_offline {
            self.review_members();
        }
        if is_due {
            for path in self.shared.events.sources().iter() {
                if self.start_offline(path, PublisherKind::Pulled) && !self.shared.events.assigned(path, LOCAL_EPOCH) {
                    self.let_go(path);
                }
            }
        }
    }

    /// Takes a path without a claim, if this edge is cut off and the path names it alone. It is claimed when the edge
    /// is up again.
    pub(crate) fn start_offline(&self, path: &PathName, kind: PublisherKind) -> bool {
        if !self.shared.inner.lock().uplink.is_offline || self.is_serving(path) || self.is_copy() {
            return false;
        }
        let rule = self.shared.rules.of(path);
        let state = self.consensus().state().read();
        // A client may publish the path to any node.
        let owner = state.paths().get(path).and_then(|record| record.owner_node());
        let is_elsewhere = kind == PublisherKind::Pushed && owner.is_some_and(|owner| owner != self.id());
        if is_elsewhere || !rule.permits_offline(&state, self.id()) || !state.may_use(self.id(), path) {
            return false;
        }
        let what = if kind == PublisherKind::Pulled { "starting the source" } else { "accepting the publisher" };
        info!(%path, "{what} without the cluster: it is local until this edge rejoins");
        self.shared.inner.lock().owned_paths.start_local(path, self.id(), kind);
        true
    }

    /// Takes a path for a publisher while this edge is cut off, unless it has it already. Returns its epoch.
    pub(crate) fn publish_offline(&self, path: &PathName) -> Option<Epoch> {
        self.start_offline(path, PublisherKind::Pushed);
        self.held(path).filter(|epoch| *epoch == LOCAL_EPOCH)
    }

    /// Warns if an edge's configuration has another name or zone than it joined with.
    pub(crate) fn warn_if_renamed(&self) {
        let state = self.consensus().state().read();
        let Some(joined) = state.members().get(self.id()).filter(|_| state.is_edge(self.id())) else { return };
        if (&joined.facts.name, &joined.facts.zone) != (&self.shared.facts.name, &self.shared.facts.zone) {
            warn!(
                name = joined.facts.name,
                zone = joined.facts.zone,
                "an edge keeps the name and zone that it joined with: to change them, remove it and join it again"
            );
        }
    }
}

/// Reduces an edge's peers to the voters. They may change while it is cut off: one that follows a view learns that when
/// it checks in, and another tries all core nodes.
pub(crate) fn keep_edge_peers(
    peers: &mut BTreeMap<NodeId, PeerAddress>,
    state: &State,
    raft_status: &RaftStatus,
    uplink: &Uplink,
    follows_view: bool,
) {
    let tries_all = uplink.is_offline && !follows_view || raft_status.voters.is_empty();
    peers.retain(|node, _| !state.is_edge(*node) && (tries_all || raft_status.voters.contains(node)));
}
