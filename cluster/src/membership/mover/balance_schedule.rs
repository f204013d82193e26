//! Decides when the leader checks the balance, and remembers which moves not to repeat. Performs no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use weft_proto::id::PathName;

use crate::ownership::NodeId;
use crate::placement::SourceMove;

/// For this long, a source is not moved again, and a node that keeps failing gets no sources.
const COOLDOWN: Duration = Duration::from_secs(600);

/// A node that fails to take this many sources in a row probably cannot reach any.
const FAILURES_MAX: u32 = 8;

/// The leader's memory of nodes and moves.
#[derive(Default)]
pub(super) struct RebalanceSchedule {
    nodes: BTreeMap<NodeId, ServingNode>,
    /// The last check, or the last change among the core nodes.
    checked: Option<Instant>,
    was_uneven: bool,
    /// When each source was last moved, with or without success.
    tried: BTreeMap<PathName, Instant>,
}

#[derive(Clone, Copy)]
struct ServingNode {
    incarnation: u64,
    is_edge: bool,
    since: Instant,
    /// Consecutive failed moves to it, and when the last one ended.
    failures: Option<(u32, Instant)>,
}

impl RebalanceSchedule {
    /// Records the serving nodes, each with its incarnation and whether it is an edge. Returns whether the core nodes
    /// have changed, which restarts the delay. Edges come and go too often for that.
    pub(super) fn observe(&mut self, serving: &BTreeMap<NodeId, (u64, bool)>, now: Instant) -> bool {
        let mut has_changed = false;
        self.nodes.retain(|node, known| {
            let is_same = serving.get(node) == Some(&(known.incarnation, known.is_edge));
            has_changed |= !is_same && !known.is_edge;
            known.failures.take_if(|(_, at)| now - *at >= COOLDOWN);
            is_same
        });
        for (node, &(incarnation, is_edge)) in serving {
            self.nodes.entry(*node).or_insert_with(|| {
                has_changed |= !is_edge;
                ServingNode { incarnation, is_edge, since: now, failures: None }
            });
        }
        self.tried.retain(|_, at| !has_changed && now - *at < COOLDOWN);
        if has_changed {
            (self.checked, self.was_uneven) = (Some(now), false);
        }
        has_changed
    }

    /// Whether to check the balance now. It is checked twice per `delay`.
    pub(super) fn is_check_due(&self, delay: Duration, now: Instant) -> bool {
        self.checked.is_some_and(|at| now - at >= delay / 2)
    }

    /// Records the result of a check. Returns whether to start, which takes two uneven results in a row.
    pub(super) fn checked(&mut self, is_uneven: bool, now: Instant) -> bool {
        let starts = is_uneven && self.was_uneven;
        (self.checked, self.was_uneven) = (Some(now), is_uneven && !starts);
        starts
    }

    /// Whether a node has been up for `up_for`, and has not failed too often.
    pub(super) fn may_receive(&self, node: NodeId, up_for: Duration, now: Instant) -> bool {
        self.nodes.get(&node).is_some_and(|known| {
            now - known.since >= up_for && known.failures.is_none_or(|(count, _)| count < FAILURES_MAX)
        })
    }

    /// Whether a source has not been moved recently.
    pub(super) fn may_move(&self, path: &PathName) -> bool {
        !self.tried.contains_key(path)
    }

    /// Records the result of a move.
    pub(super) fn moved(&mut self, step: &SourceMove, has_succeeded: bool, now: Instant) {
        self.tried.insert(step.path.clone(), now);
        if let Some(node) = self.nodes.get_mut(&step.to) {
            node.failures = (!has_succeeded).then(|| (node.failures.map_or(0, |(count, _)| count) + 1, now));
        }
    }

    /// Forgets all earlier moves.
    pub(super) fn forget_moves(&mut self) {
        self.tried.clear();
        self.nodes.values_mut().for_each(|node| node.failures = None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DELAY: Duration = Duration::from_secs(60);

    /// Node 1 is a core node and node 2 an edge.
    fn serving(incarnations: [u64; 2]) -> BTreeMap<NodeId, (u64, bool)> {
        [(NodeId(1), (incarnations[0], false)), (NodeId(2), (incarnations[1], true))].into()
    }

    /// The second at which rebalancing starts.
    fn start(incarnations: impl Fn(u64) -> [u64; 2], is_uneven: impl Fn(u64) -> bool) -> Option<u64> {
        let (mut schedule, begun) = (RebalanceSchedule::default(), Instant::now());
        (0..600).find(|second| {
            let now = begun + Duration::from_secs(*second);
            schedule.observe(&serving(incarnations(*second)), now);
            schedule.is_check_due(DELAY, now) && schedule.checked(is_uneven(*second), now)
        })
    }

    #[test]
    fn waits_for_stable_core_nodes() {
        assert_eq!(start(|_| [1, 1], |_| true), Some(60));
        assert_eq!(start(|second| [u64::from(second >= 50), 1], |_| true), Some(110));
        assert_eq!(start(|second| [second / 50, 1], |_| true), None, "a node keeps restarting");
        assert_eq!(start(|second| [1, second / 10], |_| true), Some(60), "an edge delays nothing");
    }

    #[test]
    fn brief_imbalance_starts_nothing() {
        assert_eq!(start(|_| [1, 1], |second| second % 60 < 25), None);
    }

    #[test]
    fn moves_are_not_repeated() {
        let (mut schedule, now) = (RebalanceSchedule::default(), Instant::now());
        let step = SourceMove { path: PathName::new("cam").unwrap(), from: NodeId(2), to: NodeId(1) };
        let allows = |schedule: &RebalanceSchedule| {
            [schedule.may_move(&step.path), schedule.may_receive(step.to, DELAY, now + DELAY)]
        };
        schedule.observe(&serving([1, 1]), now);
        assert!(!schedule.may_receive(step.to, DELAY, now));
        schedule.moved(&step, true, now);
        assert_eq!(allows(&schedule), [false, true]);
        (0..FAILURES_MAX).for_each(|_| schedule.moved(&step, false, now));
        assert_eq!(allows(&schedule), [false, false]);
        schedule.observe(&serving([1, 1]), now + COOLDOWN);
        assert_eq!(allows(&schedule), [true, true]);
    }
}
