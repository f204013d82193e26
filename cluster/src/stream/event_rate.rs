//! Tells a busy thread from a lightly loaded one, by counting its events.

use std::time::{Duration, Instant};

/// A verdict holds for this long.
const WINDOW: Duration = Duration::from_millis(250);

/// From this many events a second, handling several at once saves much, because a millisecond has more than one. It
/// corresponds to 26 cameras or readers with 30 fps and AAC.
const BUSY_PER_SECOND: f64 = 2000.0;

/// Counts events in consecutive windows.
#[derive(Debug, Default)]
pub struct EventRate {
    since: Option<Instant>,
    count: usize,
    is_busy: bool,
}

impl EventRate {
    /// Counts events.
    pub const fn add(&mut self, events: usize) {
        self.count = self.count.saturating_add(events);
    }

    /// Whether the last complete window was busy.
    pub fn is_busy(&mut self, now: Instant) -> bool {
        let elapsed = now.duration_since(*self.since.get_or_insert(now));
        if elapsed >= WINDOW {
            let is_busy = self.count as f64 >= BUSY_PER_SECOND * elapsed.as_secs_f64();
            *self = Self { since: Some(now), count: 0, is_busy };
        }
        self.is_busy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follows_the_last_window() {
        let mut rate = EventRate::default();
        let start = Instant::now();
        let steps = [(0, 0, false), (100, 499, false), (250, 0, false), (500, 500, true), (600, 900, true)];
        for (millis, events, is_busy) in steps.into_iter().chain([(5000, 0, false)]) {
            rate.add(events);
            assert_eq!(rate.is_busy(start + Duration::from_millis(millis)), is_busy, "{millis}");
        }
    }
}
