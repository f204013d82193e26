//! Holds entries until their date is known, for the readers that store a date with them. Pure.

use std::sync::Arc;
use std::time::Duration;

use weft_proto::time::WallClock;

use super::Entry;

/// Limits on held entries. The time outlasts the longest burst that the owner waits for.
const HOLD_MAX: Duration = Duration::from_secs(7);
const HOLD_BYTES_MAX: usize = 32 << 20;

/// Gives entries whose date is provisional the zero of the next one whose date is not.
#[derive(Debug, Default)]
pub struct DateQueue {
    held: Vec<Arc<Entry>>,
    held_bytes: usize,
    /// The zero of the latest entries that were dated.
    zero: Option<WallClock>,
    is_waiting: bool,
}

impl DateQueue {
    /// Queues an entry. Call [`Self::take`] before the next.
    pub fn push(&mut self, entry: Arc<Entry>, is_provisional: bool) {
        let waited = self.held.first().map_or(Duration::ZERO, |first| entry.arrived.since(first.arrived));
        self.held_bytes += entry.weight();
        self.held.push(entry);
        self.is_waiting = true;
        if !is_provisional {
            self.flush();
        } else if waited > HOLD_MAX || self.held_bytes > HOLD_BYTES_MAX {
            self.release();
        }
    }

    /// Whether entries wait for their date.
    pub const fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    /// Dates the held entries like the newest. Call it when the publisher is silent, which also ends a burst.
    pub fn flush(&mut self) {
        self.zero = self.held.last().map(|newest| newest.date.zero).or(self.zero);
        self.is_waiting = false;
    }

    /// Like [`Self::flush`], but a burst that has not ended is taken for a file upload, which is dated from its first unit.
    pub fn release(&mut self) {
        let newest = self.held.last().and_then(|newest| newest.date.after_burst());
        self.zero = newest.or(self.zero).or(self.held.first().map(|first| first.date.zero));
        self.is_waiting = false;
    }

    /// Removes the entries whose date is known, and returns them with their zero.
    pub fn take(&mut self) -> Option<(Vec<Arc<Entry>>, WallClock)> {
        if self.is_waiting || self.held.is_empty() {
            return None;
        }
        self.held_bytes = 0;
        Some((std::mem::take(&mut self.held), self.zero?))
    }
}
