//! Ranks nodes for a new viewer.

use weft_proto::wire::load::LoadReport;

use crate::ownership::NodeId;

/// A node is busy from this share of its cores or of its capacity, in thousandths.
const BUSY_PERMILLE: u32 = 850;

/// A node that carries the path is preferred while it has at most twice the viewers of the emptiest node, plus this
/// many. Beyond that, one more relay costs less than the imbalance.
const CARRIER_READERS_MARGIN: u32 = 100;

/// Nodes whose utilization is in the same step are told apart by their viewers, since CPU readings are noisy.
const UTILIZATION_STEP_PERMILLE: u32 = 100;

/// A node that could serve a viewer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ViewerCandidate<'a> {
    /// The node's id.
    pub node: NodeId,
    /// Its latest report.
    pub load: &'a LoadReport,
    /// The viewers that were sent to it since that report.
    pub pending: u32,
    /// Whether it owns or relays the path.
    pub carries_path: bool,
    /// Whether it is in the preferred zone.
    pub is_near: bool,
}

/// Whether a node is so loaded that others should get new work first.
pub fn is_busy(load: &LoadReport) -> bool {
    utilization(load) >= BUSY_PERMILLE
}

/// Returns the best node that is neither full nor draining. One that carries the path is preferred, then a near one,
/// then the least loaded.
pub(crate) fn rank_for_viewer<'a>(candidates: &[ViewerCandidate<'a>]) -> Option<ViewerCandidate<'a>> {
    let open = || candidates.iter().copied().filter(|it| !it.load.is_full() && !it.load.is_draining);
    let readers = |it: &ViewerCandidate<'_>| it.load.readers.saturating_add(it.pending);
    let crowded = open().map(|it| readers(&it)).min()?.saturating_mul(2).saturating_add(CARRIER_READERS_MARGIN);
    open().min_by_key(|it| {
        // Pending viewers only lower the rank: they are not authenticated yet, and may never arrive.
        let is_booked = it.load.readers_max.is_some_and(|max| readers(it) >= max);
        let saves_relay = it.carries_path && readers(it) <= crowded;
        let step = utilization(it.load) / UTILIZATION_STEP_PERMILLE;
        (is_booked, is_busy(it.load), !saves_relay, !it.is_near, step, readers(it), it.node)
    })
}

fn utilization(load: &LoadReport) -> u32 {
    load.cpu_permille.max(load.capacity_permille.unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn readers(readers: u32) -> LoadReport {
        LoadReport { readers, ..LoadReport::default() }
    }

    fn limited(count: u32, max: u32) -> LoadReport {
        LoadReport { readers_max: Some(max), capacity_permille: Some(count * 1000 / max), ..readers(count) }
    }

    fn node(id: u64, load: &LoadReport) -> ViewerCandidate<'_> {
        ViewerCandidate { node: NodeId(id), load, pending: 0, carries_path: false, is_near: true }
    }

    /// Ranks node 1, which carries the path, against an empty node 2.
    fn against_empty(load: &LoadReport, pending: u32) -> u64 {
        let carrier = ViewerCandidate { carries_path: true, pending, ..node(1, load) };
        rank_for_viewer(&[carrier, node(2, &readers(0))]).unwrap().node.0
    }

    #[test]
    fn carrier_is_preferred_until_loaded() {
        assert_eq!([against_empty(&readers(100), 0), against_empty(&limited(8, 10), 1)], [1, 1]);
        assert_eq!(against_empty(&readers(101), 0), 2);
        assert_eq!(against_empty(&limited(9, 10), 0), 2);
        assert_eq!(against_empty(&limited(1, 10), 9), 2);
        assert_eq!(against_empty(&LoadReport { cpu_permille: 900, ..readers(0) }, 0), 2);
    }

    #[test]
    fn full_and_draining_nodes_are_excluded() {
        let draining = LoadReport { is_draining: true, ..readers(0) };
        assert!(rank_for_viewer(&[node(1, &limited(5, 5)), node(2, &draining)]).is_none());
        assert!(rank_for_viewer(&[ViewerCandidate { pending: 99, ..node(1, &limited(4, 5)) }]).is_some());
    }

    #[test]
    fn near_node_wins_then_emptiest() {
        let loads = [readers(0), readers(30), readers(20)];
        let far = ViewerCandidate { is_near: false, ..node(1, &loads[0]) };
        assert_eq!(rank_for_viewer(&[far, node(2, &loads[1]), node(3, &loads[2])]).unwrap().node, NodeId(3));
    }
}
