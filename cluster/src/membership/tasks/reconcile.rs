//! Reconciles this node's behavior with the replicated state.

use tracing::{debug, info};
use weft_proto::id::Epoch;
use weft_proto::wire::control::{PathGrant, Signal};

use crate::membership::apply_notifier::AppliedChanges;
use crate::membership::member::{Member, MemberTask, PROPOSE_TIMEOUT};
use crate::membership::paths::owned::{ReconcileAction, ReconcileView};
use crate::mesh::Transport;
use crate::ownership::{ClaimError, Entry, LOCAL_EPOCH, NodeId, Owner};

impl<T: Transport> Member<T> {
    /// Reconciles the changes applied since the last call. With `again`, also rechecks earlier mismatches.
    pub(crate) fn review(&self, again: bool) {
        self.check_up();
        if let Some(core) = self.as_core() {
            core.role.feed.refresh(None, self.consensus().state().applied());
        }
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

    /// Promotes a standby on the leader's word, because this node's disk may hold up the entry for seconds.
    pub(crate) fn take_grant(&self, from: NodeId, PathGrant { path, epoch, claim, kind }: PathGrant) {
        if !self.consensus().state().read().is_core(from) {
            return;
        }
        let is_applied = self.consensus().state().read().paths().get(&path).is_some_and(|record| record.epoch >= epoch);
        let is_awaited = self.shared.inner.lock().owned_paths.is_waiting(&path, claim);
        if !is_applied && is_awaited && self.shared.events.assigned(&path, epoch) {
            debug!(%path, epoch = epoch.0, "standby promoted ahead of the log");
            self.shared.inner.lock().owned_paths.take(&path, Owner { claim, kind }, epoch);
        }
        if self.held(&path) == Some(epoch) {
            self.transport().signal(from, Signal::Serving(claim));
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
                    // The source keeps running, and the next tick tries again.
                    Err(error)
                        if member.is_serving(&path) && member.is_edge() || member.held(&path) == Some(LOCAL_EPOCH) =>
                    {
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
