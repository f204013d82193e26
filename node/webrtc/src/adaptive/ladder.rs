//! Chooses a reader's rendition from its link and its screen, and decides when to probe for more bandwidth. Pure.
//!
//! A low rendition does not reveal spare bandwidth. A probe therefore pads the stream up to the estimate, which then
//! grows until it suffices for a better rendition or the link starts to queue.

use std::time::Duration;

use weft_cluster::Backoff;
use weft_proto::time::Now;
use weft_proto::webrtc::screen::ScreenSize;
use weft_serve::view::VideoCost;
use weft_serve::view::choose::is_smaller_and_heavier;

/// Allowance for audio and for packet headers.
const AUDIO_BITS: u64 = 80_000;
const OVERHEAD_PERCENT: u64 = 105;

/// A better rendition of unknown bitrate is assumed to need this many times as much as the current one.
const UNKNOWN_FACTOR: u64 = 4;

/// The share of a better rendition's need that the estimate must reach, and that a probe sends. A growing estimate
/// overshoots the link's capacity by up to a fifth before the queue shows.
const UP_PERCENT: u64 = 125;
const PROBE_PERCENT: u64 = 130;

/// How long the estimate must suffice before a reader goes up.
const UP_HOLD: Duration = Duration::from_millis(500);

/// A reader goes down once its video is this far behind. A low estimate alone may be a false alarm.
const LAG_MAX: Duration = Duration::from_millis(300);

/// The pause before a probe. It doubles with each failure, so that a weak line carries little padding.
const PROBE_PAUSE_MIN: Duration = Duration::from_secs(4);
const PROBE_PAUSE_MAX: Duration = Duration::from_secs(16);

/// A probe fails when the estimate falls below this share of its peak, or after this time.
const PROBE_FALL_PERCENT: u64 = 95;
const PROBE_DURATION_MAX: Duration = Duration::from_secs(30);

/// Going down this soon after going up counts as a failed probe.
const SETTLED_AFTER: Duration = Duration::from_secs(20);

/// The pause before a rendition that had no video is tried again.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The share of its bitrate with which the current rendition is compared, so that varying rates cause no switching.
const CURRENT_PERCENT: u64 = 80;

/// The measurements and state of one rendition.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rung {
    /// In bits per second, as last measured.
    pub(super) bitrate: Option<u64>,
    pub(super) size: Option<(u16, u16)>,
    /// It is known to have no video now.
    pub(super) is_silent: bool,
    /// The session cannot play it.
    pub(super) is_refused: bool,
    retry_at: Option<Now>,
}

/// A reader's situation.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReaderState {
    /// The rendition that it gets.
    pub(super) current: usize,
    /// The link's bandwidth in bits per second; the maximum if it is unknown.
    pub(super) estimate: u64,
    /// How far its video is behind the stream.
    pub(super) lag: Duration,
    pub(super) screen: Option<ScreenSize>,
}

/// One reader's renditions, best first.
#[derive(Debug)]
pub(super) struct Ladder {
    pub(super) rungs: Vec<Rung>,
    /// The reader is leaving its rendition for lack of bandwidth.
    is_congested: bool,
    probe: Option<BandwidthProbe>,
    probe_backoff: Backoff,
    /// No better rendition is tried before this time.
    up_at: Now,
    /// Since when the estimate has sufficed for a better rendition.
    sufficient_since: Option<Now>,
    went_up_at: Option<Now>,
}

#[derive(Clone, Copy, Debug)]
struct BandwidthProbe {
    began_at: Now,
    peak: u64,
    rate_max: u64,
}

impl Ladder {
    pub(super) fn new(renditions: usize) -> Self {
        Self {
            rungs: vec![Rung::default(); renditions],
            is_congested: false,
            probe: None,
            probe_backoff: Backoff::new(PROBE_PAUSE_MIN, PROBE_PAUSE_MAX),
            up_at: Now::default(),
            sufficient_since: None,
            went_up_at: None,
        }
    }

    /// Returns the rendition that the reader should get.
    pub(super) fn choose(&mut self, reader: &ReaderState, now: Now) -> usize {
        let ReaderState { current, estimate, .. } = *reader;
        let options = self.options(reader, now);
        let fits = |index: &&usize| self.need(**index, current) <= estimate;
        let lower = &options[options.partition_point(|index| *index <= current)..];
        let is_short = estimate < self.need(current, current) && (self.is_congested || reader.lag > LAG_MAX);
        let forced = match options.contains(&current) {
            true if is_short => lower.iter().find(fits).or(lower.last()).copied(),
            true => None,
            false => options.iter().find(fits).or(options.last()).copied().or(Some(current)),
        };
        self.is_congested = is_short && forced.is_some();
        if let Some(target) = forced {
            (self.probe, self.sufficient_since) = (None, None);
            return target;
        }
        self.choose_better(&options[..options.partition_point(|index| *index < current)], reader, now)
    }

    /// The rate up to which the stream is padded, during a probe.
    pub(super) fn probe_rate(&self) -> Option<u64> {
        self.probe.map(|probe| probe.rate_max)
    }

    /// Records that a rendition could not be read.
    pub(super) fn failed(&mut self, index: usize, now: Now) {
        self.rungs[index].retry_at = Some(now.after(RETRY_PAUSE));
    }

    /// Records a completed switch.
    pub(super) fn switched(&mut self, from: usize, to: usize, now: Now) {
        if self.rungs[from].is_silent {
            self.failed(from, now);
        }
        if to < from {
            self.went_up_at = Some(now);
        } else if self.is_congested {
            if self.went_up_at.is_none_or(|at| now.since(at) > SETTLED_AFTER) {
                self.probe_backoff.reset();
            }
            self.pause_probes(now);
        }
        (self.is_congested, self.probe, self.sufficient_since) = (false, None, None);
    }

    /// The usable renditions, without those that are larger than the screen needs, or smaller and heavier than another.
    fn options(&self, reader: &ReaderState, now: Now) -> Vec<usize> {
        let is_usable = |rung: &Rung| !rung.is_silent && !rung.is_refused && rung.retry_at.is_none_or(|at| at <= now);
        let mut usable: Vec<usize> = (0..self.rungs.len()).filter(|index| is_usable(&self.rungs[*index])).collect();
        let cost = |index: usize| {
            let Rung { size, bitrate, .. } = self.rungs[index];
            let percent = if index == reader.current { CURRENT_PERCENT } else { 100 };
            VideoCost { size, bitrate: bitrate.map(|bitrate| bitrate * percent / 100) }
        };
        let costs: Vec<VideoCost> = usable.iter().copied().map(cost).collect();
        usable.retain(|index| !costs.iter().any(|other| is_smaller_and_heavier(cost(*index), *other)));
        let is_enough = |index: &usize| {
            reader.screen.zip(self.rungs[*index].size).is_some_and(|(screen, size)| screen.is_filled_by(size))
        };
        usable.drain(..usable.iter().rposition(is_enough).unwrap_or(0));
        usable
    }

    /// The bandwidth that a rendition takes. An unknown lower one is assumed to fit.
    fn need(&self, index: usize, current: usize) -> u64 {
        match self.rungs[index].bitrate {
            Some(bitrate) => bitrate * OVERHEAD_PERCENT / 100 + AUDIO_BITS,
            None if index < current => UNKNOWN_FACTOR * self.need(current, current),
            None => AUDIO_BITS,
        }
    }

    fn choose_better(&mut self, better: &[usize], reader: &ReaderState, now: Now) -> usize {
        let ReaderState { current, estimate, .. } = *reader;
        if let Some(probe) = &mut self.probe {
            probe.peak = probe.peak.max(estimate);
            if estimate < probe.peak / 100 * PROBE_FALL_PERCENT || now.since(probe.began_at) > PROBE_DURATION_MAX {
                self.pause_probes(now);
            }
        }
        let Some(next) = better.last().filter(|_| self.up_at <= now) else {
            (self.probe, self.sufficient_since) = (None, None);
            return current;
        };
        let Some(best) = better.iter().find(|index| self.need(**index, current) * UP_PERCENT / 100 <= estimate) else {
            let rate_max = self.need(*next, current) * PROBE_PERCENT / 100;
            self.probe.get_or_insert(BandwidthProbe { began_at: now, peak: estimate, rate_max }).rate_max = rate_max;
            self.sufficient_since = None;
            return current;
        };
        if now.since(*self.sufficient_since.get_or_insert(now)) >= UP_HOLD { *best } else { current }
    }

    fn pause_probes(&mut self, now: Now) {
        self.probe = None;
        self.up_at = now.after(self.probe_backoff.next_delay());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HIGH: usize = 0;
    const LOW: usize = 1;
    const STEP: Duration = Duration::from_millis(200);

    /// A reader that switches at once, on a link whose estimate behaves like the real one.
    struct SimulatedReader {
        ladder: Ladder,
        state: ReaderState,
        now: Now,
        switches: usize,
        probing: Duration,
    }

    impl SimulatedReader {
        fn new() -> Self {
            let mut ladder = Ladder::new(2);
            ladder.rungs[HIGH] = Rung { bitrate: Some(2_500_000), size: Some((1920, 1080)), ..Rung::default() };
            ladder.rungs[LOW] = Rung { bitrate: Some(400_000), size: Some((640, 360)), ..Rung::default() };
            let state = ReaderState { current: HIGH, estimate: 50_000_000, lag: Duration::ZERO, screen: None };
            Self { ladder, state, now: Now::default(), switches: 0, probing: Duration::ZERO }
        }

        /// Runs on a link of `capacity` bits per second, and returns the final rendition.
        fn run(&mut self, capacity: u64, seconds: f64) -> usize {
            for _ in 0..(seconds / STEP.as_secs_f64()).round() as usize {
                let ReaderState { current, estimate, lag, .. } = &mut self.state;
                let need = self.ladder.need(*current, *current);
                let sent = need.max(self.ladder.probe_rate().unwrap_or(0)).min(*estimate);
                let grown = (*estimate * 104 / 100).min(sent * 3 / 2).max(*estimate);
                *estimate = if sent > capacity { capacity * 85 / 100 } else { grown };
                *lag = if need > capacity { *lag + STEP } else { Duration::ZERO };
                self.now = self.now.after(STEP);
                self.probing += self.ladder.probe_rate().map_or(Duration::ZERO, |_| STEP);
                let target = self.ladder.choose(&self.state, self.now);
                if target != self.state.current {
                    self.ladder.switched(self.state.current, target, self.now);
                    (self.state.current, self.switches) = (target, self.switches + 1);
                }
            }
            self.state.current
        }
    }

    #[test]
    fn smaller_and_heavier_is_never_chosen() {
        let mut reader = SimulatedReader::new();
        reader.ladder.rungs[HIGH].bitrate = Some(200_000);
        assert_eq!(reader.run(100_000, 10.0), HIGH, "on a congested link");
        reader.state.screen = Some(ScreenSize { width: 320, height: 180 });
        reader.state.current = LOW;
        assert_eq!(reader.run(5_000_000, 10.0), HIGH, "on a small screen");
        assert_eq!(reader.switches, 1);
    }

    #[test]
    fn throttled_link_goes_down_and_returns_once() {
        let mut reader = SimulatedReader::new();
        assert_eq!((reader.run(5_000_000, 30.0), reader.probing), (HIGH, Duration::ZERO));
        assert_eq!(reader.run(600_000, 0.4), LOW);
        assert_eq!(reader.run(600_000, 300.0), LOW);
        assert!(reader.probing < Duration::from_secs(30), "{:?}", reader.probing);
        assert_eq!((reader.run(5_000_000, 30.0), reader.switches), (HIGH, 2));
    }

    #[test]
    fn link_just_below_the_bitrate_does_not_oscillate() {
        let mut reader = SimulatedReader::new();
        assert_eq!((reader.run(2_600_000, 600.0), reader.switches), (LOW, 1));
    }

    #[test]
    fn low_estimate_without_lag_changes_nothing() {
        let mut reader = SimulatedReader::new();
        reader.state.estimate = 2_000_000;
        assert_eq!((reader.run(5_000_000, 10.0), reader.switches), (HIGH, 0));
    }

    #[test]
    fn small_tile_gets_the_small_rendition_until_enlarged() {
        let mut reader = SimulatedReader::new();
        reader.state.screen = Some(ScreenSize { width: 480, height: 270 });
        assert_eq!(reader.run(5_000_000, 30.0), LOW);
        reader.state.screen = Some(ScreenSize { width: 1920, height: 1080 });
        assert_eq!((reader.run(5_000_000, 1.0), reader.probing), (HIGH, Duration::ZERO));
    }

    #[test]
    fn silent_rendition_is_left_and_offered_again() {
        let mut reader = SimulatedReader::new();
        reader.ladder.rungs[HIGH].is_silent = true;
        assert_eq!(reader.run(5_000_000, 0.2), LOW);
        assert_eq!(reader.run(5_000_000, 10.0), LOW);
        reader.ladder.rungs[HIGH].is_silent = false;
        assert_eq!(reader.run(5_000_000, 1.0), HIGH);
    }

    #[test]
    fn silent_small_rendition_gives_way_to_a_large_one() {
        let mut reader = SimulatedReader::new();
        reader.state.screen = Some(ScreenSize { width: 480, height: 270 });
        assert_eq!(reader.run(5_000_000, 1.0), LOW);
        reader.ladder.rungs[LOW].is_silent = true;
        assert_eq!(reader.run(5_000_000, 0.2), HIGH);
    }

    #[test]
    fn refused_rendition_is_never_chosen_or_probed_for() {
        let mut reader = SimulatedReader::new();
        (reader.state.current, reader.state.estimate) = (LOW, 600_000);
        reader.ladder.rungs[HIGH].is_refused = true;
        assert_eq!((reader.run(5_000_000, 60.0), reader.probing), (LOW, Duration::ZERO));
    }
}
