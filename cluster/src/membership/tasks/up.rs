//! Announces that this node is up, at startup and after it has been declared down.

use std::time::Duration;

use tokio::time::sleep;
use tracing::{info, warn};
use weft_proto::wire::control::{Goodbye, Signal};

use crate::membership::exit::MemberExit;
use crate::membership::member::{Member, MemberTask};
use crate::mesh::Transport;
use crate::metrics::FalseAlarm;
use crate::ownership::{Entry, EntryRefusal, EntryResponse, MemberState, NodeId};

/// This process's status in the member list.
enum OwnRecord {
    /// It has not joined yet.
    Unknown,
    /// It was removed.
    Removed,
    /// It is known and up.
    Up,
    /// The list has an older incarnation, or the node has never been up.
    Older,
    /// It was declared down.
    Down,
    /// The list has a newer incarnation.
    Newer,
}

/// How long an older process of this node may keep sending heartbeats before this one exits, in multiples of
/// `suspect_after`.
const DUPLICATE_AFTER: u32 = 5;

/// The retry delay while the older process is alive.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// How long a removed node waits to leave the voter set. It may never see that change.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout for one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);

impl<T: Transport> Member<T> {
    fn record(&self) -> OwnRecord {
        let incarnation = self.incarnation();
        let state = self.shared.consensus.state().read();
        match state.members().get(self.shared.id) {
            None if state.members().was_removed(self.shared.id) => OwnRecord::Removed,
            None => OwnRecord::Unknown,
            Some(_) if incarnation == 0 => OwnRecord::Older,
            Some(member) if member.incarnation > incarnation => OwnRecord::Newer,
            Some(member) if member.incarnation < incarnation => OwnRecord::Older,
            Some(member) if member.state == MemberState::Down => OwnRecord::Down,
            Some(_) => OwnRecord::Up,
        }
    }

    /// Whether the replicated state shows this process as up.
    pub fn is_up(&self) -> bool {
        matches!(self.record(), OwnRecord::Up)
    }

    /// Checks whether the node must announce itself or exit.
    pub(super) fn check_up(&self) {
        if let Some(edge) = self.as_edge() {
            // A core node proposes an edge's `NodeUp` at its check-in.
            return edge.review_check_in();
        }
        match self.record() {
            OwnRecord::Up => {}
            OwnRecord::Unknown => self.check_joined(),
            // It can get the log through a single link, but a majority would only declare it down again.
            OwnRecord::Down if !self.is_linked_with_majority() => {}
            OwnRecord::Older | OwnRecord::Down => {
                self.once(MemberTask::Up, |member| async move { member.come_up().await });
            }
            OwnRecord::Newer => self.end(MemberExit::Superseded),
            OwnRecord::Removed => self.give_up_vote(),
        }
    }

    pub(super) fn is_linked_with_majority(&self) -> bool {
        let voters = self.shared.consensus.raft_status().voters;
        let linked = self.shared.inner.lock().heartbeats.linked(self.now());
        let reached = voters.iter().filter(|voter| **voter == self.id() || linked.contains_key(voter));
        !voters.is_empty() && reached.count() * 2 >= voters.len()
    }

    /// An initial voter proposes its own join once the epoch base is set, so that no epoch is issued before then.
    fn check_joined(&self) {
        let votes = self.shared.consensus.raft_status().voters.contains(&self.shared.id);
        if votes && self.shared.consensus.state().read().base() > 0 {
            self.once(MemberTask::Up, |member| async move {
                // A failure is retried on the next tick.
                let _ = member.shared.consensus.propose(member.own_join(), ATTEMPT_TIMEOUT).await;
            });
        }
    }

    /// A removed node keeps voting and leading until it leaves the voter set. Exiting earlier could force an election.
    fn give_up_vote(&self) {
        let now = self.shared.clock.now();
        let since = *self.shared.inner.lock().removed_since.get_or_insert(now);
        let votes = self.shared.consensus.raft_status().voters.contains(&self.shared.id);
        if !votes || now.since(since) >= LEAVE_TIMEOUT {
            self.end(MemberExit::Removed);
        }
    }

    /// Handles a peer's report that this node was removed, since it no longer receives the log.
    pub(crate) fn was_removed(&self) {
        self.end(MemberExit::Removed);
    }

    /// Handles a peer's report that this node's log or incarnation went back. Only a core node keeps promises on its disk.
    pub(crate) fn was_found_outdated(&self, by: NodeId) {
        let is_known_core = self.shared.consensus.state().read().is_core(by);
        // The outdated log may not have the leader's join yet.
        let is_credible = is_known_core || !by.is_pool() && !self.knows(by) && self.admits(by);
        if is_credible && self.as_core().is_some() {
            self.end(MemberExit::Outdated);
        }
    }

    pub(crate) fn end(&self, ended: MemberExit) {
        warn!("{ended}");
        self.shared.inner.lock().ended = Some(ended);
    }

    async fn come_up(&self) {
        // The local state may be stale while the log is replayed, so catch up first.
        if self.shared.consensus.catch_up(ATTEMPT_TIMEOUT).await.is_err() {
            return;
        }
        if matches!(self.record(), OwnRecord::Down) && !self.reincarnate().await {
            return;
        }
        let begun = self.shared.clock.now();
        let suspect_after = self.shared.timings.liveness.suspect_after;
        let grace_period = suspect_after * DUPLICATE_AFTER + self.shared.consensus.allowance();
        while matches!(self.record(), OwnRecord::Older) {
            let incarnation = self.incarnation();
            let up = Entry::NodeUp { node: self.shared.id, incarnation, facts: self.shared.facts.clone() };
            match self.shared.consensus.propose(up, ATTEMPT_TIMEOUT).await {
                Ok((_, EntryResponse::Refused(EntryRefusal::OlderLives))) => {
                    if self.shared.clock.now().since(begun) >= grace_period {
                        return self.end(MemberExit::Duplicate);
                    }
                    sleep(RETRY_DELAY).await;
                }
                // The pool node is about to learn that it is forgotten.
                Ok((_, EntryResponse::Refused(EntryRefusal::NotFromPool))) => return,
                Ok((_, EntryResponse::Refused(EntryRefusal::TooOld))) => return self.end(MemberExit::TooOld),
                Ok((_, EntryResponse::Done)) => return info!(incarnation, "the node is up"),
                Ok((_, answer)) => return info!(incarnation, %answer, "the node is up"),
                // No quorum. Retry on the next tick.
                Err(_) => return,
            }
        }
    }

    /// Starts a new incarnation after this process was declared down and lost its paths.
    async fn reincarnate(&self) -> bool {
        match self.shared.incarnations.next().await {
            Ok(incarnation) => {
                warn!(incarnation, "the cluster declared this node down; rejoining");
                FalseAlarm::DeclaredDown.count();
                let mut inner = self.shared.inner.lock();
                let before = std::mem::replace(&mut inner.incarnation, incarnation);
                inner.owned_paths.note_all();
                let peers: Vec<NodeId> = inner.peers.keys().copied().collect();
                drop(inner);
                self.shared.transport.set_incarnation(incarnation);
                // Peers heard from the old incarnation recently and would mistake it for a duplicate process.
                for node in peers {
                    self.shared.transport.signal(node, Signal::Goodbye(Goodbye { incarnation: before }));
                }
                true
            }
            Err(error) => {
                warn!(%error, "cannot save the node's incarnation in the data folder");
                false
            }
        }
    }
}
