//! Folds identical log lines into one with their count. Pure.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use super::lines::LogRecord;

/// The lines of the current period.
#[derive(Debug)]
pub(super) struct RepeatFolder {
    hasher: RandomState,
    ends_at: Instant,
    /// How often each line has come, by its hash.
    seen: HashMap<u64, u64>,
    /// The last one of each line that is held back.
    held: HashMap<u64, LogRecord>,
}

impl RepeatFolder {
    pub(super) fn new(now: Instant) -> Self {
        Self { hasher: RandomState::new(), ends_at: now + PERIOD, seen: HashMap::new(), held: HashMap::new() }
    }

    /// The record, unless it is held back.
    pub(super) fn pass(&mut self, record: LogRecord) -> Option<LogRecord> {
        let key = self.hasher.hash_one((record.level, &record.fields));
        if self.seen.len() >= DISTINCT_MAX && !self.seen.contains_key(&key) {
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

    /// One record for each line that was held back, with the number of lines that it stands for.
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

/// So many of a line are written as they come: an operator who tries something a few times sees each try.
const UNFOLDED: u64 = 5;

/// Lines that are counted in a period; further ones are never folded.
const DISTINCT_MAX: usize = 4096;
