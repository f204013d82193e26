//! Finds the samples before a chunk of a playlist. AAC frames overlap, so without them each chunk would start with a dropout.

use weft_proto::id::PathName;
use weft_proto::recording::{Chunk, ClipSample};

use crate::archive::LocatedSegment;
use crate::holder::OverlapQuery;
use crate::playback::chunk::stored_chunk;
use crate::playback::scan;
use crate::playback::state::PlaybackState;
use crate::playback::timeline::read_movie;
use crate::playback::tracks::KeptTracks;

/// Covers the lag and the warm-up of a block at 8 kHz.
const LEAD_IN_MICROS: i64 = 750_000;

/// The fragments before a chunk, with timestamps that the chunk continues.
pub(in crate::playback) struct LeadIn {
    /// The samples refer to it as segment 1.
    pub(in crate::playback) segment: LocatedSegment,
    pub(in crate::playback) fragments: Vec<Vec<ClipSample>>,
}

impl LeadIn {
    /// Returns `None` at the start of a recording, or if the earlier footage cannot be read.
    pub(in crate::playback) async fn find(
        state: &PlaybackState,
        path: &PathName,
        own: &LocatedSegment,
        chunk: &Chunk,
        kept: &KeptTracks,
    ) -> Option<Self> {
        let is_first = chunk.micros.start == 0;
        let segment = if is_first { previous_segment(state, path, own).await? } else { own.clone() };
        let file = &segment.summary;
        let (micros, distance) = match is_first {
            true => (file.duration_micros - LEAD_IN_MICROS..i64::MAX, own.summary.micros_after(file)),
            false => (chunk.micros.start - LEAD_IN_MICROS..chunk.micros.start, 0),
        };
        let index =
            scan::chunks(&state.scans, &segment, file.start_micros.saturating_add(micros.end), is_first).await.ok()?;
        let (bytes, micros) = index.covering(&micros);
        let shift_micros = chunk.shift_micros.saturating_sub(distance);
        let before = Chunk { file_micros: file.start_micros, bytes, micros, shift_micros };
        let mut fragments = stored_chunk(&segment, read_movie(&segment).await.ok()?, &before, kept).await.ok()?;
        fragments.iter_mut().flatten().for_each(|sample| sample.segment = 1);
        Some(Self { segment, fragments })
    }
}

/// The file that the same recorder wrote before this one, if it has the same tracks.
async fn previous_segment(state: &PlaybackState, path: &PathName, own: &LocatedSegment) -> Option<LocatedSegment> {
    let own = &own.summary;
    let link = own.link.as_ref()?;
    let number = link.number.checked_sub(1)?;
    let query = OverlapQuery::new(path, own.start_micros - LEAD_IN_MICROS..own.start_micros);
    state.archive.segments(&query).await.ok()?.found.into_iter().find(|other| {
        other.summary.tracks_checksum == own.tracks_checksum
            && other.summary.link.as_ref().is_some_and(|it| it.stream == link.stream && it.number == number)
    })
}
