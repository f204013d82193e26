//! Finds the fragment at which to begin reading a segment, so that a clip costs the same anywhere in it.

use parking_lot::Mutex;
use weft_proto::mp4::{BoxHeader, Movie};

use super::scan::{self, ScanCache};
use crate::archive::{ArchiveError, LocatedSegment, read_in_pieces};

/// Up to this time, reading from the start costs no more than a seek.
const SEEK_MICROS_MIN: i64 = 20_000_000;

/// The size of the index of a day with video and audio.
const INDEX_BYTES_MAX: u64 = 8 << 20;

/// The length of the box `mfro`, with which a closed file ends.
const INDEX_END_BYTES: u64 = 16;

/// Returns an offset from which all tracks of a segment can be played at a time in it.
pub(super) async fn offset(
    scans: &Mutex<ScanCache>,
    segment: &LocatedSegment,
    movie: &Movie,
    micros: i64,
) -> Result<u64, ArchiveError> {
    if micros < SEEK_MICROS_MIN {
        return Ok(0);
    }
    if let Some(offset) = read_index(segment).await.and_then(|index| movie.seek_offset(&index, micros)) {
        return Ok(offset);
    }
    // Open files and those of MediaMTX have no index, and a storage has the outline of each object.
    let date = segment.summary.start_micros.saturating_add(micros);
    Ok(scan::chunks(scans, segment, date, false).await?.seek_offset(micros))
}

/// Returns the content of a segment's `mfra`, if it has one.
async fn read_index(segment: &LocatedSegment) -> Option<Vec<u8>> {
    let (holder, file) = Some(segment.first_source()).filter(|(holder, _)| !holder.is_storage())?;
    let (_, length) = holder.block(file.clone(), u64::MAX).await.ok()?;
    let end = holder.read(file.clone(), length.checked_sub(INDEX_END_BYTES)?..length).await.ok()?;
    let index_bytes = u64::from(u32::from_be_bytes(*end.last_chunk()?));
    if end.get(4..8) != Some(b"mfro") || index_bytes > INDEX_BYTES_MAX {
        return None;
    }
    let range = length.checked_sub(index_bytes)?..length;
    let mut index = read_in_pieces(range, |piece| holder.read(file.clone(), piece)).await.ok()?;
    let head = BoxHeader::parse(&index).ok()?.filter(|head| head.kind == *b"mfra")?;
    Some(index.split_off(head.bytes))
}
