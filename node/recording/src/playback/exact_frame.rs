//! Finds the recorded frame that is shown at a date, and those that a decoder needs before it.

use weft_media::snapshot::SnapshotError;
use weft_proto::limits::{MP4_FRAGMENT_BYTES_MAX, MP4_SAMPLES_MAX};
use weft_proto::mp4::Sample;
use weft_proto::recording::{ClipSample, Span, file_ranges};

use super::body::{MediaFiles, Piece};
use super::clip_reader::SegmentCursor;
use super::error::PlaybackError;
use super::snapshot::StillFrames;
use super::state::PlaybackState;
use crate::archive::LocatedSegment;

/// Many clients cut a date to milliseconds, and must still get its frame rather than the one before.
pub(super) const DATE_TOLERANCE_MICROS: i64 = 1000;

/// Returns `None` if the span has no frame as early as `date`. A file that ends after `growing_after` may still be written.
pub(super) async fn find(
    state: &PlaybackState,
    span: &Span<'_, LocatedSegment>,
    growing_after: i64,
    date: i64,
) -> Result<Option<StillFrames>, PlaybackError> {
    let (placed, _) = span.layout();
    // With B-frames, a file begins before its first frame is shown, so the frame may be in the previous one.
    let earlier = placed.iter().map(|it| &it.segment).rev().filter(|it| it.summary.start_micros <= date);
    for segment in earlier.take(2) {
        let is_newest = placed.last().is_some_and(|last| last.segment.summary == segment.summary);
        let may_grow = is_newest && segment.summary.end_micros() > growing_after;
        if let Some(frames) = find_in(state, segment, date, may_grow).await? {
            return Ok(Some(frames));
        }
    }
    Ok(None)
}

async fn find_in(
    state: &PlaybackState,
    segment: &LocatedSegment,
    date: i64,
    may_grow: bool,
) -> Result<Option<StillFrames>, PlaybackError> {
    let start = segment.summary.start_micros;
    let mut cursor = SegmentCursor::open(segment).await?;
    let video = cursor.movie.tracks.iter().position(|track| track.is_video).ok_or(SnapshotError::NoVideo)?;
    let track = cursor.movie.tracks[video].clone();
    cursor.seek(&state.scans, date.saturating_sub(start)).await?;
    let mut group = FrameGroup::new(track.rate.from_micros(date.saturating_sub(start)));
    while !group.is_complete
        && let Some(samples) = cursor.next().await?
    {
        samples.into_iter().filter(|sample| sample.track == video).try_for_each(|sample| group.add(sample))?;
    }
    // The audio may be on the disk before the video of the same time.
    if may_grow && !group.is_complete && !group.covers_wanted() {
        return Err(PlaybackError::NoSegments);
    }
    let samples = group.finish()?;
    let Some(last) = samples.last() else { return Ok(None) };
    let stored: Vec<_> = samples.iter().map(|sample| ClipSample { segment: 0, sample: *sample }).collect();
    Ok(Some(StillFrames {
        date: Some(start.saturating_add(track.rate.to_micros(last.pts))),
        pieces: file_ranges(&stored).into_iter().map(Piece::Stored).collect(),
        files: MediaFiles::new([segment.clone()]),
        track,
        samples,
    }))
}

/// The frames from the last keyframe that is shown before a time, in decoding order.
struct FrameGroup {
    /// In ticks.
    wanted: i64,
    frames: Vec<Sample>,
    /// No later frame can be shown before the wanted time.
    is_complete: bool,
}

impl FrameGroup {
    const fn new(wanted: i64) -> Self {
        Self { wanted, frames: Vec::new(), is_complete: false }
    }

    fn add(&mut self, frame: Sample) -> Result<(), SnapshotError> {
        self.is_complete |= frame.dts > self.wanted;
        if self.is_complete {
            return Ok(());
        }
        // A keyframe that is shown later may be followed by B-frames that need the group before it.
        if frame.is_sync && frame.pts <= self.wanted {
            self.frames = vec![frame];
        } else if self.frames.len() >= MP4_SAMPLES_MAX {
            return Err(SnapshotError::too_far());
        } else if !self.frames.is_empty() {
            self.frames.push(frame);
        }
        Ok(())
    }

    fn covers_wanted(&self) -> bool {
        self.frames.iter().any(|frame| (frame.pts..frame.pts + i64::from(frame.duration)).contains(&self.wanted))
    }

    /// Returns the frames up to the one that is shown at the wanted time.
    fn finish(mut self) -> Result<Vec<Sample>, SnapshotError> {
        let earlier = self.frames.iter().enumerate().filter(|(_, frame)| frame.pts <= self.wanted);
        let count = earlier.max_by_key(|(_, frame)| frame.pts).map_or(0, |(index, _)| index + 1);
        self.frames.truncate(count);
        let bytes: usize = self.frames.iter().map(|frame| frame.size as usize).sum();
        if bytes > MP4_FRAGMENT_BYTES_MAX { Err(SnapshotError::too_far()) } else { Ok(self.frames) }
    }
}
