//! The history of one node's cluster status, path owners and metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::experiment::SECOND_NS;

pub(crate) const MEMORY: &str = "process_resident_memory_bytes";
pub(crate) const HEAP: &str = "weft_heap_bytes";
pub(crate) const DESCRIPTORS: &str = "process_open_fds";
pub(crate) const PANICS: &str = "weft_panics_total";
pub(crate) const DECLARED_DOWN: &str = "weft_false_alarms_total{stage=\"declared_down\"}";
const START: &str = "process_start_time_seconds";

#[derive(Debug, Default)]
pub(crate) struct NodeRecord {
    /// Each view with the time at which it was first reported.
    pub(crate) views: Vec<(u64, ClusterView)>,
    /// Number of times a fault has killed the process.
    pub(crate) kills: u32,
    /// The index of the last log entry that it has applied.
    pub(crate) applied: Option<u64>,
    /// The number of detours in its latest status.
    pub(crate) detours: usize,
    /// Ownership history, keyed by path.
    pub(crate) owners: BTreeMap<String, Vec<OwnerSpan>>,
    /// The paths that have a standby now.
    pub(crate) with_standby: BTreeSet<String>,
    /// The newest value of each watched series.
    pub(crate) values: BTreeMap<String, f64>,
    /// Total increase of each series, across restarts.
    pub(crate) increases: BTreeMap<String, f64>,
    /// All samples of each series, with one entry per process lifetime.
    lifetimes: Vec<BTreeMap<String, Vec<(u64, f64)>>>,
}

/// A node's view of the cluster. The default represents an unresponsive node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClusterView {
    /// The node has a quorum and all members are up.
    pub(crate) is_whole: bool,
    pub(crate) lacks_quorum: bool,
    pub(crate) down: BTreeSet<String>,
}

/// An interval in which the node consistently reported the same owner and epoch.
#[derive(Clone, Debug)]
pub(crate) struct OwnerSpan {
    pub(crate) owner: String,
    pub(crate) epoch: u64,
    pub(crate) time: Range<u64>,
    /// Whether the previous poll belongs to the previous span. If not, a restart may have left the node stale.
    pub(crate) follows_directly: bool,
}

impl NodeRecord {
    pub(crate) fn view_at(&self, at_ns: u64) -> ClusterView {
        self.views.iter().rfind(|(since, _)| *since <= at_ns).map(|(_, view)| view.clone()).unwrap_or_default()
    }

    pub(crate) fn note_view(&mut self, view: ClusterView, now_ns: u64) {
        if self.views.last().is_none_or(|(_, last)| *last != view) {
            self.views.push((now_ns, view));
        }
    }

    pub(in crate::experiment) fn note_owner(
        &mut self,
        path: &str,
        (owner, epoch): (String, u64),
        follows_directly: bool,
        now_ns: u64,
    ) {
        let spans = self.owners.entry(path.into()).or_default();
        match spans.last_mut() {
            Some(last) if follows_directly && (&last.owner, last.epoch) == (&owner, epoch) => last.time.end = now_ns,
            _ => spans.push(OwnerSpan { owner, epoch, time: now_ns..now_ns, follows_directly }),
        }
    }

    /// Records the `watched` series from a page in the Prometheus text format.
    pub(crate) fn note_metrics(&mut self, page: &str, watched: &[&str], now_ns: u64) {
        if self.lifetimes.is_empty() || self.values.get(START).copied() != sum(page, START) {
            self.values.clear();
            self.lifetimes.push(BTreeMap::new());
        }
        let Some(lifetime) = self.lifetimes.last_mut() else { return };
        for (series, value) in watched.iter().chain([&START]).filter_map(|series| Some((*series, sum(page, series)?))) {
            let before = self.values.insert(series.into(), value).unwrap_or(0.0);
            *self.increases.entry(series.into()).or_default() += (value - before).max(0.0);
            lifetime.entry(series.into()).or_default().push((now_ns, value));
        }
    }

    /// Returns the samples of a series from the node's longest-running process.
    pub(crate) fn longest_series(&self, series: &str) -> &[(u64, f64)] {
        self.lifetimes
            .iter()
            .filter_map(|lifetime| lifetime.get(series))
            .max_by_key(|values| values.len())
            .map_or(&[], Vec::as_slice)
    }
}

/// Returns the growth per hour from the 10th percentile of the middle third to that of the last third. This ignores
/// warm-up and memory that is freed again, such as the Raft log between two snapshots. The minimum would depend on
/// which third has the deepest dip, as when a drain disconnects all clients.
pub(in crate::experiment) fn slope(values: &[(u64, f64)]) -> Option<f64> {
    let floor = |part: &[(u64, f64)]| {
        let mut sorted: Vec<f64> = part.iter().map(|(_, value)| *value).collect();
        sorted.sort_by(f64::total_cmp);
        let low = *sorted.get(sorted.len() / 10)?;
        Some((part[part.len() / 2].0 as f64 / (3600 * SECOND_NS) as f64, low))
    };
    let (early, late) = values[values.len() / 3..].split_at(values.len() / 3);
    let ((from_hours, from), (to_hours, to)) = (floor(early)?, floor(late)?);
    Some((to - from) / (to_hours - from_hours))
}

/// The series whose label `node` does not mean that they come from an edge.
const ABOUT_NODES: [&str; 3] = ["weft_node_info", "weft_cluster_member", "weft_edge_scraped"];

/// Sums all samples that match `series`, given as `name` or `name{label="value",…}`. Those that a core node exports for
/// its edges count only if `series` has the label `node`.
fn sum(page: &str, series: &str) -> Option<f64> {
    let (name, labels) = series.split_once('{').unwrap_or((series, ""));
    let wanted: Vec<&str> =
        labels.trim_end_matches('}').split(',').map(str::trim).filter(|label| !label.is_empty()).collect();
    let names_node = |labels: &str| labels.split(['{', ',']).any(|label| label.trim().starts_with("node="));
    let value = |line: &str| {
        let (labels, value) = line.strip_prefix(name).filter(|rest| rest.starts_with([' ', '{']))?.rsplit_once(' ')?;
        let has = |label: &&str| labels.split(['{', ',', '}']).any(|own| own == *label);
        let is_of_an_edge = !ABOUT_NODES.contains(&name) && names_node(labels) && !names_node(series);
        (wanted.iter().all(has) && !is_of_an_edge).then(|| value.parse::<f64>().ok())?
    };
    page.lines().filter_map(value).reduce(|sum, value| sum + value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_are_found_by_name_and_labels() {
        let page = "# HELP a x\na{k=\"1\",kk=\"2\"} 1\na{k=\"2\"} 2\nab 4\n";
        assert_eq!(
            ["a", "a{k=\"2\"}", "ab", "b"].map(|series| sum(page, series)),
            [Some(3.0), Some(2.0), Some(4.0), None]
        );
    }

    #[test]
    fn series_of_edges_count_only_when_asked_for() {
        let page = "a 1\na{node=\"shop\"} 2\nweft_node_info{node=\"b\"} 1\n";
        let sums = ["a", "a{node=\"shop\"}", "weft_node_info"].map(|series| sum(page, series));
        assert_eq!(sums, [Some(1.0), Some(2.0), Some(1.0)]);
    }

    #[test]
    fn counter_accumulates_across_restarts() {
        let mut node = NodeRecord::default();
        for (start, value) in [(1, 2), (1, 3), (9, 4)] {
            node.note_metrics(&format!("{START} {start}\nn {value}\n"), &["n"], 0);
        }
        assert_eq!((node.increases["n"], node.longest_series("n").len()), (7.0, 2));
    }

    #[test]
    fn dip_neither_fakes_nor_hides_a_leak() {
        let with_dip = |per_minute: u64, dip_at: u64| {
            let value = |second| if second == dip_at { 0.0 } else { (100 + per_minute * second / 60) as f64 };
            slope(&Vec::from_iter((0..3600).map(|second| (second * SECOND_NS, value(second))))).map(f64::round)
        };
        assert_eq!(with_dip(0, 1800), Some(0.0));
        assert!(with_dip(1, 3000) > Some(55.0));
    }

    #[test]
    fn slope_ignores_caches_and_peaks() {
        let of = |value: fn(u64) -> u64| {
            slope(&Vec::from_iter((0..60).map(|minute| (minute * 60 * SECOND_NS, value(minute) as f64))))
        };
        assert_eq!(of(|minute| minute).map(f64::round), Some(60.0));
        assert_eq!(of(|minute| if minute == 55 { 900 } else { minute.min(20) }), Some(0.0));
        assert_eq!(of(|minute| minute % 13), Some(0.0));
        assert_eq!(slope(&[(0, 1.0)]), None);
    }
}
