//! Brings the tracks of one publisher onto one time axis.
//!
//! RTP timestamps of different tracks begin anywhere (RFC 3550 section 5.1). Sender reports tie them to one wall clock;
//! until they come, arrival does. So the first units are held to let the reports come: for a moment while somebody waits
//! for them, longer while nobody does, so that all that is kept for later readers stands right. If reports come later
//! than that and disagree, the track that is early moves forward: no track ever goes back.
//!
//! The crystals of one device differ: sound that runs 100 ppm fast is a third of a second ahead after an hour. So the reports
//! are followed for as long as they come, slowly, for each is off by some milliseconds. Pictures keep their times, and the
//! other tracks stay beside them.

use core::time::Duration;
use smallvec::SmallVec;

use crate::media::TrackId;
use crate::time::{ClockRate, Now, WallClock};

/// How long first units are held for sender reports while somebody reads. ffmpeg sends them with the first packet.
pub const HOLD: Duration = Duration::from_millis(100);

/// The same while nobody reads. GStreamer's first reports come when RFC 3550 section 6.3.1 has them come at first: 1 to 3 s
/// after the first packets.
pub const HOLD_UNREAD: Duration = Duration::from_millis(3_500);

/// Offsets that differ less than this are left alone.
const TOLERANCE_MICROS: i64 = 1_000;

/// Offsets that differ more than this come from a clock that nobody set.
const NONSENSE_MICROS: i64 = 10_000_000;

/// In this time most of a difference is made up for. Reports come every few seconds and jitter by some milliseconds, of which one
/// is left so; and a clock that is off by 100 ppm is behind by 6 ms for ever.
const FOLLOW_MICROS: i64 = 60_000_000;

/// Followed tracks go faster or slower by one part in so many at most: 0.1 ms in a frame of sound.
const HURRY: i64 = 200;

/// Offsets of all tracks of a publisher.
#[derive(Clone, Debug)]
pub struct TrackAligner {
    timings: SmallVec<[TrackTiming; 2]>,
    first_at: Option<Now>,
    settled: bool,
}

#[derive(Clone, Copy, Debug)]
struct TrackTiming {
    rate: ClockRate,
    /// First ticks and when they arrived.
    first: Option<(i64, Now)>,
    /// Wall clock of the first ticks, once a sender report tells; as the last one does.
    wall_micros: Option<i64>,
    /// Where the first ticks stand on the common axis, microseconds.
    at_micros: Option<i64>,
    /// What following has added to that, in nanoseconds: a frame's part of it is less than a microsecond.
    followed_nanos: i64,
    /// Ticks up to which the reports were followed.
    followed: i64,
}

impl TrackAligner {
    /// For tracks with these clocks.
    pub fn new(rates: impl IntoIterator<Item = ClockRate>) -> Self {
        let timing = |rate| TrackTiming {
            rate,
            first: None,
            wall_micros: None,
            at_micros: None,
            followed_nanos: 0,
            followed: 0,
        };
        Self { timings: rates.into_iter().map(timing).collect(), first_at: None, settled: false }
    }

    /// Takes note of a unit and of what sender reports say of its time.
    pub fn saw(&mut self, track: TrackId, ticks: i64, now: Now, wall: Option<WallClock>) {
        let Some(timing) = self.timings.get_mut(usize::from(track.0)) else { return };
        self.first_at.get_or_insert(now);
        let (first, _) = *timing.first.get_or_insert_with(|| {
            timing.followed = ticks;
            (ticks, now)
        });
        let Some(wall) = wall else { return };
        let wall_micros = wall.unix_micros().saturating_sub(timing.rate.to_micros(ticks - first));
        if timing.wall_micros.replace(wall_micros).is_none() && self.settled {
            self.correct();
        }
    }

    /// Whether units can go: all tracks have reports, or the wait is over. `read`: somebody waits for them.
    pub fn is_ready(&mut self, now: Now, read: bool) -> bool {
        if self.settled {
            return true;
        }
        let Some(first_at) = self.first_at else { return false };
        let alone = self.timings.len() == 1;
        self.settled = alone || self.is_tied() || now.since(first_at) >= if read { HOLD } else { HOLD_UNREAD };
        self.settled
    }

    /// Whether sender reports of all tracks tie them together: no time will be corrected any more.
    pub fn is_tied(&self) -> bool {
        self.timings.iter().all(|timing| timing.wall_micros.is_some())
    }

    /// When [`Self::is_ready`] turns true by itself.
    pub fn deadline(&self, read: bool) -> Option<Now> {
        let hold = if read { HOLD } else { HOLD_UNREAD };
        self.first_at.filter(|_| !self.settled).map(|at| at.after(hold))
    }

    /// Whether units go as they come.
    pub const fn is_settled(&self) -> bool {
        self.settled
    }

    /// The unit's time on the common axis, in ticks of its track's clock. Call when ready.
    pub fn align(&mut self, track: TrackId, ticks: i64) -> i64 {
        let index = usize::from(track.0);
        if self.timings.get(index).is_some_and(|timing| timing.at_micros.is_none()) {
            self.place(index);
        }
        self.follow(index, ticks);
        self.timings.get(index).map_or(ticks, |timing| {
            let (first, _) = timing.first.unwrap_or_default();
            ticks - first + timing.rate.from_micros(timing.at().unwrap_or(0))
        })
    }

    /// The track that keeps its times: the first with the clock of pictures, or else the first.
    fn guide(&self) -> usize {
        self.timings.iter().position(|timing| timing.rate == ClockRate::VIDEO).unwrap_or(0)
    }

    /// Moves a track a little towards where the reports have it beside the guide.
    fn follow(&mut self, index: usize, ticks: i64) {
        let guide = self.guide();
        let Some(lead) = self.timings.get(guide).filter(|_| guide != index).and_then(TrackTiming::lead) else { return };
        let Some(timing) = self.timings.get_mut(index) else { return };
        let passed = timing.rate.to_micros(ticks.saturating_sub(timing.followed));
        let Some(own) = timing.lead().filter(|_| passed > 0) else { return };
        timing.followed = ticks;
        let off = lead.saturating_sub(own);
        // The first of all ticks has nothing before it, and after a pause nothing is made up for at once.
        if off.abs() < NONSENSE_MICROS && passed < FOLLOW_MICROS {
            let slowly = i128::from(off) * i128::from(passed) * 1_000 / i128::from(FOLLOW_MICROS);
            let most = i128::from(passed * 1_000 / HURRY);
            timing.followed_nanos += slowly.clamp(-most, most) as i64;
        }
    }

    /// Gives a track its place beside those that have one.
    fn place(&mut self, index: usize) {
        let timing = self.timings[index];
        let Some((_, arrived)) = timing.first else { return };
        let reference = self.timings.iter().find_map(|other| Some((other, other.at()?)));
        let at = reference.map_or(0, |(other, at)| match (timing.wall_micros, other.wall_micros) {
            (Some(wall), Some(other_wall)) if (wall - other_wall).abs() < NONSENSE_MICROS => at + wall - other_wall,
            _ => {
                let (_, other_arrived) = other.first.unwrap_or_default();
                at + arrived.micros() as i64 - other_arrived.micros() as i64
            }
        });
        self.timings[index].at_micros = Some(at);
    }

    /// All reports are known now: the track that is earliest in comparison to its wall clock moves forward.
    fn correct(&mut self) {
        let leads = self.timings.iter().filter_map(TrackTiming::lead);
        let (Some(latest), Some(earliest)) = (leads.clone().max(), leads.min()) else { return };
        if latest - earliest > NONSENSE_MICROS {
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
    /// Where the first ticks stand on the common axis now.
    fn at(&self) -> Option<i64> {
        Some(self.at_micros? + self.followed_nanos / 1_000)
    }

    /// Path time minus wall time: equal for all tracks that are aligned.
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
    fn reports_of_all_tracks_settle_it_at_once() {
        let mut aligner = aligner();
        aligner.saw(VIDEO, 5_000_000, at(0), wall(100));
        assert!(!aligner.is_ready(at(0), true));
        aligner.saw(AUDIO, 77, at(30), wall(80));
        assert!(aligner.is_ready(at(30), true));
        assert_eq!(aligner.align(VIDEO, 5_000_000), 0);
        assert_eq!(aligner.align(AUDIO, 77), -960, "20 ms before the video, whenever it arrived");
    }

    #[test]
    fn without_reports_arrival_decides_after_the_hold() {
        let mut aligner = aligner();
        aligner.saw(VIDEO, 0, at(0), None);
        aligner.saw(AUDIO, 0, at(10), None);
        assert!(!aligner.is_ready(at(99), true));
        assert_eq!(aligner.deadline(true), Some(at(100)));
        assert!(aligner.is_ready(at(100), true));
        assert_eq!((aligner.align(VIDEO, 0), aligner.align(AUDIO, 0)), (0, 480));
    }

    #[test]
    fn while_nobody_reads_reports_are_waited_for_longer() {
        let mut aligner = aligner();
        aligner.saw(VIDEO, 0, at(0), None);
        aligner.saw(AUDIO, 0, at(0), None);
        assert!(!aligner.is_ready(at(2_000), false));
        assert_eq!(aligner.deadline(false), Some(at(3_500)));
        aligner.saw(VIDEO, 180_000, at(2_000), wall(2_000));
        aligner.saw(AUDIO, 96_000, at(2_000), wall(2_040));
        assert!(aligner.is_ready(at(2_000), false));
        assert_eq!((aligner.align(VIDEO, 0), aligner.align(AUDIO, 0)), (0, 1_920), "from the first unit on");
        assert!(aligner.is_settled());
    }

    #[test]
    fn late_reports_move_the_early_track_forward_never_one_back() {
        let mut aligner = aligner();
        aligner.saw(VIDEO, 0, at(0), None);
        aligner.saw(AUDIO, 0, at(0), None);
        assert!(aligner.is_ready(at(100), true));
        assert_eq!((aligner.align(VIDEO, 0), aligner.align(AUDIO, 0)), (0, 0));
        // The reports say that the audio belongs 50 ms after the video.
        aligner.saw(VIDEO, 9000, at(100), wall(100));
        aligner.saw(AUDIO, 4800, at(100), wall(150));
        assert_eq!((aligner.align(VIDEO, 0), aligner.align(AUDIO, 0)), (0, 2400));
    }

    /// Reports of a track every five seconds, each off by some milliseconds: what the last one says of these ticks.
    fn reported(seconds: f64, ticks: i64, hertz: f64) -> Option<WallClock> {
        let n = (seconds / 5.0).floor();
        let jitter = (n * 7.0 + hertz).rem_euclid(17.0) - 8.0;
        let since = (ticks as f64 - n * 5.0 * hertz) / if hertz > 80_000.0 { 90_000.0 } else { 48_000.0 };
        wall(0).map(|wall| {
            WallClock::from_unix_micros(wall.unix_micros() + ((n * 5.0 + jitter / 1e3 + since) * 1e6) as i64)
        })
    }

    #[test]
    fn sound_that_runs_fast_stays_beside_the_picture_for_an_hour() {
        // The sound's crystal is 100 ppm fast: so many ticks are a true second.
        let (mut aligner, hertz) = (aligner(), 48_000.0 * 1.0001);
        let mut last = None;
        for n in 0..3_600 * 50_i64 {
            let seconds = n as f64 / 50.0;
            let now = at(n as u64 * 20);
            let (picture, sound) = (n * 1_800, (seconds * hertz) as i64);
            aligner.saw(VIDEO, picture, now, reported(seconds, picture, 90_000.0));
            aligner.saw(AUDIO, sound, now, reported(seconds, sound, hertz));
            assert!(aligner.is_ready(now, true));
            let shown = aligner.align(VIDEO, picture);
            let heard = aligner.align(AUDIO, sound);
            assert_eq!(shown, picture, "pictures keep their times");
            let apart = (ClockRate::VIDEO.to_micros(shown) - heard * 1_000_000 / 48_000).abs();
            assert!(apart < 40_000, "{apart} µs apart after {seconds} s");
            let step = heard - last.replace(heard).unwrap_or(heard - 960);
            assert!((954..=966).contains(&step), "a frame of {step} ticks");
        }
    }

    #[test]
    fn a_clock_that_nobody_set_is_not_believed() {
        let mut aligner = aligner();
        aligner.saw(VIDEO, 0, at(0), wall(0));
        aligner.saw(AUDIO, 0, at(20), wall(3_600_000));
        assert!(aligner.is_ready(at(20), true));
        assert_eq!((aligner.align(VIDEO, 0), aligner.align(AUDIO, 0)), (0, 960));
    }
}
