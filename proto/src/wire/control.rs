//! Messages on the control connection between two nodes: requests, responses and unreliable signals.

use bincode::{Decode, Encode};

use super::check_in::RefusedBox;
use super::entry::{ClaimId, Entry, EntryResponse, NodeId, PublisherKind};
use super::links::{ForwardedCall, LinkReport};
use super::load::{LoadReport, RecordReport, TranscodeReport};
use super::messages;
use super::raft::{AppendRequest, AppendResponse, SnapshotPart, TransferRequest, Vote, VoteRequest, VoteResponse};
use super::rekey::Rekey;
use super::relay::PathProgress;
use super::view::{ViewPartRequest, ViewRequest, ViewResponse};
use crate::id::{Epoch, PathName};

messages! {
    /// A request from one node to another.
    ControlRequest {
        /// Raft's AppendEntries.
        1 => Append(AppendRequest),
        /// Raft's RequestVote.
        2 => Vote(VoteRequest),
        /// Raft's pre-vote: asks whether the receiver would grant this vote.
        3 => PreVote(VoteRequest),
        /// One chunk of a snapshot. The next is sent after this one is acknowledged.
        4 => Snapshot(SnapshotPart),
        /// Asks the receiver to take over as leader.
        5 => Transfer(TransferRequest),
        /// Asks the leader to append an entry to the log.
        16 => Propose(Entry),
        /// Asks the leader for the index that must be applied before a linearizable read.
        17 => ReadIndex(()),
        /// A voter's request for the authority's private key, which it needs to admit new nodes.
        18 => AuthorityKey(()),
        /// Renews the sender's expiring certificate with this signing request (PKCS #10, DER).
        19 => Certificate(Vec<u8>),
        /// One step of a key rotation.
        20 => Rekey(Rekey),
        /// Asks whether an unknown Raft peer is a member in the receiver's log.
        21 => IsMember(NodeId),
        /// A new owner's request for the receiver's progress on this path.
        24 => Reached(PathName),
        /// A query from a higher layer, which the cluster does not interpret.
        25 => Query(Vec<u8>),
        /// The sender's link report, and those of nodes that the receiver has no link with.
        26 => Links(Vec<LinkReport>),
        /// Asks the receiver to pass a request on. The response is that of the destination.
        27 => Forward(ForwardedCall),
        /// A request that the sender passes on for another node.
        28 => Forwarded(ForwardedCall),
        /// Asks the receiver to open a relay connection to the sender, which cannot dial it.
        29 => DialBack(()),
        /// Asks the receiver to start this on-demand source for a reader on the sender.
        30 => Demand(PathName),
        /// An edge's request for the changes to its view.
        35 => View(ViewRequest),
        /// An edge's request for more of a large update.
        36 => ViewPart(ViewPartRequest),
        /// Asks an edge for its incarnation, because another box wants its identity.
        37 => Holder(()),
        /// Tells another core node that a box was refused.
        38 => BoxRefused(Box<RefusedBox>),
        /// Asks a core node whether the sender, a pool node, is still a member.
        39 => IsInPool(()),
    }
}

messages! {
    /// The response to a [`ControlRequest`].
    ControlResponse {
        /// Response to `Append`.
        1 => Appended(AppendResponse),
        /// Response to `Vote` and `PreVote`.
        2 => Voted(VoteResponse),
        /// Response to `Snapshot`: the follower's vote when it accepted the chunk.
        4 => SnapshotTaken(Vote),
        /// Response to `Transfer`.
        5 => Transferred(bool),
        /// Response to `Propose`.
        16 => Proposed(ProposeResponse),
        /// Response to `ReadIndex`.
        17 => ReadIndex(ReadIndex),
        /// Response to `AuthorityKey`: the key as PEM.
        18 => AuthorityKey(String),
        /// Response to `Certificate`: the new certificate as DER.
        19 => Certificate(Vec<u8>),
        /// Response to `Rekey`: a certificate signing request (PKCS #10, DER) for the first step, otherwise empty.
        20 => Rekeyed(Vec<u8>),
        /// Response to `IsMember` and `IsInPool`.
        21 => IsMember(bool),
        /// Response to `Reached`; `None` if the path is unknown.
        24 => Reached(Option<PathProgress>),
        /// Response to `Query`, which the cluster does not interpret.
        25 => QueryResult(Vec<u8>),
        /// Response to `Links`, `DialBack`, `Demand` and `BoxRefused`.
        26 => Accepted(()),
        /// The node cannot respond, because it is shutting down or its disk has failed.
        32 => Unable(()),
        /// The node does not know this kind of request.
        33 => Unsupported(()),
        /// The node has too many requests to take another one.
        34 => Busy(()),
        /// Response to `View`.
        35 => View(ViewResponse),
        /// Response to `ViewPart`.
        36 => ViewPart(Vec<u8>),
        /// Response to `Holder`.
        37 => Holder(u64),
    }
}

messages! {
    /// A one-way message, sent as a datagram.
    Signal {
        /// The sender is alive.
        1 => Heartbeat(Heartbeat),
        /// The sender is shutting down gracefully.
        2 => Goodbye(Goodbye),
        /// The leader has applied the log up to this index, and the receiver has not acknowledged all of it.
        3 => Behind(u64),
        /// The sender's current load.
        4 => Load(LoadReport),
        /// The sender's capacity for transcoding.
        5 => Transcoding(TranscodeReport),
        /// The sender cannot write its log, and so cannot learn of new work.
        6 => Stalled(()),
        /// The sender cannot record these folders and paths.
        7 => CannotRecord(RecordReport),
        /// The receiver's log lacks entries that it has acknowledged to the sender, which leads.
        8 => Outdated(()),
        /// A claim of the receiver was granted in a committed entry that it has not acknowledged.
        9 => Granted(PathGrant),
        /// The sender serves the path of this claim, although it has not acknowledged the entry.
        10 => Serving(ClaimId),
    }
}

/// The committed ownership of a path.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PathGrant {
    /// The path.
    pub path: PathName,
    /// The epoch of the grant.
    pub epoch: Epoch,
    /// The claim that was granted.
    pub claim: ClaimId,
    /// The kind of publisher that the cluster expects.
    pub kind: PublisherKind,
}

/// The outcome of a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ProposeResponse {
    /// The entry was committed and applied.
    Done {
        /// The entry's log index.
        index: u64,
        /// The result of applying the entry.
        answer: EntryResponse,
    },
    /// The receiver is not the leader. Holds the current leader, if known.
    NotLeader(Option<NodeId>),
}

/// The response to a read index request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ReadIndex {
    /// Every entry committed before the request is at or below this index.
    At(Option<u64>),
    /// The receiver is not the leader. Holds the current leader, if known.
    NotLeader(Option<NodeId>),
    /// The leader could not confirm its leadership.
    Unsure,
}

/// A periodic liveness signal.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Heartbeat {
    /// The sender's incarnation.
    pub incarnation: u64,
    /// The heartbeat's sequence number.
    pub number: u64,
    /// The send time on the sender's wall clock, in microseconds since 1970.
    pub wall_micros: i64,
    /// The last heartbeat that the sender got from the receiver, from which the receiver derives round-trip time and
    /// clock offset.
    pub echo: Option<Echo>,
    /// The nodes that the sender considers suspect or down. It considers all others alive.
    pub reports: Vec<HealthReport>,
}

/// A heartbeat echoed back to the node that sent it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Echo {
    /// The original sequence number.
    pub number: u64,
    /// The original send time, on that node's wall clock.
    pub wall_micros: i64,
    /// The time between receiving the heartbeat and echoing it.
    pub held_micros: u64,
}

/// One observer's assessment of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct HealthReport {
    /// The node being reported.
    pub node: NodeId,
    /// The incarnation being reported.
    pub incarnation: u64,
    /// Whether the node is down, as opposed to suspect.
    pub down: bool,
}

/// Announces a graceful shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Goodbye {
    /// The incarnation that is shutting down.
    pub incarnation: u64,
}
