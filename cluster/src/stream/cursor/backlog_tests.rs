//! A reader that holds a backlog, as a forward does.

use super::super::log::LogLimits;
use super::super::testing::{at, entry_on};
use super::*;

/// Stalls a reader for this many frames, with a backlog of 10 s. Returns the video and audio frames that it then gets.
fn after_stall(frames: u64) -> [usize; 2] {
    let mut log = Log::new(LogLimits::default());
    let _bookmark = log.holding_bookmark(Duration::from_secs(30));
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
