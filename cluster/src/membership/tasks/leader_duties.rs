//! A core node's part of the tick: it executes the leader's actions, and starts an election when the leader is gone.

use tracing::{info, warn};
use weft_proto::time::Now;
use weft_proto::wire::control::Signal;

use crate::membership::in_role::CoreMember;
use crate::membership::leader::tasks::LeaderAction;
use crate::membership::leader::voters::MembershipChange;
use crate::membership::member::{MemberTask, PROPOSE_TIMEOUT};
use crate::mesh::Transport;
use crate::ownership::{ClaimId, Entry, NodeId};
use crate::raft::RaftStatus;

impl<T: Transport> CoreMember<T> {
    pub(crate) fn tick(&self, raft_status: &RaftStatus, has_quorum: bool, now: Now) {
        self.review_leader(raft_status);
        self.review_outage(has_quorum, now);
        self.review_feed(raft_status, has_quorum);
        for action in self.due_actions(raft_status, now) {
            self.perform(action);
        }
        self.announce_grants(raft_status, now);
        if raft_status.leads && self.should_resign(raft_status) {
            self.once(MemberTask::Resign, |member| async move {
                // A failed transfer is retried on the next tick.
                let _ = member.resign().await;
            });
        }
    }

    fn announce_grants(&self, raft_status: &RaftStatus, now: Now) {
        let grants = {
            let state = self.consensus().state().read();
            self.role.leader_tasks.lock().unacknowledged_grants(&state, raft_status, now)
        };
        for grant in grants {
            self.transport().signal(grant.claim.node, Signal::Granted(grant));
        }
    }

    /// Handles a follower's response to an announced grant.
    pub(crate) fn note_serving(&self, from: NodeId, claim: ClaimId) {
        if claim.node == from && self.consensus().state().read().is_core(from) {
            self.role.leader_tasks.lock().note_serving(claim, self.now());
        }
    }

    fn should_resign(&self, raft_status: &RaftStatus) -> bool {
        // A leader that is removing itself finishes that first.
        let has_lost_vote =
            !raft_status.voters.contains(&self.id()) && !self.consensus().leaving_voters().contains(&self.id());
        // A leader with a stalled disk could still commit through its followers, but it refuses proposals.
        raft_status.stalled.is_some() || has_lost_vote && raft_status.applied == raft_status.last
    }

    fn due_actions(&self, raft_status: &RaftStatus, now: Now) -> Vec<LeaderAction> {
        let wall_micros = self.wall_micros();
        let leaving = self.consensus().leaving_voters();
        let allowance = self.consensus().allowance();
        let state = self.consensus().state().read();
        let inner = self.shared.inner.lock();
        let mut tasks = self.role.leader_tasks.lock();
        tasks.review_followers(&state, raft_status, leaving, allowance, now);
        let mut actions = tasks.actions(&state, raft_status, &inner.heartbeats, now, wall_micros);
        actions.extend(tasks.place_sources(&state, raft_status, &self.shared.events.sources(), now, wall_micros));
        let overdue = self.role.pool_absences.lock().overdue(&state, now);
        if raft_status.leads {
            actions.extend(overdue.into_iter().map(|node| LeaderAction::Propose(Entry::Remove { node })));
        }
        actions
    }

    /// Ends the lease of a leader that is gone, and asks for votes when it is this node's turn.
    pub(crate) fn review_leader(&self, raft_status: &RaftStatus) {
        let vacancy = {
            let state = self.consensus().state().read();
            let inner = self.shared.inner.lock();
            let turn = inner.distance.max_round_trip();
            self.role.elections.lock().vacancy(&state, raft_status, &inner.heartbeats, turn, self.now())
        };
        if let Some(vacancy) = vacancy
            && self.consensus().end_lease(vacancy.term)
            && vacancy.is_my_turn
        {
            self.once(MemberTask::Canvass, |member| async move { member.consensus().canvass().await });
        }
    }

    /// Assigns unowned sources now instead of on the next tick.
    pub(crate) fn place_sources(&self) {
        let (now, wall_micros) = (self.now(), self.wall_micros());
        let (raft_status, sources) = (self.shared.consensus.raft_status(), self.shared.events.sources());
        let actions = {
            let state = self.shared.consensus.state().read();
            self.role.leader_tasks.lock().place_sources(&state, &raft_status, &sources, now, wall_micros)
        };
        actions.into_iter().for_each(|action| self.perform(action));
    }

    fn perform(&self, action: LeaderAction) {
        let task = match &action {
            LeaderAction::Change(_) => MemberTask::Change,
            LeaderAction::Propose(Entry::NodeDown { node, .. } | Entry::Remove { node }) => MemberTask::Down(*node),
            LeaderAction::Propose(
                Entry::Promote { path, .. }
                | Entry::Forget { path, .. }
                | Entry::Claim { path, .. }
                | Entry::Release { path, .. }
                | Entry::RemoveStandby { path, .. },
            ) => MemberTask::Path(path.clone()),
            LeaderAction::Propose(_) => MemberTask::Level,
        };
        self.once(task, |member| async move {
            let consensus = &member.shared.consensus;
            match action {
                LeaderAction::Propose(entry) => {
                    if let Entry::NodeDown { node, incarnation, .. } = &entry {
                        member.log_down(*node, *incarnation);
                    }
                    match &entry {
                        Entry::Remove { node } if node.is_pool() => info!(%node, "forgetting an absent pool node"),
                        Entry::Remove { node } => {
                            info!(%node, "removing a dead node: a running node has its name and address");
                        }
                        _ => {}
                    }
                    // A failure is retried on the next tick.
                    let _ = consensus.propose(entry, PROPOSE_TIMEOUT).await;
                }
                LeaderAction::Change(MembershipChange::AddLearner(node)) => _ = consensus.add_learner(node).await,
                LeaderAction::Change(MembershipChange::RemoveLearner(node)) => _ = consensus.remove_learner(node).await,
                LeaderAction::Change(MembershipChange::SetVoters(voters)) => {
                    info!(voters = ?voters.iter().map(ToString::to_string).collect::<Vec<_>>(), "changing Raft voters");
                    consensus.change_voters(voters).await;
                }
            }
        });
    }

    fn log_down(&self, id: NodeId, incarnation: u64) {
        let state = self.shared.consensus.state().read();
        let name = state.members().with_names(&id.to_string());
        if self.shared.inner.lock().heartbeats.has_stopped(id, incarnation) {
            info!(%id, incarnation, "node {name} is down: it was stopped");
        } else if id.is_pool() {
            info!(%id, incarnation, "node {name} is down: the pool node is forgotten unless it returns");
        } else if state.is_edge(id) {
            info!(%id, incarnation, "node {name} is down: the edge is cut off or has stopped");
        } else {
            warn!(%id, incarnation, "node {name} is down: a majority of the voters lost contact with it");
        }
    }
}
