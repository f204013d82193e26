//! A simulated network with delay, loss, duplication, reordering, partitions, NAT and thin lines.
//!
//! It connects hosts. A host has the id of its node, except the one that runs a copy of the edge.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::oneshot;
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};
use weft_proto::wire::check_in::{CheckIn, CheckInResponse};
use weft_proto::wire::control::{ControlRequest, ControlResponse, Signal};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::hello::ClusterId;

use super::links::{EndpointReceivers, SimEndpoint, SimMesh};
use super::sites::{EDGE, is_edge_host, node_on};
use crate::mesh::{
    CallError, ConnectionRefusal, DialBackoff, EdgeLine, Incoming, PeerAddress, Transport, is_forwardable,
};
use crate::topology::{Topology, allowance};

/// The payload of the smallest QUIC packet. The mesh drops larger signals.
const DATAGRAM_BYTES_MAX: usize = 1160;

const FIRST_CLUSTER: ClusterId = ClusterId([1; 16]);

/// The impairments applied to traffic.
#[derive(Clone, Debug)]
pub(super) struct NetConditions {
    /// The minimum one-way delay.
    pub(super) delay: Duration,
    /// The maximum additional delay.
    pub(super) jitter: Duration,
    /// The percentage of signals lost. Requests are retransmitted instead, which delays them.
    pub(super) loss: u32,
    /// The percentage of signals delivered twice.
    pub(super) duplicates: u32,
    /// Drops all signals, so heartbeats fail while everything else works.
    pub(super) drop_signals: bool,
}

impl Default for NetConditions {
    fn default() -> Self {
        let (delay, jitter) = (Duration::from_micros(200), Duration::from_micros(500));
        Self { delay, jitter, loss: 0, duplicates: 0, drop_signals: false }
    }
}

/// The network shared by all nodes. Clones share state.
#[derive(Clone)]
pub(super) struct Net {
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    rng: SmallRng,
    conditions: NetConditions,
    /// The blocked (from, to) pairs.
    partitions: BTreeSet<(NodeId, NodeId)>,
    /// The nodes that can dial, and cannot be dialed.
    behind_nat: BTreeSet<NodeId>,
    /// The rates of thin lines, in bytes per second.
    lines: BTreeMap<NodeId, u32>,
    endpoints: BTreeMap<NodeId, SimEndpoint>,
    /// The last connection number.
    connections: u64,
    /// The id that core nodes start with.
    cluster: ClusterId,
    metered: BTreeSet<NodeId>,
    /// Broken rules that only the network sees.
    violations: Vec<String>,
    /// The payload bytes that each host has sent and received.
    traffic: BTreeMap<NodeId, usize>,
    /// The process that was granted each incarnation of an edge.
    holders: BTreeMap<(ClusterId, NodeId, u64), u64>,
}

impl Net {
    pub(super) fn new(seed: u64) -> Self {
        let rng = SmallRng::seed_from_u64(seed);
        let inner = Inner {
            rng,
            conditions: NetConditions::default(),
            partitions: BTreeSet::new(),
            behind_nat: BTreeSet::new(),
            lines: BTreeMap::new(),
            endpoints: BTreeMap::new(),
            connections: 0,
            cluster: FIRST_CLUSTER,
            metered: BTreeSet::new(),
            violations: Vec::new(),
            traffic: BTreeMap::new(),
            holders: BTreeMap::new(),
        };
        Self { inner: Arc::new(Mutex::new(inner)) }
    }

    pub(super) fn set_conditions(&self, conditions: NetConditions) {
        self.inner.lock().conditions = conditions;
    }

    /// Blocks traffic in one direction.
    pub(super) fn block_link(&self, from: NodeId, to: NodeId) {
        self.inner.lock().partitions.insert((from, to));
    }

    /// Refuses new connections to a node. Those that it dials still work in both directions.
    pub(super) fn put_behind_nat(&self, node: NodeId) {
        self.inner.lock().behind_nat.insert(node);
    }

    pub(super) fn accepts_connections(&self, node: NodeId) -> bool {
        !self.inner.lock().behind_nat.contains(&node)
    }

    /// Limits the rate of a node's line, in bytes per second.
    pub(super) fn limit_rate(&self, node: NodeId, rate: u32) {
        self.inner.lock().lines.insert(node, rate);
    }

    /// Makes an edge's line metered, from its next start on.
    pub(super) fn meter(&self, host: NodeId) {
        self.inner.lock().metered.insert(host);
    }

    pub(super) fn is_metered(&self, host: NodeId) -> bool {
        self.inner.lock().metered.contains(&host)
    }

    /// Returns an edge's traffic since the last call.
    pub(super) fn take_traffic(&self, host: NodeId) -> usize {
        self.inner.lock().traffic.remove(&host).unwrap_or(0)
    }

    fn count(&self, hosts: [NodeId; 2], bytes: usize) {
        let mut inner = self.inner.lock();
        hosts
            .into_iter()
            .filter(|host| is_edge_host(*host))
            .for_each(|host| *inner.traffic.entry(host).or_default() += bytes);
    }

    /// Gives the core nodes that start from now on another cluster id, as a recovery does.
    pub(super) fn renew_cluster(&self) {
        self.inner.lock().cluster.0[0] += 1;
    }

    /// Waits until a message has passed the slower line of two nodes. Small messages overtake it, as in the mesh.
    async fn transmit(&self, nodes: [NodeId; 2], encode: impl FnOnce() -> Vec<u8>) {
        let rate = nodes.iter().filter_map(|node| self.inner.lock().lines.get(node).copied()).min();
        let bytes = if rate.is_some() || nodes.iter().any(|host| is_edge_host(*host)) { encode().len() } else { 0 };
        self.count(nodes, bytes);
        if let Some(rate) = rate {
            sleep(Duration::from_secs_f64(bytes as f64 / f64::from(rate))).await;
        }
    }

    pub(super) fn violations(&self) -> Vec<String> {
        self.inner.lock().violations.clone()
    }

    pub(super) fn heal(&self) {
        let mut inner = self.inner.lock();
        inner.behind_nat.clear();
        inner.lines.clear();
        inner.partitions.clear();
        inner.conditions = NetConditions::default();
    }

    /// Opens an endpoint for a process.
    pub(super) fn open(&self, node: NodeId, process: u64, incarnation: u64) -> EndpointReceivers {
        let cluster = if is_edge_host(node) { FIRST_CLUSTER } else { self.inner.lock().cluster };
        let (endpoint, receivers) = SimEndpoint::open(cluster, node_on(node), process, incarnation);
        self.inner.lock().endpoints.insert(node, endpoint);
        receivers
    }

    /// Closes a dead process's endpoint. Connected peers that can reach its machine see their lifeline break.
    pub(super) fn close(&self, node: NodeId) {
        let mut inner = self.inner.lock();
        let Some(endpoint) = inner.endpoints.remove(&node) else { return };
        for (other, theirs) in &inner.endpoints {
            if let Some(incarnation) = theirs.connected_to(node_on(node), endpoint.process)
                && !inner.metered.contains(&node)
                && !inner.metered.contains(other)
                && !inner.partitions.contains(&(node, *other))
            {
                theirs.deliver(Incoming::Cut { node: node_on(node), incarnation });
            }
        }
    }

    /// Allocates a connection number.
    pub(super) fn connection(&self) -> u64 {
        let mut inner = self.inner.lock();
        inner.connections += 1;
        inner.connections
    }

    /// How long to wait before the next attempt to connect.
    pub(super) fn pause(&self, backoff: &mut DialBackoff) -> Duration {
        backoff.draw(&mut self.inner.lock().rng)
    }

    /// Whether packets pass both ways.
    pub(super) fn passes(&self, one: NodeId, other: NodeId) -> bool {
        let partitions = &self.inner.lock().partitions;
        !partitions.contains(&(one, other)) && !partitions.contains(&(other, one))
    }

    /// A packet's transit time, or `None` if it is lost.
    fn transit_time(&self, from: NodeId, to: NodeId, reliable: bool) -> Option<Duration> {
        let mut inner = self.inner.lock();
        if inner.partitions.contains(&(from, to)) {
            return None;
        }
        let conditions = inner.conditions.clone();
        let jitter = inner.rng.random_range(0..=conditions.jitter.as_micros() as u64);
        let mut delay = conditions.delay + Duration::from_micros(jitter);
        while inner.rng.random_range(0..100) < conditions.loss {
            if !reliable {
                return None;
            }
            delay += (delay * 2).max(Duration::from_millis(10));
        }
        (reliable || !conditions.drop_signals).then_some(delay)
    }

    /// Finds a process's node and endpoint.
    pub(super) fn endpoint_of(&self, process: u64) -> Option<(NodeId, SimEndpoint)> {
        let inner = self.inner.lock();
        let found = inner.endpoints.iter().find(|(_, endpoint)| endpoint.process == process);
        found.map(|(node, endpoint)| (*node, endpoint.clone()))
    }

    pub(super) fn endpoint(&self, node: NodeId) -> Option<SimEndpoint> {
        self.inner.lock().endpoints.get(&node).cloned()
    }

    fn twice(&self) -> bool {
        let mut inner = self.inner.lock();
        let duplicates = inner.conditions.duplicates;
        inner.rng.random_range(0..100) < duplicates
    }

    /// Simulates a one-way trip and returns whether the packet arrives. Partitions are checked on arrival too.
    pub(super) async fn carry(&self, from: NodeId, to: NodeId, reliable: bool) -> bool {
        let Some(delay) = self.transit_time(from, to, reliable) else { return false };
        sleep(delay).await;
        !self.inner.lock().partitions.contains(&(from, to))
    }
}

/// A node's transport over the simulated network.
#[derive(Clone)]
pub(super) struct SimTransport {
    /// The host.
    pub(super) node: NodeId,
    pub(super) net: Net,
}

impl SimTransport {
    /// This process's connection manager, or `None` if the process is gone.
    pub(super) fn links(&self) -> Option<SimMesh> {
        Some(SimMesh { node: self.node, net: self.net.clone(), endpoint: self.net.endpoint(self.node)? })
    }

    /// The number of the connection that this node uses to another one.
    fn connection(&self, to: NodeId) -> Option<u64> {
        self.net.endpoint(self.node)?.connection(to)
    }

    fn host_of(&self, node: NodeId) -> NodeId {
        self.links().map_or(node, |links| links.host_of(node))
    }

    /// The remote endpoint of a connection, if that process still has it open.
    fn end(&self, to: NodeId, connection: u64) -> Option<SimEndpoint> {
        self.net.endpoint(to).filter(|endpoint| endpoint.connection(node_on(self.node)) == Some(connection))
    }

    /// Sends a request over this node's own connection, on behalf of `origin`.
    async fn exchange(
        &self,
        origin: NodeId,
        to: NodeId,
        request: ControlRequest,
    ) -> Result<ControlResponse, CallError> {
        let Some(connection) = self.connection(to) else { return Err(CallError::Unreachable) };
        let to = self.host_of(to);
        let stuck = || self.unanswered(to, connection);
        self.net.transmit([self.node, to], || request.encode()).await;
        if !self.net.carry(self.node, to, true).await {
            return stuck().await;
        }
        // A connection dies silently with the remote process.
        let Some(endpoint) = self.end(to, connection) else { return stuck().await };
        let (reply, answer) = oneshot::channel();
        if !endpoint.deliver(Incoming::Call { from: node_on(origin), request, reply }) {
            return Err(CallError::Unreachable);
        }
        let Ok(answer) = answer.await else { return stuck().await };
        self.net.transmit([self.node, to], || answer.encode()).await;
        if self.net.carry(to, self.node, true).await { Ok(answer) } else { stuck().await }
    }

    /// Fails a call whose request or response was lost. As with QUIC, it does not outlast its connection or the outage.
    async fn unanswered(&self, to: NodeId, connection: u64) -> Result<ControlResponse, CallError> {
        loop {
            sleep(Duration::from_millis(500)).await;
            let works = self.net.passes(self.node, to) && self.end(to, connection).is_some();
            if works || self.connection(node_on(to)) != Some(connection) {
                return Err(CallError::TimedOut);
            }
        }
    }

    /// Sends a request through a third node.
    async fn exchange_via(
        &self,
        via: NodeId,
        to: NodeId,
        request: ControlRequest,
    ) -> Result<ControlResponse, CallError> {
        let connection = self.connection(via).ok_or(CallError::Unreachable)?;
        self.net.transmit([self.node, via], || request.encode()).await;
        if self.net.carry(self.node, via, true).await && self.end(via, connection).is_some() {
            let answer = Self { node: via, net: self.net.clone() }.exchange(self.node, to, request).await;
            if self.end(via, connection).is_some() && self.net.carry(via, self.node, true).await {
                return Ok(answer.unwrap_or(ControlResponse::Unable(())));
            }
        }
        self.unanswered(via, connection).await
    }
}

impl Transport for SimTransport {
    async fn call(&self, to: NodeId, request: ControlRequest, within: Duration) -> Result<ControlResponse, CallError> {
        let topology = self.topology();
        let me = node_on(self.node);
        let (via, round_trip) = (topology.read().via(me, to), topology.read().round_trip(me, to));
        let exchange = async {
            match via.filter(|_| is_forwardable(&request)) {
                Some(via) => self.exchange_via(via, to, request).await,
                None => self.exchange(self.node, to, request).await,
            }
        };
        timeout(within + allowance(round_trip), exchange).await.unwrap_or(Err(CallError::TimedOut))
    }

    fn signal(&self, to: NodeId, signal: Signal) {
        let Some(connection) = self.connection(to) else { return };
        let (to, bytes) = (self.host_of(to), signal.encode().len());
        if bytes > DATAGRAM_BYTES_MAX {
            return;
        }
        self.net.count([self.node, to], bytes);
        let copies = 1 + usize::from(self.net.twice());
        for _ in 0..copies {
            let (this, signal) = (self.clone(), signal.clone());
            spawn_local(async move {
                if this.net.carry(this.node, to, false).await
                    && let Some(endpoint) = this.end(to, connection)
                {
                    endpoint.deliver(Incoming::Signal { from: node_on(this.node), signal });
                }
            });
        }
    }

    fn set_peers(&self, peers: BTreeMap<NodeId, PeerAddress>) {
        if let Some(links) = self.links() {
            links.set_peers(peers);
        }
    }

    fn set_removed(&self, removed: BTreeSet<NodeId>) {
        if let Some(links) = self.links() {
            links.set_removed(removed);
        }
    }

    fn set_edges(&self, edges: BTreeSet<NodeId>) {
        if let Some(links) = self.links() {
            links.set_edges(edges);
        }
    }

    fn topology(&self) -> Topology {
        self.net.endpoint(self.node).map(|endpoint| endpoint.topology).unwrap_or_default()
    }

    async fn can_dial(&self, node: NodeId) -> bool {
        self.net.accepts_connections(node)
            && self.net.carry(self.node, node, true).await
            && self.net.carry(node, self.node, true).await
    }

    fn edge_line(&self) -> Option<EdgeLine> {
        is_edge_host(self.node).then(|| if self.net.is_metered(self.node) { EdgeLine::Metered } else { EdgeLine::Flat })
    }

    /// As if one name resolved to all running core nodes.
    fn seeds(&self) -> Vec<String> {
        self.net.inner.lock().endpoints.range(..EDGE).map(|(node, _)| node.0.to_string()).collect()
    }

    async fn check_in(
        &self,
        address: &str,
        request: CheckIn,
        patience: Duration,
    ) -> Result<CheckInResponse, ConnectionRefusal> {
        let links = self.links().ok_or(ConnectionRefusal::Deadline)?;
        let response = links.check_in(NodeId(address.parse().expect("an id")), request, patience).await?;
        if let CheckInResponse::Granted(grant) = &response {
            let (key, process) = ((grant.cluster, node_on(self.node), grant.incarnation), links.endpoint.process);
            let holder = *self.net.inner.lock().holders.entry(key).or_insert(process);
            if holder != process {
                self.net.inner.lock().violations.push(format!("two processes were granted {key:?}"));
            }
        }
        Ok(response)
    }

    fn set_incarnation(&self, incarnation: u64) {
        if let Some(links) = self.links() {
            links.set_incarnation(incarnation);
        }
    }
}
