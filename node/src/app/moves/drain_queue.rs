//! Paces the requests with which a draining node gives its sources away. Performs no I/O.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use weft_cluster::ownership::NodeId;
use weft_proto::id::PathName;

use super::WAVE_MAX;

/// A move counts as under way for at most this long, so that slow and dead cameras do not hold up the others.
const UNDER_WAY_MAX: Duration = Duration::from_secs(1);

/// If a source is still pulled here after this time, its move is requested again.
const RETRY_INTERVAL: Duration = Duration::from_secs(3);

/// A node tries a source for 10 s. Asking another one meanwhile would open a third connection to it.
const TARGET_KEPT_FOR: Duration = Duration::from_secs(11);

/// The moves that a drain has yet to request.
#[derive(Default)]
pub(in crate::app) struct DrainQueue {
    waiting: VecDeque<(PathName, NodeId)>,
    /// The node that was asked for each source, and when it was first asked.
    asked: BTreeMap<PathName, (NodeId, Instant)>,
    under_way: Vec<(PathName, Instant)>,
    refilled: Option<Instant>,
}

impl DrainQueue {
    /// Whether it is time to look for sources that are still here.
    pub(in crate::app) fn needs_refill(&self, now: Instant) -> bool {
        self.waiting.is_empty() && self.refilled.is_none_or(|at| now - at >= RETRY_INTERVAL)
    }

    /// Queues these moves. A source keeps its earlier target while that `is_serving` and may still be trying.
    pub(in crate::app) fn refill(
        &mut self,
        moves: Vec<(PathName, NodeId)>,
        is_serving: impl Fn(NodeId) -> bool,
        now: Instant,
    ) {
        self.asked.retain(|_, (node, at)| now - *at < TARGET_KEPT_FOR && is_serving(*node));
        let target = |path: &PathName, node| self.asked.get(path).map_or(node, |(earlier, _)| *earlier);
        self.waiting = moves.into_iter().map(|(path, node)| (path.clone(), target(&path, node))).collect();
        self.refilled = Some(now);
    }

    /// Takes the moves to request now. `is_here` tells whether a source has yet to move.
    pub(in crate::app) fn next_wave(
        &mut self,
        is_here: impl Fn(&PathName) -> bool,
        now: Instant,
    ) -> Vec<(PathName, NodeId)> {
        self.under_way.retain(|(path, at)| now - *at < UNDER_WAY_MAX && is_here(path));
        let wave: Vec<_> = self.waiting.drain(..self.waiting.len().min(WAVE_MAX - self.under_way.len())).collect();
        for (path, node) in &wave {
            self.asked.entry(path.clone()).or_insert((*node, now));
            self.under_way.push((path.clone(), now));
        }
        wave
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moves(count: usize, node: u64) -> Vec<(PathName, NodeId)> {
        (0..count).map(|number| (PathName::new(&format!("cam/{number}")).unwrap(), NodeId(node))).collect()
    }

    #[test]
    fn one_round_covers_all_sources() {
        let (mut queue, now) = (DrainQueue::default(), Instant::now());
        queue.refill(moves(500, 1), |_| true, now);
        assert!(!queue.needs_refill(now + RETRY_INTERVAL));
        let waves: Vec<_> = (0..500usize.div_ceil(WAVE_MAX)).map(|_| queue.next_wave(|_| false, now)).collect();
        assert_eq!(waves.concat(), moves(500, 1));
        assert!(!queue.needs_refill(now) && queue.needs_refill(now + RETRY_INTERVAL));
    }

    #[test]
    fn retry_keeps_its_target() {
        let (mut queue, start) = (DrainQueue::default(), Instant::now());
        let mut target = |seconds, proposed, dead| {
            let now = start + Duration::from_secs(seconds);
            queue.refill(moves(1, proposed), |node| node.0 != dead, now);
            queue.next_wave(|_| true, now)[0].1.0
        };
        assert_eq!([target(0, 1, 0), target(3, 2, 0), target(12, 2, 0), target(15, 3, 2)], [1, 1, 2, 3]);
    }

    #[test]
    fn unfinished_moves_slow_the_next() {
        let (mut queue, now) = (DrainQueue::default(), Instant::now());
        queue.refill(moves(500, 1), |_| true, now);
        assert_eq!(queue.next_wave(|_| true, now).len(), WAVE_MAX);
        assert_eq!(queue.next_wave(|path| path.as_str() != "cam/0", now).len(), 1);
        assert_eq!(queue.next_wave(|_| true, now + UNDER_WAY_MAX).len(), WAVE_MAX);
    }
}
