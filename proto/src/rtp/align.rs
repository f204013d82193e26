//! Aligns a publisher's tracks on a common timeline.
//!
//! Each track starts at a random RTP timestamp (RFC 3550 section 5.1). Sender reports map the tracks to one wall clock;
//! until they arrive, arrival times are used instead. The first units are therefore held back to wait for reports:
//! briefly if a reader is waiting, and longer otherwise, so that the media cached for later readers is in sync. If
//! reports arrive later and disagree, the early track moves forward. No track ever moves backward.
//!
//! The clocks within a device also drift: audio that runs 100 ppm fast is a third of a second ahead after an hour. The
//! aligner therefore keeps following the reports, but slowly, because each is off by a few milliseconds. Video keeps
//! its timestamps, and the other tracks are slewed to match it.

use core::time::Duration;
use smallvec::SmallVec;

use crate::media::TrackId;
use crate::time::{ClockRate, Now, WallClock};

/// How long the first units wait for sender reports if there is a reader. ffmpeg sends a report with its first packet.
pub const HOLD: Duration = Duration::from_millis(100);

/// How long the first units wait if there is no reader. GStreamer sends its first reports 1 to 3 s after the first
/// packets, as RFC 3550 section 6.3.1 prescribes.
pub const HOLD_UNREAD: Duration = Duration::from_millis(3_500);

/// Smaller offset errors are not corrected.
const TOLERANCE_MICROS: i64 = 1_000;

/// Larger offsets indicate an unset clock and are ignored.
const OFFSET_MICROS_MAX: i64 = 10_000_000;

/// Time constant of drift correction. Reports arrive every few seconds with a few milliseconds of jitter, which this
/// reduces to about one. A clock that is off by 100 ppm keeps a steady-state error of 6 ms.
const TIME_CONSTANT_MICROS: i64 = 60_000_000;

/// Limits the slew rate to one part in this many, which is 0.1 ms per audio frame.
const MAX_SLEW_DIVISOR: i64 = 200;

/// Maintains the timestamp offsets of a publisher's tracks.
#[derive(Clone, Debug)]
pub struct TrackAligner {
    timings: SmallVec<TrackTiming, 2>,
    first_at: Option<Now>,
    settled: bool,
    /// Whether drift is corrected. Turn it off while something else does that.
    pub slews: bool,
}

#[derive(Clone, Copy, Debug)]
struct TrackTiming {
    rate: ClockRate,
    /// The first timestamp and its arrival time.
    first: Option<(i64, Now)>,
    /// The wall-clock time of the first timestamp, according to the latest sender report.
    wall_micros: Option<i64>,
    /// Position of the first timestamp on the common timeline, in microseconds.
    at_micros: Option<i64>,
    /// Accumulated drift correction. It is in nanoseconds because one frame can contribute less than a microsecond.
    slew_nanos: i64,
    /// The timestamp up to which drift has been corrected.
    slewed_until: i64,
}

impl TrackAligner {
    /// Creates an aligner for tracks with these clock rates.
    pub fn new(rates: impl IntoIterator<Item = ClockRate>) -> Self {
        let timing = |rate| TrackTiming {
            rate,
            first: None,
            wall_micros: None,
            at_micros: None,
            slew_nanos: 0,
            slewed_until: 0,
        };
        Self { timings: rates.into_iter().map(timing).collect(), first_at: None, settled: false, slews: true }
    }

    /// Records a unit's timestamp and, if sender reports provide it, its wall-clock time.
    pub fn saw(&mut self, track: TrackId, ticks: i64, now: Now, wall: Option<WallClock>) {
        let Some(timing) = self.timings.get_mut(usize::from(track.0)) else { return };
        self.first_at.get_or_insert(now);
        let (first, _) = *timing.first.get_or_insert_with(|| {
            timing.slewed_until = ticks;
            (ticks, now)
        });
        let Some(wall) = wall else { return };
        let wall_micros = wall.unix_micros().saturating_sub(timing.rate.to_micros(ticks - first));
        if timing.wall_micros.replace(wall_micros).is_none() && self.settled {
            self.correct();
        }
    }

    /// Whether units can be released: all tracks have reports, or the hold has expired. `read` means that a reader is
    /// waiting.
    pub fn is_ready(&mut self, now: Now, read: bool) -> bool {
        if self.settled {
            return true;
        }
        let Some(first_at) = self.first_at else { return false };
        let alone = self.timings.len() == 1;
        self.settled = alone || self.is_tied() || now.since(first_at) >= if read { HOLD } else { HOLD_UNREAD };
        self.settled
    }

    /// Whether all tracks have sender reports, so that no further step correction will occur.
    pub fn is_tied(&self) -> bool {
        self.timings.iter().all(|timing| timing.wall_micros.is_some())
    }

    /// Returns the time at which the hold expires; see [`Self::is_ready`].
    pub fn deadline(&self, read: bool) -> Option<Now> {
        let hold = if read { HOLD } else { HOLD_UNREAD };
        self.first_at.filter(|_| !self.settled).map(|at| at.after(hold))
    }

    /// Whether the hold is over and units pass through immediately.
    pub const fn is_settled(&self) -> bool {
        self.settled
    }

    /// Maps a timestamp to the common timeline, in ticks of the track's clock. Call only once the aligner is ready.
    pub fn align(&mut self, track: TrackId, ticks: i64) -> i64 {
        let index = usize::from(track.0);
        if self.timings.get(index).is_some_and(|timing| timing.at_micros.is_none()) {
            self.place(index);
        }
        self.slew(index, ticks);
        self.timings.get(index).map_or(ticks, |timing| {
            let (first, _) = timing.first.unwrap_or_default();
            ticks - first + timing.rate.from_micros(timing.at().unwrap_or(0))
        })
    }

    /// Returns the reference track, which is never slewed: the first with the video clock rate, or else the first.
    fn reference_track(&self) -> usize {
        self.timings.iter().position(|timing| timing.rate == ClockRate::VIDEO).unwrap_or(0)
    }

    /// Slews a track towards the offset from the reference track that the sender reports indicate.
    fn slew(&mut self, index: usize, ticks: i64) {
        let reference_track = self.reference_track();
        let Some(lead) =
            self.timings.get(reference_track).filter(|_| reference_track != index).and_then(TrackTiming::lead)
        else {
            return;
        };
        let Some(timing) = self.timings.get_mut(index) else { return };
        let passed = timing.rate.to_micros(ticks.saturating_sub(timing.slewed_until));
        let Some(own) = timing.lead().filter(|_| passed > 0) else { return };
        timing.slewed_until = ticks;
        let off = lead.saturating_sub(own);
        // Skip implausible offsets, and do not catch up in one step after a long pause.
        if self.slews && off.abs() < OFFSET_MICROS_MAX && passed < TIME_CONSTANT_MICROS {
            let step = i128::from(off) * i128::from(passed) * 1_000 / i128::from(TIME_CONSTANT_MICROS);
            let step_max = i128::from(passed * 1_000 / MAX_SLEW_DIVISOR);
            timing.slew_nanos += step.clamp(-step_max, step_max) as i64;
        }
    }

    /// Sets a track's initial offset relative to a track that already has one.
    fn place(&mut self, index: usize) {
        let timing = self.timings[index];
        let Some((_, arrived)) = timing.first else { return };
        let reference = self.timings.iter().find_map(|other| Some((other, other.at()?)));
        let at = reference.map_or(0, |(other, at)| {
            let (_, other_arrived) = other.first.unwrap_or_default();
            let by_arrival = arrived.micros() as i64 - other_arrived.micros() as i64;
            let by_reports = timing.wall_micros.zip(other.wall_micros).map(|(own, other)| own - other);
            at + by_reports.filter(|offset| (offset - by_arrival).abs() < OFFSET_MICROS_MAX).unwrap_or(by_arrival)
        });
        self.timings[index].at_micros = Some(at);
    }

    /// Applies a late first report by moving the tracks that are early relative to their wall clock forward.
    fn correct(&mut self) {
        let leads = self.timings.iter().filter_map(TrackTiming::lead);
        let (Some(latest), Some(earliest)) = (leads.clone().max(), leads.min()) else { return };
        if latest - earliest > OFFSET_MICROS_MAX {
            return;
        }
        for timing in &mut self.timings {
            if let Some(shift) = timing.lead().map(|lead| latest - lead).filter(|shift| *shift > TOLERANCE_MICROS) {
                timing.at_micros = timing.at_micros.map(|at| at + shift);
            }
        }
    }
}

impl TrackTiming {
    /// Returns the position of the first timestamp on the common timeline, including drift correction.
    fn at(&self) -> Option<i64> {
        Some(self.at_micros? + self.slew_nanos / 1_000)
    }

    /// Returns path time minus wall-clock time, which is the same for all aligned tracks.
    fn lead(&self) -> Option<i64> {
        Some(self.at()?.saturating_sub(self.wall_micros?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VIDEO: TrackId = TrackId(0);
    const AUDIO: TrackId = TrackId(1);

    fn at(millis: u64) -> Now {
        Now::from_micros(1_000_000 + millis * 1000)
    }

    fn wall(millis: i64) -> Option<WallClock> {
        Some(WallClock::from_unix_micros(1_700_000_000_000_000 + millis * 1000))
    }

    fn aligner() -> TrackAligner {
        TrackAligner::new([ClockRate::VIDEO, ClockRate::new(48_000).unwrap()])
    }

    #[test]
    fn ready_once_all_tracks_have_reports() {
        let mut aligner = aligner();
        aligner.saw(VIDEO, 5_000_000, at(0), wall(100));
        assert!(!aligner.is_ready(at(0), true));
        aligner.saw(AUDIO, 77, at(30), wall(80));
        assert!(aligner.is_ready(at(30), true));
        assert_eq!(aligner.align(VIDEO, 5_000_000), 0);
        assert_eq!(aligner.align(AUDIO, 77), -960, "20 ms before the video, regardless of arrival time");
    }

    #[test]
    fn reports_place_a_track_that_starts_much_later() {
        let mut aligner = aligner();
        aligner.saw(VIDEO, 0, at(0), wall(0));
        assert!(aligner.is_ready(at(100), true));
        aligner.align(VIDEO, 0);
        aligner.saw(AUDIO, 0, at(11_900), wall(12_000));
        assert_eq!(aligner.align(AUDIO, 0), 12 * 48_000);
    }

    #[test]
    fn falls_back_to_arrival_times() {
        let mut aligner = aligner();
        aligner.saw(VIDEO, 0, at(0), None);
        aligner.saw(AUDIO, 0, at(10), None);
        assert!(!aligner.is_ready(at(99), true));
        assert_eq!(aligner.deadline(true), Some(at(100)));
        assert!(aligner.is_ready(at(100), true));
        assert_eq!((aligner.align(VIDEO, 0), aligner.align(AUDIO, 0)), (0, 480));
    }

    #[test]
    fn hold_is_longer_without_readers() {
        let mut aligner = aligner();
        aligner.saw(VIDEO, 0, at(0), None);
        aligner.saw(AUDIO, 0, at(0), None);
        assert!(!aligner.is_ready(at(2_000), false));
        assert_eq!(aligner.deadline(false), Some(at(3_500)));
        aligner.saw(VIDEO, 180_000, at(2_000), wall(2_000));
        aligner.saw(AUDIO, 96_000, at(2_000), wall(2_040));
        assert!(aligner.is_ready(at(2_000), false));
        assert_eq!((aligner.align(VIDEO, 0), aligner.align(AUDIO, 0)), (0, 1_920), "aligned from the first unit");
        assert!(aligner.is_settled());
    }

    #[test]
    fn late_reports_only_shift_forward() {
        let mut aligner = aligner();
        aligner.saw(VIDEO, 0, at(0), None);
        aligner.saw(AUDIO, 0, at(0), None);
        assert!(aligner.is_ready(at(100), true));
        assert_eq!((aligner.align(VIDEO, 0), aligner.align(AUDIO, 0)), (0, 0));
        // According to the reports, the audio is 50 ms later than the video.
        aligner.saw(VIDEO, 9000, at(100), wall(100));
        aligner.saw(AUDIO, 4800, at(100), wall(150));
        assert_eq!((aligner.align(VIDEO, 0), aligner.align(AUDIO, 0)), (0, 2400));
    }

    /// Returns the wall-clock time of `ticks`, given a report every five seconds with a few milliseconds of jitter.
    fn reported(seconds: f64, ticks: i64, hertz: f64) -> Option<WallClock> {
        let n = (seconds / 5.0).floor();
        let jitter = (n * 7.0 + hertz).rem_euclid(17.0) - 8.0;
        let since = (ticks as f64 - n * 5.0 * hertz) / if hertz > 80_000.0 { 90_000.0 } else { 48_000.0 };
        wall(0).map(|wall| {
            WallClock::from_unix_micros(wall.unix_micros() + ((n * 5.0 + jitter / 1e3 + since) * 1e6) as i64)
        })
    }

    #[test]
    fn drifting_audio_stays_in_sync() {
        // The audio clock runs 100 ppm fast, so `hertz` ticks make one real second.
        let (mut aligner, hertz) = (aligner(), 48_000.0 * 1.0001);
        let mut last = None;
        for n in 0..3_600 * 50_i64 {
            let seconds = n as f64 / 50.0;
            let now = at(n as u64 * 20);
            let (video, audio) = (n * 1_800, (seconds * hertz) as i64);
            aligner.saw(VIDEO, video, now, reported(seconds, video, 90_000.0));
            aligner.saw(AUDIO, audio, now, reported(seconds, audio, hertz));
            assert!(aligner.is_ready(now, true));
            let video_out = aligner.align(VIDEO, video);
            let audio_out = aligner.align(AUDIO, audio);
            assert_eq!(video_out, video, "video timestamps are unchanged");
            let apart = (ClockRate::VIDEO.to_micros(video_out) - audio_out * 1_000_000 / 48_000).abs();
            assert!(apart < 40_000, "{apart} µs apart after {seconds} s");
            let step = audio_out - last.replace(audio_out).unwrap_or(audio_out - 960);
            assert!((954..=966).contains(&step), "a frame of {step} ticks");
        }
    }

    #[test]
    fn unset_sender_clock_is_ignored() {
        let mut aligner = aligner();
        aligner.saw(VIDEO, 0, at(0), wall(0));
        aligner.saw(AUDIO, 0, at(20), wall(3_600_000));
        assert!(aligner.is_ready(at(20), true));
        assert_eq!((aligner.align(VIDEO, 0), aligner.align(AUDIO, 0)), (0, 960));
    }
}
