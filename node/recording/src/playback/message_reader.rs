//! Finds the recorded messages whose dates lie in an interval, for `/data`, exports and playlists alike.
//!
//! A message is stored when it arrives, which may be long after its date. It reads the blocks around the interval,
//! and no media.

use std::collections::{HashSet, VecDeque};
use std::hash::{BuildHasher as _, RandomState};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use weft_cluster::stream::{MESSAGE_AGE_MAX, MESSAGE_LEAD_MAX};
use weft_proto::media::TimedMessage;
use weft_proto::mp4;
use weft_proto::recording::GapPolicy;
use weft_proto::time::WallClock;

use super::scan::{self, MessageBlock, ScanCache};
use super::state::PlaybackState;
use super::timeline::PathTimeline;
use crate::archive::{Archive, ArchiveError, LocatedSegment};
use crate::files::may_have_messages;
use crate::holder::OverlapQuery;
use crate::intervals::overlap;
use crate::limits::{RECORDING_READ_BYTES_MAX, RECORDING_READ_RANGES_MAX};

/// A message is stored with the part that is written next, whose frames may have waited this long for their audio.
const PART_LAG_MICROS: i64 = 15_000_000;

/// How far before and after the frame of its date a message can be stored.
const EARLY_MICROS_MAX: i64 = MESSAGE_LEAD_MAX.as_micros() as i64 + PART_LAG_MICROS;
const LATE_MICROS_MAX: i64 = MESSAGE_AGE_MAX.as_micros() as i64 + PART_LAG_MICROS;

/// Walks through the files that may have messages of an interval.
pub(super) struct MessageReader {
    archive: Archive,
    scans: Arc<Mutex<ScanCache>>,
    wanted: Range<i64>,
    wants_only_cues: bool,
    /// The dates of the frames with which such messages can have been stored.
    stored: Range<i64>,
    /// The date of the frames with which the last block was stored.
    reached: i64,
    segments: VecDeque<LocatedSegment>,
    /// The blocks of the first segment, once they are known, and the index of the next.
    blocks: Option<Arc<Vec<MessageBlock>>>,
    next_block: usize,
    /// An original and its copy overlap where one takes over. These are the digests and dates of what the next file may
    /// repeat: those of earlier files, and of this one.
    earlier: HashSet<(u64, i64)>,
    repeatable: Vec<(u64, i64)>,
    hasher: RandomState,
}

impl MessageReader {
    /// Prepares to read the messages with the query's dates. Also returns the timeline that it has looked up.
    pub(super) async fn open(state: &PlaybackState, query: OverlapQuery) -> Result<(Self, PathTimeline), ArchiveError> {
        let wanted = query.interval.clone();
        let stored = wanted.start.saturating_sub(EARLY_MICROS_MAX)..wanted.end.saturating_add(LATE_MICROS_MAX);
        let timeline = PathTimeline::load(&state.archive, OverlapQuery { interval: stored.clone(), ..query }).await?;
        let placed = timeline.spans(GapPolicy::Skip).into_iter().flat_map(|span| span.layout().0);
        let segments = placed.map(|it| it.segment).filter(|segment| may_have_messages(&segment.summary)).collect();
        let reader = Self {
            archive: state.archive.clone(),
            scans: state.scans.clone(),
            wanted,
            wants_only_cues: false,
            reached: stored.start,
            stored,
            segments,
            blocks: None,
            next_block: 0,
            earlier: HashSet::new(),
            repeatable: Vec::new(),
            hasher: RandomState::new(),
        };
        Ok((reader, timeline))
    }

    /// Skips the blocks that are known to have no SCTE-35, so that the reload of a playlist reads only the new ones.
    pub(super) fn only_cues(self) -> Self {
        Self { wants_only_cues: true, ..self }
    }

    /// The date before which all messages have been returned.
    pub(super) const fn complete_before(&self) -> i64 {
        self.reached.saturating_sub(LATE_MICROS_MAX)
    }

    /// Returns all messages whose name passes a test.
    pub(super) async fn read_matching(
        mut self,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Vec<TimedMessage>, ArchiveError> {
        let mut all = Vec::new();
        while let Some(messages) = self.next().await? {
            all.extend(messages.into_iter().filter(|message| is_wanted(&message.content.name)));
        }
        Ok(all)
    }

    /// The next messages in the order of their arrival, which may be none. `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<TimedMessage>>, ArchiveError> {
        let Some(segment) = self.segments.front().cloned() else { return Ok(None) };
        let blocks = match &self.blocks {
            Some(blocks) => blocks.clone(),
            None => {
                let is_finished = segment.summary.end_micros() < self.archive.growing_after(segment.path());
                let blocks = scan::message_blocks(&self.scans, &segment, self.stored.end, is_finished).await?;
                self.blocks.insert(blocks).clone()
            }
        };
        let batch = self.next_batch(&blocks);
        let Some(last) = batch.last() else {
            self.end_segment();
            return Ok(Some(Vec::new()));
        };
        self.reached = last.part.start;
        let mut messages = self.read(&segment, batch).await?;
        messages.retain(|message| self.is_new(message) && self.wanted.contains(&message.date.unix_micros()));
        Ok(Some(messages))
    }

    /// Takes the next consecutive blocks that may have wanted messages, as many as one read serves.
    fn next_batch<'a>(&mut self, blocks: &'a [MessageBlock]) -> &'a [MessageBlock] {
        // A message just outside the interval must be seen too, or its twin in a copy would count as new.
        let near = self.wanted.start.saturating_sub(1)..self.wanted.end.saturating_add(1);
        let is_needed = |block: &MessageBlock| {
            overlap(&block.part, &self.stored)
                && block.may_have(&near)
                && (!self.wants_only_cues || block.may_have_cue())
        };
        let rest = &blocks[self.next_block..];
        let Some(skipped) = rest.iter().position(is_needed) else { return &[] };
        let first = &rest[skipped];
        let fits = |block: &&MessageBlock| block.bytes_through() - first.bytes_before <= RECORDING_READ_BYTES_MAX;
        let further = rest[skipped + 1..].iter().take_while(|block| is_needed(block)).take_while(fits);
        let end = skipped + 1 + further.take(RECORDING_READ_RANGES_MAX - 1).count();
        self.next_block += end;
        &rest[skipped..end]
    }

    async fn read(&self, segment: &LocatedSegment, batch: &[MessageBlock]) -> Result<Vec<TimedMessage>, ArchiveError> {
        let ranges: Vec<_> = batch.iter().map(|block| block.bytes.clone()).collect();
        let mut joined = Bytes::from(self.archive.message_blocks(segment, &ranges, batch[0].bytes_before).await?);
        let start = WallClock::from_unix_micros(segment.summary.start_micros);
        let mut messages = Vec::new();
        for block in batch {
            let bytes = joined.split_to((block.bytes.end - block.bytes.start) as usize);
            let first = messages.len();
            messages.extend(mp4::read_message_block(&bytes, start));
            block.note_content(&messages[first..]);
        }
        Ok(messages)
    }

    fn end_segment(&mut self) {
        self.segments.pop_front();
        self.blocks = None;
        self.next_block = 0;
        let repeated_from = self.repeated_from(0);
        self.earlier.extend(self.repeatable.drain(..));
        self.earlier.retain(|(_, date)| *date >= repeated_from);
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
        let start = self.segments.get(index).map_or(i64::MAX, |segment| segment.summary.start_micros);
        start.saturating_sub(LATE_MICROS_MAX)
    }
}
