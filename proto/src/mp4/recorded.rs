//! What the header of a recorded segment has beyond an initialisation segment: its duration, and its place among its neighbours.

use bincode::{Decode, Encode};
use bytes::{BufMut, Bytes};

use super::boxes::{put_box, put_full};
use super::init::{BRANDS, TrackEntry, init_with, movie_ticks};

/// Ties a segment to those before and after it. It is MediaMTX's box `mtxi`, so each server plays what the other has recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SegmentLink {
    /// The same in all segments that were recorded in one go.
    pub stream: [u8; 16],
    /// Counts them.
    pub number: u64,
    /// The segment's time zero on the stream's timeline.
    pub dts_micros: i64,
    /// The same on the wall clock, since 1970.
    pub wall_micros: i64,
}

impl SegmentLink {
    /// Whether nothing lies between `previous` and this segment.
    pub fn follows(&self, previous: &Self) -> bool {
        self.stream == previous.stream && previous.number.checked_add(1) == Some(self.number)
    }
}

/// Writes what a recorded file begins with. Its duration is zero until [`duration_field`] is written over it.
pub fn segment_header(tracks: &[TrackEntry], link: &SegmentLink) -> Bytes {
    init_with(tracks, |out| {
        put_box(out, b"udta", |out| {
            put_full(out, b"mtxi", 0, 0, |out| {
                out.put_slice(&link.stream);
                out.put_u64(link.number);
                out.put_i64(link.dts_micros.saturating_mul(1000));
                out.put_i64(link.wall_micros.saturating_mul(1000));
            });
        });
    })
}

/// Where the duration stands in a [`segment_header`], and its bytes.
pub fn duration_field(micros: i64) -> (u64, [u8; 4]) {
    // `ftyp`; the heads of `moov` and `mvhd`; version, two dates and the timescale.
    const OFFSET: usize = 8 + BRANDS.len() + 2 * 8 + 4 * 4;
    (OFFSET as u64, movie_ticks(micros).to_be_bytes())
}
