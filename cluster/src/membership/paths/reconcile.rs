//! Reconciles this node's behavior with the replicated state.

use std::collections::{BTreeMap, BTreeSet};

use tracing::{debug, info};
use weft_proto::id::Epoch;

use super::owned::{ReconcileAction, ReconcileView};
use crate::membership::apply_notifier::AppliedChanges;
use crate::membership::edge::uplink::keep_edge_peers;
use crate::membership::member::{Member, MemberTask, PROPOSE_TIMEOUT};
use crate::mesh::{PeerAddress, Transport};
use crate::ownership::{ClaimError, Entry, NodeId, State};

impl<T: Transport> Member<T> {
    /// Reconciles the changes applied since the last call. With `again`, also rechecks earlier mismatches.
    pub(crate) fn review(&self, again: bool) {
        self.check_up();
        self.shared.feed.refresh(None, self.consensus().state().applied());
        let AppliedChanges { paths, members, itself } = self.shared.wake.take();
        if members {
            self.review_members();
        }
        let actions = {
            let state = self.shared.consensus.state().read();
            let mut inner = self.shared.inner.lock();
            inner.owned_paths.note(paths);
            if itself {
                inner.owned_paths.note_all();
            }
            let view = ReconcileView { node: self.shared.id, incarnation: inner.incarnation, state: &state };
            inner.owned_paths.reconcile_changed(view, again)
        };
        for action in actions {
            self.act(action);
        }
        if again {
            self.withdraw_spent_standbys();
        }
    }

    /// Withdraws spent standbys, which would block the ones behind them forever. A publisher that is still connected
    /// registers again under a new claim id.
    fn withdraw_spent_standbys(&self) {
        let spent = self.shared.consensus.state().read().spent_standbys(self.shared.id);
        for (path, id) in spent {
            self.once(MemberTask::Path(path.clone()), |member| async move {
                // A failure is retried on the next tick.
                let _ = member.shared.consensus.propose(Entry::RemoveStandby { id, path }, PROPOSE_TIMEOUT).await;
            });
        }
    }

    /// Updates the peers and their roles.
    pub(crate) fn review_members(&self) {
        let raft_status = self.shared.consensus.raft_status();
        let (is_admitted, follows_view) = (self.is_admitted(), self.consensus().follows_view());
        let state = self.shared.consensus.state().read();
        let view_edges: BTreeSet<NodeId> =
            state.edges().iter().copied().filter(|edge| state.follows_view(*edge)).collect();
        {
            let mut inner = self.shared.inner.lock();
            inner.heartbeats.set_roles(state.edges(), &raft_status.voters);
            inner
                .heartbeats
                .set_metered(state.edges().iter().copied().filter(|edge| state.is_metered(*edge)).collect());
            inner.gossip.set_view_edges(view_edges.clone());
            inner.owned_paths.is_edge = state.is_edge(self.shared.id);
            inner.voters.clone_from(&raft_status.voters);
        }
        self.shared
            .topology
            .write()
            .set_members(state.edges(), |node| node == self.id() || state.members().get(node).is_some());
        self.shared.transport.set_edges(state.edges().clone());
        self.shared.transport.set_view_edges(view_edges);
        // Keep the addresses from the join response until the log has caught up.
        if state.members().get(self.shared.id).is_none() && self.transport().edge_line().is_none() {
            return;
        }
        let mut peers = peers(self.shared.id, &state);
        let removed = state.members().removed().clone();
        if follows_view {
            let mut inner = self.shared.inner.lock();
            match inner.view.is_current() {
                true => inner.remembered = peers.clone().into_iter().filter(|(node, _)| state.is_core(*node)).collect(),
                // The check-in knows better, above all after a recovery.
                false => peers.clear(),
            }
        }
        // Keep the initial peers until their removal is committed. This node may not have applied their joins yet, and
        // may need one of them to get those entries.
        let remembered = self.shared.inner.lock().remembered.clone();
        let awaited = remembered.into_iter().filter(|(node, _)| !removed.contains(node));
        for (node, peer) in awaited {
            peers.entry(node).or_insert(peer);
        }
        if !is_admitted {
            peers.clear();
        } else if state.is_edge(self.shared.id) || follows_view {
            keep_edge_peers(&mut peers, &state, &raft_status, &self.shared.inner.lock().uplink, follows_view);
        }
        drop(state);
        if peers != self.shared.inner.lock().peers {
            // Set this first: dropped peers reconnect immediately and must be told that they were removed.
            self.shared.transport.set_removed(removed);
            self.set_peers(peers);
        }
    }

    fn set_peers(&self, peers: BTreeMap<NodeId, PeerAddress>) {
        let mut inner = self.shared.inner.lock();
        let gone: Vec<NodeId> = inner.peers.keys().filter(|node| !peers.contains_key(node)).copied().collect();
        gone.into_iter().for_each(|node| inner.heartbeats.forget(node));
        inner.peers.clone_from(&peers);
        drop(inner);
        self.shared.transport.set_peers(peers);
    }

    fn act(&self, action: ReconcileAction) {
        match action {
            ReconcileAction::Renewed(path, epoch, owner) => {
                self.shared.inner.lock().owned_paths.take(&path, owner, epoch);
                self.shared.events.renewed(&path, epoch);
            }
            ReconcileAction::Lost(path, epoch, owner) => {
                self.shared.inner.lock().owned_paths.let_go(&path);
                info!(%path, epoch = epoch.0, owner = owner.map(tracing::field::display), "path ownership lost");
                self.shared.events.lost(&path, epoch, owner);
            }
            ReconcileAction::Passed(path, epoch, owner) => {
                self.shared.inner.lock().owned_paths.let_go(&path);
                info!(%path, epoch = epoch.0, %owner, "path taken over by a standby on another node");
                self.shared.events.passed(&path);
            }
            ReconcileAction::Reclaim(path, kind) => self.once(MemberTask::Path(path.clone()), |member| async move {
                match member.claim_once(&path, kind, false).await {
                    Ok(epoch) => member.shared.events.renewed(&path, epoch),
                    // A later claim from this node superseded this one.
                    Err(ClaimError::Owned(node)) if node == member.shared.id => {}
                    Err(ClaimError::Owned(node)) => {
                        member.shared.inner.lock().owned_paths.let_go(&path);
                        member.shared.events.lost(&path, Epoch::default(), Some(node));
                    }
                    // An edge keeps its source running, and tries again on the next tick.
                    Err(error) if member.is_serving(&path) && member.is_edge() => {
                        debug!(%path, %error, "cannot reclaim path yet");
                    }
                    Err(error) => {
                        debug!(%path, %error, "cannot reclaim path");
                        member.shared.events.lost(&path, Epoch::default(), None);
                    }
                }
            }),
            ReconcileAction::Unserved(path, epoch, owner) => {
                let given = self.shared.inner.lock().owned_paths.was_given(&path, owner.claim);
                if given && self.shared.events.assigned(&path, epoch) {
                    self.shared.inner.lock().owned_paths.take(&path, owner, epoch);
                    return;
                }
                if self.hand_over(&path) {
                    return;
                }
                self.once(MemberTask::Path(path.clone()), |member| async move {
                    let release = Entry::Release { path, epoch };
                    // A failure is retried on the next tick.
                    let _ = member.shared.consensus.propose(release, PROPOSE_TIMEOUT).await;
                });
            }
        }
    }
}

fn peers(id: NodeId, state: &State) -> BTreeMap<NodeId, PeerAddress> {
    let others = state.members().iter().filter(|(node, _)| *node != id);
    let peer = |(node, member): (NodeId, &crate::ownership::MemberRecord)| {
        (node, PeerAddress { address: member.facts.address.clone(), incarnation: member.incarnation })
    };
    others.map(peer).collect()
}
