//! A reader that holds a backlog, as a forward does.

use super::super::history::BacklogHold;
use super::super::log::LogLimits;
use super::super::testing::{at, entry_on};
use super::*;

/// Stalls a reader for this many frames, with a backlog of 10 s. Returns the video and audio frames that it then gets.
fn after_stall(frames: u64) -> [usize; 2] {
    let mut log = Log::new(LogLimits::default());
    let _bookmark = log.holding_bookmark(BacklogHold::firm(Duration::from_secs(30)));
    let mut cursor =
        Cursor::new(Join { from: Start::NewestGroup, times: Times::True, pace: None }, StartLimits::default());
    cursor.hold_backlog(Duration::from_secs(10));
    let mut out = Vec::new();
    for n in 0..=frames {
        (0..2).for_each(|track| log.push(entry_on(track, n, track == 1 || n % 25 == 0, 10)));
        let mut has_more = n == 0 || n == frames;
        while has_more {
            let mut batch = Vec::new();
            has_more = cursor.read(&log, at(n), Some(1_000), &mut batch).more;
            out.extend(batch);
        }
    }
    [0, 1].map(|track| out.iter().filter(|delivery| delivery.entry.unit.track.0 == track).count())
}

#[test]
fn short_stall_loses_nothing() {
    assert_eq!(after_stall(7 * 25), [176, 176]);
}

#[test]
fn long_stall_loses_only_video() {
    assert_eq!(after_stall(14 * 25 + 4), [1 + 5, 355]);
}

/// Otherwise a reader that collects its backlog in one vector would loop forever.
#[test]
fn batch_limit_ignores_earlier_deliveries() {
    let mut log = Log::new(LogLimits::default());
    let mut cursor = Cursor::new(Join { from: Start::Live, times: Times::True, pace: None }, StartLimits::default());
    let mut out = Vec::new();
    cursor.read(&log, at(0), None, &mut out);
    (0..=2 * BATCH_UNITS_MAX).for_each(|_| log.push(entry_on(1, 0, true, 10)));
    assert!(cursor.read(&log, at(0), None, &mut out).more);
    assert!(cursor.read_independent(&log, &mut out).more);
    assert_eq!(out.len(), 2 * BATCH_UNITS_MAX);
    assert!(!cursor.read(&log, at(0), None, &mut out).more);
    assert_eq!(out.len(), 2 * BATCH_UNITS_MAX + 1);
}
