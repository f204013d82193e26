//! The extra header fields of a recorded segment: its duration and the link to its neighbours.

use bincode::{Decode, Encode};
use bytes::{BufMut, Bytes};

use super::boxes::{put_box, put_full};
use super::init::{MUXED_BRANDS, TrackEntry, init_with, movie_ticks};

/// Links consecutive segments. This is MediaMTX's `mtxi` box, so each server can play the other's recordings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SegmentLink {
    /// Identifies one uninterrupted recording.
    pub stream: [u8; 16],
    /// The segment's sequence number in that recording.
    pub number: u64,
    /// The segment's time zero on the stream's timeline.
    pub dts_micros: i64,
    /// The segment's time zero as Unix time.
    pub wall_micros: i64,
}

impl SegmentLink {
    /// Whether this segment directly follows `previous`.
    pub fn follows(&self, previous: &Self) -> bool {
        self.stream == previous.stream && previous.number.checked_add(1) == Some(self.number)
    }
}

/// Writes the header of a recorded file. The duration is zero until [`duration_field`] overwrites it.
pub fn segment_header(tracks: &[TrackEntry], link: &SegmentLink) -> Bytes {
    init_with(MUXED_BRANDS, tracks, None, |out| {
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

/// Returns the offset of the duration in a [`segment_header`], and the bytes to write there.
pub fn duration_field(micros: i64) -> (u64, [u8; 4]) {
    // Skips `ftyp`, the headers of `moov` and `mvhd`, the version, two dates and the timescale.
    const OFFSET: usize = 8 + MUXED_BRANDS.len() + 2 * 8 + 4 * 4;
    (OFFSET as u64, movie_ticks(micros).to_be_bytes())
}
