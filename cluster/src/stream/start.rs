//! The start rule: how a joining player gets the newest group at once and still comes to stand at the live edge.
//!
//! True times would leave a player one group behind for ever: it would show the group's first frame now and keep the
//! distance. There are two ways around that. What is sent in the burst can have its times compressed into the time that
//! the burst takes, ending at the live edge, where true times go on: that suits browsers, which show what they get.
//! Everything that looks at times measures thousands of frames a second then; it is shown the group again at its own
//! speed, until the next one begins (`cursor/replay.rs`).

use std::time::Duration;

use weft_proto::time::ClockRate;

/// How a subscription begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Join {
    /// Where.
    pub from: Start,
    /// With which times.
    pub times: Times,
    /// Reader-side limit of a burst in bytes a second; `None` where the transport paces itself.
    pub pace: Option<u32>,
}

/// Where a subscription begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// With what comes next; dependent tracks from their next random access point.
    Live,
    /// With the newest group.
    NewestGroup,
    /// After this position, or with the newest group where it is unknown or gone.
    After(weft_proto::id::Position),
    /// With the oldest that is kept.
    Everything,
}

/// Which times a burst has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Times {
    /// As published: relays, recorders, forwarders, HLS.
    True,
    /// Compressed to the live edge: players that show what they get.
    Squeezed,
    /// Later than they were, up to the next group: players that look at times, and whatever records.
    Replayed(ReplayOptions),
}

/// How a group is shown again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplayOptions {
    /// So much of it is given at once. Libraries that look at some frames before they show any have these immediately; others cannot
    /// bear what comes ahead of its time.
    pub ahead: Duration,
    /// A group up to this age is given whole instead, with its true times: nothing of it is missing, and a player of pictures alone is
    /// behind by no more than that.
    pub whole: Duration,
}

/// With what readers begin, where somebody has chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StartMode {
    /// As suits the reader.
    #[default]
    Automatic,
    /// With the newest group, whole and with its true times.
    Whole,
    /// With the newest group, compressed to the live edge.
    Quick,
    /// With the next group.
    Live,
}

impl StartMode {
    /// By its name, as URLs and configurations have it; `None` where that is none.
    pub fn named(name: &str) -> Option<Self> {
        let names =
            [("automatic", Self::Automatic), ("whole", Self::Whole), ("quick", Self::Quick), ("live", Self::Live)];
        names.into_iter().find(|(known, _)| *known == name).map(|(_, beginning)| beginning)
    }
}

impl Join {
    /// The same for who has chosen.
    #[must_use]
    pub const fn beginning(mut self, with: StartMode) -> Self {
        match with {
            StartMode::Automatic => {}
            StartMode::Whole => {
                self.times = Times::Replayed(ReplayOptions { ahead: Duration::ZERO, whole: Duration::MAX });
            }
            StartMode::Quick => self.times = Times::Squeezed,
            StartMode::Live => self.from = Start::Live,
        }
        self
    }
}

/// Bounds of a group that players are started with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StartLimits {
    /// `startMax` in bytes.
    pub bytes_max: usize,
    /// `startMax` in time.
    pub age_max: Duration,
    /// With what readers begin that have not chosen themselves.
    pub beginning: StartMode,
}

impl Default for StartLimits {
    fn default() -> Self {
        Self { bytes_max: 8 << 20, age_max: Duration::from_secs(10), beginning: StartMode::Automatic }
    }
}

/// Time that a burst takes over a transport that paces itself. A frame every 0.4 ms at 250 frames a group: distinct
/// times for every player, and far below the 300 ms that a player may be behind.
pub(crate) const BURST: Duration = Duration::from_millis(100);

/// A mapping of path time that compresses what lies before the live edge. Keeps order, ends at the live edge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeCompression {
    live_micros: i64,
    span_micros: i64,
    into_micros: i64,
}

impl TimeCompression {
    /// Compresses the time from `begin_micros` to `live_micros` into `into`; `None` when it fits already.
    pub fn new(begin_micros: i64, live_micros: i64, into: Duration) -> Option<Self> {
        let span_micros = live_micros - begin_micros;
        let into_micros = i64::try_from(into.as_micros()).unwrap_or(i64::MAX);
        (span_micros > into_micros).then_some(Self { live_micros, span_micros, into_micros })
    }

    /// Where a time of path time falls, microseconds.
    pub fn micros(&self, time: i64) -> i64 {
        if time >= self.live_micros {
            return time;
        }
        let before = i128::from(self.live_micros - time) * i128::from(self.into_micros) / i128::from(self.span_micros);
        self.live_micros - before as i64
    }

    /// Where a time in ticks of a track's clock falls, in the same ticks.
    pub fn ticks(&self, time: i64, rate: ClockRate) -> i64 {
        let micros = rate.to_micros(time);
        if micros >= self.live_micros { time } else { rate.from_micros(self.micros(micros)) }
    }

    /// Whether units at this decoding time are still compressed.
    pub const fn covers(&self, micros: i64) -> bool {
        micros < self.live_micros
    }

    /// The earliest true time of audio that belongs to the compressed span: what is older is left out.
    pub const fn audio_from(&self) -> i64 {
        self.live_micros - self.into_micros
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_seconds_fall_into_a_tenth_and_end_at_the_live_edge() {
        let compression = TimeCompression::new(0, 10_000_000, BURST).unwrap();
        assert_eq!(compression.micros(0), 9_900_000);
        assert_eq!(compression.micros(5_000_000), 9_950_000);
        assert_eq!(compression.micros(10_000_000), 10_000_000);
        assert_eq!(compression.micros(10_040_000), 10_040_000);
    }

    #[test]
    fn order_is_kept_for_presentation_times_too() {
        let compression = TimeCompression::new(0, 1_000_000, BURST).unwrap();
        let mapped: Vec<i64> = (0..30).map(|n| compression.ticks(n * 3600, ClockRate::VIDEO)).collect();
        assert!(mapped.windows(2).all(|pair| pair[0] < pair[1]), "{mapped:?}");
    }

    #[test]
    fn what_already_fits_is_left_alone() {
        assert_eq!(TimeCompression::new(900_000, 1_000_000, BURST), None);
    }
}
