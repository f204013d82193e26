//! Passes the Raft requests of other nodes to openraft.

use openraft::error::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendError, VoteRequest};
use weft_proto::wire::control::{ControlRequest, ControlResponse};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::raft as wire;

use super::consensus::{ATTEMPT_DOUBLINGS_MAX, Consensus};
use super::network::last_log_id;
use super::state_machine::is_snapshot;
use super::types::{self, Snapshot, SnapshotMeta, TypeConfig, Vote};
use crate::limits::SNAPSHOT_BYTES_MAX;
use crate::mesh::Transport;

/// A partly received snapshot, identified so that parts of different snapshots are never mixed.
pub(super) struct PartialSnapshot {
    from: NodeId,
    vote: wire::Vote,
    last: Option<wire::LogId>,
    total: u64,
    bytes: Vec<u8>,
}

impl PartialSnapshot {
    fn begin(from: NodeId, part: &wire::SnapshotPart) -> Self {
        Self { from, vote: part.vote, last: part.last, total: part.total, bytes: Vec::new() }
    }

    /// Whether the part belongs to this snapshot.
    fn is_of(&self, from: NodeId, part: &wire::SnapshotPart) -> bool {
        self.is_by(from, part) && (self.last, self.total) == (part.last, part.total)
    }

    fn is_by(&self, from: NodeId, part: &wire::SnapshotPart) -> bool {
        (self.from, self.vote) == (from, part.vote)
    }

    /// Whether the part is a late one from an older snapshot of the same leader.
    fn supersedes(&self, from: NodeId, part: &wire::SnapshotPart) -> bool {
        let index = |last: Option<wire::LogId>| last.map(|id| id.index);
        self.is_by(from, part) && index(self.last) > index(part.last)
    }
}

impl<T: Transport> Consensus<T> {
    /// Handles a request from another node.
    pub(crate) async fn answer(&self, from: NodeId, request: ControlRequest) -> ControlResponse {
        // Proposals and reads time out, but other requests would hang.
        let waits = !matches!(request, ControlRequest::Propose(_) | ControlRequest::ReadIndex(()));
        if waits && self.stalled().is_some() || self.follows_view() {
            return ControlResponse::Unable(());
        }
        match request {
            ControlRequest::Append(append) => self.lease.renewed_by(self.append(append)).await,
            ControlRequest::Vote(ballot) => voted(self.raft.vote(self.vote_request(ballot)).await),
            ControlRequest::PreVote(ballot) => voted(self.raft.pre_vote(self.vote_request(ballot)).await),
            ControlRequest::Snapshot(part) => self.lease.renewed_by(self.snapshot_part(from, part)).await,
            ControlRequest::Transfer(transfer) => self.transferred(&transfer).await,
            ControlRequest::Propose(entry) => {
                let proposed = self.propose_here(&entry, ATTEMPT_DOUBLINGS_MAX).await;
                proposed.map_or(ControlResponse::Unable(()), ControlResponse::Proposed)
            }
            // These are not Raft requests and are handled earlier.
            ControlRequest::AuthorityKey(())
            | ControlRequest::Certificate(_)
            | ControlRequest::Rekey(_)
            | ControlRequest::IsMember(_)
            | ControlRequest::IsInPool(())
            | ControlRequest::Reached(_)
            | ControlRequest::Links(_)
            | ControlRequest::Forward(_)
            | ControlRequest::Forwarded(_)
            | ControlRequest::DialBack(())
            | ControlRequest::Demand(_)
            | ControlRequest::View(_)
            | ControlRequest::ViewPart(_)
            | ControlRequest::Holder(())
            | ControlRequest::BoxRefused(_)
            | ControlRequest::Query(_) => ControlResponse::Unsupported(()),
            ControlRequest::ReadIndex(()) => {
                self.read_index_here().await.map_or(ControlResponse::Unable(()), ControlResponse::ReadIndex)
            }
        }
    }

    async fn append(&self, append: wire::AppendRequest) -> ControlResponse {
        let Some(entries) = append.entries.into_iter().map(types::entry).collect::<Option<Vec<_>>>() else {
            return ControlResponse::Unsupported(());
        };
        let request = AppendEntriesRequest {
            vote: types::vote(append.vote),
            prev_log_id: append.previous.map(types::log_id),
            entries,
            leader_commit: append.committed.map(types::log_id),
        };
        let last = last_log_id(&request);
        let Ok(result) = self.raft.append_entries(request).await else { return ControlResponse::Unable(()) };
        ControlResponse::Appended(match result {
            Ok(matching) if matching == last => wire::AppendResponse::All,
            Ok(matching) => wire::AppendResponse::Upto(matching.map(types::log_id_to_wire)),
            Err(AppendError::Conflict { .. }) => wire::AppendResponse::Conflict,
            Err(AppendError::HigherVote(vote)) => wire::AppendResponse::HigherVote(types::vote_to_wire(&vote)),
        })
    }

    /// The wire says only that a leader has asked for the election. That is the leader of the term before.
    fn vote_request(&self, ballot: wire::VoteRequest) -> VoteRequest<TypeConfig> {
        let is_authority = |vote: &Vote| ballot.leadership_transfer && vote.leader_id.term + 1 == ballot.vote.term;
        VoteRequest {
            vote: types::vote(ballot.vote),
            last_log_id: ballot.last.map(types::log_id),
            leadership_transfer_from: self.log.vote().filter(is_authority),
        }
    }

    /// Receives one snapshot part. A part at offset 0 restarts the transfer, and out-of-order parts are refused.
    async fn snapshot_part(&self, from: NodeId, part: wire::SnapshotPart) -> ControlResponse {
        let Some(bytes) = self.collect(from, &part) else { return ControlResponse::Unable(()) };
        let Some(bytes) = bytes else { return ControlResponse::SnapshotTaken(part.vote) };
        let (membership_log_id, members) = part.membership;
        let Some(last_membership) = types::stored_membership(membership_log_id, members) else {
            return ControlResponse::Unsupported(());
        };
        let meta = SnapshotMeta { last_log_id: part.last.map(types::log_id), last_membership };
        // An invalid snapshot would be a fatal error inside Raft.
        if !is_snapshot(&bytes, &meta) {
            return ControlResponse::Unable(());
        }
        let snapshot = Snapshot { meta, snapshot: bytes };
        match self.raft.install_full_snapshot(types::vote(part.vote), snapshot).await {
            Ok(answer) => ControlResponse::SnapshotTaken(types::vote_to_wire(&answer.vote)),
            Err(_) => ControlResponse::Unable(()),
        }
    }

    /// Returns the whole snapshot once the last part arrives, or `None` for an out-of-order part.
    #[expect(clippy::option_option, reason = "refused, not yet complete, complete")]
    fn collect(&self, from: NodeId, part: &wire::SnapshotPart) -> Option<Option<Vec<u8>>> {
        let total = usize::try_from(part.total).ok().filter(|total| *total <= SNAPSHOT_BYTES_MAX)?;
        let mut incoming = self.incoming_snapshot.lock();
        if part.offset == 0 && !incoming.as_ref().is_some_and(|known| known.supersedes(from, part)) {
            *incoming = Some(PartialSnapshot::begin(from, part));
        }
        let known = incoming.as_mut().filter(|known| known.is_of(from, part))?;
        if known.bytes.len() as u64 != part.offset || known.bytes.len() + part.bytes.len() > total {
            return None;
        }
        known.bytes.extend_from_slice(&part.bytes);
        let complete = known.bytes.len() == total;
        Some(incoming.take_if(|_| complete).map(|whole| whole.bytes))
    }

    async fn transferred(&self, transfer: &wire::TransferRequest) -> ControlResponse {
        let last = transfer.last.map(types::log_id);
        let request = openraft::raft::TransferLeaderRequest::new(types::vote(transfer.from), transfer.to, last);
        match self.raft.handle_transfer_leader(request).await {
            Ok(taken) => ControlResponse::Transferred(taken.is_ok()),
            Err(_) => ControlResponse::Unable(()),
        }
    }
}

fn voted(answer: Result<openraft::raft::VoteResponse<TypeConfig>, RaftError<TypeConfig>>) -> ControlResponse {
    answer.map_or(ControlResponse::Unable(()), |answer| {
        ControlResponse::Voted(wire::VoteResponse {
            vote: types::vote_to_wire(&answer.vote),
            granted: answer.vote_granted,
            last: answer.last_log_id.map(types::log_id_to_wire),
        })
    })
}
