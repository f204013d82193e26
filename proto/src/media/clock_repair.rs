//! Rescales a track whose clock runs steadily faster or slower than its units arrive, as that of a camera which stamps 25
//! frames a second and delivers 21. Its audio and video would otherwise drift apart without limit.
//!
//! A track's *lag* is its arrival time minus its timestamp. Only the lowest lag of each window is used, because the link
//! can delay a unit but not advance it.

use std::collections::VecDeque;

use super::{Kind, Tracks, Unit};
use crate::time::{ClockRate, Now, WallClock};

/// The length of a measuring window, in arrival time.
const WINDOW_MICROS: i64 = 5_000_000;

/// A rate is steady if it is the same in this many parts of the time.
const PARTS: usize = 6;

/// The windows in each part. The longer spans find errors of under 0.5 %. They matter only to tracks that no sender
/// report keeps together.
const PART_WINDOWS: [usize; 3] = [1, 5, 20];

/// A smaller drift within a span may be jitter.
const DRIFT_MICROS_MIN: f64 = 150_000.0;

/// A track that is faster than this, relative to real time, comes from a file.
const SPEED_MAX: f64 = 1.5;

/// A track is not blamed while another drifts this many times as fast in the same direction.
const PULL_RATIO: f64 = 4.0;

/// A larger change of the lag between two units is a pause or a jump, not drift.
const JUMP_MICROS: u64 = 2_000_000;

/// The drift that has built up is removed with this time constant, and at most by this share of the time.
const CATCH_UP_MICROS: f64 = 15_000_000.0;
const CATCH_UP_MAX: f64 = 0.25;

/// A rescaled track may get this far ahead of its arrival.
const OVERSHOOT_MICROS: i64 = 500_000;

/// The weight of each window in the estimate of a rescaled track's rate.
const RATE_GAIN: f64 = 0.3;

/// A clock is right again after this many windows with an error under [`RIGHT_ERROR`].
const RIGHT_WINDOWS: u32 = 12;
const RIGHT_ERROR: f64 = 0.002;

/// Measures and rescales the tracks of one publisher.
#[derive(Debug)]
pub struct ClockRepair {
    tracks: Vec<TrackClock>,
    /// Whether the stream comes from a client. That may send a file at any speed, and queues what its link cannot carry.
    is_pushed: bool,
}

#[derive(Debug)]
struct TrackClock {
    kind: Kind,
    rate: ClockRate,
    scale: Option<Scale>,
    last_lag: Option<i64>,
    open: Option<LagWindow>,
    /// Newest first. Empty while the track is being corrected.
    closed: VecDeque<LagWindow>,
    correction: Option<Correction>,
}

/// A linear map of timestamps, in ticks.
#[derive(Clone, Copy, Debug)]
struct Scale {
    from: i64,
    to: i64,
    factor: f64,
}

/// The unit with the lowest lag since a time.
#[derive(Clone, Copy, Debug)]
struct LagWindow {
    since: i64,
    arrived: i64,
    lag: i64,
    /// The capture time in the sender reports, minus the timestamp.
    reported_lag: Option<i64>,
}

/// Steers a track's lag to where it was before the drift.
#[derive(Debug)]
struct Correction {
    /// The true time per time of the track's clock.
    factor: f64,
    /// Whether the error was large enough to tell its end from noise.
    can_end: bool,
    wanted_lag: i64,
    /// The part of the lag that is due to pauses and jumps, which are kept.
    jumps: i64,
    last_error: Option<i64>,
    right_windows: u32,
}

impl ClockRepair {
    /// Creates it for a publisher's tracks.
    pub fn new(tracks: &Tracks, is_pushed: bool) -> Self {
        let tracks = tracks.iter().map(|(_, track)| TrackClock::new(track.kind(), track.clock_rate));
        Self { tracks: tracks.collect(), is_pushed }
    }

    /// Keeps the measurements if the tracks have only other parameters.
    pub fn set_tracks(&mut self, tracks: &Tracks) {
        let clocks = tracks.iter().map(|(_, track)| (track.kind(), track.clock_rate));
        if clocks.ne(self.tracks.iter().map(|track| (track.kind, track.rate))) {
            *self = Self::new(tracks, self.is_pushed);
        }
    }

    /// The track that is being rescaled most, and the speed of its clock relative to real time.
    pub fn wrong_clock(&self) -> Option<(Kind, f64)> {
        let speeds = self.tracks.iter().filter_map(|track| Some((track.kind, 1.0 / track.correction.as_ref()?.factor)));
        speeds.max_by(|(_, one), (_, other)| (one - 1.0).abs().total_cmp(&(other - 1.0).abs()))
    }

    /// Whether a video clock is being slowed down.
    pub fn holds_video_back(&self) -> bool {
        self.wrong_clock().is_some_and(|(kind, speed)| kind == Kind::Video && speed > 1.0)
    }

    /// Measures a unit, and rescales it if its track's clock is wrong.
    pub fn apply(&mut self, unit: &mut Unit, now: Now) {
        let index = usize::from(unit.track.0);
        // Data comes at any time, and tells nothing about its clock.
        let Some(track) = self.tracks.get_mut(index).filter(|track| track.kind != Kind::Data) else { return };
        let own_dts = unit.dts;
        if let Some(scale) = track.scale {
            (unit.pts, unit.dts) = (scale.map(unit.pts), scale.map(unit.dts));
        }
        track.stop_overshoot(own_dts, unit.dts, now.micros().cast_signed());
        let Some(window) = track.measure(unit, now.micros().cast_signed()) else { return };
        if track.correction.is_none() {
            let correction = self.find_drift(index, window, unit.captured.is_none());
            if correction.is_some() {
                // What the other tracks have shown so far may be due to this one.
                self.tracks.iter_mut().for_each(|track| track.closed.clear());
            }
            self.tracks[index].correction = correction;
        }
        let track = &mut self.tracks[index];
        if let Some(correction) = &mut track.correction {
            let factor = correction.steer(window, now.micros().cast_signed(), track.scale.map_or(1.0, |it| it.factor));
            track.scale = Some(Scale { from: own_dts, to: unit.dts, factor: factor.unwrap_or(1.0) });
            track.correction.take_if(|_| factor.is_none());
            track.closed.clear();
        }
    }

    fn find_drift(&mut self, index: usize, window: LagWindow, lacks_reports: bool) -> Option<Correction> {
        let others = self.tracks.iter().filter(|track| track.last_lag.is_some()).count() - 1;
        let spans = if others > 0 && lacks_reports { &PART_WINDOWS[..] } else { &PART_WINDOWS[..1] };
        let closed = &mut self.tracks[index].closed;
        closed.truncate(PARTS * (spans[spans.len() - 1] + 1));
        closed.push_front(window);
        let track = &self.tracks[index];
        let (part, drift) = spans.iter().find_map(|part| Some((*part, track.steady_drift(*part)?)))?;
        // Tracks that drift together show the pace of their sender or link, and stay in step as they are.
        let is_alike = |other: &&TrackClock| other.drift(part).is_some_and(|its| (its / drift - 1.0).abs() < 0.15);
        let is_shared = others > 0 && self.tracks.iter().filter(is_alike).count() > others;
        let is_file = drift < 1.0 - SPEED_MAX;
        // No other track tells a single one's clock from its link, but its sender reports may.
        let is_confirmed = others > 0 || track.reported_drift().map_or(!self.is_pushed, |its| its / drift > 0.5);
        // Another track closes its window a moment later, and cannot be compared before that.
        let is_early =
            self.tracks.iter().any(|other| other.closed.len() + 1 == track.closed.len() && other.drift(part).is_none());
        // Sender reports pull a right track a little towards a wrong one, which must be corrected first.
        let is_pulled = self.tracks.iter().filter_map(|other| other.drift(part)).any(|its| its / drift > PULL_RATIO);
        if is_shared || is_file || !is_confirmed || is_early || is_pulled {
            return None;
        }
        // The drift may have begun before the span that has shown it.
        let drifts = |at: &usize| track.slope(at - 1, *at).is_some_and(|slope| slope / drift > 0.5);
        let oldest = track.closed[(PARTS * part + 1..).take_while(drifts).last().unwrap_or(PARTS * part)];
        Some(Correction {
            factor: 1.0 / (1.0 - drift),
            can_end: part == 1,
            wanted_lag: oldest.lag.saturating_sub((drift * (oldest.arrived - oldest.since) as f64) as i64),
            jumps: 0,
            last_error: None,
            right_windows: 0,
        })
    }
}

impl TrackClock {
    const fn new(kind: Kind, rate: ClockRate) -> Self {
        Self { kind, rate, scale: None, last_lag: None, open: None, closed: VecDeque::new(), correction: None }
    }

    /// Stops stretching a slow clock that has recovered. Its timestamps would be seconds ahead before the window ends.
    fn stop_overshoot(&mut self, own_dts: i64, dts: i64, arrived: i64) {
        let lag = arrived.saturating_sub(self.rate.to_micros(dts));
        let Some(correction) = self.correction.as_mut().filter(|correction| correction.factor > 1.0) else { return };
        let least = correction.wanted_lag.saturating_add(correction.jumps.min(0)).saturating_sub(OVERSHOOT_MICROS);
        let is_jump = self.last_lag.is_some_and(|last| last.abs_diff(lag) > JUMP_MICROS);
        if lag < least && !is_jump {
            (correction.factor, correction.last_error) = (1.0, None);
            self.scale = Some(Scale { from: own_dts, to: dts, factor: 1.0 });
        }
    }

    /// Notes a unit's arrival, and returns the window that it closes.
    fn measure(&mut self, unit: &Unit, arrived: i64) -> Option<LagWindow> {
        let reported_lag = unit.capture_origin(self.rate).map(WallClock::unix_micros);
        let sample = LagWindow {
            since: arrived,
            arrived,
            lag: arrived.saturating_sub(self.rate.to_micros(unit.dts)),
            reported_lag,
        };
        let step = self.last_lag.replace(sample.lag).map_or(0, |last| sample.lag.saturating_sub(last));
        let open = self.open.get_or_insert(sample);
        if let Some(correction) = &mut self.correction
            && step.unsigned_abs() > JUMP_MICROS
        {
            correction.jumps = correction.jumps.saturating_add(step);
            // A window with units from both sides would show neither.
            *open = sample;
        }
        if arrived - open.since >= WINDOW_MICROS {
            return Some(core::mem::replace(open, sample));
        }
        if sample.lag < open.lag {
            *open = LagWindow { since: open.since, ..sample };
        }
        None
    }

    /// The growth of the lag per time between two closed windows, given by their age.
    fn slope(&self, newer: usize, older: usize) -> Option<f64> {
        let (newer, older) = (self.closed.get(newer)?, self.closed.get(older)?);
        Some(newer.lag.saturating_sub(older.lag) as f64 / (newer.arrived - older.arrived) as f64)
    }

    fn drift(&self, part: usize) -> Option<f64> {
        self.slope(0, PARTS * part)
    }

    /// The drift against the sender's own wall clock, which the link does not affect.
    fn reported_drift(&self) -> Option<f64> {
        let (newer, older) = (self.closed.front()?, self.closed.get(PARTS)?);
        Some(newer.reported_lag?.saturating_sub(older.reported_lag?) as f64 / (newer.arrived - older.arrived) as f64)
    }

    /// The drift, if it is too large for jitter, and about the same in each part of the time.
    fn steady_drift(&self, part: usize) -> Option<f64> {
        let drift = self.drift(part)?;
        let span = (self.closed[0].arrived - self.closed[PARTS * part].arrived) as f64;
        let agrees =
            |at: usize| self.slope(at * part, (at + 1) * part).is_some_and(|it| (it / drift - 1.0).abs() < 0.25);
        (drift < 0.9 && drift.abs() * span > DRIFT_MICROS_MIN && (0..PARTS).all(agrees)).then_some(drift)
    }
}

impl Correction {
    /// Returns the factor for the next window, given the one that was `applied` to this. `None` if the clock is right.
    fn steer(&mut self, window: LagWindow, now: i64, applied: f64) -> Option<f64> {
        let offset = window.lag.saturating_sub(self.wanted_lag);
        // A stalled link looks like a pause, until it has caught up.
        self.jumps = offset.clamp(self.jumps.min(0), self.jumps.max(0));
        let error = offset.saturating_sub(self.jumps);
        if let Some(last) = self.last_error.replace(error) {
            let drift = (error.saturating_sub(last) as f64 / (now - window.since) as f64).clamp(-1.0, 0.5);
            self.factor = (self.factor + RATE_GAIN * (applied / (1.0 - drift) - self.factor)).clamp(0.25, 16.0);
        }
        let catch_up = (error as f64 / CATCH_UP_MICROS).clamp(-CATCH_UP_MAX, CATCH_UP_MAX);
        let factor = self.factor * (1.0 + catch_up);
        self.right_windows =
            if self.can_end && (factor - 1.0).abs() < RIGHT_ERROR { self.right_windows + 1 } else { 0 };
        (self.right_windows < RIGHT_WINDOWS).then_some(factor)
    }
}

impl Scale {
    fn map(self, ticks: i64) -> i64 {
        self.to.saturating_add((ticks.saturating_sub(self.from) as f64 * self.factor) as i64)
    }
}

#[cfg(test)]
#[path = "clock_repair_test.rs"]
mod tests;
