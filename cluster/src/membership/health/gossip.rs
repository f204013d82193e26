//! Decides what this node reports about its links, and which reports each peer still needs. Performs no I/O.
//!
//! Reports are sent only when they change, so an idle cluster sends none. A node sends its own report to all its peers. A
//! core node also passes on the reports of nodes that a peer has no link with.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weft_proto::time::Now;
use weft_proto::wire::links::{LinkReport, ReportedLink};

use crate::backoff::Backoff;
use crate::ownership::NodeId;
use crate::topology::LinkMap;

/// The delay before reports are sent again after a failure.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// A node is reported as not dialable after this many consecutive failures.
const PROBE_FAILURES_MIN: u32 = 2;

/// The delay before a failed probe is repeated. It doubles up to the maximum.
const PROBE_DELAY: Duration = Duration::from_millis(500);
const PROBE_DELAY_MAX: Duration = Duration::from_secs(60);

/// The least time per known node between two reports that differ only in round trips. A report goes to every node, an
/// edge's through every voter. Without a pause, load would raise round trips, and their reports would raise the load.
const ROUND_TRIP_PAUSE_PER_NODE: Duration = Duration::from_millis(200);

/// This node's side of the exchange of link reports.
#[derive(Debug, Default)]
pub(crate) struct Gossip {
    counter: u64,
    /// Changes of round trips are not reported before this time.
    round_trips_due: Option<Now>,
    peers: BTreeMap<NodeId, GossipPeer>,
    /// Edges are told nothing about other edges, so that their traffic does not grow with the fleet.
    edges: BTreeSet<NodeId>,
}

/// The state of one incarnation of a linked peer.
#[derive(Debug, Default)]
struct GossipPeer {
    incarnation: u64,
    /// The version of each node's report that the peer has acknowledged.
    delivered: BTreeMap<NodeId, (u64, u64)>,
    /// The same for an edge, by content: most versions differ only in links that it is not told.
    told: BTreeMap<NodeId, (Vec<ReportedLink>, bool)>,
    /// The version of the link map at which the peer needed nothing.
    settled: Option<u64>,
    retry_at: Option<Now>,
    is_dialable: Option<bool>,
    probe_failures: u32,
    probe_at: Option<Now>,
}

impl Gossip {
    /// Sets the linked peers with their incarnations. One that restarts or returns is treated as new.
    pub(crate) fn set_peers(&mut self, linked: &BTreeMap<NodeId, u64>) {
        self.peers.retain(|node, peer| linked.get(node) == Some(&peer.incarnation));
        for (node, incarnation) in linked {
            self.peers
                .entry(*node)
                .or_insert_with(|| GossipPeer { incarnation: *incarnation, ..GossipPeer::default() });
        }
    }

    /// Sets the members that are edges.
    pub(crate) fn set_edges(&mut self, edges: BTreeSet<NodeId>) {
        self.edges = edges;
    }

    /// Stores this node's report in the map, if it differs enough from the last one.
    pub(crate) fn report(
        &mut self,
        map: &mut LinkMap,
        (node, incarnation): (NodeId, u64),
        mut links: Vec<ReportedLink>,
        is_lagging: bool,
        now: Now,
    ) {
        let is_due = self.round_trips_due.is_none_or(|due| now >= due);
        for link in &mut links {
            link.is_dialable = self.peers.get(&link.node).and_then(|peer| peer.is_dialable);
            link.carries_media = !map.no_media().contains(&link.node);
            if let Some(known) = map.link(node, link.node).map(|known| known.round_trip_millis)
                && (!is_due || known.abs_diff(link.round_trip_millis) <= (known / 4).max(10))
            {
                link.round_trip_millis = known;
            }
        }
        if map.report(node).is_none_or(|known| known.links != links || known.is_lagging != is_lagging) {
            self.counter += 1;
            if is_due {
                let nodes = map.reports().count().max(links.len());
                self.round_trips_due = Some(now.after(ROUND_TRIP_PAUSE_PER_NODE * nodes as u32));
            }
            map.insert(LinkReport { node, version: (incarnation, self.counter), links, is_lagging });
        }
    }

    /// Returns the reports to send to each peer.
    pub(crate) fn due(&mut self, map: &LinkMap, me: NodeId, now: Now) -> Vec<(NodeId, Vec<LinkReport>)> {
        let mut due = Vec::new();
        let cores = LazyCell::new(|| map.reports().filter(|report| !map.is_edge(report.node)).collect::<Vec<_>>());
        for (node, peer) in &mut self.peers {
            if peer.settled == Some(map.version()) || peer.retry_at.is_some_and(|at| now < at) {
                continue;
            }
            let is_needed = |report: &&LinkReport| {
                let is_passed_on = map.is_core(me) && report.node != *node && !map.is_linked(report.node, *node);
                (report.node == me || is_passed_on) && peer.delivered.get(&report.node) < Some(&report.version)
            };
            let reports: Vec<LinkReport> = if self.edges.contains(node) {
                let reduced = cores.iter().copied().filter(is_needed).map(|report| reduced(map, report, &cores, *node));
                let is_told = |report: &LinkReport| {
                    peer.told
                        .get(&report.node)
                        .is_some_and(|told| (&told.0, told.1) == (&report.links, report.is_lagging))
                };
                reduced.filter(|report| !is_told(report)).collect()
            } else {
                map.reports().filter(is_needed).cloned().collect()
            };
            if reports.is_empty() {
                peer.settled = Some(map.version());
            } else {
                due.push((*node, reports));
            }
        }
        due
    }

    /// Records whether a peer has acknowledged these reports.
    pub(crate) fn sent(
        &mut self,
        (node, incarnation): (NodeId, u64),
        reports: &[LinkReport],
        is_accepted: bool,
        now: Now,
    ) {
        let Some(peer) = self.peers.get_mut(&node).filter(|peer| peer.incarnation == incarnation) else { return };
        if is_accepted {
            peer.delivered.extend(reports.iter().map(|report| (report.node, report.version)));
            if self.edges.contains(&node) {
                peer.told.extend(reports.iter().map(|report| (report.node, (report.links.clone(), report.is_lagging))));
            }
        } else {
            peer.retry_at = Some(now.after(RETRY_DELAY));
        }
    }

    /// Returns the peers that should be dialed now to see whether they accept connections.
    pub(crate) fn probes_due(&self, now: Now) -> BTreeSet<NodeId> {
        let is_due = |peer: &GossipPeer| peer.is_dialable != Some(true) && peer.probe_at.is_none_or(|at| now >= at);
        self.peers.iter().filter(|(_, peer)| is_due(peer)).map(|(node, _)| *node).collect()
    }

    /// Records the result of a probe. Returns whether the peer has just been found not to be dialable.
    pub(crate) fn probed(&mut self, node: NodeId, is_dialable: bool, now: Now) -> bool {
        let Some(peer) = self.peers.get_mut(&node) else { return false };
        peer.probe_failures = if is_dialable { 0 } else { peer.probe_failures + 1 };
        let delay = Backoff::new(PROBE_DELAY, PROBE_DELAY_MAX).delay_after(peer.probe_failures);
        peer.probe_at = Some(now.after(delay));
        if is_dialable || peer.probe_failures >= PROBE_FAILURES_MIN {
            peer.is_dialable = Some(is_dialable);
        }
        peer.probe_failures == PROBE_FAILURES_MIN
    }
}

/// Reduces a core node's report to its links with the other core nodes and with one edge.
fn reduced(map: &LinkMap, report: &LinkReport, cores: &[&LinkReport], edge: NodeId) -> LinkReport {
    let nodes = cores.iter().map(|core| core.node).chain([edge]);
    let mut links: Vec<ReportedLink> = nodes.filter_map(|node| map.link(report.node, node).copied()).collect();
    links.sort_by_key(|link| link.node);
    LinkReport { node: report.node, version: report.version, links, is_lagging: report.is_lagging }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::tests::map_of;

    const NOW: Now = Now::from_micros(0);

    fn gossip(peers: &[u64]) -> Gossip {
        let mut gossip = Gossip::default();
        gossip.set_peers(&peers.iter().map(|node| (NodeId(*node), 1)).collect());
        gossip
    }

    fn origins(due: &[(NodeId, Vec<LinkReport>)]) -> Vec<(u64, Vec<u64>)> {
        due.iter().map(|(to, reports)| (to.0, reports.iter().map(|report| report.node.0).collect())).collect()
    }

    #[test]
    fn reports_are_passed_on_once() {
        let (map, mut gossip) = (map_of(3, &[], &[(1, 2), (1, 3)]), gossip(&[2, 3]));
        let due = gossip.due(&map, NodeId(1), NOW);
        assert_eq!(origins(&due), [(2, vec![1, 3]), (3, vec![1, 2])]);
        due.iter().for_each(|(to, reports)| gossip.sent((*to, 1), reports, true, NOW));
        assert!(gossip.due(&map, NodeId(1), NOW).is_empty());
        gossip.set_peers(&[(NodeId(2), 2), (NodeId(3), 1)].into());
        assert_eq!(origins(&gossip.due(&map, NodeId(1), NOW)), [(2, vec![1, 3])], "a restarted peer has lost them");
    }

    #[test]
    fn edge_sends_only_its_own_report() {
        let map = map_of(3, &[1], &[(1, 2), (1, 3)]);
        assert_eq!(origins(&gossip(&[2]).due(&map, NodeId(1), NOW)), [(2, vec![1])]);
    }

    fn link(node: u64, round_trip_millis: u32) -> ReportedLink {
        ReportedLink { node: NodeId(node), address: None, round_trip_millis, is_dialable: None, carries_media: true }
    }

    #[test]
    fn jitter_causes_no_new_report() {
        let (mut map, mut gossip, mut now) = (LinkMap::default(), gossip(&[2]), NOW);
        let mut version_after = |round_trip_millis| {
            now = now.after(Duration::from_secs(1));
            gossip.report(&mut map, (NodeId(1), 1), vec![link(2, round_trip_millis)], false, now);
            map.version()
        };
        assert_eq!([150, 170, 140, 300].map(&mut version_after), [1, 1, 1, 2]);
    }

    #[test]
    fn large_report_waits_only_with_round_trips() {
        let (mut map, mut gossip) = (LinkMap::default(), gossip(&[]));
        let mut version_after = |(second, links, round_trip_millis)| {
            let links = (2..).take(links).map(|node| link(node, round_trip_millis)).collect();
            gossip.report(&mut map, (NodeId(1), 1), links, false, NOW.after(Duration::from_secs(second)));
            map.version()
        };
        assert_eq!([(0, 250, 20), (1, 250, 90), (2, 249, 90), (50, 249, 90)].map(&mut version_after), [1, 1, 2, 3]);
    }

    #[test]
    fn edge_of_large_cluster_waits_with_round_trips() {
        let (mut map, mut gossip) = (map_of(50, &[1], &[]), gossip(&[]));
        let mut reported_after = |(second, round_trip_millis)| {
            let now = NOW.after(Duration::from_secs(second));
            gossip.report(&mut map, (NodeId(1), 9), vec![link(2, round_trip_millis)], false, now);
            map.link(NodeId(1), NodeId(2)).unwrap().round_trip_millis
        };
        assert_eq!([(0, 20), (9, 90), (10, 90)].map(&mut reported_after), [20, 20, 90]);
    }

    #[test]
    fn one_failed_probe_decides_nothing() {
        let mut gossip = gossip(&[2]);
        assert!(!gossip.probed(NodeId(2), false, NOW));
        assert!(gossip.probes_due(NOW).is_empty());
        assert!(gossip.probed(NodeId(2), false, NOW));
        assert_eq!(gossip.probes_due(NOW.after(PROBE_DELAY_MAX)), [NodeId(2)].into());
    }
}
