//! Compares timestamps with the count of samples, and decides how the two are kept together.
//!
//! The count is trusted, because devices stamp audio late, coarsely or in bursts without losing a sample. One
//! timestamp therefore never causes a cut. All times are in ticks of the output.

use std::collections::VecDeque;

use super::OUTPUT_RATE;

const MILLISECOND: f64 = OUTPUT_RATE.hertz() as f64 / 1000.0;

/// A longer gap is not filled, but remains one. Opus with DTX sends a packet every 400 ms.
const GAP_MAX: f64 = 1000.0 * MILLISECOND;

/// A smaller difference is removed by resampling, unless frames are known to be missing.
const OFFSET_MAX: f64 = 100.0 * MILLISECOND;

/// The error of a timestamp that counts as exact. Those of RTMP are whole milliseconds.
const EXACT: f64 = 1.1 * MILLISECOND;

/// How many of the last 16 timestamps must be exact for a step to show lost frames.
const EXACT_STEPS_MIN: u32 = 12;

/// The audio over which differences are summarized. It is longer than the bursts of any known device.
const WINDOW: f64 = 1000.0 * MILLISECOND;

/// The windows over which drift is measured.
const DRIFT_WINDOWS: usize = 16;

/// The largest drift that is followed, which is half a semitone.
const DRIFT_MAX: f64 = 0.03;

/// The time in which a small difference is corrected, and the time over which it is averaged.
const SLEW_TIME: f64 = 2000.0 * MILLISECOND;
const SMOOTHING_TIME: f64 = 500.0 * MILLISECOND;

/// The largest change of speed that corrects a difference, which is a twelfth of a semitone.
const SLEW_MAX: f64 = 0.005;

/// The largest deviation of [`SampleTimeline::stretch`] from one.
pub(super) const STRETCH_MAX: f64 = DRIFT_MAX + SLEW_MAX;

/// The correction to apply before a frame's samples are added.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum TimingAction {
    Continue,
    /// Insert this much audio.
    Fill(f64),
    /// Drop this much audio.
    Drop(f64),
    /// Start again at the frame's timestamp.
    Restart,
}

/// The lateness of a frame is its timestamp minus the time that the count gives its first sample.
#[derive(Debug, Default)]
pub(super) struct SampleTimeline {
    /// The lateness of the last frames, newest first.
    recent: [f64; 4],
    /// The durations of the last frames, newest first.
    durations: [f64; 4],
    /// A bit for each of the last timestamps, which is set if it was not exact.
    inexact_steps: u16,
    mean_lateness: f64,
    window: Option<LatenessWindow>,
    /// A correction that the last window calls for.
    lasting_offset: Option<f64>,
    /// The audio so far, and what stretching and lasting offsets have added to it.
    elapsed: f64,
    added: f64,
    /// For each window, the time and the lateness that its earliest frame would have had without those additions.
    drift_points: VecDeque<(f64, f64)>,
    drift: f64,
}

#[derive(Clone, Copy, Debug)]
struct LatenessWindow {
    start: f64,
    min: f64,
    max: f64,
    drift_point: (f64, f64),
}

impl SampleTimeline {
    /// Whether the frame may follow a gap. It must then wait for the next timestamp, to confirm that.
    pub(super) fn needs_confirmation(&self, lateness: f64) -> bool {
        lateness.abs() > GAP_MAX || self.gap_before(lateness).is_some()
    }

    /// Decides on a frame. `next` is the lateness that the next frame would have, if this one has waited for it.
    pub(super) fn decide(&mut self, lateness: f64, next: Option<f64>) -> TimingAction {
        if lateness.abs() > GAP_MAX {
            let is_confirmed = next.is_some_and(|next| (next - self.recent[0]).abs() > GAP_MAX / 2.0);
            return if is_confirmed { TimingAction::Restart } else { TimingAction::Continue };
        }
        // After a late frame or a burst, the timestamps fall back.
        let tolerance = if self.is_exact() { EXACT } else { self.durations[0] / 2.0 };
        let is_confirmed = next.is_some_and(|next| next >= lateness - tolerance);
        if let Some(gap) = self.gap_before(lateness).filter(|_| is_confirmed) {
            self.note(lateness - gap);
            return TimingAction::Fill(gap);
        }
        self.note(lateness);
        let Some(offset) = self.lasting_offset.take() else { return TimingAction::Continue };
        self.recent = self.recent.map(|lateness| lateness - offset);
        self.mean_lateness = 0.0;
        self.window = None;
        self.added += offset;
        if offset > 0.0 { TimingAction::Fill(offset) } else { TimingAction::Drop(-offset) }
    }

    /// Decides on the frame after one that yielded no samples, so that audio is known to be missing.
    pub(super) fn decide_after_loss(&self, lateness: f64) -> TimingAction {
        if lateness.abs() > GAP_MAX {
            return TimingAction::Restart;
        }
        TimingAction::Fill((lateness - self.recent[0]).clamp(0.0, GAP_MAX))
    }

    /// The factor by which audio is made longer, to follow the clock of the timestamps.
    pub(super) fn stretch(&self) -> f64 {
        1.0 + self.drift + (self.mean_lateness / SLEW_TIME).clamp(-SLEW_MAX, SLEW_MAX)
    }

    /// Counts a frame's audio, which was resampled by `stretch`.
    pub(super) fn advance(&mut self, duration: f64, stretch: f64) {
        self.durations.rotate_right(1);
        self.durations[0] = duration;
        self.elapsed += duration;
        self.added += duration * (stretch - 1.0);
        // Slewing changes the lateness too, which must not count as a step.
        self.recent = self.recent.map(|lateness| lateness - duration * (stretch - 1.0 - self.drift));
        if let Some(window) = self.window.take_if(|window| self.elapsed - window.start >= WINDOW) {
            let nearest = 0.0f64.clamp(window.min, window.max);
            self.lasting_offset = (nearest.abs() > OFFSET_MAX).then_some(nearest);
            if self.drift_points.len() == DRIFT_WINDOWS {
                self.drift_points.pop_front();
            }
            self.drift_points.push_back(window.drift_point);
            self.drift = agreed_slope(self.drift_points.make_contiguous()).clamp(-DRIFT_MAX, DRIFT_MAX);
        }
    }

    const fn is_exact(&self) -> bool {
        self.inexact_steps.count_zeros() >= EXACT_STEPS_MIN
    }

    /// The audio that seems to be missing: whole frames if timestamps are exact, or else a large step.
    fn gap_before(&self, lateness: f64) -> Option<f64> {
        let step = lateness - self.recent[0];
        // The return from an early timestamp is a step too, but reaches no new height.
        let rise = lateness - self.recent.into_iter().fold(f64::MIN, f64::max);
        if rise > OFFSET_MAX && lateness > OFFSET_MAX {
            // Among bursts, part of the step only makes up for the early timestamps before it.
            return Some(step.min(lateness.max(rise)));
        }
        let duration = self.durations[0];
        if !self.is_exact() || duration == 0.0 || rise <= 2.0 * EXACT {
            return None;
        }
        if self.durations.iter().any(|other| *other != 0.0 && (other - duration).abs() > 1.0) {
            return Some(step);
        }
        let whole_frames = (step / duration).round() * duration;
        (whole_frames > 0.0 && (step - whole_frames).abs() <= EXACT).then_some(whole_frames)
    }

    fn note(&mut self, lateness: f64) {
        self.inexact_steps = self.inexact_steps << 1 | u16::from((lateness - self.recent[0]).abs() > EXACT);
        self.recent.rotate_right(1);
        self.recent[0] = lateness;
        let weight = (self.durations[0] / SMOOTHING_TIME).min(1.0);
        self.mean_lateness += (lateness.clamp(-OFFSET_MAX, OFFSET_MAX) - self.mean_lateness) * weight;
        let drift_point = (self.elapsed, lateness + self.added);
        let first = LatenessWindow { start: self.elapsed, min: lateness, max: lateness, drift_point };
        let window = self.window.get_or_insert(first);
        window.min = window.min.min(lateness);
        window.max = window.max.max(lateness);
        if drift_point.1 < window.drift_point.1 {
            window.drift_point = drift_point;
        }
    }
}

/// The slope that three quarters of all pairs of points reach. Jitter and single steps give zero.
fn agreed_slope(points: &[(f64, f64)]) -> f64 {
    let pairs = points.iter().enumerate().flat_map(|(index, a)| points[index + 1..].iter().map(move |b| (a, b)));
    let mut slopes: Vec<f64> = pairs.map(|(a, b)| (b.1 - a.1) / (b.0 - a.0)).collect();
    if slopes.len() < 3 {
        return 0.0;
    }
    slopes.sort_by(f64::total_cmp);
    let quarter = slopes.len() / 4;
    0.0f64.max(slopes[quarter]).min(slopes[slopes.len() - 1 - quarter])
}
