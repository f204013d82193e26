//! Folds identical log lines into one line with a count. Does no I/O.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use super::lines::LogRecord;

/// The lines of the current period.
#[derive(Debug)]
pub(super) struct RepeatFolder {
    hasher: RandomState,
    ends_at: Instant,
    /// Occurrences of each line, by hash.
    seen: HashMap<u64, u64>,
    /// The latest record of each suppressed line.
    held: HashMap<u64, LogRecord>,
}

impl RepeatFolder {
    pub(super) fn new(now: Instant) -> Self {
        Self { hasher: RandomState::new(), ends_at: now + PERIOD, seen: HashMap::new(), held: HashMap::new() }
    }

    /// Returns the record unless it is suppressed.
    pub(super) fn pass(&mut self, record: LogRecord) -> Option<LogRecord> {
        let key = self.hasher.hash_one((record.level, &record.fields));
        if record.fields.is_audit() || self.seen.len() >= DISTINCT_MAX && !self.seen.contains_key(&key) {
            return Some(record);
        }
        let count = self.seen.entry(key).or_default();
        *count += 1;
        if *count <= UNFOLDED {
            return Some(record);
        }
        self.held.insert(key, record);
        None
    }

    /// When [`Self::end_period`] is due.
    pub(super) const fn ends_at(&self) -> Instant {
        self.ends_at
    }

    /// Returns one record per suppressed line, with the number of occurrences that it replaces.
    pub(super) fn end_period(&mut self, now: Instant) -> Vec<LogRecord> {
        let Self { seen, held, .. } = std::mem::replace(self, Self::new(now));
        let mut records = Vec::new();
        for (key, mut record) in held {
            record.fields.set("times", (seen[&key] - UNFOLDED).into());
            records.push(record);
        }
        records.sort_by_key(|record| record.time);
        records
    }
}

const PERIOD: Duration = Duration::from_secs(10);

/// Occurrences written before folding starts, so that an operator who retries a few times sees each attempt.
const UNFOLDED: u64 = 5;

/// Maximum distinct lines tracked per period. Further lines are never folded.
const DISTINCT_MAX: usize = 4096;
