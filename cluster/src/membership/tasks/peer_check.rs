//! Keeps non-members out of Raft by checking each request's sender and asking known members about unknown ones.
//! `peer_verdicts` interprets the replies.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tracing::{info, warn};
use weft_proto::wire::control::{ControlRequest, ControlResponse, ProposeResponse};

use crate::membership::health::peer_verdicts::PeerVerdict;
use crate::membership::member::{Member, MemberTask};
use crate::mesh::Transport;
use crate::ownership::{Entry, EntryRefusal, EntryResponse, NodeId};

/// The reply timeout, long enough for several intercontinental round trips.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause between checks of one peer, regardless of its request rate. As short as an election timeout.
const ROUND_PAUSE: Duration = Duration::from_millis(200);

impl<T: Transport> Member<T> {
    /// Whether a node is a member according to local state. A removed node counts until it has left the Raft
    /// membership.
    pub(crate) fn is_known_member(&self, node: NodeId) -> bool {
        if self.knows(node) {
            return true;
        }
        let raft = self.consensus().raft_status();
        // A node that has just joined has no log yet, only the list that came with its certificate.
        let is_listed = self.shared.inner.lock().remembered.contains_key(&node);
        raft.voters.contains(&node) || raft.learners.contains(&node) || is_listed && !self.is_known_removed(node)
    }

    fn is_known_removed(&self, node: NodeId) -> bool {
        let state = self.consensus().state().read();
        state.members().was_removed(node) || state.returning_edges().contains_key(&node)
    }

    /// Returns a refusal if the request must not reach Raft.
    pub(super) fn refuses(&self, from: NodeId, request: &ControlRequest) -> Option<ControlResponse> {
        if !self.admits(from) {
            return Some(ControlResponse::Unable(()));
        }
        let ControlRequest::Propose(entry) = request else { return None };
        let now = self.now();
        if let Entry::NodeUp { node, incarnation, .. } = entry {
            let heartbeats = &self.shared.inner.lock().heartbeats;
            if *node != from {
                return Some(ControlResponse::Unable(()));
            }
            if heartbeats.is_older_incarnation_alive(*node, *incarnation, now) {
                let answer = EntryResponse::Refused(EntryRefusal::OlderLives);
                return Some(ControlResponse::Proposed(ProposeResponse::Done { index: 0, answer }));
            }
        }
        let state = self.shared.consensus.state().read();
        let stranger = state.members().iter().len() > 0 && state.members().get(from).is_none();
        // An initial voter proposes its own join.
        let joins = matches!(entry, Entry::Join { node, token: None, .. } if *node == from)
            && !state.members().was_removed(from)
            && self.shared.consensus.raft_status().voters.contains(&from);
        (stranger && !joins).then_some(ControlResponse::Unable(()))
    }

    /// Whether Raft accepts requests from a peer. Never waits for the other members, because Raft retries refused
    /// requests.
    pub(super) fn admits(&self, peer: NodeId) -> bool {
        if self.is_known_member(peer) {
            return true;
        }
        if self.is_known_removed(peer) {
            return false;
        }
        self.once(MemberTask::CheckPeer(peer), |member| async move {
            member.check_peer(peer).await;
            tokio::time::sleep(ROUND_PAUSE).await;
        });
        self.shared.inner.lock().peer_verdicts.admits(peer, self.now())
    }

    async fn check_peer(&self, peer: NodeId) {
        let round = self.ask_members_about(peer).await;
        let changed = self.shared.inner.lock().peer_verdicts.record(peer, round, self.now());
        match changed {
            Some(PeerVerdict::Confirmed) => info!(%peer, "unknown peer confirmed as a member by another node"),
            Some(PeerVerdict::Rejected) => warn!(
                %peer,
                "Raft requests refused: the peer has a cluster certificate but is not a member; `weft cluster rekey` revokes it"
            ),
            Some(PeerVerdict::Unverifiable) => warn!(
                %peer,
                "unknown peer accepted on its certificate alone: the known members are unreachable"
            ),
            Some(PeerVerdict::Undecided(_)) | None => {}
        }
    }

    async fn ask_members_about(&self, peer: NodeId) -> PeerVerdict {
        let mut members: BTreeSet<NodeId> = self.shared.inner.lock().peers.keys().copied().collect();
        members.retain(|node| !node.is_pool() && !self.consensus().state().read().is_edge(*node));
        let ask = |node| async move {
            (node, self.transport().call(node, ControlRequest::IsMember(peer), REPLY_TIMEOUT).await)
        };
        let mut calls: FuturesUnordered<_> = members.iter().copied().filter(|node| *node != peer).map(ask).collect();
        let mut replies = BTreeMap::from([(self.id(), ControlResponse::IsMember(false))]);
        while let Some((node, reply)) = calls.next().await {
            let is_confirmed = reply == Ok(ControlResponse::IsMember(true));
            replies.extend(reply.map(|reply| (node, reply)));
            if is_confirmed {
                break;
            }
        }
        let voters = self.consensus().raft_status().voters;
        // Without a log, this node does not know which members are voters.
        PeerVerdict::of(&replies, if voters.is_empty() { &members } else { &voters }, self.now())
    }
}
