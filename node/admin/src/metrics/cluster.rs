//! The series of Raft, of the members, and of the links to them, as this node sees them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use weft_cluster::membership::{MemberStatus, NodeStatus};
use weft_cluster::mesh::PeerStatus;
use weft_cluster::ownership::{MemberState, NodeId};
use weft_cluster::relay::{RelayLink, Relays};
use weft_proto::wire::check_in::RefusedBox;

use super::MetricSources;
use super::page::{LabelSet, MetricsPage};

/// If the cluster thread takes longer, the page reports no quorum and omits the other cluster series.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn write(page: &mut MetricsPage, sources: &MetricSources) {
    let MetricSources { cluster, relays, .. } = sources;
    page.encode(&weft_cluster::metrics::gather());
    let status = tokio::time::timeout(STATUS_TIMEOUT, cluster.status()).await.ok().flatten();
    let has_quorum = status.as_ref().is_some_and(|status| status.quorum);
    page.gauge("weft_cluster_quorum", "1 while this node reaches a leader and a majority.").value(u8::from(has_quorum));
    let Some(status) = status else { return };
    write_raft(page, &status);
    write_members(page, &status, cluster.id());
    write_refusals(page, &tokio::time::timeout(STATUS_TIMEOUT, cluster.refused_boxes()).await.unwrap_or_default());
    write_mesh(page, &linked_nodes(&status.nodes, cluster.id()), &cluster.mesh_peers());
    write_relays(page, &status.nodes, &relays.as_ref().map(Relays::links).unwrap_or_default());
}

fn write_raft(page: &mut MetricsPage, status: &MemberStatus) {
    let raft = &status.raft_status;
    page.gauge("weft_raft_term", "The term; it grows with each election.").value(raft.term);
    // Raft keeps its last leader when the majority is gone.
    page.gauge("weft_raft_is_leader", "1 on the leader, while it has a quorum.")
        .value(u8::from(raft.leads && status.quorum));
    page.gauge("weft_raft_has_leader", "1 while this node knows a leader and has a quorum.")
        .value(u8::from(raft.leader.is_some() && status.quorum));
    page.gauge("weft_raft_voters", "Nodes that vote.").value(raft.voters.len());
    page.gauge("weft_cluster_spare_voters", "How many more voters the cluster can lose.").value(status.spare_voters());
    page.gauge("weft_raft_last_index", "The last entry in the log.").value(raft.last.unwrap_or(0));
    page.gauge("weft_raft_applied_index", "The last entry applied.").value(raft.applied.unwrap_or(0));
    page.gauge("weft_raft_stalled", "1 while a disk failure keeps this node out of Raft.")
        .value(u8::from(raft.stalled.is_some()));
}

fn write_members(page: &mut MetricsPage, status: &MemberStatus, own_id: NodeId) {
    use MemberState::{Down, Draining, Joined, Up};
    // Without a quorum, a dead node cannot be declared down and stays suspected.
    let state_of = |node: &NodeStatus| match node.state {
        Up | Draining if node.suspect => "suspect",
        Joined => "joined",
        Up => "up",
        Draining => "draining",
        Down => "down",
    };
    // Alerts watch the other states, and it is normal for a pool node to come and go.
    let counted = status.nodes.iter().filter(|node| !node.id.is_pool() || state_of(node) == "up");
    let count = |state| counted.clone().filter(|node| state_of(node) == state).count();
    let states = ["joined", "up", "suspect", "draining", "down"].map(|state| (state, count(state)));
    page.gauge("weft_cluster_nodes", "Members of the cluster.").by("state", states);
    let mut members = page.gauge("weft_cluster_member", "1 for each member of the cluster.");
    for node in &status.nodes {
        let id = node.id.to_string();
        let labels = [("node", &*node.facts.name), ("node_id", &id), ("role", node.role()), ("state", state_of(node))];
        members.series(&LabelSet::new(labels), 1);
    }
    page.counter("weft_cluster_pauses_total", "Times that this node was too late to judge the others.")
        .value(status.interruptions);
    if let Some(NodeStatus { facts, owned, .. }) = status.nodes.iter().find(|node| node.id == own_id) {
        let labels = LabelSet::new([("node", &*facts.name), ("version", &facts.version), ("zone", &facts.zone)]);
        page.gauge("weft_node_info", "Which node this is.").series(&labels, 1);
        page.gauge("weft_owned_paths", "Paths that this node owns.").value(*owned);
    }
}

fn write_refusals(page: &mut MetricsPage, boxes: &[(RefusedBox, Option<SocketAddr>)]) {
    let mut counts = BTreeMap::<_, usize>::new();
    for (refused, _) in boxes {
        *counts.entry((&*refused.facts.name, refused.refusal.code())).or_default() += 1;
    }
    let mut family =
        page.gauge("weft_edge_refused_boxes", "Boxes that try to connect as an edge, and are turned away.");
    for ((node, reason), count) in counts {
        family.series(&LabelSet::new([("node", node), ("reason", reason)]), count);
    }
}

/// The nodes with which this one is meant to have a link. An edge has links only with the voters.
fn linked_nodes(nodes: &[NodeStatus], own_id: NodeId) -> Vec<NodeStatus> {
    let own = nodes.iter().find(|node| node.id == own_id);
    let is_meant = |node: &&NodeStatus| own.is_none_or(|own| own.voter || node.voter || !own.edge && !node.edge);
    nodes.iter().filter(is_meant).cloned().collect()
}

fn write_mesh(page: &mut MetricsPage, nodes: &[NodeStatus], peers: &[PeerStatus]) {
    let peer = |node: &NodeStatus| peers.iter().find(|peer| peer.node == node.id);
    page.gauge("weft_mesh_connected", "1 while there is a control connection.")
        .each(&by_peer(nodes, peer), |peer| u8::from(peer.link.is_some()));
    let links = by_peer(nodes, |node| peer(node)?.link.as_ref());
    page.gauge("weft_mesh_rtt_seconds", "Round trip of control packets.").each(&links, |link| link.rtt.as_secs_f64());
    page.counter("weft_mesh_sent_packets_total", "Control packets sent.").each(&links, |link| link.packets.0);
    page.counter("weft_mesh_lost_packets_total", "Control packets lost.").each(&links, |link| link.packets.1);
    page.counter("weft_mesh_sent_bytes_total", "Bytes of control packets sent.").each(&links, |link| link.bytes.0);
    page.counter("weft_mesh_received_bytes_total", "Bytes of control packets received.")
        .each(&links, |link| link.bytes.1);
    page.gauge("weft_mesh_clock_offset_seconds", "How far the peer's clock is ahead.")
        .each(&by_peer(nodes, |node| node.link), |clock| clock.offset_micros as f64 / 1e6);
}

fn write_relays(page: &mut MetricsPage, nodes: &[NodeStatus], links: &[RelayLink]) {
    // A peer may have a connection for each worker and direction.
    let mut worst = |name, help, figure: fn(&RelayLink) -> f64| {
        let of = |node: &NodeStatus| links.iter().filter(|link| link.node == node.id).map(figure).reduce(f64::max);
        page.gauge(name, help).each(&by_peer(nodes, of), |value| *value);
    };
    worst("weft_relay_rtt_seconds", "Round trip of media packets.", |link| link.round_trip.as_secs_f64());
    worst("weft_relay_wait_seconds", "Longest wait of a track for the link.", |link| link.longest_wait.as_secs_f64());
    worst("weft_relay_loss_ratio", "Share of packets lost in the last second.", |link| {
        (link.lost as f64 / link.packets.max(1) as f64).min(1.0)
    });
}

/// Pairs each node's value with its labels. Names need not be unique, so the id is a label too.
fn by_peer<T>(nodes: &[NodeStatus], find: impl Fn(&NodeStatus) -> Option<T>) -> Vec<(LabelSet, T)> {
    let labels = |node: &NodeStatus| LabelSet::new([("peer", &*node.facts.name), ("peer_id", &node.id.to_string())]);
    nodes.iter().filter_map(|node| find(node).map(|found| (labels(node), found))).collect()
}
