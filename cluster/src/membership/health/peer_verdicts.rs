//! Decides whether Raft accepts a peer that has a cluster certificate but is not a member in this node's log. Performs
//! no I/O.
//!
//! Such a peer is either not a member, or it joined while this node was away and may be the leader by now. `peer_check`
//! asks the known members, and their replies decide:
//!
//! - Any member knows the peer: it is accepted.
//! - A majority of the voters does not know it: it is refused. Any voter change involves one of that majority.
//! - Too few reply: it is refused for [`UNDECIDED_MAX`], then accepted. Every member this node knew may have been
//!   replaced, and the new ones may need its vote. The certificate is then the only evidence available.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weft_proto::time::Now;
use weft_proto::wire::control::ControlResponse;

use crate::ownership::NodeId;

/// How long a majority must be unreachable before a certificate alone is enough. Running members connect well within
/// this time.
const UNDECIDED_MAX: Duration = Duration::from_secs(5);

/// How long a verdict is kept after the peer's last request: longer than one part of a snapshot may take.
const VERDICT_KEPT: Duration = Duration::from_secs(60);

/// The verdict on a peer that is not in this node's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerVerdict {
    /// A known member confirmed it.
    Confirmed,
    /// A majority of the voters does not know it.
    Rejected,
    /// Too few members have replied since this time.
    Undecided(Now),
    /// Membership cannot be verified, so the certificate is enough.
    Unverifiable,
}

impl PeerVerdict {
    /// Evaluates one round of `IsMember` replies, including this node's own "no".
    pub(crate) fn of(replies: &BTreeMap<NodeId, ControlResponse>, voters: &BTreeSet<NodeId>, now: Now) -> Self {
        let denials =
            voters.iter().filter(|voter| replies.get(voter) == Some(&ControlResponse::IsMember(false))).count();
        if replies.values().any(|reply| *reply == ControlResponse::IsMember(true)) {
            Self::Confirmed
        } else if denials > voters.len() / 2 {
            Self::Rejected
        } else {
            Self::Undecided(now)
        }
    }

    const fn admits(self) -> bool {
        matches!(self, Self::Confirmed | Self::Unverifiable)
    }
}

/// The latest verdict on each unknown peer, with its time. The mesh limits how many such peers are connected.
#[derive(Debug, Default)]
pub(crate) struct PeerVerdicts(BTreeMap<NodeId, (PeerVerdict, Now)>);

impl PeerVerdicts {
    /// Whether Raft currently accepts the peer.
    pub(crate) fn admits(&self, peer: NodeId, now: Now) -> bool {
        self.0.get(&peer).is_some_and(|(verdict, at)| verdict.admits() && now.since(*at) < VERDICT_KEPT)
    }

    /// Records the result of a round. Returns the verdict if it changed.
    pub(crate) fn record(&mut self, peer: NodeId, round: PeerVerdict, now: Now) -> Option<PeerVerdict> {
        use PeerVerdict::{Undecided, Unverifiable};
        self.0.retain(|_, (_, at)| now.since(*at) < VERDICT_KEPT);
        let before = self.0.get(&peer).copied();
        let verdict = match (before, round) {
            // A round without replies must not interrupt a snapshot.
            (Some((decided, _)), Undecided(_)) if decided.admits() => decided,
            // Separate short outages do not add up to a long one.
            (Some((Undecided(since), at)), Undecided(_)) if now.since(at) < UNDECIDED_MAX => {
                if now.since(since) < UNDECIDED_MAX { Undecided(since) } else { Unverifiable }
            }
            _ => round,
        };
        self.0.insert(peer, (verdict, now));
        before.is_none_or(|(before, _)| before != verdict).then_some(verdict)
    }
}

#[cfg(test)]
mod tests {
    use super::PeerVerdict::{Confirmed, Rejected, Undecided};
    use super::*;

    const PEER: NodeId = NodeId(9);
    const YES: ControlResponse = ControlResponse::IsMember(true);
    const NO: ControlResponse = ControlResponse::IsMember(false);

    fn at(seconds: u64) -> Now {
        Now::from_micros(seconds * 1_000_000)
    }

    /// Nodes 1 to 3 vote.
    fn verdict<const N: usize>(replies: [(u64, ControlResponse); N]) -> PeerVerdict {
        PeerVerdict::of(
            &replies.map(|(node, reply)| (NodeId(node), reply)).into(),
            &[1, 2, 3].map(NodeId).into(),
            at(0),
        )
    }

    #[test]
    fn one_member_confirms_majority_rejects() {
        assert_eq!(verdict([(1, NO), (2, NO), (4, YES)]), Confirmed);
        assert_eq!(verdict([(1, NO), (2, NO)]), Rejected);
        assert_eq!(verdict([(1, NO), (2, ControlResponse::Busy(())), (4, NO)]), Undecided(at(0)));
    }

    #[test]
    fn certificate_suffices_after_sustained_outage() {
        let mut verdicts = PeerVerdicts::default();
        let admitted = [0, 20, 22, 24, 25, 26].map(|second| {
            verdicts.record(PEER, Undecided(at(second)), at(second));
            verdicts.admits(PEER, at(second))
        });
        assert_eq!(admitted, [false, false, false, false, true, true]);
        assert!(!verdicts.admits(PEER, at(100)), "verdicts expire");
        assert_eq!(verdicts.record(PEER, Rejected, at(27)), Some(Rejected));
        assert_eq!(verdicts.record(PEER, Rejected, at(28)), None, "it is logged once");
        assert!(!verdicts.admits(PEER, at(28)));
    }
}
