//! The timeline of a run, as rows of intervals. Times are in seconds since the method began.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::experiment::observe::{HEAP, Observations, ReaderRecord, fencing};
use crate::experiment::schema::{Action, Experiment, ReaderGroup};

/// Maximum number of points per curve.
const POINTS_MAX: usize = 240;

#[derive(Debug, Default, Deserialize, Serialize)]
pub(super) struct Timeline {
    pub(super) seconds: f64,
    /// One row for each step that ran, other than waits.
    pub(super) faults: Vec<TimelineRow>,
    /// The Raft leader and the owner of each stream.
    pub(super) roles: Vec<TimelineRow>,
    /// The gaps of each node's readers, by protocol.
    pub(super) readers: Vec<TimelineRow>,
    /// Intervals in which readers received frames that violate the fencing rule.
    pub(super) mixed: Vec<TimelineRow>,
    /// Intervals in which readers received duplicate frames.
    #[serde(default)]
    pub(super) repeated: Vec<TimelineRow>,
    /// Heap samples (seconds, megabytes) from each node's longest-running process.
    pub(super) heap: BTreeMap<String, Vec<[f64; 2]>>,
}

#[derive(Debug, Default, Deserialize, Serialize)]
pub(super) struct TimelineRow {
    pub(super) name: String,
    pub(super) intervals: Vec<Interval>,
    /// Times at which a reader lost its connection.
    pub(super) marks: Vec<f64>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Interval {
    pub(super) from: f64,
    pub(super) to: f64,
    pub(super) label: String,
    pub(super) detail: String,
    /// Set for a fault that had no effect, or a gap while the reader's own node was unavailable.
    pub(super) is_muted: bool,
}

impl Timeline {
    pub(super) fn of(experiment: &Experiment, seen: &Observations, now_ns: u64) -> Self {
        let mut faults: Vec<TimelineRow> = experiment.method.iter().map(|step| row(step.name())).collect();
        for fault in seen.faults.iter().filter(|fault| fault.action != Action::Wait) {
            let (Ok(detail) | Err(detail)) = fault.evidence.clone();
            let interval = interval(seen, &fault.time, fault.nodes.join(", "), detail);
            faults[fault.step].intervals.push(Interval { is_muted: fault.evidence.is_err(), ..interval });
        }
        faults.retain(|row| !row.intervals.is_empty());
        let leaders = seen.leaders.iter().map(|(term, (name, at_ns))| (format!("term {term}"), name.as_str(), *at_ns));
        let mut roles = vec![holders(seen, "Raft leader".into(), leaders, now_ns)];
        for (path, epochs) in seen.owners() {
            let owners = epochs.iter().map(|(epoch, (name, at_ns))| (format!("epoch {epoch}"), *name, *at_ns));
            roles.push(holders(seen, format!("owner of {}", stream_name(path)), owners, now_ns));
        }
        let curve = |values: &[(u64, f64)]| {
            let points = values.iter().step_by(values.len() / POINTS_MAX + 1);
            points.map(|(at_ns, bytes)| [seen.seconds(*at_ns), (bytes / 1e3).round() / 1e3]).collect()
        };
        let heap = seen.nodes.iter().map(|(name, node)| (name.clone(), curve(node.longest_series(HEAP)))).collect();
        let (readers, mixed, repeated) = (gaps(seen, now_ns), mixed(seen), repeated(seen));
        Self { seconds: seen.seconds(now_ns), faults, roles, readers, mixed, repeated, heap }
    }
}

/// Builds the row for a role. Each holder's interval lasts until the next holder is first seen.
fn holders<'a>(
    seen: &Observations,
    name: String,
    all: impl DoubleEndedIterator<Item = (String, &'a str, u64)>,
    mut end_ns: u64,
) -> TimelineRow {
    let mut row = row(name);
    for (detail, holder, at_ns) in all.rev() {
        if end_ns > at_ns.max(seen.began_ns()) {
            row.intervals.push(interval(seen, &(at_ns..end_ns), holder.into(), detail));
            end_ns = at_ns;
        }
    }
    row.intervals.reverse();
    row
}

fn gaps(seen: &Observations, now_ns: u64) -> Vec<TimelineRow> {
    let mut rows = BTreeMap::new();
    for reader in seen.readers(ReaderGroup::All, None).into_iter().filter(|reader| !reader.is_added) {
        let row = rows.entry((&reader.node, reader.protocol)).or_insert_with(|| row(reader.name()));
        let hits =
            || seen.faults.iter().filter(|fault| fault.action.takes_node_away() && fault.nodes.contains(&reader.node));
        for gap in reader.gaps(now_ns) {
            let is_muted = hits().any(|fault| fault.time.start < gap.end && gap.start < fault.time.end);
            let length = format!("{} ms", (gap.end - gap.start) / 1_000_000);
            row.intervals.push(Interval { is_muted, ..interval(seen, &gap, length, reader.stream().into()) });
        }
        row.marks.extend(reader.disconnects.iter().map(|at_ns| seen.seconds(*at_ns)));
        row.intervals.sort_by(|one, other| one.from.total_cmp(&other.from));
    }
    rows.into_values().collect()
}

fn mixed(seen: &Observations) -> Vec<TimelineRow> {
    let of = |reader: &ReaderRecord| {
        let stale = fencing::stale_times(seen, reader).into_iter().map(|time| (time, "old owner"));
        let all = stale.chain(reader.interleaved.iter().map(|at_ns| (*at_ns..at_ns + reader.frame_ns, "interleaved")));
        let intervals = all.map(|(time, label)| interval(seen, &time, label.into(), reader.stream().into()));
        TimelineRow { intervals: intervals.collect(), ..row(reader.name()) }
    };
    seen.readers.iter().map(of).filter(|row| !row.intervals.is_empty()).collect()
}

fn repeated(seen: &Observations) -> Vec<TimelineRow> {
    let of = |reader: &ReaderRecord| {
        let intervals = reader.repeats.iter().map(|repeat| {
            let kind = if repeat.stamp.key { "keyframe" } else { "frame" };
            let label = format!("{kind} {} after {}", repeat.stamp.seq, repeat.after);
            let time = repeat.arrived_ns..repeat.arrived_ns + reader.frame_ns;
            interval(seen, &time, label, reader.stream().into())
        });
        TimelineRow { intervals: intervals.collect(), ..row(reader.name()) }
    };
    seen.readers.iter().map(of).filter(|row| !row.intervals.is_empty()).collect()
}

fn row(name: String) -> TimelineRow {
    TimelineRow { name, ..TimelineRow::default() }
}

fn interval(seen: &Observations, time: &Range<u64>, label: String, detail: String) -> Interval {
    Interval { from: seen.seconds(time.start), to: seen.seconds(time.end), label, detail, is_muted: false }
}

/// Strips the run's prefix from a path.
fn stream_name(path: &str) -> &str {
    path.splitn(3, '/').last().unwrap_or(path)
}
