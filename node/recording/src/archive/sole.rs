//! Finds the footage that only one node has.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;
use weft_cluster::ownership::NodeId;
use weft_proto::id::PathName;
use weft_proto::wire::recording::ListedSegment;

use super::{Archive, ArchiveScope, LabelledHolder};
use crate::holder::HolderResult;
use crate::peers::serving_cores;

/// The time for the node's own list, and then for those of the others.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);

/// A copy whose date differs by more may begin with another frame. If it is only a clock that differs, both are kept.
const SAME_FRAME_MICROS: u64 = 30_000;

impl Archive {
    /// Lists a node's segments from a start on that no storage and no other core node in service has whole, and as well protected.
    pub(crate) async fn unsaved_segments(
        &self,
        source: &LabelledHolder,
        path: &PathName,
        from_micros: i64,
        storage_suffices: bool,
    ) -> HolderResult<Vec<ListedSegment>> {
        let mut own = source.all_listed(path, from_micros..i64::MAX).await?;
        let Some((first, last)) = own.first().zip(own.last()) else { return Ok(own) };
        let rule = self.twin_rule(path);
        let starts = &(rule.starts_near(first.start_micros).start..rule.starts_near(last.start_micros).end);
        let cores = serving_cores(&self.cluster);
        let mut others = self.holders(ArchiveScope::Cluster, Some(path));
        others.holders.retain(|holder| {
            holder.node != source.node && holder.node.map_or(storage_suffices, |node| cores.contains(&node))
        });
        // A holder that does not respond counts as empty.
        let answers = others.ask(|holder| async move { holder.all_listed(path, starts.clone()).await }).await;
        let mut elsewhere: Vec<_> =
            answers.unwrap_or_default().found.into_iter().flat_map(|(_, segments)| segments).collect();
        elsewhere.sort_by_key(|segment| segment.start_micros);
        own.retain(|segment| {
            let from =
                elsewhere.partition_point(|other| other.start_micros < rule.starts_near(segment.start_micros).start);
            let mut near = elsewhere[from..]
                .iter()
                .take_while(|other| rule.begin_together(segment.start_micros, other.start_micros));
            !near.any(|other| stands_in(other, segment))
        });
        Ok(own)
    }

    /// Counts the segments of each path that no other holder is known to have. `None` if the node does not respond.
    pub async fn sole_segments(&self, node: NodeId) -> Option<BTreeMap<PathName, usize>> {
        let mut others = self.holders(ArchiveScope::Cluster, None);
        let own = others.holders.remove(others.holders.iter().position(|holder| holder.node == Some(node))?);
        let list = async {
            let paths = own.paths().await?;
            let Some((first, last)) = paths.iter().min().zip(paths.iter().max()) else { return Ok(Vec::new()) };
            own.all_starts(first, last).await
        };
        let own = tokio::time::timeout(STEP_TIMEOUT, list).await.ok()?.ok()?;
        let paths: BTreeSet<_> = own.iter().map(|(path, _)| path).collect();
        let Some((first, last)) = paths.first().zip(paths.last()) else { return Some(BTreeMap::new()) };
        let answers = others
            .ask_until(Instant::now() + STEP_TIMEOUT, |holder| async move { holder.all_starts(first, last).await });
        let mut elsewhere = BTreeMap::<PathName, BTreeSet<i64>>::new();
        for (path, starts) in answers.await.found.into_iter().flat_map(|(_, paths)| paths) {
            elsewhere.entry(path).or_default().extend(starts.iter().map(|start| start.micros));
        }
        let mut counts = BTreeMap::new();
        for (path, starts) in &own {
            let rule = self.twin_rule(path);
            let known = &*elsewhere.entry(path.clone()).or_default();
            let has_twin = |start: i64| {
                known.range(rule.starts_near(start)).next().is_some_and(|other| rule.begin_together(start, *other))
            };
            *counts.entry(path.clone()).or_default() += starts.iter().filter(|start| !has_twin(start.micros)).count();
        }
        counts.retain(|_, count| *count > 0);
        Some(counts)
    }
}

/// Whether a file that begins at about the same time has all of a segment.
fn stands_in(other: &ListedSegment, segment: &ListedSegment) -> bool {
    let has_all = if other.is_copy == segment.is_copy {
        // Another `recordPath` may lack the fraction of a second.
        other.bytes == segment.bytes
            && [segment.start_micros, segment.start_micros / 1_000_000 * 1_000_000].contains(&other.start_micros)
    } else {
        other.start_micros.abs_diff(segment.start_micros) <= SAME_FRAME_MICROS
            && segment.duration_micros.is_some()
            && other.duration_micros >= segment.duration_micros
    };
    has_all && (other.is_protected || !segment.is_protected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shorter_shifted_or_unprotected_file_is_no_substitute() {
        let own = ListedSegment {
            start_micros: 1_000_500,
            duration_micros: Some(9),
            bytes: 9,
            is_protected: true,
            is_copy: false,
        };
        for (other, expected) in [
            (ListedSegment { start_micros: 1_000_000, ..own }, true),
            (ListedSegment { start_micros: 1_000_700, bytes: 8, is_copy: true, ..own }, true),
            (ListedSegment { duration_micros: Some(8), is_copy: true, ..own }, false),
            (ListedSegment { start_micros: 2_000_500, is_copy: true, ..own }, false),
            (ListedSegment { start_micros: 500, is_copy: true, ..own }, false),
            (ListedSegment { bytes: 8, ..own }, false),
            (ListedSegment { is_protected: false, ..own }, false),
        ] {
            assert_eq!(stands_in(&other, &own), expected, "{other:?}");
        }
    }
}
