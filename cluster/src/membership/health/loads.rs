//! Exchanges load reports, and keeps the latest one of each node.
//!
//! A report is a datagram like a heartbeat. It is never passed on, and expires if no newer one arrives.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use weft_proto::id::PathName;
use weft_proto::wire::control::Signal;
use weft_proto::wire::load::{LoadReport, PathFilter, RecordReport, TranscodeReport};

use crate::fitness::Task;
use crate::membership::member::Member;
use crate::membership::thread::Cluster;
use crate::mesh::Transport;
use crate::ownership::{MemberState, NodeId, State};
use crate::placement::{ViewerCandidate, is_busy, rank_for_viewer};

/// How often a node should call [`Cluster::report_load`].
pub const LOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Only one report in this many crosses a link with an edge, and fewer still if it is metered.
const EDGE_DIVISOR: u32 = 5;
const METERED_DIVISOR: u32 = 120;

/// A report expires after this many of its intervals.
const INTERVALS_VALID: u32 = 5;

/// The latest load reports. Clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct LoadBoard(Arc<Mutex<LoadTable>>);

#[derive(Debug, Default)]
struct LoadTable {
    nodes: BTreeMap<NodeId, StoredLoad>,
    /// The latest capacity for transcoding, and when it expires.
    transcoders: BTreeMap<NodeId, (TranscodeReport, Instant)>,
    /// When the first of those came.
    transcoding_since: Option<Instant>,
    /// The number of reports that this node has made.
    made: u32,
}

#[derive(Debug)]
struct StoredLoad {
    report: Arc<LoadReport>,
    expires: Instant,
    /// The viewers that this node has sent there since.
    pending: u32,
}

/// The node that a viewer should use.
#[derive(Clone, Debug)]
pub struct ViewerRoute {
    /// The node's label.
    pub name: String,
    /// The host name under which clients reach it.
    pub host: String,
    /// Whether it owns or relays the path.
    pub carries_path: bool,
    /// Its latest report.
    pub load: Arc<LoadReport>,
}

/// The nodes that a viewer may be sent to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RouteScope<'a> {
    /// The other core and pool nodes. This node's zone is preferred.
    Others,
    /// All core and pool nodes.
    Core,
    /// The nodes of a zone, edges included.
    Zone(&'a str),
}

impl LoadBoard {
    /// A node's report, unless it has expired.
    pub(crate) fn of(&self, node: NodeId) -> Option<Arc<LoadReport>> {
        self.0.lock().nodes.get(&node).filter(|stored| Instant::now() < stored.expires).map(|it| it.report.clone())
    }

    /// A node's capacity for transcoding; none if its report has expired.
    pub(crate) fn transcoding(&self, node: NodeId) -> TranscodeReport {
        let stored = self.0.lock().transcoders.get(&node).copied();
        stored.filter(|(_, expires)| Instant::now() < *expires).map(|(report, _)| report).unwrap_or_default()
    }

    /// Whether a node's first report on transcoding may be on its way, because the key or this node is new.
    pub(crate) fn awaits_transcoding(&self, node: NodeId) -> bool {
        let table = self.0.lock();
        !table.transcoders.contains_key(&node)
            && table.transcoding_since.is_none_or(|at| at.elapsed() < 2 * LOAD_INTERVAL)
    }

    /// Whether a node reports that it is busy.
    pub(crate) fn is_busy(&self, node: NodeId) -> bool {
        self.of(node).is_some_and(|report| is_busy(&report))
    }

    fn store(&self, node: NodeId, report: LoadReport, interval: Duration) {
        let expires = Instant::now() + interval * INTERVALS_VALID;
        self.0.lock().nodes.insert(node, StoredLoad { report: Arc::new(report), expires, pending: 0 });
    }

    /// Drops expired reports, and returns the number of this node's next one.
    fn begin_round(&self) -> u32 {
        let (mut table, now) = (self.0.lock(), Instant::now());
        table.nodes.retain(|_, stored| now < stored.expires);
        table.transcoders.retain(|_, (_, expires)| now < *expires);
        table.made = table.made.wrapping_add(1);
        table.made.wrapping_sub(1)
    }
}

impl<T: Transport> Member<T> {
    fn send_load(&self, report: LoadReport) {
        let round = self.shared.loads.begin_round();
        self.shared.fitness.prune();
        let peers: Vec<(NodeId, bool)> = {
            let state = self.consensus().state().read();
            let peers = state.members().iter().filter(|(node, member)| {
                let is_due = round.is_multiple_of(divisor(&state, self.id(), *node));
                is_due && *node != self.id() && member.state != MemberState::Down
            });
            peers.map(|(node, _)| (node, state.scope(node).is_all())).collect()
        };
        for (node, sees_all) in peers {
            let relayed = if sees_all { report.relayed.clone() } else { PathFilter::default() };
            self.transport().signal(node, Signal::Load(LoadReport { relayed, ..report.clone() }));
        }
        self.shared.loads.store(self.id(), report, LOAD_INTERVAL);
    }

    /// Sends a signal to the peers whose turn it is in this round, or to all if there is no round.
    fn signal_in_turn(&self, signal: &Signal, round: Option<u32>) {
        let peers: Vec<NodeId> = {
            let state = self.consensus().state().read();
            let is_due = |node| round.is_none_or(|round| round.is_multiple_of(divisor(&state, self.id(), node)));
            let up = state.members().iter().filter(|(_, member)| member.state != MemberState::Down);
            up.map(|(node, _)| node).filter(|node| *node != self.id() && is_due(*node)).collect()
        };
        peers.into_iter().for_each(|node| self.transport().signal(node, signal.clone()));
    }

    fn send_transcoding(&self, report: TranscodeReport, round: Option<u32>) {
        self.signal_in_turn(&Signal::Transcoding(report), round);
        self.take_transcoding(self.id(), report);
    }

    /// See [`Cluster::report_recordings`].
    pub(crate) fn send_recordings(&self, report: RecordReport, round: Option<u32>) {
        self.signal_in_turn(&Signal::CannotRecord(report.clone()), round);
        self.take_recordings(self.id(), report);
    }

    /// Stores what a member cannot record.
    pub(crate) fn take_recordings(&self, from: NodeId, report: RecordReport) {
        let state = self.consensus().state().read();
        if state.members().get(from).is_some() {
            let valid_for = LOAD_INTERVAL * divisor(&state, self.id(), from) * INTERVALS_VALID;
            self.shared.fitness.note_recordings(from, report, valid_for);
        }
    }

    /// Stores a member's capacity for transcoding.
    pub(crate) fn take_transcoding(&self, from: NodeId, report: TranscodeReport) {
        let state = self.consensus().state().read();
        if state.members().get(from).is_some() {
            let expires = Instant::now() + LOAD_INTERVAL * divisor(&state, self.id(), from) * INTERVALS_VALID;
            let mut table = self.shared.loads.0.lock();
            table.transcoders.insert(from, (report, expires));
            table.transcoding_since.get_or_insert_with(Instant::now);
        }
    }

    /// Stores a member's report.
    pub(crate) fn take_load(&self, from: NodeId, report: LoadReport) {
        let state = self.consensus().state().read();
        if state.members().get(from).is_some() {
            self.shared.loads.store(from, report, LOAD_INTERVAL * divisor(&state, self.id(), from));
        }
    }
}

/// One report in this many passes between two nodes.
fn divisor(state: &State, a: NodeId, b: NodeId) -> u32 {
    match () {
        () if state.is_metered(a) || state.is_metered(b) => METERED_DIVISOR,
        () if state.is_edge(a) || state.is_edge(b) => EDGE_DIVISOR,
        () => 1,
    }
}

impl Cluster {
    /// Records this node's load and sends it to the peers.
    pub async fn report_load(&self, report: LoadReport) {
        self.ask(move |member| async move { member.send_load(report) }).await;
    }

    /// Records this node's capacity for transcoding and sends it to the peers. Call it once per [`LOAD_INTERVAL`] with a
    /// growing `round`, and without one when the report has changed.
    pub async fn report_transcoding(&self, report: TranscodeReport, round: Option<u32>) {
        self.ask(move |member| async move { member.send_transcoding(report, round) }).await;
    }

    /// A node's current load. `None` if it is silent, or has no link with this node.
    pub fn load_of(&self, node: NodeId) -> Option<Arc<LoadReport>> {
        self.loads.of(node)
    }

    /// Records what this node cannot record, and tells the peers. Call it like [`Self::report_transcoding`]; an empty
    /// report need not be repeated.
    pub async fn report_recordings(&self, report: RecordReport, round: Option<u32>) {
        self.ask(move |member| async move { member.send_recordings(report, round) }).await;
    }

    /// The Raft leader, as far as this node knows.
    pub async fn leader(&self) -> Option<NodeId> {
        self.ask(|member| async move { member.consensus().raft_status().leader }).await.flatten()
    }

    /// Picks a node with a public host and spare capacity for a new viewer, among those whose report `is_suitable`.
    /// The viewer counts towards that node until it reports again.
    pub fn route_viewer(
        &self,
        path: &PathName,
        scope: RouteScope<'_>,
        is_suitable: impl Fn(&LoadReport) -> bool,
    ) -> Option<ViewerRoute> {
        let state = self.state.read();
        let owner = state.paths().get(path).and_then(|record| record.owner_node());
        let own_zone = state.members().get(self.id).map(|me| &me.facts.zone);
        let (mut table, now) = (self.loads.0.lock(), Instant::now());
        let candidates = table.nodes.iter().filter_map(|(node, stored)| {
            let (node, load) = (*node, &*stored.report);
            self.fitness().check(&state, node, Task::TakeViewers).ok()?;
            let facts = &state.members().get(node)?.facts;
            let is_in_scope = match scope {
                RouteScope::Others if node == self.id => false,
                RouteScope::Others | RouteScope::Core => Task::ServeAnySite.suits(&state, node),
                RouteScope::Zone(zone) => facts.zone == zone,
            };
            let is_usable = now < stored.expires && !facts.public_host.is_empty() && is_suitable(load);
            (is_in_scope && is_usable).then(|| ViewerCandidate {
                node,
                load,
                pending: stored.pending,
                carries_path: owner == Some(node) || load.relayed.contains(path),
                is_near: scope != RouteScope::Others || own_zone == Some(&facts.zone),
            })
        });
        let ViewerCandidate { node, carries_path, .. } = rank_for_viewer(&candidates.collect::<Vec<_>>())?;
        let (stored, facts) = (table.nodes.get_mut(&node)?, &state.members().get(node)?.facts);
        stored.pending = stored.pending.saturating_add(1);
        let (name, host) = (facts.name.clone(), facts.public_host.clone());
        Some(ViewerRoute { name, host, carries_path, load: stored.report.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn reports_expire() {
        let board = LoadBoard::default();
        board.store(NodeId(1), LoadReport { cpu_permille: 990, ..LoadReport::default() }, LOAD_INTERVAL);
        assert!(board.is_busy(NodeId(1)) && !board.is_busy(NodeId(2)));
        tokio::time::advance(LOAD_INTERVAL * INTERVALS_VALID).await;
        assert!(board.of(NodeId(1)).is_none());
        board.begin_round();
        assert!(board.0.lock().nodes.is_empty());
    }
}
