//! The fencing rule: a reader must not receive interleaved frames from two owners, or frames from an old owner once both
//! its node and the new owner know of the change. Until then, the new owner relays the old one, and later passes that on.

use std::ops::Range;

use super::node::OwnerSpan;
use super::reader::FrameRun;
use super::{Observations, ReaderRecord};
use crate::experiment::SECOND_NS;

/// Time that a node has to act on an ownership change.
const GRACE_NS: u64 = SECOND_NS;
/// How long an ownership may exist before any node reports it. A node without a leader takes a second to respond.
const REPORT_LAG_NS: u64 = 2 * SECOND_NS;

/// Counts the frames received by `reader` that violate the rule.
pub(crate) fn mixed_frames(seen: &Observations, reader: &ReaderRecord) -> u64 {
    let stale_ns: u64 = stale_times(seen, reader).iter().map(|time| time.end - time.start).sum();
    reader.interleaved.len() as u64 + stale_ns.div_ceil(reader.frame_ns)
}

/// Returns the intervals in which the reader received frames published on a node that its own node did not consider
/// the owner.
pub(crate) fn stale_times(seen: &Observations, reader: &ReaderRecord) -> Vec<Range<u64>> {
    let spans = seen.nodes.get(&reader.node).and_then(|node| node.owners.get(&reader.path));
    let (epochs, mut times) = (seen.owners().remove(&*reader.path).unwrap_or_default(), Vec::new());
    for FrameRun { publisher, sent, arrived_ns, .. } in &reader.sources {
        let record = seen.publishers.get(usize::from(*publisher)).filter(|_| !reader.reads_copy);
        let Some(from) = record.and_then(|record| record.node.as_ref()) else { continue };
        for span in spans.into_iter().flatten().filter(|span| span.owner != *from) {
            // A relay may deliver a newer epoch before the node learns of it through Raft.
            let newer = epochs.range(span.epoch..).find(|(_, (owner, _))| owner == from);
            let owns_from = newer.map_or(u64::MAX, |(_, (_, reported_ns))| reported_ns.saturating_sub(REPORT_LAG_NS));
            // Only count frames both sent and received in the span: HLS delivers old frames late, and a standby starts
            // with buffered ones.
            let time = (known_since(seen, &reader.path, span) + GRACE_NS).max(*arrived_ns)
                ..sent.end.min(span.time.end).min(owns_from);
            times.extend((!time.is_empty()).then_some(time));
        }
    }
    times
}

/// Returns when both the node that reported `span` and the owner in it knew of that ownership.
fn known_since(seen: &Observations, path: &str, span: &OwnerSpan) -> u64 {
    let on_owner = seen.nodes.get(&span.owner).and_then(|node| node.owners.get(path));
    let first = on_owner.into_iter().flatten().find(|known| known.epoch >= span.epoch);
    first.map_or(span.time.start, |first| first.time.start.max(span.time.start))
}

#[cfg(test)]
mod tests {
    use super::super::PublisherRecord;
    use super::super::reader::tests::reader_of;
    use super::*;

    #[test]
    fn stale_frames_count_after_grace_period() {
        let mut seen = Observations::default();
        for (node, epoch, seconds) in [("a", 1, 0..5), ("b", 2, 5..11)] {
            seen.publishers.push(PublisherRecord { path: "cam".into(), node: Some(node.into()), time: 0..0 });
            let record = seen.nodes.entry("a".into()).or_default();
            seconds.for_each(|second| record.note_owner("cam", (node.into(), epoch), true, second * SECOND_NS));
        }
        assert_eq!(mixed_frames(&seen, &reader_of(&[(0, 0..55), (1, 60..100)])), 0);
        assert_eq!(mixed_frames(&seen, &reader_of(&[(0, 0..81), (1, 90..100)])), 20);
        seen.nodes.entry("b".into()).or_default().note_owner("cam", ("b".into(), 2), true, 6 * SECOND_NS);
        assert_eq!(mixed_frames(&seen, &reader_of(&[(0, 0..81), (1, 90..100)])), 10, "the new owner learned late");
        seen.nodes.entry("b".into()).or_default().note_owner("cam", ("a".into(), 3), true, 7 * SECOND_NS);
        assert_eq!(mixed_frames(&seen, &reader_of(&[(1, 50..70), (0, 70..100)])), 0, "it is the owner again");
    }
}
