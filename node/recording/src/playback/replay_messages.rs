//! The messages that an HLS replay has besides its `emsg` boxes: ad breaks in the playlist, and captions as WebVTT.

use std::ops::Range;

use weft_proto::id::PathName;
use weft_proto::media::TimedMessage;
use weft_proto::media::message::names;
use weft_proto::recording::{Chunk, SegmentSummary, caption_segment};

use super::message_reader::MessageReader;
use super::state::PlaybackState;
use crate::archive::ArchiveError;
use crate::holder::OverlapQuery;

/// Captions this near to a chunk are read too. An earlier one may still be shown, and a later one may cut one short.
const CAPTION_REACH_MICROS: i64 = 10_000_000;

/// Whether the path has this name in its key `data`.
pub(super) fn carries(state: &PlaybackState, path: &PathName, name: &str) -> bool {
    state.archive.config().carries_data(path, name)
}

/// Returns the cues of SCTE-35 with these dates, in the order of their dates.
pub(super) async fn cues(
    state: &PlaybackState,
    path: &PathName,
    dates: Range<i64>,
) -> Result<Vec<TimedMessage>, ArchiveError> {
    read_by_date(state, path, dates, names::SCTE35).await
}

/// Returns the WebVTT segment that goes with a chunk of `file`, without the captions before `earliest`.
pub(super) async fn captions(
    state: &PlaybackState,
    path: &PathName,
    file: &SegmentSummary,
    chunk: &Chunk,
    earliest: i64,
) -> Result<String, ArchiveError> {
    let start = file.start_micros.saturating_add(chunk.micros.start);
    let end = file.start_micros.saturating_add(chunk.micros.end.min(file.duration_micros));
    let near = start.saturating_sub(CAPTION_REACH_MICROS).max(earliest)..end.saturating_add(CAPTION_REACH_MICROS);
    let captions = read_by_date(state, path, near, names::CAPTIONS).await?;
    Ok(caption_segment(&captions, &(start..end), chunk.shift_micros.saturating_sub(file.start_micros)))
}

async fn read_by_date(
    state: &PlaybackState,
    path: &PathName,
    dates: Range<i64>,
    name: &str,
) -> Result<Vec<TimedMessage>, ArchiveError> {
    let query = OverlapQuery { is_poll: true, ..OverlapQuery::new(path, dates) };
    let (mut reader, _) = MessageReader::open(state, query).await?;
    if name == names::SCTE35 {
        reader = reader.only_cues();
    }
    let mut messages = reader.read_matching(|found| found == name).await?;
    messages.sort_by_key(|message| message.date);
    Ok(messages)
}
