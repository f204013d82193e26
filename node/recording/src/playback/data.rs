//! `GET /data`: the timed data of an interval. It reads the boxes and the blocks of messages, and no media.

use std::collections::{HashSet, VecDeque};
use std::hash::{BuildHasher as _, RandomState};
use std::ops::Range;

use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use hyper::header::CONTENT_TYPE;
use weft_cluster::stream::{MESSAGE_AGE_MAX, MESSAGE_LEAD_MAX};
use weft_proto::id::PathName;
use weft_proto::limits::MESSAGE_BLOCK_BYTES_MAX;
use weft_proto::media::TimedMessage;
use weft_proto::mp4::{self, Movie};
use weft_proto::recording::{GapPolicy, PlacedSegment, RecordingFormat};
use weft_proto::time::WallClock;
use weft_proto::wire::recording::StoredFragment;
use weft_serve::data::{MessageJson, NameFilter};
use weft_serve::session::permit::Permit;

use super::body::DownloadSlot;
use super::error::PlaybackError;
use super::state::PlaybackState;
use super::timeline::{PathTimeline, name_missing, read_movie};
use super::{query, seek};
use crate::archive::{ArchiveError, LocatedSegment};
use crate::holder::OverlapQuery;

/// Hides the round trip to another node or a storage.
const READS_AT_ONCE: usize = 16;

/// The fragments that are looked up together.
const FRAGMENTS_AT_ONCE: usize = 64;

/// A message is stored with the part that is written next, whose frames may have waited this long for their audio.
const PART_LAG_MICROS: i64 = 15_000_000;

/// How far before and after the frame of its date a message can be stored.
const EARLY_MICROS_MAX: i64 = MESSAGE_LEAD_MAX.as_micros() as i64 + PART_LAG_MICROS;
const LATE_MICROS_MAX: i64 = MESSAGE_AGE_MAX.as_micros() as i64 + PART_LAG_MICROS;

/// Walks through the files that may have messages of an interval.
pub(super) struct MessageReader {
    /// The dates of the frames with which such messages can have been stored, as far as they are unread.
    stored: Range<i64>,
    /// Each with the offset at which to begin.
    segments: VecDeque<(LocatedSegment, u64)>,
    movie: Option<Movie>,
    /// An original and its copy overlap where one takes over. These are the digests and dates of what the next file may
    /// repeat: those of earlier files, and of this one.
    earlier: HashSet<(u64, i64)>,
    repeatable: Vec<(u64, i64)>,
    hasher: RandomState,
}

/// Returns a response that streams a JSON list, in the order of arrival.
pub(super) async fn respond(state: &PlaybackState, query: &str, permit: Permit) -> Result<Response, PlaybackError> {
    let wanted = query::list_interval(query)?;
    let names = NameFilter::of_query(query);
    let slot = DownloadSlot::take(state)?;
    let (reader, timeline) = MessageReader::open(state, &permit.path, &wanted).await?;
    let batches = stream::try_unfold(reader, async |mut reader| {
        Ok::<_, ArchiveError>(reader.next().await?.map(|batch| (batch, reader)))
    });
    let mut separator = "";
    let lines = batches.map_ok(move |batch| {
        let mut text = String::new();
        for message in batch.iter().filter(|it| wanted.contains(&it.date.unix_micros()) && names.takes(it)) {
            text.extend([std::mem::replace(&mut separator, ","), "\n", &MessageJson::line(message)]);
        }
        Bytes::from(text)
    });
    let text = |text: &'static str| stream::iter([Ok(Bytes::from(text))]);
    let body = slot.stream(permit, text("[").chain(lines).chain(text("\n]\n")));
    Ok(name_missing(&timeline.missing, ([(CONTENT_TYPE, "application/json")], body).into_response()))
}

impl MessageReader {
    /// Prepares to read at least the messages with these dates. Also returns the timeline that it has looked up.
    pub(super) async fn open(
        state: &PlaybackState,
        path: &PathName,
        wanted: &Range<i64>,
    ) -> Result<(Self, PathTimeline), ArchiveError> {
        let stored = wanted.start.saturating_sub(EARLY_MICROS_MAX)..wanted.end.saturating_add(LATE_MICROS_MAX);
        let timeline = PathTimeline::load(&state.archive, OverlapQuery::new(path, stored.clone())).await?;
        let mut segments = VecDeque::new();
        for PlacedSegment { segment, .. } in timeline.spans(GapPolicy::Skip).iter().flat_map(|span| span.layout().0) {
            if segment.format() == RecordingFormat::Fmp4 {
                let offset = match stored.start.saturating_sub(segment.summary.start_micros) {
                    ..=0 => 0,
                    micros => seek::offset(&state.scans, &segment, &read_movie(&segment).await?, micros).await?,
                };
                segments.push_back((segment, offset));
            }
        }
        let reader = Self {
            stored,
            segments,
            movie: None,
            earlier: HashSet::new(),
            repeatable: Vec::new(),
            hasher: RandomState::new(),
        };
        Ok((reader, timeline))
    }

    /// The date before which all messages have been returned.
    pub(super) const fn complete_before(&self) -> i64 {
        self.stored.start.saturating_sub(LATE_MICROS_MAX)
    }

    /// The messages of the next fragments; `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<TimedMessage>>, ArchiveError> {
        let Some((segment, offset)) = self.segments.front_mut() else { return Ok(None) };
        let movie = match &mut self.movie {
            Some(movie) => movie,
            none => none.insert(read_movie(segment).await?),
        };
        let fragments = segment.some_fragments(*offset, FRAGMENTS_AT_ONCE).await?;
        let mut ranges = Vec::new();
        let mut is_over = fragments.is_empty();
        for StoredFragment { offset: start, moof, data } in &fragments {
            let samples = movie.samples(moof, *start, data).unwrap_or_default();
            let end = samples.first().map(|first| segment.summary.start_micros + movie.end_micros(first));
            is_over = end.is_none_or(|end| end > self.stored.end);
            if is_over {
                break;
            }
            ranges.push(mp4::message_block_range(&samples, data));
            *offset = data.end;
            self.stored.start = end.unwrap_or(self.stored.start);
        }
        let segment = &*segment;
        let blocks = stream::iter(ranges).map(|range| read_block(segment, range)).buffered(READS_AT_ONCE);
        let mut messages: Vec<TimedMessage> = blocks.try_concat().await?;
        messages.retain(|message| self.is_new(message));
        if is_over {
            self.segments.pop_front();
            self.movie = None;
            let repeated_from = self.repeated_from(0);
            self.earlier.extend(self.repeatable.drain(..));
            self.earlier.retain(|(_, date)| *date >= repeated_from);
        }
        Ok(Some(messages))
    }

    fn is_new(&mut self, TimedMessage { date, content }: &TimedMessage) -> bool {
        let digest = self.hasher.hash_one(content);
        let date = date.unix_micros();
        // The frames of a copy, and the publisher's messages with them, are dated a microsecond later.
        if (-1..=1).any(|shift| self.earlier.contains(&(digest, date.saturating_add(shift)))) {
            return false;
        }
        if date >= self.repeated_from(1) {
            self.repeatable.push((digest, date));
        }
        true
    }

    /// The earliest date of a message in the segment at this place in the queue.
    fn repeated_from(&self, index: usize) -> i64 {
        let start = self.segments.get(index).map_or(i64::MAX, |(segment, _)| segment.summary.start_micros);
        start.saturating_sub(LATE_MICROS_MAX)
    }
}

/// Reads the messages in a fragment's [block](mp4::message_block_range).
pub(super) async fn read_block(segment: &LocatedSegment, range: Range<u64>) -> Result<Vec<TimedMessage>, ArchiveError> {
    // Anything larger is a track that another program has recorded, and that Weft cannot read.
    if range.end - range.start > MESSAGE_BLOCK_BYTES_MAX as u64 {
        return Ok(Vec::new());
    }
    let block = segment.read_whole(range).await?;
    Ok(mp4::read_message_block(&block.into(), WallClock::from_unix_micros(segment.summary.start_micros)).collect())
}
