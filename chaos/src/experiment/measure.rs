//! Computes a probe's value from the observations of a run. `None` means nothing was measured and fails any tolerance.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use hdrhistogram::Histogram;

use super::observe::{DECLARED_DOWN, DESCRIPTORS, HEAP, MEMORY, PANICS};
use super::observe::{Download, NodeRecord, Observations, ReaderRecord, fencing, history, recovery, slope};
use super::schema::{Action, Measure, Probe};
use super::{SECOND_NS, millis};
use crate::report::quantile;

/// How long after a node is stopped an election counts as its consequence.
const ELECTION_GRACE_NS: u64 = 10 * SECOND_NS;

pub(super) fn figure(probe: &Probe, seen: &Observations, now_ns: u64) -> Option<f64> {
    figure_of(&ReaderFigures(readers_of(probe, seen)), probe, seen, now_ns)
}

/// Returns the readers that individually violate the probe's tolerance. Empty if the probe does not measure readers.
pub(super) fn offenders(probe: &Probe, seen: &Observations, now_ns: u64) -> BTreeSet<String> {
    let of = |readers| figure_of(&ReaderFigures(readers), probe, seen, now_ns);
    let mut readers = if of(Vec::new()).is_none() { readers_of(probe, seen) } else { Vec::new() };
    readers.retain(|reader| of(vec![reader]).is_some_and(|value| !probe.tolerance.allows(value)));
    readers.into_iter().map(ReaderRecord::name).collect()
}

pub(super) fn readers_of<'a>(probe: &Probe, seen: &'a Observations) -> Vec<&'a ReaderRecord> {
    let mut readers = seen.readers(probe.readers(), probe.protocol);
    readers.retain(|reader| {
        covers_path(probe, &reader.path) && probe.node.as_ref().is_none_or(|node| *node == reader.node)
    });
    readers
}

fn covers_path(probe: &Probe, path: &str) -> bool {
    // The path begins with the run's prefix, which has two parts.
    probe.path.as_deref().is_none_or(|name| path.splitn(3, '/').nth(2) == Some(name))
}

fn figure_of(readers: &ReaderFigures<'_>, probe: &Probe, seen: &Observations, now_ns: u64) -> Option<f64> {
    use Measure::*;
    let nodes = |is: fn(&NodeRecord) -> bool| count(seen.nodes.values().filter(|node| is(node)).count());
    let series = probe.metric.as_deref().unwrap_or_default();
    let downloads = || seen.downloads.iter().filter(|(path, _)| covers_path(probe, path));
    let recorded = |of: fn(&Download) -> usize| downloads().map(move |(_, download)| of(download));
    match probe.probe {
        GapMax => readers.worst(|reader| reader.longest_gap_ns(now_ns)).map(millis),
        GapP99 => readers.quantile(|reader| &reader.intervals, 0.99),
        LatencyP50 => readers.quantile(|reader| &reader.latencies, 0.5),
        LatencyP99 => readers.quantile(|reader| &reader.latencies, 0.99),
        FirstFrameP50 => readers.first_frame(0.5),
        FirstFrameP99 => readers.first_frame(0.99),
        BehindLive => readers.0.iter().filter_map(|reader| reader.behind_ns).max().map(millis),
        FramesLost => readers.worst(|reader| reader.lost).map(|frames| frames as f64),
        FramesDuplicated => readers.sum(|reader| reader.repeats.len() as u64),
        FramesRepeated => readers.worst(|reader| reader.timeline.repeated).map(|frames| frames as f64),
        TimelineShift => readers.worst(|reader| reader.timeline.shift_ns).map(millis),
        FramesCorrupt => readers.sum(|reader| reader.corrupt),
        FramesMixed => readers.sum(|reader| fencing::mixed_frames(seen, reader)),
        Disconnects => readers.sum(|reader| reader.disconnects.len() as u64),
        ReadersStalled => readers.sum(|reader| reader.is_stalled(now_ns).into()),
        RecoveryTime => recovery::longest_ns(seen, &readers.0, now_ns).map(millis),
        PublishersRefused => count(seen.publishers_refused),
        StandbysMissing => standbys_missing(seen),
        PullOverlap => pull_overlap(seen).map(millis),
        CamerasMisplaced => cameras_misplaced(seen),
        RecordingGap => seen.recording_gap_ns.map(millis),
        RecordedFramesLost => {
            let lost = downloads().filter_map(|(path, download)| {
                download.lost(readers.0.iter().copied().filter(|reader| reader.path == *path))
            });
            count(lost.reduce(|sum, one| sum + one)?)
        }
        RecordedFramesDuplicated => count(recorded(Download::duplicated).reduce(|sum, one| sum + one)?),
        RecordedFramesCorrupt => count(recorded(Download::corrupt).reduce(|sum, one| sum + one)?),
        RecordedGapMax => downloads().map(|(_, download)| download.longest_gap_ns()).max().map(millis),
        RecordedClips => count(recorded(Download::clip_count).max()?),
        ClaimGap => claim_gap(seen, now_ns).map(millis),
        ClaimP50 => quantile(granted(seen).map(|time| millis(time.end - time.start)), 0.5),
        ClaimP99 => quantile(granted(seen).map(|time| millis(time.end - time.start)), 0.99),
        ClaimsOutOfOrder => count(history::out_of_order(&seen.claims)?),
        OwnerConflicts => count(history::owner_conflicts(seen)),
        OwnerChanges => count(seen.owners().values().map(|epochs| changes(seen, epochs.values())).sum()),
        EpochChanges => count(history::epoch_changes(seen)),
        LeaderChanges => count(changes(seen, seen.leaders.values())),
        NeedlessElections => count(needless_elections(seen)),
        LogLag => log_lag(seen).map(|entries| entries as f64),
        Detours => count(seen.nodes.values().map(|node| node.detours).max()?),
        ChangesAcknowledged => count(seen.changes.acknowledged),
        ChangesLost => count(seen.changes.lost).filter(|_| seen.changes.acknowledged > 0),
        NodesUnready => nodes(|node| !node.view_at(u64::MAX).is_whole),
        NodesWithoutQuorum => nodes(|node| node.view_at(u64::MAX).lacks_quorum),
        FalseAlarms => false_alarms(seen),
        DownTime => down_time(seen).map(millis),
        HealTime => heal_time(seen).map(millis),
        Panics => increase(seen, PANICS).map(|counted| counted.max(seen.logged_panics as f64)),
        MemorySlope => steepest(seen, MEMORY).map(|bytes| bytes / 1e6),
        HeapSlope => steepest(seen, HEAP).map(|bytes| bytes / 1e6),
        DescriptorSlope => steepest(seen, DESCRIPTORS),
        Metric => seen.nodes.values().filter_map(|node| node.values.get(series).copied()).reduce(|sum, one| sum + one),
        MetricIncrease => increase(seen, series),
        TraceBreaks => {
            count(seen.owners().keys().map(|path| seen.traces.breaks(path)).reduce(|sum, one| Some(sum? + one?))??)
        }
        TraceNodes => count(seen.owners().keys().map(|path| seen.traces.nodes(path)).min()?),
    }
}

struct ReaderFigures<'a>(Vec<&'a ReaderRecord>);

impl ReaderFigures<'_> {
    fn worst(&self, of: impl Fn(&ReaderRecord) -> u64) -> Option<u64> {
        self.0.iter().copied().map(of).max()
    }

    fn sum(&self, of: impl Fn(&ReaderRecord) -> u64) -> Option<f64> {
        (!self.0.is_empty()).then(|| self.0.iter().copied().map(of).sum::<u64>() as f64)
    }

    fn quantile(&self, of: fn(&ReaderRecord) -> &Histogram<u32>, share: f64) -> Option<f64> {
        let all = self.0.iter().fold(ReaderRecord::histogram(), |all, reader| all + of(reader));
        (!all.is_empty()).then(|| millis(all.value_at_quantile(share)))
    }

    /// A reader that never received a keyframe counts as an infinite wait.
    fn first_frame(&self, share: f64) -> Option<f64> {
        let times = self.0.iter().map(|reader| reader.first_frame_ns.map_or(f64::INFINITY, millis));
        quantile(times, share).filter(|time| time.is_finite())
    }
}

const fn count(count: usize) -> Option<f64> {
    Some(count as f64)
}

/// Counts how often the holder of a role changed since the method began.
fn changes<'a, T: PartialEq + 'a>(seen: &Observations, holders: impl Iterator<Item = &'a (T, u64)> + Clone) -> usize {
    holders
        .clone()
        .zip(holders.skip(1))
        .filter(|((old, _), (new, at_ns))| old != new && *at_ns > seen.began_ns())
        .count()
}

fn standbys_missing(seen: &Observations) -> Option<f64> {
    count(
        seen.with_standby
            .iter()
            .filter(|path| seen.nodes.values().any(|node| !node.with_standby.contains(*path)))
            .count(),
    )
}

/// Returns the longest time during which a camera had two concurrent pulls.
fn pull_overlap(seen: &Observations) -> Option<u64> {
    let mut ends = BTreeMap::new();
    let overlaps = seen.publishers.iter().filter(|record| record.node.is_none()).map(|pull| {
        let end = ends.entry(&pull.path).or_insert(0);
        let before = std::mem::replace(end, pull.time.end.max(*end));
        before.min(pull.time.end).saturating_sub(pull.time.start)
    });
    overlaps.max()
}

/// Counts the epochs in which a node outside a camera's site owned its path.
fn cameras_misplaced(seen: &Observations) -> Option<f64> {
    let (owners, mut misplaced) = (seen.owners(), 0);
    for (path, nodes) in &seen.camera_nodes {
        let epochs = owners.get(path.as_str())?;
        misplaced += epochs.values().filter(|(owner, _)| !nodes.iter().any(|node| node.as_str() == *owner)).count();
    }
    count(misplaced)
}

/// Counts the terms that got a leader since the method began, except soon after a fault stopped a node.
fn needless_elections(seen: &Observations) -> usize {
    let stops = || seen.faults.iter().filter(|fault| fault.action.stops_process()).map(|fault| fault.time.start);
    let is_provoked = |at_ns: u64| stops().any(|stop_ns| (stop_ns..stop_ns + ELECTION_GRACE_NS).contains(&at_ns));
    seen.leaders.values().filter(|(_, at_ns)| *at_ns > seen.began_ns() && !is_provoked(*at_ns)).count()
}

/// Returns by how many applied log entries the last node is behind the first.
fn log_lag(seen: &Observations) -> Option<u64> {
    let applied = || seen.nodes.values().map(|node| node.applied.unwrap_or(0));
    Some(applied().max()? - applied().min()?)
}

fn granted(seen: &Observations) -> impl Iterator<Item = &Range<u64>> {
    seen.claims.iter().filter(|claim| claim.is_granted && claim.time.end > seen.began_ns()).map(|claim| &claim.time)
}

/// Returns the longest interval in which no node granted a claim.
fn claim_gap(seen: &Observations, now_ns: u64) -> Option<u64> {
    let mut times: Vec<u64> = granted(seen).map(|time| time.end).chain([seen.began_ns().min(now_ns), now_ns]).collect();
    times.sort_unstable();
    times.windows(2).map(|pair| pair[1] - pair[0]).max()
}

/// Returns the first time at or after `from_ns` at which any node reported `name` as down.
fn first_down(seen: &Observations, name: &str, from_ns: u64) -> Option<u64> {
    let views = seen.nodes.values().flat_map(|node| &node.views);
    views.filter(|(at_ns, view)| *at_ns >= from_ns && view.down.contains(name)).map(|(at_ns, _)| *at_ns).min()
}

/// Counts nodes that were declared down although no fault took them out of service. Polling misses a node that recovers
/// immediately, so its own counter is checked too.
fn false_alarms(seen: &Observations) -> Option<f64> {
    let (hit, began_ns) = (seen.hit_nodes(), seen.began_ns());
    let of = |(name, node): (&String, &NodeRecord)| {
        let counted = node.increases.get(DECLARED_DOWN).copied().unwrap_or(0.0);
        counted.max(f64::from(first_down(seen, name, began_ns).is_some()))
    };
    seen.nodes.iter().filter(|(name, _)| !hit.contains(name)).map(of).reduce(|sum, one| sum + one)
}

/// Returns the time from the start of the last node outage until all affected nodes were declared down.
fn down_time(seen: &Observations) -> Option<u64> {
    let fault = seen.faults.iter().rfind(|fault| fault.action.takes_node_away())?;
    let times: Option<Vec<u64>> = fault.nodes.iter().map(|name| first_down(seen, name, fault.time.start)).collect();
    Some(times?.into_iter().max()? - fault.time.start)
}

/// Returns the time from the end of the last node, link or disk fault until every node saw a healthy cluster.
fn heal_time(seen: &Observations) -> Option<u64> {
    let disturbs = |action: Action| action.takes_node_away() || action.is_leased() || action.is_in_kernel();
    let faults = seen.faults.iter().filter(|fault| disturbs(fault.action));
    let end_ns = faults.map(|fault| fault.time.end).max()?;
    let moments = seen.nodes.values().flat_map(|node| &node.views).map(|(at_ns, _)| end_ns.max(*at_ns));
    Some(moments.filter(|at_ns| seen.nodes.values().all(|node| node.view_at(*at_ns).is_whole)).min()? - end_ns)
}

fn increase(seen: &Observations, series: &str) -> Option<f64> {
    let has_it = seen.nodes.values().filter(|node| node.values.contains_key(series));
    has_it.map(|node| node.increases.get(series).copied().unwrap_or(0.0)).reduce(|sum, one| sum + one)
}

/// Returns the steepest slope among processes that ran about as long as the oldest. Newer ones are still warming up.
fn steepest(seen: &Observations, series: &str) -> Option<f64> {
    let all = || seen.nodes.values().map(|node| node.longest_series(series));
    let longest = all().map(<[_]>::len).max()?;
    all().filter(|values| values.len() * 4 >= longest * 3).filter_map(slope).reduce(f64::max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::experiment::observe::FaultRecord;

    #[test]
    fn only_a_stop_excuses_an_election() {
        let mut seen = Observations::default();
        seen.begin(SECOND_NS);
        for (action, second) in [(Action::NodeKill, 5), (Action::UplinkCut, 30)] {
            seen.faults.push(FaultRecord::begin(0, action, Vec::new(), second * SECOND_NS));
        }
        for (term, second, needless) in [(1, 0, 0), (2, 6, 0), (3, 31, 1)] {
            seen.leaders.insert(term, ("a".into(), second * SECOND_NS));
            assert_eq!(needless_elections(&seen), needless, "term {term}");
        }
    }

    #[test]
    fn owner_at_another_site_is_misplaced() {
        let mut seen = Observations::default();
        seen.camera_nodes.insert("cam".into(), vec!["d".into()]);
        assert_eq!(cameras_misplaced(&seen), None);
        for (owner, epoch, misplaced) in [("d", 1, 0.0), ("e", 2, 1.0)] {
            seen.nodes.entry("a".into()).or_default().note_owner("cam", (owner.into(), epoch), true, 0);
            assert_eq!(cameras_misplaced(&seen), Some(misplaced));
        }
    }
}
