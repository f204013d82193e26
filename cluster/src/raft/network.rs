//! Sends Raft messages to other nodes over a [`Transport`].

use std::future::Future;
use std::time::Duration;

use openraft::anyerror::AnyError;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::impls::EmptyNode;
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use tokio::time::Instant;
use tracing::warn;
use weft_proto::wire::control::{ControlRequest, ControlResponse, Signal};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::raft as wire;

use super::acknowledged::Acknowledged;
use super::batch::BatchBudget;
use super::clock::stretch;
use super::log::weight;
use super::types::{self, LogId, Snapshot, TypeConfig, Vote};
use crate::limits::SNAPSHOT_PART_BYTES;
use crate::mesh::{CallError, Transport};
use crate::task::spawn_local;
use crate::topology::Topology;

/// Creates a [`RaftClient`] for each Raft peer.
#[derive(Clone)]
pub(crate) struct NetworkFactory<T> {
    id: NodeId,
    transport: T,
    pub(super) acknowledged: Acknowledged,
}

/// The transport to one node.
#[derive(Clone)]
pub(crate) struct RaftClient<T> {
    id: NodeId,
    peer: NodeId,
    transport: T,
    /// The number of consecutive snapshot timeouts.
    late: u32,
    budget: BatchBudget,
    topology: Topology,
    /// Whether openraft uses this client for heartbeats only.
    is_for_heartbeats: bool,
    /// When an edge was last sent a heartbeat.
    heartbeat_sent: Option<Instant>,
    acknowledged: Acknowledged,
    has_warned_of_reversion: bool,
    /// How often the timeout for entries is doubled at present.
    append_doublings: u32,
}

/// How often an edge gets a heartbeat. It never starts an election, and only needs to learn the commit index.
const EDGE_HEARTBEAT: Duration = Duration::from_secs(2);

/// A heartbeat is given up after this many intervals. openraft sends the next one only then.
const HEARTBEAT_TIMEOUT_FACTOR: u32 = 2;

/// openraft suggests one heartbeat interval for every message, which is too short for a follower that writes many entries or
/// needs a retransmission.
const RPC_TIMEOUT_MIN: Duration = Duration::from_millis(500);

/// The multiplier for openraft's suggested timeout. It takes effect on high-latency links, where the result exceeds the
/// minimum.
const RPC_TIMEOUT_FACTOR: u32 = 4;

/// The timeout for entries grows to 4 s, from which a disk counts as hung.
const APPEND_DOUBLINGS_MAX: u32 = 3;

/// The timeout for one snapshot part, after which the whole snapshot is resent. It is short so that a lost part does
/// not delay a follower once the link recovers. It doubles after each timeout, up to 128 s, enough for one part at 16
/// kbit/s.
const PART_TIMEOUT: Duration = Duration::from_secs(2);
const DOUBLINGS_MAX: u32 = 6;

/// The lowest assumed disk speed in bytes per second. The last part is acknowledged only after the whole snapshot is
/// written and decoded.
const SLOWEST_DISK: u64 = 4 << 20;

/// The retry delay for unreachable nodes. Retries fail locally without sending a packet, so they are cheap, and a node
/// that returns is served promptly.
const BACKOFF: Duration = Duration::from_millis(50);

impl<T> NetworkFactory<T> {
    pub(crate) fn new(id: NodeId, transport: T) -> Self {
        Self { id, transport, acknowledged: Acknowledged::default() }
    }
}

impl<T: Transport> RaftNetworkFactory<TypeConfig> for NetworkFactory<T> {
    type Network = RaftClient<T>;

    async fn new_client(&mut self, peer: NodeId, _: &EmptyNode) -> RaftClient<T> {
        RaftClient::new(self, peer)
    }

    async fn new_heartbeat_client(&mut self, peer: NodeId, _: &EmptyNode) -> RaftClient<T> {
        RaftClient { is_for_heartbeats: true, ..RaftClient::new(self, peer) }
    }
}

type Rpc<V> = Result<V, RPCError<TypeConfig>>;

impl<T: Transport> RaftClient<T> {
    fn new(factory: &NetworkFactory<T>, peer: NodeId) -> Self {
        Self {
            id: factory.id,
            peer,
            transport: factory.transport.clone(),
            late: 0,
            budget: BatchBudget::new(),
            topology: factory.transport.topology(),
            is_for_heartbeats: false,
            heartbeat_sent: None,
            acknowledged: factory.acknowledged.clone(),
            has_warned_of_reversion: false,
            append_doublings: 0,
        }
    }

    fn is_edge(&self) -> bool {
        self.topology.read().is_edge(self.peer)
    }

    fn never_votes(&self) -> bool {
        !self.topology.read().is_core(self.peer)
    }

    /// Sends an edge only some of the heartbeats. Its response does not count towards the leader's lease, and is not awaited.
    fn heartbeat_to_edge(&mut self, rpc: AppendEntriesRequest<TypeConfig>) {
        if self.heartbeat_sent.is_none_or(|sent| sent.elapsed() >= EDGE_HEARTBEAT) {
            self.heartbeat_sent = Some(Instant::now());
            let (transport, peer, request) = (self.transport.clone(), self.peer, append_to_wire(rpc));
            spawn_local(async move { transport.call(peer, ControlRequest::Append(request), EDGE_HEARTBEAT).await });
        }
    }

    /// A follower acknowledges entries once it has written them. If its disk needs longer than the timeout, each attempt
    /// would fail, so the timeout doubles, and shrinks again only after a quick response.
    async fn append_patiently(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        usual: Duration,
    ) -> Rpc<AppendResult<TypeConfig>> {
        let (within, begun) = (usual * (1 << self.append_doublings), Instant::now());
        let result = self.append(rpc, within).await;
        self.append_doublings = match result {
            Err(RPCError::Timeout(_)) => (self.append_doublings + 1).min(APPEND_DOUBLINGS_MAX),
            Ok(_) if begun.elapsed() < usual / 2 => self.append_doublings.saturating_sub(1),
            _ => self.append_doublings,
        };
        result
    }

    /// Sends as many of the entries as suit the link. openraft sends the rest again.
    async fn append(
        &mut self,
        mut rpc: AppendEntriesRequest<TypeConfig>,
        within: Duration,
    ) -> Rpc<AppendResult<TypeConfig>> {
        let (count, bytes) = self.budget.fit(rpc.entries.iter().map(weight));
        rpc.entries.truncate(count);
        let vote = rpc.vote;
        let previous = rpc.prev_log_id;
        // A later acknowledgement could overtake the response.
        let was_acknowledged = self.acknowledged.covers(&vote, self.peer, previous);
        let last = last_log_id(&rpc);
        let request = ControlRequest::Append(append_to_wire(rpc));
        let within = within + self.budget.transfer_time(bytes);
        let begun = Instant::now();
        let response = self.call(RPCTypes::AppendEntries, request, within).await;
        if matches!(response, Err(RPCError::Timeout(_))) {
            self.budget.timed_out();
        }
        let ControlResponse::Appended(response) = response? else { return Err(unexpected_response()) };
        match response {
            wire::AppendResponse::All => {
                let round_trip = self.topology.read().round_trip(self.id, self.peer);
                self.budget.acknowledged(bytes, begun.elapsed().saturating_sub(round_trip));
                self.acknowledged.note(&vote, self.peer, last);
                Ok(Ok(last))
            }
            wire::AppendResponse::Conflict if was_acknowledged => Err(self.report_reversion()),
            wire::AppendResponse::Conflict => {
                Ok(Err(AppendError::Conflict { log_id: previous.ok_or_else(unexpected_response)?, hint: None }))
            }
            // With any other response, such a peer could depose the leader or corrupt its record of progress.
            _ if self.never_votes() => Err(unexpected_response()),
            wire::AppendResponse::Upto(id) => Ok(Ok(id.map(types::log_id))),
            wire::AppendResponse::HigherVote(vote) => Ok(Err(AppendError::HigherVote(types::vote(vote)))),
        }
    }

    /// Tells the peer that its log went back. openraft does not learn of it, so the peer gets no entries.
    fn report_reversion(&mut self) -> RPCError<TypeConfig> {
        self.transport.signal(self.peer, Signal::Outdated(()));
        if self.is_for_heartbeats && !std::mem::replace(&mut self.has_warned_of_reversion, true) {
            warn!(node = %self.peer, "a node has lost entries that it had acknowledged: it must join as a new member");
        }
        unreachable("the peer's log went back")
    }

    async fn call(&self, action: RPCTypes, request: ControlRequest, within: Duration) -> Rpc<ControlResponse> {
        let answer = self.transport.call(self.peer, request, within).await;
        match answer {
            Ok(ControlResponse::Busy(()) | ControlResponse::Unable(()) | ControlResponse::Unsupported(())) => {
                Err(unreachable("the peer cannot handle the request"))
            }
            Ok(answer) => Ok(answer),
            Err(CallError::TimedOut) => {
                let (id, target) = (self.id, self.peer);
                Err(RPCError::Timeout(Timeout { action, id, target, timeout: within }))
            }
            Err(error) => Err(unreachable(error)),
        }
    }

    async fn ask(&self, request: ControlRequest, option: &RPCOption) -> Rpc<VoteResponse<TypeConfig>> {
        match self.call(RPCTypes::Vote, request, rpc_timeout(option)).await? {
            ControlResponse::Voted(voted) => Ok(VoteResponse {
                vote: types::vote(voted.vote),
                vote_granted: voted.granted,
                last_log_id: voted.last.map(types::log_id),
            }),
            _ => Err(unexpected_response()),
        }
    }

    async fn send_snapshot(&self, vote: Vote, snapshot: Snapshot) -> Rpc<SnapshotResponse<TypeConfig>> {
        let stored = &snapshot.meta.last_membership;
        let membership = (stored.log_id().map(types::log_id_to_wire), types::membership_to_wire(stored.membership()));
        let total = snapshot.snapshot.len() as u64;
        let mut offset = 0;
        let mut answer = None;
        for part in snapshot.snapshot.chunks(SNAPSHOT_PART_BYTES) {
            let request = ControlRequest::Snapshot(wire::SnapshotPart {
                vote: types::vote_to_wire(&vote),
                last: snapshot.meta.last_log_id.map(types::log_id_to_wire),
                membership: membership.clone(),
                offset,
                total,
                bytes: part.to_vec(),
            });
            offset += part.len() as u64;
            let within =
                if offset == total { PART_TIMEOUT + Duration::from_secs(total / SLOWEST_DISK) } else { PART_TIMEOUT };
            let within = within * (1 << self.late.min(DOUBLINGS_MAX));
            match self.call(RPCTypes::InstallSnapshot, request, stretch(within)).await? {
                ControlResponse::SnapshotTaken(theirs) if self.never_votes() && types::vote(theirs) != vote => {
                    return Err(unexpected_response());
                }
                ControlResponse::SnapshotTaken(theirs) => answer = Some(types::vote(theirs)),
                _ => return Err(unexpected_response()),
            }
            if answer.is_some_and(|theirs| theirs > vote) {
                break;
            }
        }
        if answer == Some(vote) {
            self.acknowledged.note(&vote, self.peer, snapshot.meta.last_log_id);
        }
        // A snapshot is never empty: it begins with its version.
        answer.map(SnapshotResponse::new).ok_or_else(unexpected_response)
    }
}

/// The timeout for messages other than snapshots.
fn rpc_timeout(option: &RPCOption) -> Duration {
    stretch(option.hard_ttl() * RPC_TIMEOUT_FACTOR).max(RPC_TIMEOUT_MIN)
}

fn unreachable(error: impl ToString) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::new(&AnyError::error(error)))
}

/// Treats a mismatched response as a network error.
fn unexpected_response() -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::new(&AnyError::error("the response does not match the request")))
}

/// The follower's log matches up to here if it accepts the whole request.
pub(super) fn last_log_id(rpc: &AppendEntriesRequest<TypeConfig>) -> Option<LogId> {
    rpc.entries.last().map(|entry| entry.log_id).or(rpc.prev_log_id)
}

pub(crate) fn append_to_wire(rpc: AppendEntriesRequest<TypeConfig>) -> wire::AppendRequest {
    wire::AppendRequest {
        vote: types::vote_to_wire(&rpc.vote),
        previous: rpc.prev_log_id.map(types::log_id_to_wire),
        entries: rpc.entries.into_iter().map(types::entry_to_wire).collect(),
        committed: rpc.leader_commit.map(types::log_id_to_wire),
    }
}

fn vote_request(rpc: &VoteRequest<TypeConfig>) -> wire::VoteRequest {
    wire::VoteRequest {
        vote: types::vote_to_wire(&rpc.vote),
        last: rpc.last_log_id.map(types::log_id_to_wire),
        leadership_transfer: rpc.leadership_transfer_from.is_some(),
    }
}

impl<T: Transport> RaftNetworkV2<TypeConfig> for RaftClient<T> {
    type SnapshotData = Vec<u8>;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Rpc<AppendResult<TypeConfig>> {
        if !self.is_for_heartbeats {
            return self.append_patiently(rpc, rpc_timeout(&option)).await;
        }
        if self.is_edge() {
            self.heartbeat_to_edge(rpc);
            return Err(unreachable("heartbeats to an edge are not awaited"));
        }
        self.append(rpc, stretch(option.hard_ttl() * HEARTBEAT_TIMEOUT_FACTOR)).await
    }

    async fn vote(&mut self, rpc: VoteRequest<TypeConfig>, option: RPCOption) -> Rpc<VoteResponse<TypeConfig>> {
        self.ask(ControlRequest::Vote(vote_request(&rpc)), &option).await
    }

    async fn pre_vote(&mut self, rpc: VoteRequest<TypeConfig>, option: RPCOption) -> Rpc<VoteResponse<TypeConfig>> {
        self.ask(ControlRequest::PreVote(vote_request(&rpc)), &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = self.send_snapshot(vote, snapshot) => {
                match &sent {
                    Ok(_) => self.late = 0,
                    Err(RPCError::Timeout(_)) => self.late += 1,
                    Err(_) => {}
                }
                sent.map_err(StreamingError::from)
            }
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Rpc<TransferLeaderResponse<TypeConfig>> {
        let transfer = wire::TransferRequest {
            from: types::vote_to_wire(request.from_leader()),
            to: *request.to_node_id(),
            last: request.last_log_id().copied().map(types::log_id_to_wire),
        };
        match self.call(RPCTypes::TransferLeader, ControlRequest::Transfer(transfer), rpc_timeout(&option)).await? {
            // The next vote shows whether the transfer worked. A refusal here would only be logged.
            ControlResponse::Transferred(_) => Ok(Ok(())),
            _ => Err(unexpected_response()),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(BACKOFF)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use openraft::storage::SnapshotMeta;
    use parking_lot::Mutex;
    use weft_proto::wire::control::Signal;

    use super::*;
    use crate::mesh::PeerAddress;

    /// Times out the first `late` calls, accepts the rest and records each call's timeout.
    #[derive(Clone, Default)]
    struct SlowTransport {
        given: Arc<Mutex<Vec<Duration>>>,
        late: usize,
    }

    impl Transport for SlowTransport {
        async fn call(
            &self,
            _: NodeId,
            request: ControlRequest,
            within: Duration,
        ) -> Result<ControlResponse, CallError> {
            let ControlRequest::Snapshot(part) = request else { panic!("{request:?}") };
            let mut given = self.given.lock();
            given.push(within);
            if given.len() <= self.late {
                Err(CallError::TimedOut)
            } else {
                Ok(ControlResponse::SnapshotTaken(part.vote))
            }
        }

        fn signal(&self, _: NodeId, _: Signal) {}

        fn set_peers(&self, _: BTreeMap<NodeId, PeerAddress>) {}
    }

    /// Returns the timeout of each part sent for a snapshot of `bytes`, when the first `late` attempts time out.
    async fn given(bytes: usize, late: usize) -> Vec<Duration> {
        let transport = SlowTransport { late, ..SlowTransport::default() };
        let mut peer = NetworkFactory::new(NodeId(1), transport.clone()).new_client(NodeId(2), &EmptyNode::new()).await;
        let meta = SnapshotMeta { last_log_id: None, last_membership: openraft::StoredMembership::default() };
        for _ in 0..=late {
            let snapshot = Snapshot { meta: meta.clone(), snapshot: vec![0; bytes] };
            let option = RPCOption::new(Duration::ZERO);
            let vote = Vote::new_committed(1, NodeId(1));
            let _ = peer.full_snapshot(vote, snapshot, std::future::pending::<ReplicationClosed>(), option).await;
        }
        transport.given.lock().clone()
    }

    #[tokio::test]
    async fn snapshot_parts_have_short_timeouts() {
        assert_eq!(given(1000, 0).await, [PART_TIMEOUT]);
        let many = given(48 << 20, 0).await;
        let (last, parts) = many.split_last().unwrap();
        assert!(parts.iter().all(|within| *within == PART_TIMEOUT), "{parts:?}");
        assert_eq!(*last, PART_TIMEOUT + Duration::from_secs(12), "time to write 48 MiB to a slow disk");
    }

    #[tokio::test]
    async fn snapshot_timeout_doubles_on_retry() {
        assert_eq!(given(1000, 8).await, [1, 2, 4, 8, 16, 32, 64, 64, 64].map(|times| PART_TIMEOUT * times));
    }
}
