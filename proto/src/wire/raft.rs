//! Raft messages, in the terms of Ongaro's "Consensus: Bridging Theory and Practice" (2014). The Raft library's own
//! types may change between versions; these stay stable.

use bincode::{Decode, Encode};

use super::entry::{Entry, NodeId};

/// Identifies a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LogId {
    /// The term of the leader that wrote it.
    pub term: u64,
    /// The leader that wrote the entry.
    pub leader: NodeId,
    /// The entry's index in the log.
    pub index: u64,
}

/// A node's vote for a leader or candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Vote {
    /// The term of the vote.
    pub term: u64,
    /// The node voted for.
    pub node: NodeId,
    /// Whether that node has been elected.
    pub committed: bool,
}

/// The cluster's voters and learners.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Membership {
    /// The voter sets: one, or the old and the new one during joint consensus.
    pub voters: Vec<Vec<NodeId>>,
    /// All members, voters included.
    pub members: Vec<NodeId>,
}

/// The content of a log entry.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum LogPayload {
    /// A new leader's first entry.
    Blank,
    /// A command for the state machine.
    Entry(Entry),
    /// A membership change.
    Membership(Membership),
}

/// An entry in the Raft log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LogEntry {
    /// The entry's ID.
    pub id: LogId,
    /// The entry's content.
    pub payload: LogPayload,
}

/// Raft's AppendEntries request. Without entries it is a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AppendRequest {
    /// The leader's vote.
    pub vote: Vote,
    /// The entry that precedes `entries`.
    pub previous: Option<LogId>,
    /// The entries to append.
    pub entries: Vec<LogEntry>,
    /// The last entry that the leader knows to be committed.
    pub committed: Option<LogId>,
}

/// The follower's response to an [`AppendRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AppendResponse {
    /// All entries are durable.
    All,
    /// The entries up to this one are durable.
    Upto(Option<LogId>),
    /// The follower's log does not contain the previous entry.
    Conflict,
    /// The follower has seen a higher vote.
    HigherVote(Vote),
}

/// Raft's RequestVote request, also used for pre-votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct VoteRequest {
    /// The requested vote.
    pub vote: Vote,
    /// The candidate's last log entry.
    pub last: Option<LogId>,
    /// Whether the current leader asked the candidate to take over, so that its lease does not block this vote.
    pub leadership_transfer: bool,
}

/// The response to a [`VoteRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct VoteResponse {
    /// The voter's own vote.
    pub vote: Vote,
    /// Whether the vote was granted.
    pub granted: bool,
    /// The voter's last log entry.
    pub last: Option<LogId>,
}

/// One chunk of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SnapshotPart {
    /// The leader's vote.
    pub vote: Vote,
    /// The last entry that the snapshot includes.
    pub last: Option<LogId>,
    /// The entry that set the snapshot's membership, and that membership.
    pub membership: (Option<LogId>, Membership),
    /// The chunk's byte offset in the snapshot.
    pub offset: u64,
    /// The snapshot's length.
    pub total: u64,
    /// The chunk's data.
    pub bytes: Vec<u8>,
}

/// The leader's request that a follower take over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TransferRequest {
    /// The leader's vote.
    pub from: Vote,
    /// The intended new leader.
    pub to: NodeId,
    /// The entry that the new leader's log must contain.
    pub last: Option<LogId>,
}
