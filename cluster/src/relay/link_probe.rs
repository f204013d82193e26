//! Finds out whether links work for media before a reader needs them.
//!
//! Each new link is checked once, so that a blocked port is reported, and those that have failed are checked until detours
//! can end. When one fails, the others are checked again, which shows whose fault it is. A link with an edge is checked by
//! the edge.

use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use quinn::VarInt;
use tokio::time::{Instant, sleep, timeout};
use weft_proto::wire::entry::NodeId;

use super::connect::{CONNECT_TIMEOUT, Dialer, UNUSED, dial, to_parent};
use super::shard::Shard;

/// How often nodes that could not be connected are tried again.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// How often one of the working links is checked again, because a firewall may close a port that no stream uses yet.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Runs until the node stops.
pub(super) async fn run(shard: Rc<Shard>) {
    let mut probe = LinkProbe { shard, checked: HashMap::new(), blocked: Vec::new() };
    let mut recheck_at = Instant::now() + RECHECK_INTERVAL;
    let mut turn = 0;
    loop {
        sleep(PROBE_INTERVAL).await;
        let linked = probe.linked();
        probe.forget_outdated(&linked);
        if Instant::now() >= recheck_at {
            recheck_at = Instant::now() + RECHECK_INTERVAL;
            turn += 1;
            if let Some(node) = recheck(&probe.shard, &linked, turn).await {
                probe.checked.remove(&node);
            }
        }
        probe.check_due(linked).await;
    }
}

struct LinkProbe {
    shard: Rc<Shard>,
    /// The nodes whose link has been checked, with their incarnation at that time.
    checked: HashMap<NodeId, u64>,
    /// The nodes whose link was blocked in the last round.
    blocked: Vec<NodeId>,
}

impl LinkProbe {
    /// The nodes with which this one has a control link.
    fn linked(&self) -> Vec<NodeId> {
        let relays = &self.shard.relays.0;
        let map = relays.topology.read();
        let links = map.report(relays.me).into_iter().flat_map(|report| &report.links);
        links.map(|link| link.node).filter(|node| map.is_linked(relays.me, *node)).collect()
    }

    /// The nodes to which the last attempt failed.
    fn failed(&self) -> Vec<NodeId> {
        self.shard.relays.0.topology.read().no_media().iter().copied().collect()
    }

    /// Drops the results for nodes that have left or restarted, and all successes if another link has become blocked.
    fn forget_outdated(&mut self, linked: &[NodeId]) {
        let relays = &self.shard.relays;
        for node in self.failed().into_iter().filter(|node| !linked.contains(node)) {
            relays.0.unreachable_nodes.forget(node);
            relays.0.topology.write().set_media(node, true);
        }
        let is_blocked = |node: &NodeId| relays.0.topology.read().is_blocked(relays.0.me, *node);
        let blocked: Vec<NodeId> = linked.iter().copied().filter(is_blocked).collect();
        if blocked.iter().any(|node| !self.blocked.contains(node)) {
            self.checked.clear();
        }
        self.blocked = blocked;
        self.checked.retain(|node, incarnation| linked.contains(node) && *incarnation == relays.incarnation(*node));
    }

    /// Connects to the nodes that have failed or have no result.
    async fn check_due(&mut self, linked: Vec<NodeId>) {
        let relays = &self.shard.relays;
        let failed = self.failed();
        let is_new = |node: &NodeId| !self.checked.contains_key(node) && !relays.0.topology.read().is_edge(*node);
        let due: Vec<NodeId> = linked.into_iter().filter(|node| failed.contains(node) || is_new(node)).collect();
        self.checked.extend(due.iter().map(|node| (*node, relays.incarnation(*node))));
        for connection in join_all(due.iter().map(|node| to_parent(&self.shard, *node))).await.into_iter().flatten() {
            connection.close(VarInt::from_u32(UNUSED), b"probe");
        }
    }
}

/// Dials the node whose turn it is, and returns it if that fails. Only a second failure counts, so that a short stall does
/// not reroute running streams. Edges do not take part, because their uplink may be metered.
async fn recheck(shard: &Shard, linked: &[NodeId], turn: usize) -> Option<NodeId> {
    let relays = &shard.relays.0;
    let node = {
        let map = relays.topology.read();
        if map.is_edge(relays.me) {
            return None;
        }
        // No edge is dialable.
        let is_working = |node: &NodeId| map.is_dialable(*node) != Some(false) && map.carries_media(relays.me, *node);
        let nodes: Vec<NodeId> = linked.iter().copied().filter(is_working).collect();
        nodes[turn.checked_rem(nodes.len())?]
    };
    let Ok(Some(connection)) = timeout(CONNECT_TIMEOUT, dial(shard, node, Dialer::Child)).await else {
        return Some(node);
    };
    connection.close(VarInt::from_u32(UNUSED), b"probe");
    None
}
