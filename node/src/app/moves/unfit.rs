//! Gives away the sources that this node cannot record or relay, if another node can.
//!
//! The other node connects first, as in any move. A source that no better node reaches stays here, and is offered less
//! and less often.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::sleep;
use tracing::{info, warn};
use weft_cluster::fitness::Unfit;
use weft_cluster::ownership::NodeId;
use weft_cluster::task::spawn_local;
use weft_cluster::{Assignment, Backoff};
use weft_proto::id::PathName;

use super::{MOVE_TIMEOUT, SourceMoves, WAVE_MAX};
use crate::app::cluster_api::label;

const SCAN_INTERVAL: Duration = Duration::from_millis(500);

/// How long a source waits before its first move. A fault that all nodes share is reported by all of them meanwhile.
const GRACE: Duration = Duration::from_millis(1500);

/// The pause between attempts starts at [`MOVE_TIMEOUT`], and doubles up to this.
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// A source that other nodes would run better.
struct MisplacedSource {
    path: PathName,
    reason: Unfit,
    /// The best of those nodes.
    targets: Vec<NodeId>,
    /// Without media, no move can succeed.
    is_online: bool,
}

/// Decides when each misplaced source is offered, and to whom. Performs no I/O.
#[derive(Default)]
struct MoveAttempts(BTreeMap<PathName, MoveSchedule>);

struct MoveSchedule {
    due: Instant,
    backoff: Backoff,
    /// When each node was last asked.
    asked: BTreeMap<NodeId, Instant>,
}

impl MoveAttempts {
    /// Takes all sources that are misplaced now, and returns the moves to request. `owned` counts a node's paths.
    fn next_wave<'a>(
        &mut self,
        sources: &'a [MisplacedSource],
        owned: impl Fn(NodeId) -> usize,
        now: Instant,
    ) -> Vec<(&'a MisplacedSource, NodeId)> {
        let mut earlier = std::mem::take(&mut self.0);
        let mut wave: Vec<(&MisplacedSource, NodeId)> = Vec::new();
        for source in sources {
            let first = || MoveSchedule {
                due: now + GRACE,
                backoff: Backoff::new(MOVE_TIMEOUT, PAUSE_MAX),
                asked: BTreeMap::new(),
            };
            let mut attempts = earlier.remove(&source.path).unwrap_or_else(first);
            let load = |node| owned(node) + wave.iter().filter(|(_, target)| *target == node).count();
            let is_due = source.is_online && now >= attempts.due && wave.len() < WAVE_MAX;
            let rank = |node: &NodeId| (attempts.asked.get(node).copied(), load(*node));
            if is_due && let Some(target) = source.targets.iter().copied().min_by_key(rank) {
                attempts.asked.insert(target, now);
                attempts.due = now + attempts.backoff.next_delay();
                wave.push((source, target));
            }
            self.0.insert(source.path.clone(), attempts);
        }
        wave
    }
}

impl SourceMoves {
    /// Runs for as long as the node does.
    pub(super) async fn give_away_unfit(self: Arc<Self>) {
        let mut attempts = MoveAttempts::default();
        loop {
            sleep(SCAN_INTERVAL).await;
            let sources = self.misplaced_sources();
            let owned = |node| self.cluster.state().read().paths().owned_count(node);
            for (source, target) in attempts.next_wave(&sources, owned, Instant::now()) {
                spawn_local(self.clone().give_away(source.path.clone(), source.reason, target));
            }
        }
    }

    fn misplaced_sources(&self) -> Vec<MisplacedSource> {
        let (fitness, me) = (self.cluster.fitness(), self.cluster.id());
        if !*self.fabric.quorum().borrow() || !fitness.is_impaired(&self.cluster.state().read(), me) {
            return Vec::new();
        }
        let mut assignments = self.fabric.assignments().borrow().clone();
        // The sender of such a source has chosen this node.
        assignments.retain(|it| !it.source.is_hosted() && !self.sources.listens_here(&it.path) && self.owns(&it.path));
        let misplaced = |Assignment { path, .. }| {
            let (rule, mut targets) = (self.cluster.source_rule(&path), self.targets(&path));
            let is_online = self.fabric.is_online_here(&path);
            let state = self.cluster.state().read();
            let fitness = |node| fitness.for_source(&state, node, &rule);
            let best = targets.iter().map(|node| fitness(*node)).max()?;
            targets.retain(|node| fitness(*node) == best);
            Some(MisplacedSource { reason: fitness(me).shortfall(best)?, path, targets, is_online })
        };
        assignments.into_iter().filter_map(misplaced).collect()
    }

    async fn give_away(self: Arc<Self>, path: PathName, reason: Unfit, target: NodeId) {
        let (to, epoch) = {
            let state = self.cluster.state().read();
            let record = state.paths().get(&path).filter(|record| record.owner_node() == Some(self.cluster.id()));
            let Some(record) = record else { return };
            (label(&state, target), record.epoch.0)
        };
        info!(%path, to, "moving the source, because this node {reason}");
        if let Err(error) = self.move_to(target, &path, epoch).await
            && self.owns(&path)
        {
            warn!(%path, to, "cannot move the source: {error}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sources(count: usize) -> Vec<MisplacedSource> {
        let source = |number| MisplacedSource {
            path: PathName::new(&format!("cam{number}")).unwrap(),
            reason: Unfit::CannotRecord,
            targets: vec![NodeId(1), NodeId(2)],
            is_online: true,
        };
        (0..count).map(source).collect()
    }

    #[test]
    fn attempts_take_turns_and_slow_down() {
        let (mut attempts, mut sources, start) = (MoveAttempts::default(), sources(1), Instant::now());
        let mut asked = Vec::new();
        for second in 0..1000 {
            // An exclusive source is offline during an attempt.
            sources[0].is_online = second != 3;
            let wave = attempts.next_wave(&sources, |node| node.0 as usize, start + Duration::from_secs(second));
            asked.extend(wave.iter().map(|(_, node)| (second, node.0)));
        }
        assert_eq!(asked, [(2, 1), (13, 2), (35, 1), (79, 2), (167, 1), (343, 2), (643, 1), (943, 2)]);
    }

    #[test]
    fn waves_are_bounded_and_spread() {
        let (mut attempts, sources, start) = (MoveAttempts::default(), sources(WAVE_MAX + 2), Instant::now());
        let mut counts = |at| {
            let wave = attempts.next_wave(&sources, |_| 0, at);
            [1, 2].map(|id| wave.iter().filter(|(_, node)| node.0 == id).count())
        };
        assert_eq!([start, start + GRACE, start + GRACE].map(&mut counts), [[0; 2], [WAVE_MAX / 2; 2], [1; 2]]);
    }
}
