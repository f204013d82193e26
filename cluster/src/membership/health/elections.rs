//! Decides when a voter stops waiting for Raft's timer, and how much that timer is slowed. Performs no I/O.
//!
//! An election starts early only on evidence that the leader is gone. Each voter judges for itself, and a pre-vote shows
//! whether a majority agrees. Without evidence, the timer allows for slow disks and grows after failed elections. Only
//! liveness depends on any of this.

use std::time::Duration;

use weft_proto::time::Now;

use super::heartbeats::Heartbeats;
use super::rtt_scaler::ratio;
use crate::liveness::PeerHealth;
use crate::ownership::{NodeId, State};
use crate::raft::{DiskLatency, RaftStatus, RaftTimings};

/// A voter's timer runs through its own vote and two writes of the candidate, and the last is for margin.
const WRITES_PER_ELECTION: u32 = 4;

const SLOWNESS_MAX: u32 = 8;

/// The timer doubles after each failed election, this many times.
const BACKOFF_DOUBLINGS_MAX: u64 = 2;

/// One node's view of the current leadership.
#[derive(Debug)]
pub(crate) struct Elections {
    me: NodeId,
    timings: RaftTimings,
    /// Whether silence is evidence. A timeout that the user has set already says how much silence is too much.
    trusts_silence: bool,
    leadership: Option<Leadership>,
    /// The latest term that had a leader, or in which this process started.
    settled_term: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
struct Leadership {
    term: u64,
    node: NodeId,
    /// The process that leads, once it has been heard.
    incarnation: Option<u64>,
    /// When this node will next ask for votes, while the leader is gone.
    next_attempt: Option<Now>,
}

/// What a voter does about a leader that is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Vacancy {
    /// The term of that leader.
    pub(crate) term: u64,
    /// Whether to ask for votes now, besides granting them.
    pub(crate) is_my_turn: bool,
}

impl Elections {
    pub(crate) const fn new(me: NodeId, timings: RaftTimings, trusts_silence: bool) -> Self {
        Self { me, timings, trusts_silence, leadership: None, settled_term: None }
    }

    /// Returns the vacancy, if there is evidence of one. Voters take their turns at intervals of `turn`.
    pub(crate) fn vacancy(
        &mut self,
        state: &State,
        status: &RaftStatus,
        heartbeats: &Heartbeats,
        turn: Duration,
        now: Now,
    ) -> Option<Vacancy> {
        let node = status.leader.filter(|leader| *leader != self.me && status.voters.contains(&self.me))?;
        let known = self.leadership.filter(|known| known.term == status.term && known.node == node);
        let mut leadership =
            known.unwrap_or(Leadership { term: status.term, node, incarnation: None, next_attempt: None });
        leadership.incarnation = leadership.incarnation.or_else(|| heartbeats.incarnation_of(node));
        let is_gone = self.is_gone(&leadership, state, heartbeats, now);
        let leadership = self.leadership.insert(leadership);
        if !is_gone {
            leadership.next_attempt = None;
            return None;
        }
        // Of two candidates in one term, openraft prefers the higher id, so that one goes first.
        let ahead = status.voters.iter().filter(|voter| **voter > self.me && **voter != node).count();
        let due = *leadership.next_attempt.get_or_insert(now.after(turn * ahead as u32));
        let is_my_turn = now >= due && status.stalled.is_none();
        if is_my_turn {
            leadership.next_attempt = Some(now.after(turn));
        }
        Some(Vacancy { term: status.term, is_my_turn })
    }

    fn is_gone(&self, leadership: &Leadership, state: &State, heartbeats: &Heartbeats, now: Now) -> bool {
        let node = leadership.node;
        if state.members().was_removed(node) {
            return true;
        }
        let Some(incarnation) = leadership.incarnation else { return false };
        if heartbeats.has_ended(node, incarnation) || heartbeats.incarnation_of(node) > Some(incarnation) {
            return true;
        }
        match heartbeats.health(node, incarnation, now) {
            PeerHealth::Alive => false,
            // Suspicion is enough to promote a standby, but only a leader can do that.
            PeerHealth::Suspect => {
                self.trusts_silence && state.paths().owned_by(node).any(|(_, path)| !path.standbys.is_empty())
            }
            PeerHealth::Down => self.trusts_silence,
        }
    }

    /// The factor by which Raft's clock should be slowed at least.
    pub(crate) fn slowness(&mut self, status: &RaftStatus, disk: DiskLatency) -> u32 {
        if status.leader.is_some() || self.settled_term.is_none() {
            self.settled_term = Some(status.term);
        }
        let failed = status.term.saturating_sub(self.settled_term.unwrap_or(0) + 1);
        let backoff = 1 << failed.min(BACKOFF_DOUBLINGS_MAX);
        let for_disk = ratio(disk.latest.max(disk.waiting) * WRITES_PER_ELECTION, self.timings.election_min);
        let wanted = backoff.max(for_disk).min(SLOWNESS_MAX);
        if !status.leads {
            return wanted;
        }
        // The followers' timers may run at full speed, and must still see heartbeats.
        wanted.min(ratio(self.timings.election_max, self.timings.heartbeat) * 4 / 5).max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(term: u64, leader: Option<u64>) -> RaftStatus {
        RaftStatus { term, leader: leader.map(NodeId), leads: leader == Some(1), ..RaftStatus::default() }
    }

    fn disk(millis: u64) -> DiskLatency {
        DiskLatency { latest: Duration::from_millis(millis), waiting: Duration::ZERO }
    }

    #[test]
    fn timer_grows_after_each_failed_election() {
        let mut elections = Elections::new(NodeId(1), RaftTimings::PATIENT, true);
        let terms = [(7, Some(2)), (8, None), (9, None), (10, None), (11, None), (11, Some(3))];
        let factors = terms.map(|(term, leader)| elections.slowness(&status(term, leader), disk(2)));
        assert_eq!(factors, [1, 1, 2, 4, 4, 1]);
    }

    #[test]
    fn timer_allows_for_the_disk() {
        let mut elections = Elections::new(NodeId(1), RaftTimings::PATIENT, true);
        let factors = [0, 125, 250, 1000, 60_000].map(|ms| elections.slowness(&status(1, None), disk(ms)));
        assert_eq!(factors, [1, 1, 2, 8, 8]);
    }

    #[test]
    fn slow_leader_still_beats_within_the_election_timeout() {
        let timings = RaftTimings::default();
        let factor = Elections::new(NodeId(1), timings, false).slowness(&status(1, Some(1)), disk(1000));
        assert!(factor > 1 && timings.heartbeat * factor < timings.election_max);
    }
}
