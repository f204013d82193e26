//! Places the timed data of an export or a chunk before the frames that it describes, however late it was posted.

use weft_proto::id::PathName;
use weft_proto::media::TimedMessage;
use weft_proto::mp4::{Sample, TrackEntry};
use weft_proto::recording::{Chunk, ClipSample, PlacedSegment, Span};

use super::message_reader::MessageReader;
use super::state::PlaybackState;
use crate::archive::{ArchiveError, LocatedSegment};
use crate::files::may_have_messages;
use crate::holder::OverlapQuery;

/// The next file of a run continues a chunk's dates if it begins this near to their end. Further off, the date has jumped.
const SEAM_MICROS_MAX: i64 = 1_000_000;

/// The messages of one download. The default has none.
#[derive(Default)]
pub(super) struct ClipMessages {
    /// `None` once it has ended.
    reader: Option<MessageReader>,
    segments: Vec<PlacedSegment<LocatedSegment>>,
    duration_micros: i64,
    /// The messages that have been read ahead, each with its time in the clip.
    pending: Vec<(TimedMessage, i64)>,
}

impl ClipMessages {
    pub(super) async fn open(
        state: &PlaybackState,
        path: &PathName,
        span: &Span<'_, LocatedSegment>,
    ) -> Result<Self, ArchiveError> {
        let (segments, duration_micros) = span.layout();
        if !may_describe(state, path, segments.iter().map(|placed| &placed.segment)) {
            return Ok(Self::default());
        }
        // Dates may be corrected in either direction from one file to the next.
        let zeros = segments.iter().map(zero_date);
        let Some((earliest, latest)) = zeros.clone().min().zip(zeros.max()) else { return Ok(Self::default()) };
        let dates = earliest..latest.saturating_add(duration_micros);
        let (reader, _) = MessageReader::open(state, OverlapQuery::new(path, dates)).await?;
        Ok(Self { reader: Some(reader), segments, duration_micros, pending: Vec::new() })
    }

    /// Returns the remaining messages up to the end of these samples, each with its time in the clip.
    pub(super) async fn before(
        &mut self,
        samples: &[Sample],
        tracks: &[TrackEntry],
    ) -> Result<Vec<(TimedMessage, i64)>, ArchiveError> {
        let end = |it: &Sample| tracks[it.track].rate.to_micros(it.pts.saturating_add(it.duration.into()));
        self.until(samples.iter().map(end).max().unwrap_or(0)).await
    }

    /// Returns the remaining messages before a time in the clip.
    pub(super) async fn until(&mut self, end_micros: i64) -> Result<Vec<(TimedMessage, i64)>, ArchiveError> {
        while let Some(reader) = &mut self.reader
            && time_in_clip(&self.segments, reader.complete_before()).0 < end_micros
        {
            let Some(batch) = reader.next().await? else {
                self.reader = None;
                break;
            };
            for message in batch {
                let (micros, is_shown) = time_in_clip(&self.segments, message.date.unix_micros());
                if is_shown && (0..self.duration_micros).contains(&micros) {
                    self.pending.push((message, micros));
                }
            }
        }
        Ok(self.pending.extract_if(.., |(_, micros)| *micros < end_micros).collect())
    }
}

/// The messages with the dates of a chunk.
#[derive(Default)]
pub(super) struct ChunkMessages {
    /// Each has its time in the playlist.
    timed: Vec<(TimedMessage, i64)>,
    /// The chunk ends a recording, and the next one repeats that end.
    is_repeated: bool,
}

impl ChunkMessages {
    /// Returns those that belong with the chunk's samples.
    pub(super) fn beside(mut self, fragments: &[Vec<ClipSample>], tracks: &[TrackEntry]) -> Vec<(TimedMessage, i64)> {
        let frames = fragments.iter().flatten().map(|it| &it.sample).filter(|sample| tracks[sample.track].is_video);
        let middle = |it: &Sample| tracks[it.track].rate.to_micros(it.pts.saturating_add(i64::from(it.duration / 2)));
        // Its audio may outlast its video, and the frames of that time are in the next chunk.
        if self.is_repeated
            && let Some(last) = frames.map(middle).max()
        {
            self.timed.retain(|(_, micros)| *micros <= last);
        }
        self.timed
    }
}

/// Reads the messages of a chunk.
pub(super) async fn of_chunk(
    state: &PlaybackState,
    path: &PathName,
    segment: &LocatedSegment,
    chunk: &Chunk,
) -> Result<ChunkMessages, ArchiveError> {
    if !may_describe(state, path, [segment]) {
        return Ok(ChunkMessages::default());
    }
    let file = &segment.summary;
    let start = file.start_micros.saturating_add(chunk.micros.start);
    let is_last = chunk.micros.end == i64::MAX;
    let end = if is_last { file.end_micros() } else { file.start_micros.saturating_add(chunk.micros.end) };
    let reach = if is_last { end.saturating_add(SEAM_MICROS_MAX) } else { end };
    let query = OverlapQuery { is_poll: true, ..OverlapQuery::new(path, start..reach) };
    let (reader, timeline) = MessageReader::open(state, query).await?;
    // A file's duration is rounded, and dates drift. Only the next file's start leaves no date to both chunks or to neither.
    let end = match timeline.start_after(file) {
        Some(next) if is_last && next.abs_diff(end) <= SEAM_MICROS_MAX.unsigned_abs() => next,
        _ => end,
    };
    let shift = chunk.shift_micros.saturating_sub(file.start_micros);
    let mut timed = Vec::new();
    for message in reader.read_matching(|_| true).await? {
        let date = message.date.unix_micros();
        if date < end {
            timed.push((message, date.saturating_add(shift)));
        }
    }
    let ends_run = is_last && timeline.start_after(file).is_none();
    Ok(ChunkMessages { timed, is_repeated: ends_run && timeline.is_covered_by_other(file, end) })
}

/// Whether messages may describe this footage. If not, it costs no search of its neighbours.
fn may_describe<'a>(
    state: &PlaybackState,
    path: &PathName,
    footage: impl IntoIterator<Item = &'a LocatedSegment>,
) -> bool {
    // The first messages after a path gets the key describe frames that were recorded without it.
    let has_key = !state.archive.config().data_names(path).is_empty();
    has_key || footage.into_iter().any(|segment| may_have_messages(&segment.summary))
}

/// The date of the clip's time zero, by the clock of one segment.
fn zero_date(placed: &PlacedSegment<LocatedSegment>) -> i64 {
    placed.segment.summary.start_micros.saturating_sub(placed.shift_micros)
}

/// Returns the time of a date, and `false` if that is in a gap which the clip skips.
fn time_in_clip(segments: &[PlacedSegment<LocatedSegment>], date: i64) -> (i64, bool) {
    let begin = |it: &PlacedSegment<_>| it.shift_micros.max(it.floor_micros.unwrap_or(i64::MIN));
    let index = segments.partition_point(|it| zero_date(it).saturating_add(begin(it)) <= date).saturating_sub(1);
    let micros = date.saturating_sub(zero_date(&segments[index]));
    let next_run = segments.get(index + 1).filter(|next| next.begins_run).map_or(i64::MAX, begin);
    (micros.min(next_run), micros < next_run)
}
