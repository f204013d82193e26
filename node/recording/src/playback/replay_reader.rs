//! Reads the footage of a replay as units, with the path times and the dates that they had live.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use weft_cluster::map_tracks;
use weft_proto::id::PathName;
use weft_proto::media::{TrackId, Tracks};
use weft_proto::mp4::{Sample, SampleUnpacker};
use weft_proto::recording::{Clip, ClipSample, RecordingFormat, Span, file_ranges};
use weft_proto::time::WallClock;
use weft_serve::replay::{FootageRequest, Moment, ReplayItem, ReplayProgress};
use weft_serve::view::keeps_video;

use super::body::Piece;
use super::clip_messages::ClipMessages;
use super::clip_reader::ClipReader;
use super::error::PlaybackError;
use super::query::PlaybackAudio;
use super::span_walk::{SpanWalk, WalkStep};
use super::state::PlaybackState;
use super::timeline::date;
use super::tracks::{StoredTrackFilter, WantedTracks};
use crate::archive::LocatedSegment;
use crate::limits::RECORDING_READ_BYTES_MAX;

/// A batch has the samples of this many fragments, unless one read cannot serve them.
const BATCH_FRAGMENTS_MAX: usize = 4;

/// The reader of one replay.
pub(super) struct ReplayReader {
    state: Arc<PlaybackState>,
    request: FootageRequest,
    progress: ReplayProgress,
    walk: SpanWalk,
    span: Option<SpanReader>,
}

struct SpanReader {
    clip: ClipReader,
    messages: ClipMessages,
    /// For each stored track that the replay has: its id there, and its unpacker.
    outputs: Vec<Option<(TrackId, SampleUnpacker)>>,
    only_keyframes: bool,
    /// In the order of their times.
    unread: VecDeque<ClipSample>,
}

/// The tracks of the first footage in an interval.
pub(super) async fn first_tracks(
    state: Arc<PlaybackState>,
    path: PathName,
    dates: Range<i64>,
) -> Result<Tracks, PlaybackError> {
    if !state.archive.is_known(&path).await {
        return Err(PlaybackError::NotConfigured(path.to_string()));
    }
    let mut walk = SpanWalk::new(state.archive.clone(), path, dates, None);
    loop {
        match walk.next().await? {
            WalkStep::Footage(timeline) => {
                let (span, _) = walk.take(&timeline).ok_or(PlaybackError::NoSegments)?;
                return Ok(open_clip(&state, &span).await?.1);
            }
            WalkStep::CaughtUp => {}
            WalkStep::End => return Err(PlaybackError::not_found(&walk.missing)),
        }
    }
}

impl ReplayReader {
    pub(super) fn new(state: Arc<PlaybackState>, request: FootageRequest, progress: ReplayProgress) -> Self {
        let walk = SpanWalk::new(state.archive.clone(), request.path.clone(), request.dates.clone(), progress.date());
        Self { state, request, progress, walk, span: None }
    }

    /// The next batch, which is empty if the recording has yet to grow. `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<ReplayItem>>, PlaybackError> {
        loop {
            if let Some(span) = &mut self.span {
                match span.next(&mut self.progress).await? {
                    Some(batch) if batch.is_empty() => continue,
                    Some(batch) => return Ok(Some(batch)),
                    None => self.span = None,
                }
            }
            let timeline = match self.walk.next().await? {
                WalkStep::Footage(timeline) => timeline,
                WalkStep::CaughtUp => return Ok(Some(Vec::new())),
                WalkStep::End => return Ok(None),
            };
            let (span, follows_gap) = self.walk.take(&timeline).ok_or(PlaybackError::NoSegments)?;
            self.span = Some(SpanReader::open(&self.state, &span, &self.request).await?);
            self.progress.begin_source();
            if follows_gap {
                return Ok(Some(vec![ReplayItem::Gap]));
            }
        }
    }
}

impl SpanReader {
    async fn open(
        state: &PlaybackState,
        span: &Span<'_, LocatedSegment>,
        request: &FootageRequest,
    ) -> Result<Self, PlaybackError> {
        let (clip, tracks) = open_clip(state, span).await?;
        if !keeps_video(&request.tracks, &tracks) {
            return Err(unsupported(span, "have another video codec: start another replay there"));
        }
        let mut ids = map_tracks(&request.tracks, &tracks).into_iter();
        let output = |entry| {
            let unpacker = SampleUnpacker::new(entry)?;
            Some((ids.next()??, unpacker))
        };
        let outputs = clip.tracks.entries.iter().map(output).collect();
        let messages = match request.with_messages {
            true => ClipMessages::open(state, &request.path, span).await?,
            false => ClipMessages::default(),
        };
        Ok(Self { clip, messages, outputs, only_keyframes: request.only_keyframes, unread: VecDeque::new() })
    }

    /// The new items among the next samples. `None` at the end.
    async fn next(&mut self, progress: &mut ReplayProgress) -> Result<Option<Vec<ReplayItem>>, PlaybackError> {
        if self.unread.is_empty() {
            self.look_ahead().await?;
        }
        let mut passed = Vec::new();
        let mut wanted = Vec::new();
        let mut bytes = 0;
        while bytes < RECORDING_READ_BYTES_MAX
            && let Some(stored) = self.unread.pop_front()
        {
            passed.push(stored.sample);
            if self.admit(&stored, progress) {
                bytes += u64::from(stored.sample.size);
                wanted.push(stored);
            }
        }
        let messages = match passed.is_empty() {
            true => self.messages.until(i64::MAX).await?,
            false => self.messages.before(&passed, &self.clip.tracks.entries).await?,
        };
        if passed.is_empty() && messages.is_empty() {
            return Ok(None);
        }
        // A message takes its timestamp from the frames before it, so none comes first.
        let first_micros = wanted.first().map_or(i64::MIN, |first| self.micros(&first.sample));
        let mut items = self.read(wanted).await?;
        let new_messages = messages.into_iter().filter(|(message, _)| progress.admit_message(message));
        items.extend(new_messages.map(|(message, micros)| (micros.max(first_micros), ReplayItem::Message(message))));
        items.sort_by_key(|(micros, _)| *micros);
        Ok(Some(items.into_iter().map(|(_, item)| item).collect()))
    }

    async fn look_ahead(&mut self) -> Result<(), PlaybackError> {
        let mut samples = Vec::new();
        for _ in 0..BATCH_FRAGMENTS_MAX {
            let Some(fragment) = self.clip.next_selected().await? else { break };
            samples.extend(fragment);
        }
        samples.sort_by_key(|stored| self.micros(&stored.sample));
        self.unread = samples.into();
        Ok(())
    }

    /// Whether the replay needs a sample. That is decided before its bytes are read.
    fn admit(&self, stored: &ClipSample, progress: &mut ReplayProgress) -> bool {
        let Some((id, _)) = &self.outputs[stored.sample.track] else { return false };
        let can_start = stored.sample.is_sync || !self.clip.tracks.entries[stored.sample.track].is_video;
        if self.only_keyframes && !can_start {
            return false;
        }
        let (sample, zero) = self.in_path_time(stored);
        progress.admit(*id, Moment { micros: self.micros(&sample), zero }, can_start)
    }

    /// Returns the units of samples, each with its time in the clip.
    async fn read(&mut self, mut samples: Vec<ClipSample>) -> Result<Vec<(i64, ReplayItem)>, PlaybackError> {
        // In the order of the files, neighbours share a read.
        samples.sort_by_key(|stored| (stored.segment, stored.sample.offset));
        let pieces = file_ranges(&samples).into_iter().map(Piece::Stored);
        let media = self.clip.files().read(pieces).try_collect::<Vec<Bytes>>().await?.concat();
        let mut rest = &media[..];
        let mut items = Vec::new();
        for stored in &samples {
            let Some(bytes) = rest.split_off(..stored.sample.size as usize) else { break };
            let micros = self.micros(&stored.sample);
            let (sample, zero) = self.in_path_time(stored);
            let Some((id, unpacker)) = &mut self.outputs[sample.track] else { continue };
            let units = unpacker.units(*id, &sample, bytes);
            items.extend(units.into_iter().map(|unit| (micros, ReplayItem::Unit { unit, zero })));
        }
        Ok(items)
    }

    /// Returns a sample with the timestamps that it had live, and the date of their zero.
    fn in_path_time(&self, ClipSample { segment, sample }: &ClipSample) -> (Sample, WallClock) {
        let placed = self.clip.segment(*segment);
        let summary = &placed.segment.summary;
        // A file of an old MediaMTX has only its date.
        let start_micros = summary.link.map_or(summary.start_micros, |link| link.dts_micros);
        let rate = self.clip.tracks.entries[sample.track].rate;
        let shift = rate.from_micros(start_micros).saturating_sub(rate.from_micros(placed.shift_micros));
        let moved = Sample { dts: sample.dts.saturating_add(shift), pts: sample.pts.saturating_add(shift), ..*sample };
        (moved, WallClock::from_unix_micros(summary.start_micros.saturating_sub(start_micros)))
    }

    fn micros(&self, sample: &Sample) -> i64 {
        self.clip.tracks.entries[sample.track].rate.to_micros(sample.dts)
    }
}

/// Opens a span, and returns those of its tracks that can become units.
async fn open_clip(
    state: &PlaybackState,
    span: &Span<'_, LocatedSegment>,
) -> Result<(ClipReader, Tracks), PlaybackError> {
    if span.first().format() == RecordingFormat::Mpegts {
        return Err(unsupported(span, "are MPEG-TS: use `format=hls` on the playback server, or `recordFormat: fmp4`"));
    }
    let all = WantedTracks { filter: StoredTrackFilter::All, audio: PlaybackAudio::Original };
    let clip = ClipReader::open(state, span, Clip::replayed, all).await?;
    let entries = &clip.tracks.entries;
    let known = entries.iter().filter_map(|entry| Some((SampleUnpacker::new(entry)?.track(), entry.tags())));
    let has_video = entries.iter().any(|entry| entry.is_video);
    match Tracks::tagged(known) {
        Ok(tracks) if tracks.video().next().is_some() == has_video => Ok((clip, tracks)),
        _ => Err(unsupported(span, "have a codec that can only be downloaded")),
    }
}

fn unsupported(span: &Span<'_, LocatedSegment>, why: &str) -> PlaybackError {
    PlaybackError::BadRequest(format!("the recordings at {} {why}", date(span.interval().start)))
}
