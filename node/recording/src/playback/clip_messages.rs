//! Places the timed data of an export before the frames that it describes, however late it was posted.

use weft_proto::id::PathName;
use weft_proto::media::TimedMessage;
use weft_proto::mp4::{Sample, TrackEntry};
use weft_proto::recording::{PlacedSegment, Span};

use super::data::MessageReader;
use super::state::PlaybackState;
use crate::archive::{ArchiveError, LocatedSegment};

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
        let Some((first, last)) = segments.first().zip(segments.last()) else { return Ok(Self::default()) };
        let dates = zero_date(first)..zero_date(last).saturating_add(duration_micros);
        let (reader, _) = MessageReader::open(state, path, &dates).await?;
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
