//! The start rule: a joining player gets the newest group at once and still ends up at the live edge.
//!
//! With the original timestamps, a player would show the group's first frame now and stay that far behind. So they are
//! compressed into the time that the burst takes, ending at the live edge. Clients that analyze timestamps would measure
//! thousands of frames per second, so their first frames keep their spacing (`cursor/probed.rs`).

use std::time::Duration;

use weft_proto::time::ClockRate;

/// Options for the start of a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Join {
    /// The starting position.
    pub from: Start,
    /// The treatment of the initial burst's timestamps.
    pub times: Times,
    /// The rate limit of a burst in bytes per second, or `None` if the transport paces itself.
    pub pace: Option<u32>,
}

/// The starting position of a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// The next unit, even in mid-group.
    Live,
    /// The newest group.
    NewestGroup,
    /// The unit after this position, or the newest group if the position is not in the log.
    After(weft_proto::id::Position),
    /// The oldest stored unit.
    Everything,
}

/// The treatment of a burst's timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Times {
    /// Unchanged, for relays, recorders, forwarders and HLS.
    True,
    /// Compressed towards the live edge, for players that show frames as they arrive.
    Squeezed,
    /// Compressed only after the first frames, for clients that derive the frame rate from those.
    Probed {
        /// A group up to this age keeps all its timestamps. A video-only player lags by that much.
        whole: Duration,
    },
}

/// A start rule that the user can select.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StartMode {
    /// Depends on the client.
    #[default]
    Automatic,
    /// The whole newest group, with its original timestamps.
    Whole,
    /// The newest group, compressed towards the live edge.
    Quick,
    /// The next group.
    Live,
}

impl StartMode {
    /// Parses the name that URLs and the configuration use.
    pub fn named(name: &str) -> Option<Self> {
        let names =
            [("automatic", Self::Automatic), ("whole", Self::Whole), ("quick", Self::Quick), ("live", Self::Live)];
        names.into_iter().find(|(known, _)| *known == name).map(|(_, beginning)| beginning)
    }
}

impl Join {
    /// Applies a start mode that the user has selected.
    #[must_use]
    pub const fn beginning(mut self, with: StartMode) -> Self {
        match with {
            StartMode::Automatic => {}
            StartMode::Whole => self.times = Times::Probed { whole: Duration::MAX },
            StartMode::Quick => self.times = Times::Squeezed,
            StartMode::Live => self.from = Start::Live,
        }
        self
    }
}

/// Limits on the group that a player starts with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StartLimits {
    /// `startMax` in bytes.
    pub bytes_max: usize,
    /// `startMax` in time.
    pub age_max: Duration,
    /// The start mode for readers that do not select one.
    pub beginning: StartMode,
}

impl Default for StartLimits {
    fn default() -> Self {
        Self { bytes_max: 8 << 20, age_max: Duration::from_secs(10), beginning: StartMode::Automatic }
    }
}

/// The duration of a burst over a self-pacing transport. A group of 250 frames gets one frame per 0.4 ms, which keeps
/// timestamps distinct for every player. It is far below the 300 ms that a player may lag.
pub(crate) const BURST: Duration = Duration::from_millis(100);

/// An order-preserving mapping that compresses a span of path time before the live edge, and shifts what precedes it.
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

    /// Maps a path time in microseconds.
    pub fn micros(&self, time: i64) -> i64 {
        if time >= self.live_micros {
            return time;
        }
        if time < self.live_micros - self.span_micros {
            return time + self.span_micros - self.into_micros;
        }
        let before = i128::from(self.live_micros - time) * i128::from(self.into_micros) / i128::from(self.span_micros);
        self.live_micros - before as i64
    }

    /// Maps a timestamp in track ticks.
    pub fn ticks(&self, time: i64, rate: ClockRate) -> i64 {
        let micros = rate.to_micros(time);
        if micros < self.live_micros - self.span_micros {
            // Intervals stay exact.
            return time + rate.from_micros(self.span_micros - self.into_micros);
        }
        if micros >= self.live_micros { time } else { rate.from_micros(self.micros(micros)) }
    }

    /// Whether units at this decoding time are still compressed.
    pub const fn covers(&self, micros: i64) -> bool {
        micros < self.live_micros
    }

    /// The earliest audio timestamp within the compressed span. Older audio is dropped.
    pub(crate) const fn audio_from(&self) -> i64 {
        self.live_micros - self.into_micros
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compression_ends_at_live_edge() {
        let compression = TimeCompression::new(0, 10_000_000, BURST).unwrap();
        assert_eq!(compression.micros(0), 9_900_000);
        assert_eq!(compression.micros(5_000_000), 9_950_000);
        assert_eq!(compression.micros(10_000_000), 10_000_000);
        assert_eq!(compression.micros(10_040_000), 10_040_000);
    }

    #[test]
    fn compression_preserves_order() {
        let compression = TimeCompression::new(0, 1_000_000, BURST).unwrap();
        let mapped: Vec<i64> = (0..30).map(|n| compression.ticks(n * 3600, ClockRate::VIDEO)).collect();
        assert!(mapped.windows(2).all(|pair| pair[0] < pair[1]), "{mapped:?}");
    }

    #[test]
    fn short_span_is_not_compressed() {
        assert_eq!(TimeCompression::new(900_000, 1_000_000, BURST), None);
    }
}
