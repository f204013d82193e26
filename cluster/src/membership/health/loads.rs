//! Keeps the latest load report of each node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use weft_proto::wire::load::{LoadReport, TranscodeReport};

use crate::ownership::NodeId;
use crate::placement::{ViewerCandidate, is_busy, rank_for_viewer};

/// How often a node should call [`Cluster::report_load`].
pub const LOAD_INTERVAL: Duration = Duration::from_secs(1);

/// A report expires after this many of its intervals.
pub(crate) const INTERVALS_VALID: u32 = 5;

/// The latest load reports. Clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct LoadBoard(Arc<Mutex<LoadTable>>);

#[derive(Debug, Default)]
struct LoadTable {
    nodes: BTreeMap<NodeId, StoredLoad>,
    /// The latest capacity for transcoding, and when it expires.
    transcoders: BTreeMap<NodeId, (TranscodeReport, Instant)>,
    /// When the first of those came.
    transcoding_since: Option<Instant>,
    /// The number of reports that this node has made.
    made: u32,
}

#[derive(Debug)]
struct StoredLoad {
    report: Arc<LoadReport>,
    expires: Instant,
    /// The viewers that this node has sent there since.
    pending: u32,
}

impl LoadBoard {
    /// A node's report, unless it has expired.
    pub(crate) fn of(&self, node: NodeId) -> Option<Arc<LoadReport>> {
        self.0.lock().nodes.get(&node).filter(|stored| Instant::now() < stored.expires).map(|it| it.report.clone())
    }

    /// A node's capacity for transcoding; none if its report has expired.
    pub(crate) fn transcoding(&self, node: NodeId) -> TranscodeReport {
        let stored = self.0.lock().transcoders.get(&node).copied();
        stored.filter(|(_, expires)| Instant::now() < *expires).map(|(report, _)| report).unwrap_or_default()
    }

    /// Whether a node's first report on transcoding may be on its way, because the key or this node is new.
    pub(crate) fn awaits_transcoding(&self, node: NodeId) -> bool {
        let table = self.0.lock();
        !table.transcoders.contains_key(&node)
            && table.transcoding_since.is_none_or(|at| at.elapsed() < 2 * LOAD_INTERVAL)
    }

    /// Whether a node reports that it is busy.
    pub(crate) fn is_busy(&self, node: NodeId) -> bool {
        self.of(node).is_some_and(|report| is_busy(&report))
    }

    pub(crate) fn store(&self, node: NodeId, report: LoadReport, interval: Duration) {
        let expires = Instant::now() + interval * INTERVALS_VALID;
        self.0.lock().nodes.insert(node, StoredLoad { report: Arc::new(report), expires, pending: 0 });
    }

    pub(crate) fn store_transcoding(&self, node: NodeId, report: TranscodeReport, interval: Duration) {
        let now = Instant::now();
        let mut table = self.0.lock();
        table.transcoders.insert(node, (report, now + interval * INTERVALS_VALID));
        table.transcoding_since.get_or_insert(now);
    }

    /// Picks the best node for a viewer, who counts towards it until it reports again. `candidate` gets each current report
    /// with its pending viewers. Returns the node, whether it carries the path, and its report.
    pub(crate) fn place_viewer(
        &self,
        candidate: impl Fn(NodeId, &LoadReport, u32) -> Option<ViewerCandidate<'_>>,
    ) -> Option<(NodeId, bool, Arc<LoadReport>)> {
        let now = Instant::now();
        let mut table = self.0.lock();
        let current = table.nodes.iter().filter(|(_, stored)| now < stored.expires);
        let candidates: Vec<_> =
            current.filter_map(|(node, stored)| candidate(*node, &stored.report, stored.pending)).collect();
        let ViewerCandidate { node, carries_path, .. } = rank_for_viewer(&candidates)?;
        let stored = table.nodes.get_mut(&node)?;
        stored.pending = stored.pending.saturating_add(1);
        Some((node, carries_path, stored.report.clone()))
    }

    /// Drops expired reports, and returns the number of this node's next one.
    pub(crate) fn begin_round(&self) -> u32 {
        let (mut table, now) = (self.0.lock(), Instant::now());
        table.nodes.retain(|_, stored| now < stored.expires);
        table.transcoders.retain(|_, (_, expires)| now < *expires);
        table.made = table.made.wrapping_add(1);
        table.made.wrapping_sub(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn reports_expire() {
        let board = LoadBoard::default();
        board.store(NodeId(1), LoadReport { cpu_permille: 990, ..LoadReport::default() }, LOAD_INTERVAL);
        assert!(board.is_busy(NodeId(1)) && !board.is_busy(NodeId(2)));
        tokio::time::advance(LOAD_INTERVAL * INTERVALS_VALID).await;
        assert!(board.of(NodeId(1)).is_none());
        board.begin_round();
        assert!(board.0.lock().nodes.is_empty());
    }
}
