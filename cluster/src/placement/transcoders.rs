//! Chooses the node for a transcoded output, from the slots that nodes report and the outputs that they own.

use weft_proto::id::{PathName, original_name};
use weft_proto::wire::load::TranscodeReport;

use super::mix;
use crate::ownership::NodeId;

/// A node that may transcode a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TranscoderNode {
    pub(crate) node: NodeId,
    pub(crate) report: TranscodeReport,
    /// The outputs that it owns.
    pub(crate) outputs: Vec<PathName>,
}

impl TranscoderNode {
    fn has_free_slot(&self) -> bool {
        self.outputs.len() < self.report.slots as usize
    }

    /// Whether it makes another output of the same original, and could share the decoding.
    fn has_sibling_of(&self, path: &PathName) -> bool {
        self.outputs.iter().any(|other| other != path && original_name(other.as_str()) == original_name(path.as_str()))
    }

    /// The used share of its slots with `more` outputs, in millionths.
    fn share(&self, more: usize) -> u64 {
        (self.outputs.len() + more) as u64 * 1_000_000 / u64::from(self.report.slots.max(1))
    }
}

/// Returns the best node with a free slot: one that keeps up, then one outside the pool, which may shrink at any time,
/// then one that decodes the original already, then the emptiest.
pub(crate) fn place_transcoder<'a>(path: &PathName, nodes: &'a [TranscoderNode]) -> Option<&'a TranscoderNode> {
    let rank = |it: &&TranscoderNode| {
        (it.report.is_overloaded, it.node.is_pool(), !it.has_sibling_of(path), it.share(1), mix(path.as_str(), it.node))
    };
    nodes.iter().filter(|it| it.has_free_slot()).min_by_key(rank)
}

/// Returns the node to which `owner` should hand an output, if any. `is_struggling` means that it cannot run it in time.
pub(crate) fn better_transcoder(
    path: &PathName,
    owner: &TranscoderNode,
    others: &[TranscoderNode],
    is_struggling: bool,
) -> Option<NodeId> {
    let best = place_transcoder(path, others).filter(|it| !it.report.is_overloaded)?;
    // Each such move lowers the largest share, so they cannot cycle.
    let is_fairer = best.share(1) < owner.share(0) && !owner.has_sibling_of(path);
    (is_struggling || is_fairer && !best.node.is_pool()).then_some(best.node)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn output(camera: usize, name: &str) -> PathName {
        PathName::new(&format!("cam{camera}")).unwrap().transcoded(name).unwrap()
    }

    fn nodes(slots: [u32; 3]) -> Vec<TranscoderNode> {
        let report = |slots| TranscodeReport { slots, is_overloaded: false };
        (0..)
            .zip(slots)
            .map(|(id, slots)| TranscoderNode { node: NodeId(id), report: report(slots), outputs: vec![] })
            .collect()
    }

    fn add(nodes: &mut [TranscoderNode], path: PathName) -> Option<u64> {
        let NodeId(id) = place_transcoder(&path, nodes)?.node;
        nodes[id as usize].outputs.push(path);
        Some(id)
    }

    #[test]
    fn outputs_spread_by_slots_until_all_are_taken() {
        let mut nodes = nodes([2, 4, 0]);
        assert!((0..3).all(|camera| add(&mut nodes, output(camera, "h264")).is_some()));
        assert_eq!(Vec::from_iter(nodes.iter().map(|it| it.outputs.len())), [1, 2, 0]);
        assert_eq!((3..7).filter_map(|camera| add(&mut nodes, output(camera, "h264"))).count(), 3);
    }

    #[test]
    fn outputs_of_one_path_stay_together_unless_that_node_is_overloaded() {
        let mut nodes = nodes([4; 3]);
        let first = add(&mut nodes, output(0, "720p")).unwrap();
        assert_eq!(add(&mut nodes, output(0, "360p")), Some(first));
        nodes[first as usize].report.is_overloaded = true;
        assert_ne!(add(&mut nodes, output(0, "180p")), Some(first));
    }

    #[test]
    fn pool_takes_only_the_overflow() {
        let mut nodes = nodes([2, 0, 8]);
        let pool = NodeId::in_pool(1);
        nodes[2].node = pool;
        assert!((0..2).all(|camera| add(&mut nodes, output(camera, "h264")) == Some(0)));
        assert_eq!(place_transcoder(&output(2, "h264"), &nodes).unwrap().node, pool);
        assert_eq!(better_transcoder(&output(0, "h264"), &nodes[0], &nodes[1..], false), None);
    }

    #[test]
    fn outputs_move_only_for_a_gain() {
        let mut nodes = nodes([4; 3]);
        nodes[0].outputs = vec![output(0, "h264"), output(1, "h264")];
        nodes[1].outputs = vec![output(2, "h264")];
        let target = |nodes: &[TranscoderNode], is_struggling| {
            better_transcoder(&output(0, "h264"), &nodes[0], &nodes[1..], is_struggling)
        };
        assert_eq!(target(&nodes, false), Some(NodeId(2)));
        nodes[2].outputs = vec![output(3, "h264")];
        assert!(target(&nodes, false).is_none() && target(&nodes, true).is_some());
        nodes.iter_mut().for_each(|node| node.report.is_overloaded = true);
        assert_eq!(target(&nodes, true), None);
    }
}
