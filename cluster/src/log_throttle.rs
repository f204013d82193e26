//! Keeps an event that repeats from filling the log. Reads no clock and writes no line itself.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// Allows one log line per interval for each key. Without a key type, all events share one line.
#[derive(Debug)]
pub struct LogThrottle<K = ()> {
    interval: Duration,
    keys_max: usize,
    lines: BTreeMap<K, ThrottledLine>,
}

#[derive(Debug)]
struct ThrottledLine {
    logged_at: Instant,
    /// The events since then.
    repeats: u32,
}

impl LogThrottle {
    /// Creates a throttle for a single line.
    pub const fn new(interval: Duration) -> Self {
        Self::keyed(interval, 1)
    }

    /// Records an event, and returns whether to log it.
    pub fn allows(&mut self, now: Instant) -> bool {
        self.record((), now).is_some()
    }
}

impl<K: Ord> LogThrottle<K> {
    /// Creates a throttle that allows up to `keys_max` different lines per interval.
    pub const fn keyed(interval: Duration, keys_max: usize) -> Self {
        Self { interval, keys_max, lines: BTreeMap::new() }
    }

    /// Records an event. If it should be logged, returns the number of events since the key's last line, including this
    /// one, or zero for a new key.
    pub fn record(&mut self, key: K, now: Instant) -> Option<u32> {
        if let Some(line) = self.lines.get_mut(&key) {
            line.repeats = line.repeats.saturating_add(1);
            if now.duration_since(line.logged_at) < self.interval {
                return None;
            }
            line.logged_at = now;
            return Some(std::mem::take(&mut line.repeats));
        }
        // Old keys stay until their space is needed, so that their next line can still report the repeats.
        if self.lines.len() >= self.keys_max {
            self.lines.retain(|_, line| now.duration_since(line.logged_at) < self.interval);
        }
        // A peer can cause any number of different keys, which must fill neither the log nor the memory.
        if self.lines.len() >= self.keys_max {
            return None;
        }
        self.lines.insert(key, ThrottledLine { logged_at: now, repeats: 0 });
        Some(0)
    }

    /// Forgets all keys, so that the next event of each is logged.
    pub fn clear(&mut self) {
        self.lines.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn repeats_are_logged_once_per_interval() {
        const KEYS_MAX: usize = 1024;
        let mut throttle = LogThrottle::keyed(MINUTE, KEYS_MAX);
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(throttle.record(1, at(0)), Some(0));
        assert_eq!((2..60).step_by(2).find_map(|second| throttle.record(1, at(second))), None);
        assert_eq!(throttle.record(2, at(30)), Some(0), "something else");
        assert_eq!(throttle.record(1, at(60)), Some(30));
        assert_eq!(throttle.record(1, at(62)), None);
        assert_eq!((3..2000).filter_map(|other| throttle.record(other, at(63))).count(), KEYS_MAX - 2);
        assert_eq!(throttle.record(0, at(123)), Some(0));
    }

    #[test]
    fn cleared_throttle_logs_at_once() {
        let mut throttle = LogThrottle::new(MINUTE);
        let now = Instant::now();
        assert!(throttle.allows(now));
        assert!(!throttle.allows(now));
        throttle.clear();
        assert!(throttle.allows(now));
    }
}
