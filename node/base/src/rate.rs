//! Counts the input of publishers on each thread.

use std::cell::RefCell;
use std::time::Instant;

use weft_cluster::stream::EventRate;

thread_local!(static INPUT: RefCell<EventRate> = RefCell::default());

/// Counts a publisher's input on this thread. Requests do not count, so that they never cause their own delay.
pub fn note_input() {
    INPUT.with_borrow_mut(|rate| rate.add(1));
}

/// Whether publishers keep this thread busy.
pub fn has_busy_input() -> bool {
    INPUT.with_borrow_mut(|rate| rate.is_busy(Instant::now()))
}
