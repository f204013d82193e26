//! Finds holes in the workload's recordings, from the playback server's list.

use std::ops::Range;

use jiff::Timestamp;
use serde::Deserialize;

use crate::experiment::schema::Measure;
use crate::experiment::state::Run;
use crate::experiment::target::retry;
use crate::experiment::{Result, SECOND_NS};
use crate::probe::clock::now_ns;

/// The newest media may not be on the disk yet.
const UNWRITTEN_SECONDS: f64 = 3.0;

/// An item of `/list`, or one of the short gaps in it.
#[derive(Deserialize)]
pub(super) struct RecordedStretch {
    pub(super) start: String,
    pub(super) duration: f64,
    #[serde(default)]
    gaps: Vec<RecordedStretch>,
}

/// Notes the longest hole since the method began, if a probe asks for it.
pub(in crate::experiment) fn check(run: &Run) {
    if !run.experiment.has_probe(Measure::RecordingGap) {
        return;
    }
    let (elapsed, now) = (run.seen.lock().seconds(now_ns()), seconds(Timestamp::now()));
    let window = now - elapsed..now - UNWRITTEN_SECONDS;
    let mut longest = 0.0_f64;
    for stream in run.experiment.workload.streams.iter().filter(|stream| stream.is_recorded()) {
        let path = run.path(&stream.path);
        match retry(run.experiment.steady_state.within.0, || stretches(run, &path)) {
            Ok(recorded) => longest = longest.max(longest_hole(&recorded, &window)),
            Err(error) => return run.log_progress(&format!("cannot list the recording of {}: {error}", stream.path)),
        }
    }
    run.seen.lock().recording_gap_ns = Some((longest * SECOND_NS as f64) as u64);
}

/// Asks the path's latest owner for the recorded intervals, in seconds since 1970 and in order.
fn stretches(run: &Run, path: &str) -> Result<Vec<Range<f64>>> {
    let owner = run.seen.lock().owners().get(path).and_then(|epochs| Some(epochs.values().next_back()?.0.to_owned()));
    let node = run.node(&owner.ok_or("the path had no owner")?)?;
    let playback = node.playback.as_ref().ok_or("the playback server is off")?;
    let mut recorded = Vec::new();
    for item in playback.get::<Vec<RecordedStretch>>(&format!("/list?path={path}"))? {
        let mut rest = interval(&item)?;
        for gap in &item.gaps {
            let gap = interval(gap)?;
            recorded.push(rest.start..gap.start);
            rest.start = gap.end;
        }
        recorded.push(rest);
    }
    recorded.sort_by(|one, other| one.start.total_cmp(&other.start));
    Ok(recorded)
}

fn interval(item: &RecordedStretch) -> Result<Range<f64>> {
    let start = seconds(item.start.parse::<Timestamp>().map_err(|error| error.to_string())?);
    Ok(start..start + item.duration)
}

fn seconds(time: Timestamp) -> f64 {
    time.as_microsecond() as f64 / 1e6
}

fn longest_hole(recorded: &[Range<f64>], window: &Range<f64>) -> f64 {
    let (mut covered, mut longest) = (window.start, 0.0_f64);
    for stretch in recorded {
        longest = longest.max(stretch.start.min(window.end) - covered);
        covered = covered.max(stretch.end);
    }
    longest.max(window.end - covered)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_holes_in_the_window_count() {
        let window = 10.0..20.0;
        assert_eq!(longest_hole(&[0.0..1.0, 9.0..21.0, 30.0..31.0], &window), 0.0);
        assert_eq!(longest_hole(&[9.0..12.0, 14.0..21.0], &window), 2.0);
        assert_eq!(longest_hole(&[9.0..12.0, 11.0..15.0], &window), 5.0);
        assert_eq!(longest_hole(&[], &window), 10.0);
    }
}
