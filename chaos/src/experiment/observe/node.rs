//! What one node has said over time: of the cluster, of the owners of paths, and of itself.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::experiment::SECOND_NS;

const START: &str = "process_start_time_seconds";

#[derive(Debug, Default)]
pub(crate) struct NodeRecord {
    /// Each from its time on.
    pub(crate) views: Vec<(u64, ClusterView)>,
    /// How often a fault has ended its process.
    pub(crate) kills: u32,
    /// By path.
    pub(crate) owners: BTreeMap<String, Vec<OwnerSpan>>,
    /// The paths that have a standby now.
    pub(crate) with_standby: BTreeSet<String>,
    /// The newest value of each watched series.
    pub(crate) values: BTreeMap<String, f64>,
    /// How much each has grown, over all restarts.
    pub(crate) increases: BTreeMap<String, f64>,
    /// All values of each, for each process that the node has been.
    lives: Vec<BTreeMap<String, Vec<(u64, f64)>>>,
}

/// By default, that of a node that does not answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClusterView {
    /// It has a quorum, and all members are up.
    pub(crate) is_whole: bool,
    pub(crate) lacks_quorum: bool,
    pub(crate) down: BTreeSet<String>,
}

/// A time in which each answer of the node named this ownership.
#[derive(Clone, Debug)]
pub(crate) struct OwnerSpan {
    pub(crate) owner: String,
    pub(crate) epoch: u64,
    pub(crate) time: Range<u64>,
    /// The answer before it belongs to the span before. A node that restarts may know less for a moment.
    pub(crate) follows_directly: bool,
}

impl NodeRecord {
    pub(crate) fn view_at(&self, at_ns: u64) -> ClusterView {
        self.views.iter().rfind(|(since, _)| *since <= at_ns).map(|(_, view)| view.clone()).unwrap_or_default()
    }

    pub(super) fn note_view(&mut self, view: ClusterView, now_ns: u64) {
        if self.views.last().is_none_or(|(_, last)| *last != view) {
            self.views.push((now_ns, view));
        }
    }

    pub(super) fn note_owner(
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

    /// Takes these series from a page of Prometheus text.
    pub(super) fn note_metrics(&mut self, page: &str, watched: &[&str], now_ns: u64) {
        if self.lives.is_empty() || self.values.get(START).copied() != sum(page, START) {
            self.values.clear();
            self.lives.push(BTreeMap::new());
        }
        let Some(life) = self.lives.last_mut() else { return };
        for (series, value) in watched.iter().chain([&START]).filter_map(|series| Some((*series, sum(page, series)?))) {
            let before = self.values.insert(series.into(), value).unwrap_or(0.0);
            *self.increases.entry(series.into()).or_default() += (value - before).max(0.0);
            life.entry(series.into()).or_default().push((now_ns, value));
        }
    }

    /// The values of a series in the node's longest life.
    pub(crate) fn longest_series(&self, series: &str) -> &[(u64, f64)] {
        self.lives
            .iter()
            .filter_map(|life| life.get(series))
            .max_by_key(|values| values.len())
            .map_or(&[], Vec::as_slice)
    }
}

/// Growth per hour, from the floor of the middle third to that of the last. Neither warming up counts, nor what is freed
/// again, such as Raft's log between two snapshots.
pub(in crate::experiment) fn slope(values: &[(u64, f64)]) -> Option<f64> {
    let floor = |part: &[(u64, f64)]| {
        let least = part.iter().map(|(_, value)| *value).reduce(f64::min)?;
        Some((part[part.len() / 2].0 as f64 / (3600 * SECOND_NS) as f64, least))
    };
    let (early, late) = values[values.len() / 3..].split_at(values.len() / 3);
    let ((from_hours, from), (to_hours, to)) = (floor(early)?, floor(late)?);
    Some((to - from) / (to_hours - from_hours))
}

/// Of all lines with the name, and with the labels if any, of `name{label="value",…}`.
fn sum(page: &str, series: &str) -> Option<f64> {
    let (name, labels) = series.split_once('{').unwrap_or((series, ""));
    let wanted: Vec<&str> =
        labels.trim_end_matches('}').split(',').map(str::trim).filter(|label| !label.is_empty()).collect();
    let value = |line: &str| {
        let (labels, value) = line.strip_prefix(name).filter(|rest| rest.starts_with([' ', '{']))?.rsplit_once(' ')?;
        let has = |label: &&str| labels.split(['{', ',', '}']).any(|own| own == *label);
        wanted.iter().all(has).then(|| value.parse::<f64>().ok())?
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
    fn a_counter_counts_on_over_a_restart() {
        let mut node = NodeRecord::default();
        for (start, value) in [(1, 2), (1, 3), (9, 4)] {
            node.note_metrics(&format!("{START} {start}\nn {value}\n"), &["n"], 0);
        }
        assert_eq!((node.increases["n"], node.longest_series("n").len()), (7.0, 2));
    }

    #[test]
    fn a_leak_has_a_slope_and_a_cache_or_a_peak_has_none() {
        let of = |value: fn(u64) -> u64| {
            slope(&Vec::from_iter((0..60).map(|minute| (minute * 60 * SECOND_NS, value(minute) as f64))))
        };
        assert_eq!(of(|minute| minute).map(f64::round), Some(60.0));
        assert_eq!(of(|minute| if minute == 55 { 900 } else { minute.min(20) }), Some(0.0));
        assert_eq!(of(|minute| minute % 13), Some(0.0));
        assert_eq!(slope(&[(0, 1.0)]), None);
    }
}
