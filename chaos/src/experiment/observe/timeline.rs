//! Compares the timestamps that a reader gets with the times at which the frames were made, whichever publisher sent them.

use crate::experiment::SECOND_NS;

const TICKS_PER_SECOND: u64 = 90_000;

#[derive(Debug, Default)]
pub(crate) struct ReaderTimeline {
    /// Frames that were no newer than one that the connection had already carried.
    pub(crate) repeated: u64,
    /// The furthest that a frame's timestamp was from its place on the connection's timeline.
    pub(crate) shift_ns: u64,
    connection: Option<ConnectionTimeline>,
}

#[derive(Debug)]
struct ConnectionTimeline {
    /// The timestamp that frame 0 would have had, judged by the first frame.
    origin: u32,
    highest_seq: u32,
}

impl ReaderTimeline {
    /// Records a live frame. The buffered ones at the start of a connection may have compressed timestamps.
    pub(super) fn add(&mut self, seq: u32, timestamp: u32, frame_ns: u64) {
        let ticks = u128::from(seq) * u128::from(frame_ns * TICKS_PER_SECOND) / u128::from(SECOND_NS);
        let origin = timestamp.wrapping_sub(ticks as u32);
        let Some(connection) = &mut self.connection else {
            self.connection = Some(ConnectionTimeline { origin, highest_seq: seq });
            return;
        };
        self.repeated += u64::from(seq <= connection.highest_seq);
        connection.highest_seq = connection.highest_seq.max(seq);
        let shift = origin.wrapping_sub(connection.origin).cast_signed().unsigned_abs();
        self.shift_ns = self.shift_ns.max(u64::from(shift) * SECOND_NS / TICKS_PER_SECOND);
    }

    /// The next connection has a timeline of its own.
    pub(super) const fn disconnected(&mut self) {
        self.connection = None;
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    /// Adds frames at 10 fps, with timestamps that wrap around and are `late_ms` after their place.
    fn add(timeline: &mut ReaderTimeline, seqs: Range<u32>, late_ms: i32) -> (u64, u64) {
        for seq in seqs {
            let timestamp = (seq * 9000).wrapping_sub(50_000).wrapping_add_signed(late_ms * 90);
            timeline.add(seq, timestamp, SECOND_NS / 10);
        }
        (timeline.repeated, timeline.shift_ns / 1_000_000)
    }

    #[test]
    fn counts_repeats_and_shifts_within_a_connection() {
        let mut timeline = ReaderTimeline::default();
        assert_eq!(add(&mut timeline, 0..15, 0), (0, 0));
        assert_eq!(add(&mut timeline, 20..25, 0), (0, 0), "a loss alone shifts nothing");
        assert_eq!(add(&mut timeline, 30..35, -40), (0, 40));
        assert_eq!(add(&mut timeline, 30..40, 500), (5, 500));
        timeline.disconnected();
        assert_eq!(add(&mut timeline, 30..50, 7000), (5, 500));
    }
}
