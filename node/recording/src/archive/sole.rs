//! Finds the footage that only one node has.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;
use weft_cluster::ownership::NodeId;
use weft_proto::id::PathName;

use super::{Archive, ArchiveScope};

/// The time for the node's own list, and then for those of the others.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);

impl Archive {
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
