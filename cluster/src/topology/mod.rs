//! Reachability between nodes. Performs no I/O.
//!
//! Every node reports its working links (`membership/health/gossip.rs`), as in link-state routing. A link counts only if both
//! ends report it, so neither a dead node's last report nor a lying edge can invent one. Calls, relays, deadlines and the
//! choice of voters all read the resulting [`LinkMap`].

#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{RecursiveRwLock, RecursiveRwLockReadGuard, RecursiveRwLockWriteGuard};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::links::{LinkReport, ReportedLink};

use crate::limits::MEMBERS_MAX;

/// Round trips added to a deadline: one for the exchange, and the rest for queues, slow start and a retransmission.
const ALLOWED_ROUND_TRIPS: u32 = 4;

/// Longer reported round trips are capped, so that a peer cannot make this node wait for ever.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(2);

/// The time to add to a deadline on a link with this round trip.
pub(crate) fn allowance(round_trip: Duration) -> Duration {
    round_trip.min(ROUND_TRIP_MAX) * ALLOWED_ROUND_TRIPS
}

/// A node's [`LinkMap`], readable from any thread. Clones share state.
#[derive(Clone, Debug, Default)]
pub struct Topology(Arc<RecursiveRwLock<LinkMap>>);

impl Topology {
    /// Locks the map. Do not hold the guard across an await, or while taking another lock.
    pub fn read(&self) -> RecursiveRwLockReadGuard<'_, LinkMap> {
        self.0.read()
    }

    pub(crate) fn write(&self) -> RecursiveRwLockWriteGuard<'_, LinkMap> {
        self.0.write()
    }
}

/// The latest link report of each node. A node that has just started has none.
#[derive(Clone, Debug, Default)]
pub struct LinkMap {
    reports: BTreeMap<NodeId, LinkReport>,
    edges: BTreeSet<NodeId>,
    /// The nodes with which this node's relays cannot connect in either direction.
    no_media: BTreeSet<NodeId>,
    /// The nodes whose reports have such a link.
    blocked_reporters: BTreeSet<NodeId>,
    /// This node, if it is an edge that is not told about the links of other edges.
    partial_for: Option<NodeId>,
    version: u64,
}

impl LinkMap {
    /// A number that changes whenever a report or a role does.
    pub const fn version(&self) -> u64 {
        self.version
    }

    /// Whether a node is an edge.
    pub fn is_edge(&self, node: NodeId) -> bool {
        self.edges.contains(&node)
    }

    /// Whether other nodes may depend on a node. An edge may be stolen, and a pool node may go at any time.
    pub(crate) fn is_core(&self, node: NodeId) -> bool {
        !self.is_edge(node) && !node.is_pool()
    }

    /// A node's latest report.
    pub fn report(&self, node: NodeId) -> Option<&LinkReport> {
        self.reports.get(&node)
    }

    pub(crate) fn reports(&self) -> impl Iterator<Item = &LinkReport> {
        self.reports.values()
    }

    /// The report of `from` about its link with `to`.
    pub fn link(&self, from: NodeId, to: NodeId) -> Option<&ReportedLink> {
        let links = &self.reports.get(&from)?.links;
        links.get(links.binary_search_by_key(&to, |link| link.node).ok()?)
    }

    /// Whether two nodes hear each other. A core node without a report is assumed to hear everyone.
    pub fn is_linked(&self, a: NodeId, b: NodeId) -> bool {
        if self.is_unreported(a) || self.is_unreported(b) {
            return self.is_edge(a) != self.is_edge(b);
        }
        let hears = |from, to| match self.reports.contains_key(&from) {
            true => self.link(from, to).is_some(),
            false => !self.is_edge(from),
        };
        a != b && hears(a, b) && hears(b, a)
    }

    /// Whether a node is an edge whose links are unknown here. It is assumed to hear every core node.
    fn is_unreported(&self, node: NodeId) -> bool {
        self.partial_for.is_some_and(|me| me != node) && self.is_edge(node)
    }

    /// Stops relying on reports about other edges.
    pub(crate) fn set_partial(&mut self, me: NodeId) {
        self.partial_for = Some(me);
        self.reports.retain(|node, _| *node == me || !self.edges.contains(node));
        self.version += 1;
    }

    /// Whether two nodes can exchange media directly.
    pub(crate) fn carries_media(&self, a: NodeId, b: NodeId) -> bool {
        let is_blocked = |from, to| self.link(from, to).is_some_and(|link| !link.carries_media);
        self.is_linked(a, b) && !is_blocked(a, b) && !is_blocked(b, a)
    }

    /// Whether two nodes hear each other, but their relays cannot connect.
    pub(crate) fn is_blocked(&self, a: NodeId, b: NodeId) -> bool {
        self.is_linked(a, b) && !self.carries_media(a, b)
    }

    /// Whether any link may be [blocked](Self::is_blocked).
    pub(crate) fn has_blocked_links(&self) -> bool {
        !self.blocked_reporters.is_empty()
    }

    /// Whether media between `a` and `b` can pass through a node.
    pub(crate) fn may_relay(&self, node: NodeId, a: NodeId, b: NodeId) -> bool {
        self.is_core(node) && self.carries_media(a, node) && self.carries_media(node, b)
    }

    /// The core node that forwards calls between two nodes that have no link: the one with the shortest way round.
    pub fn via(&self, from: NodeId, to: NodeId) -> Option<NodeId> {
        if from == to || self.is_linked(from, to) {
            return None;
        }
        let between = self.linked_cores(to).filter(|node| self.is_linked(from, *node));
        between.min_by_key(|node| self.direct_round_trip(*node, from) + self.direct_round_trip(*node, to))
    }

    /// The round trip between two nodes, through a third if necessary. Zero if it is unknown.
    pub fn round_trip(&self, from: NodeId, to: NodeId) -> Duration {
        match self.via(from, to) {
            Some(via) => self.direct_round_trip(via, from) + self.direct_round_trip(via, to),
            None => self.direct_round_trip(from, to),
        }
    }

    fn direct_round_trip(&self, from: NodeId, to: NodeId) -> Duration {
        Duration::from_millis(self.link(from, to).map_or(0, |link| link.round_trip_millis.into()))
    }

    /// The time to add to the deadline of a commit or read: enough for this node's farthest core node.
    pub(crate) fn commit_allowance(&self, me: NodeId) -> Duration {
        let links = self.reports.get(&me).into_iter().flat_map(|report| &report.links);
        let longest = links.filter(|link| self.is_core(link.node)).map(|link| link.round_trip_millis).max();
        allowance(Duration::from_millis(longest.unwrap_or(0).into()))
    }

    /// Whether all nodes that tried can dial this one; `None` if none has tried. Nobody dials an edge.
    pub fn is_dialable(&self, node: NodeId) -> Option<bool> {
        if self.is_edge(node) {
            return Some(false);
        }
        self.core_links_to(node).filter_map(|link| link.is_dialable).min()
    }

    /// The addresses at which core nodes currently hear a node. Empty if it is behind NAT, where they only work for the
    /// node that it dialed.
    pub fn heard_at(&self, node: NodeId) -> BTreeSet<SocketAddr> {
        let is_usable = self.is_dialable(node) != Some(false);
        self.core_links_to(node).filter_map(|link| link.address).filter(|_| is_usable).collect()
    }

    /// An address at which a core node currently hears a node, for display.
    pub fn address_of(&self, node: NodeId) -> Option<SocketAddr> {
        self.core_links_to(node).find_map(|link| link.address)
    }

    fn core_links_to(&self, node: NodeId) -> impl Iterator<Item = &ReportedLink> {
        self.linked_cores(node).filter_map(move |from| self.link(from, node))
    }

    /// The reporting core nodes that a node has a link with.
    fn linked_cores(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        let linked = self.linked(node, self.reports.keys().copied());
        linked.filter(|other| self.is_core(*other) && self.reports.contains_key(other))
    }

    /// The nodes that a node has a link with, sorted by id. `all` is searched only if the node has no report.
    pub(crate) fn linked(&self, node: NodeId, all: impl Iterator<Item = NodeId>) -> impl Iterator<Item = NodeId> {
        let report = self.reports.get(&node);
        let reported = report.into_iter().flat_map(|report| &report.links).map(|link| link.node);
        let assumed = report.is_none().then_some(all).into_iter().flatten();
        reported.chain(assumed).filter(move |other| self.is_linked(node, *other))
    }

    /// Whether a node reports that its log is behind.
    pub fn is_lagging(&self, node: NodeId) -> bool {
        self.reports.get(&node).is_some_and(|report| report.is_lagging)
    }

    /// Stores a report, unless it is malformed or a newer one is known.
    pub(crate) fn insert(&mut self, report: LinkReport) {
        let is_valid = report.links.len() < MEMBERS_MAX && report.links.is_sorted_by(|a, b| a.node < b.node);
        if is_valid && self.reports.get(&report.node).is_none_or(|known| known.version < report.version) {
            if report.links.iter().all(|link| link.carries_media) {
                self.blocked_reporters.remove(&report.node);
            } else {
                self.blocked_reporters.insert(report.node);
            }
            self.reports.insert(report.node, report);
            self.version += 1;
        }
    }

    /// Sets the edges, and drops the reports of former members.
    pub(crate) fn set_members(&mut self, edges: &BTreeSet<NodeId>, is_member: impl Fn(NodeId) -> bool) {
        self.edges.clone_from(edges);
        self.reports.retain(|node, _| is_member(*node));
        self.no_media.retain(|node| is_member(*node));
        self.blocked_reporters.retain(|node| is_member(*node));
        self.version += 1;
    }

    /// The nodes with which this node's relays cannot connect. They go into its next report.
    pub(crate) const fn no_media(&self) -> &BTreeSet<NodeId> {
        &self.no_media
    }

    /// Records whether this node's relays could connect with a node.
    pub(crate) fn set_media(&mut self, node: NodeId, works: bool) {
        if works {
            self.no_media.remove(&node);
        } else {
            self.no_media.insert(node);
        }
    }
}
