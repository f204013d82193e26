//! Remembers where a replay is, so that it can continue from another source without a lost or repeated frame.
//!
//! Each source overlaps the one before it: a later listing of the footage, or the live stream. A track continues after
//! the very frame that it had last. If the source lacks that frame, the track continues at a later keyframe.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use weft_proto::limits::TRACKS_MAX;
use weft_proto::media::{TimedMessage, TrackId, Tracks, Unit};
use weft_proto::time::WallClock;

/// The times of one frame in two sources differ by a few ticks at most.
const SAME_FRAME_MICROS: i64 = 500;

/// Dates drift by less than this. If two zeros differ by more, path time has restarted or the date has jumped.
const DRIFT_MICROS_MAX: u64 = 2_000_000;

/// The newest messages that are remembered: 20 s at the highest rate.
const MESSAGES_MAX: usize = 8_000;

/// When a frame is decoded.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    /// In path time.
    pub micros: i64,
    /// The date of path time zero.
    pub zero: WallClock,
}

/// The last frame of each track, and the latest messages.
#[derive(Clone, Debug, Default)]
pub struct ReplayProgress {
    tracks: [TrackProgress; TRACKS_MAX],
    /// The date and the digest of each.
    messages: BTreeSet<(i64, u64)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct TrackProgress {
    last: Option<Moment>,
    source: SourceState,
}

/// Where the present source is, relative to a track's last frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum SourceState {
    #[default]
    Before,
    At,
    After,
}

impl Moment {
    /// That of a unit with these tracks.
    pub fn of(unit: &Unit, tracks: &Tracks, zero: WallClock) -> Self {
        let micros = tracks.get(unit.track).map_or(0, |track| track.clock_rate.to_micros(unit.dts));
        Self { micros, zero }
    }

    /// Its date, in microseconds since 1970.
    pub const fn date(self) -> i64 {
        self.zero.unix_micros().saturating_add(self.micros)
    }

    /// Whether the path times of both can be compared.
    pub(super) const fn has_timeline_of(self, other: Self) -> bool {
        self.zero.unix_micros().abs_diff(other.zero.unix_micros()) <= DRIFT_MICROS_MAX
    }

    /// Path time goes first, because a corrected date may be earlier than that of the frame before it.
    const fn since(self, earlier: Self) -> i64 {
        if self.has_timeline_of(earlier) {
            self.micros.saturating_sub(earlier.micros)
        } else {
            self.date().saturating_sub(earlier.date())
        }
    }
}

impl ReplayProgress {
    /// The date of the latest frame.
    pub fn date(&self) -> Option<i64> {
        self.tracks.iter().filter_map(|track| track.last).map(Moment::date).max()
    }

    /// Whether a track has had the frame at this moment, or a later one.
    pub fn has_reached(&self, track: TrackId, moment: Moment) -> bool {
        let last = self.tracks.get(usize::from(track.0)).and_then(|track| track.last);
        last.is_some_and(|last| moment.since(last) <= SAME_FRAME_MICROS)
    }

    /// Announces another source, which may begin with frames that are known.
    pub fn begin_source(&mut self) {
        self.tracks.iter_mut().for_each(|track| track.source = SourceState::Before);
    }

    /// Whether the source's next frame is new and can be decoded. If so, it is noted.
    pub fn admit(&mut self, id: TrackId, moment: Moment, random_access: bool) -> bool {
        let Some(track) = self.tracks.get_mut(usize::from(id.0)) else { return false };
        let step = track.last.map_or(i64::MAX, |last| moment.since(last));
        track.source = match track.source {
            SourceState::After => SourceState::After,
            _ if step < -SAME_FRAME_MICROS => SourceState::Before,
            _ if step <= SAME_FRAME_MICROS => SourceState::At,
            SourceState::Before if !random_access => SourceState::Before,
            SourceState::Before | SourceState::At => SourceState::After,
        };
        if track.source == SourceState::After {
            track.last = Some(moment);
        }
        track.source == SourceState::After
    }

    /// Notes a frame that has been admitted elsewhere.
    pub fn note(&mut self, id: TrackId, moment: Moment) {
        if let Some(track) = self.tracks.get_mut(usize::from(id.0)) {
            track.last = Some(moment);
        }
    }

    /// Whether a message is new. If so, it is noted.
    pub fn admit_message(&mut self, message: &TimedMessage) -> bool {
        let date = message.date.unix_micros();
        let digest = BuildHasherDefault::<DefaultHasher>::new().hash_one(&message.content);
        // A copy's frames, and the publisher's messages with them, are dated a microsecond later.
        if (-1..=1).any(|shift| self.messages.contains(&(date.saturating_add(shift), digest))) {
            return false;
        }
        if self.messages.len() >= MESSAGES_MAX {
            self.messages.pop_first();
        }
        self.messages.insert((date, digest))
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    /// The frames that are admitted from a source of 25 fps, in which every tenth is a keyframe.
    fn admitted(progress: &mut ReplayProgress, frames: Range<i64>, zero_millis: i64) -> Vec<i64> {
        let zero = WallClock::from_unix_micros(zero_millis * 1000);
        progress.begin_source();
        frames.filter(|n| progress.admit(TrackId(0), Moment { micros: n * 40_000, zero }, n % 10 == 0)).collect()
    }

    #[test]
    fn sources_join_at_the_last_frame_or_a_keyframe() {
        let mut progress = ReplayProgress::default();
        assert_eq!(admitted(&mut progress, 8..13, 0), [10, 11, 12]);
        assert_eq!(admitted(&mut progress, 10..15, -90), [13, 14], "the date was corrected");
        assert_eq!(admitted(&mut progress, 16..22, 0), [20, 21], "frame 15 is missing");
        assert_eq!(admitted(&mut progress, 0..2, 60_000), [0, 1], "path time has restarted");
        assert_eq!(admitted(&mut progress, 22..40, 0), [0; 0], "all dates are older");
    }
}
