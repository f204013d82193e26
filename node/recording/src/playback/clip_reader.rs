//! Walks through the fragments of a span, and finds the samples of an interval in them.

use std::collections::VecDeque;
use std::sync::Arc;

use hyper::HeaderMap;
use parking_lot::Mutex;
use weft_proto::mp4::{Movie, Sample, TrackEntry};
use weft_proto::recording::{Clip, ClipSample, PlacedSegment, Span};
use weft_proto::wire::recording::StoredFragment;

use super::aac::OutputTracks;
use super::body::{MediaFiles, MediaPart};
use super::scan::ScanCache;
use super::seek;
use super::state::PlaybackState;
use super::timeline::read_movie;
use super::tracks::{KeptTracks, WantedTracks, language_header};
use crate::archive::{ArchiveError, LocatedSegment};

/// The fragments that are searched for the first sample of each track of a run.
const RUN_START_FRAGMENTS_MAX: usize = 64;

/// Enough fragments for a preview.
const FIRST_BATCH: usize = 4;

/// The samples of one download.
pub(super) struct ClipReader {
    segments: Vec<PlacedSegment<LocatedSegment>>,
    /// The tracks at the start. They describe the samples of all segments.
    pub(super) tracks: OutputTracks,
    kept: KeptTracks,
    pub(super) language_header: HeaderMap,
    pub(super) duration_micros: i64,
    clip: Clip,
    /// The number of segments that have been opened.
    opened: usize,
    cursor: Option<SegmentCursor>,
    scans: Arc<Mutex<ScanCache>>,
    /// The date of the first video frame, which is a keyframe.
    pub(super) keyframe_date: Option<i64>,
    /// Until then, the date of each keyframe by its segment and offset. A clip changes the times of its first frames.
    keyframes: Vec<((usize, u64), i64)>,
}

/// The read position in one segment.
pub(super) struct SegmentCursor {
    segment: LocatedSegment,
    pub(super) movie: Movie,
    fragments: VecDeque<StoredFragment>,
    /// Where the fragments that have been returned end, in the file and in its time.
    offset: u64,
    end_micros: i64,
    /// The number of fragments to read next. It doubles, so that a short clip reads little beyond its end.
    batch: usize,
    is_over: bool,
}

impl ClipReader {
    /// Reads `span` from its start, into the kind of clip that `new_clip` creates.
    pub(super) async fn open(
        state: &PlaybackState,
        span: &Span<'_, LocatedSegment>,
        new_clip: fn(&[TrackEntry], i64) -> Clip,
        choice: WantedTracks,
    ) -> Result<Self, ArchiveError> {
        let stored = read_movie(span.first()).await?.tracks;
        let kept = KeptTracks::new(&stored, choice.filter);
        let tracks = kept.entries(&stored);
        let (segments, duration_micros) = span.layout();
        let clip = new_clip(&tracks, duration_micros);
        let tracks = OutputTracks::new(&tracks, choice.audio);
        Ok(Self {
            segments,
            tracks,
            kept,
            language_header: language_header(&stored),
            duration_micros,
            clip,
            opened: 0,
            cursor: None,
            scans: state.scans.clone(),
            keyframe_date: None,
            keyframes: Vec::new(),
        })
    }

    /// After the last sample: the date up to which a recording that is still growing will not change. `None` if that
    /// holds for the whole clip.
    pub(super) fn settled_date(&self) -> Option<i64> {
        let settled = self.clip.settled_micros();
        let placed = self.segments.iter().rfind(|placed| placed.shift_micros <= settled)?;
        (!self.clip.is_complete()).then(|| placed.segment.summary.start_micros + (settled - placed.shift_micros))
    }

    /// The segments that [`ClipSample::segment`] refers to.
    pub(super) fn files(&self) -> MediaFiles {
        MediaFiles::new(self.segments.iter().map(|placed| placed.segment.clone()))
    }

    /// One of those segments.
    pub(super) fn segment(&self, index: usize) -> &PlacedSegment<LocatedSegment> {
        &self.segments[index]
    }

    /// The samples of the next fragment that has any; `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<MediaPart>, ArchiveError> {
        while let Some(samples) = self.next_selected().await? {
            let date = |it: &ClipSample| self.keyframes.iter().find(|(at, _)| *at == (it.segment, it.sample.offset));
            self.keyframe_date = self.keyframe_date.or_else(|| Some(samples.iter().find_map(date)?.1));
            let part = self.tracks.push(&samples);
            if !part.samples.is_empty() {
                return Ok(Some(part));
            }
        }
        Ok(Some(self.tracks.finish()).filter(|rest| !rest.samples.is_empty()))
    }

    /// Like [`Self::next`], for a caller that reads the stored samples itself.
    pub(super) async fn next_selected(&mut self) -> Result<Option<Vec<ClipSample>>, ArchiveError> {
        while !self.clip.is_complete() {
            let Some(samples) = self.next_fragment().await? else { break };
            let index = self.opened - 1;
            self.note_keyframes(index, &samples);
            let selected = self.clip.select(index, self.segments[index].shift_micros, samples);
            if !selected.is_empty() {
                return Ok(Some(selected));
            }
        }
        Ok(Some(self.clip.finish()).filter(|rest| !rest.is_empty()))
    }

    fn note_keyframes(&mut self, segment: usize, samples: &[Sample]) {
        if self.keyframe_date.is_some() {
            return;
        }
        let start_micros = self.segments[segment].segment.summary.start_micros;
        for sample in samples.iter().filter(|sample| sample.is_sync) {
            if let Some(track) = self.tracks.entries.get(sample.track).filter(|track| track.is_video) {
                let date = start_micros.saturating_add(track.rate.to_micros(sample.pts));
                self.keyframes.push(((segment, sample.offset), date));
            }
        }
    }

    async fn next_fragment(&mut self) -> Result<Option<Vec<Sample>>, ArchiveError> {
        loop {
            if let Some(cursor) = &mut self.cursor
                && let Some(samples) = cursor.next().await?
            {
                return Ok(Some(self.kept.select(samples)));
            }
            let Some((placed, later)) = self.segments[self.opened..].split_first() else { return Ok(None) };
            if placed.begins_run {
                let next_run = later.iter().find(|next| next.begins_run);
                match next_run {
                    Some(next) => {
                        let first = SegmentCursor::open(&next.segment).await?.first_samples().await?;
                        self.clip.begin_run(Some((&self.kept.select(first), next.shift_micros)));
                    }
                    None => self.clip.begin_run(None),
                }
                self.clip.set_floors(placed.floor_micros, next_run.and_then(|next| next.floor_micros));
            }
            let mut cursor = SegmentCursor::open(&placed.segment).await?;
            cursor.seek(&self.scans, placed.floor_micros.unwrap_or(0).saturating_sub(placed.shift_micros)).await?;
            self.cursor = Some(cursor);
            self.opened += 1;
        }
    }
}

impl SegmentCursor {
    pub(super) async fn open(segment: &LocatedSegment) -> Result<Self, ArchiveError> {
        let (movie, fragments) = (read_movie(segment).await?, VecDeque::new());
        Ok(Self {
            segment: segment.clone(),
            movie,
            fragments,
            offset: 0,
            end_micros: 0,
            batch: FIRST_BATCH,
            is_over: false,
        })
    }

    /// Skips the fragments that are not needed to play from a time in the segment.
    pub(super) async fn seek(&mut self, scans: &Mutex<ScanCache>, micros: i64) -> Result<(), ArchiveError> {
        self.offset = seek::offset(scans, &self.segment, &self.movie, micros).await?;
        if self.offset > 0 {
            // Damage that is found here says nothing about the footage before it.
            self.end_micros = micros;
        }
        Ok(())
    }

    /// The samples of the next fragment; `None` at the end. Fails if the file is damaged and has no intact twin.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Sample>>, ArchiveError> {
        while !self.is_over {
            if self.fragments.is_empty() {
                self.fragments = self.segment.some_fragments(self.offset, self.batch).await?.into();
                self.batch = self.batch.saturating_mul(2);
            }
            if let Some(StoredFragment { offset, moof, data }) = self.fragments.pop_front()
                && let Ok(samples) = self.movie.samples(&moof, offset, &data)
            {
                self.offset = data.end;
                self.end_micros = samples.iter().map(|it| self.movie.end_micros(it)).fold(self.end_micros, i64::max);
                return Ok(Some(samples));
            }
            self.fragments.clear();
            self.is_over = !self.segment.continues_after(self.offset, self.end_micros).await?;
        }
        Ok(None)
    }

    /// The first sample of each track that begins soon.
    async fn first_samples(mut self) -> Result<Vec<Sample>, ArchiveError> {
        let mut first: Vec<Sample> = Vec::new();
        for _ in 0..RUN_START_FRAGMENTS_MAX {
            for sample in self.next().await?.unwrap_or_default() {
                if first.iter().all(|known| known.track != sample.track) {
                    first.push(sample);
                }
            }
            if first.len() == self.movie.tracks.len() {
                break;
            }
        }
        Ok(first)
    }
}
