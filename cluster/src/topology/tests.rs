//! Tests of the link map.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use weft_proto::wire::entry::NodeId;
use weft_proto::wire::links::{LinkReport, ReportedLink};

use super::LinkMap;

fn link(node: u64) -> ReportedLink {
    let address = Some(SocketAddr::from(([192, 0, 2, node as u8], 8700)));
    ReportedLink { node: NodeId(node), address, round_trip_millis: 10, is_dialable: None, carries_media: true }
}

fn report(node: u64, version: u64, links: Vec<ReportedLink>) -> LinkReport {
    LinkReport { node: NodeId(node), version: (1, version), links, is_lagging: false }
}

/// A map of nodes 1 to `count`, in which both ends report each of these links.
pub(crate) fn map_of(count: u64, edges: &[u64], links: &[(u64, u64)]) -> LinkMap {
    let mut map = LinkMap::default();
    map.set_members(&edges.iter().copied().map(NodeId).collect(), |_| true);
    for node in 1..=count {
        let others = (1..=count).filter(|other| links.contains(&(node, *other)) || links.contains(&(*other, node)));
        map.insert(report(node, 1, others.map(link).collect()));
    }
    map
}

#[test]
fn link_needs_both_ends() {
    let mut map = map_of(3, &[], &[(1, 2), (1, 3), (2, 3)]);
    assert!(map.is_linked(NodeId(1), NodeId(2)));
    map.insert(report(2, 2, vec![link(3)]));
    assert!(!map.is_linked(NodeId(1), NodeId(2)));
    assert_eq!(map.via(NodeId(1), NodeId(2)), Some(NodeId(3)));
    assert_eq!(map.round_trip(NodeId(1), NodeId(2)), Duration::from_millis(20));
    map.insert(report(2, 1, vec![link(1), link(3)]));
    assert!(!map.is_linked(NodeId(1), NodeId(2)), "an older report is ignored");
}

#[test]
fn node_without_a_report_is_assumed_linked() {
    let mut map = LinkMap::default();
    map.insert(report(1, 1, vec![link(2)]));
    assert!(map.is_linked(NodeId(1), NodeId(2)) && map.is_linked(NodeId(2), NodeId(3)));
    assert!(!map.is_linked(NodeId(1), NodeId(3)));
    assert_eq!(map.via(NodeId(1), NodeId(3)), None, "it cannot forward calls");
}

#[test]
fn edges_are_not_trusted() {
    let map = map_of(3, &[3], &[(1, 3), (2, 3)]);
    assert_eq!(map.via(NodeId(1), NodeId(2)), None);
    assert_eq!(map.heard_at(NodeId(2)), BTreeSet::new());
    assert_eq!(map.commit_allowance(NodeId(1)), Duration::ZERO, "a far edge does not slow the core");
}

#[test]
fn addresses_behind_nat_are_not_shared() {
    let mut map = map_of(3, &[], &[(1, 2), (1, 3)]);
    assert_eq!(map.heard_at(NodeId(3)), link(3).address.into_iter().collect());
    map.insert(report(1, 2, vec![link(2), ReportedLink { is_dialable: Some(false), ..link(3) }]));
    assert_eq!((map.is_dialable(NodeId(3)), map.heard_at(NodeId(3))), (Some(false), BTreeSet::new()));
}

#[test]
fn unsorted_report_is_ignored() {
    let mut map = LinkMap::default();
    map.insert(report(1, 1, vec![link(3), link(2)]));
    assert!(map.report(NodeId(1)).is_none());
}
