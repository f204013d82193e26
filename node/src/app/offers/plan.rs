//! Decides when an unreachable source is offered, and to whom. Performs no I/O.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use weft_cluster::Backoff;
use weft_cluster::ownership::NodeId;

/// The first offer of a source that has worked on this node waits this long, since the camera may just be restarting.
const RESTART_GRACE: Duration = Duration::from_secs(10);

/// The pause after all nodes have failed. It doubles up to the maximum, so a dead camera costs little.
const ROUND_PAUSE: Duration = Duration::from_secs(15);
const ROUND_PAUSE_MAX: Duration = Duration::from_secs(300);

/// The offers of one source since it became unreachable.
#[derive(Debug)]
pub(super) struct OfferPlan {
    /// Each node's last error, and the round in which it occurred.
    failures: BTreeMap<NodeId, (u32, String)>,
    round: u32,
    /// When the next offers are due; `None` while some are pending.
    due: Option<Instant>,
}

impl OfferPlan {
    pub(super) fn new(has_worked: bool, now: Instant) -> Self {
        Self { failures: BTreeMap::new(), round: 0, due: Some(if has_worked { now + RESTART_GRACE } else { now }) }
    }

    /// Whether offers have been sent and not answered yet.
    pub(super) const fn is_pending(&self) -> bool {
        self.due.is_none()
    }

    /// Returns up to `count` nodes to offer the source to now.
    pub(super) fn next(&mut self, candidates: &[NodeId], count: usize, now: Instant) -> Vec<NodeId> {
        if self.due.is_none_or(|due| now < due) || candidates.is_empty() {
            return Vec::new();
        }
        let is_untried = |node: &NodeId| self.failures.get(node).is_none_or(|(round, _)| *round < self.round);
        let nodes: Vec<NodeId> = candidates.iter().copied().filter(is_untried).take(count).collect();
        self.due = None;
        if nodes.is_empty() {
            self.due = Some(now + Backoff::new(ROUND_PAUSE, ROUND_PAUSE_MAX).delay_after(self.round));
            self.round += 1;
        }
        nodes
    }

    /// Records the errors of the pending offers.
    pub(super) fn answered(&mut self, failures: Vec<(NodeId, String)>, now: Instant) {
        self.failures.extend(failures.into_iter().map(|(node, error)| (node, (self.round, error))));
        self.due = Some(now);
    }

    /// Each node's last error.
    pub(super) fn failures(&self) -> impl Iterator<Item = (NodeId, String)> {
        self.failures.iter().map(|(node, (_, error))| (*node, error.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    #[test]
    fn each_node_is_tried_once_per_round() {
        let now = Instant::now();
        let mut plan = OfferPlan::new(false, now);
        for expected in [&NODES[..2], &NODES[2..]] {
            assert_eq!(plan.next(&NODES, 2, now), expected);
            assert_eq!(plan.next(&NODES, 2, now), [], "offers are pending");
            plan.answered(expected.iter().map(|node| (*node, "refused".to_owned())).collect(), now);
        }
        assert_eq!(plan.next(&NODES, 2, now), []);
        assert_eq!(plan.next(&NODES, 2, now + ROUND_PAUSE / 2), []);
        assert_eq!(plan.next(&NODES, 2, now + ROUND_PAUSE), NODES[..2]);
        assert_eq!(plan.failures().count(), 3);
    }

    #[test]
    fn restarting_camera_stays() {
        let now = Instant::now();
        let mut plan = OfferPlan::new(true, now);
        assert_eq!(plan.next(&NODES, 1, now + RESTART_GRACE / 2), []);
        assert_eq!(plan.next(&NODES, 1, now + RESTART_GRACE), [NODES[0]]);
    }
}
