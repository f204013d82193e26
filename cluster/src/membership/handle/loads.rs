//! Reports this node's load, and routes viewers by the loads of all nodes.

use std::sync::Arc;

use weft_proto::id::PathName;
use weft_proto::wire::load::{LoadReport, RecordReport, TranscodeReport};

use super::cluster::Cluster;
use crate::fitness::Task;
use crate::ownership::NodeId;
use crate::placement::ViewerCandidate;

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
        let (node, carries_path, load) = self.loads.place_viewer(|node, load, pending| {
            self.fitness().check(&state, node, Task::TakeViewers).ok()?;
            let facts = &state.members().get(node)?.facts;
            let is_in_scope = match scope {
                RouteScope::Others if node == self.id => false,
                RouteScope::Others | RouteScope::Core => Task::ServeAnySite.suits(&state, node),
                RouteScope::Zone(zone) => facts.zone == zone,
            };
            let is_usable = !facts.public_host.is_empty() && is_suitable(load);
            (is_in_scope && is_usable).then(|| ViewerCandidate {
                node,
                load,
                pending,
                carries_path: owner == Some(node) || load.relayed.contains(path),
                is_near: scope != RouteScope::Others || own_zone == Some(&facts.zone),
            })
        })?;
        let facts = &state.members().get(node)?.facts;
        Some(ViewerRoute { name: facts.name.clone(), host: facts.public_host.clone(), carries_path, load })
    }
}
