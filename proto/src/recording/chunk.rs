//! Chunks: the pieces into which a playlist cuts a recorded file. HLS calls them segments.
//!
//! Cuts are positions in the file, and depend only on what precedes them. All nodes therefore find the same chunks,
//! and a chunk never changes while its file grows.

use core::fmt;
use core::ops::Range;

use super::TRACK_LAG_MICROS_MAX;
use crate::mp4::{Sample, TrackEntry};
use crate::ts::PesStart;

/// The cuts of one file, as far as it has been scanned.
#[derive(Clone, Debug)]
pub struct ChunkIndex {
    /// The first is the start of the file.
    pub(super) cuts: Vec<Cut>,
    /// The end of the scanned part of the file.
    pub end_offset: u64,
    /// The first timestamp of a transport stream.
    pub(super) origin: Option<PesStart>,
    has_video: bool,
}

/// The start of a chunk.
#[derive(Clone, Debug)]
pub(super) struct Cut {
    /// The MP4 fragment whose samples it divides by their time. Empty in a transport stream, which is cut at its start.
    pub(super) fragment: Range<u64>,
    /// Relative to the start of the file.
    pub(super) micros: i64,
    pub(super) is_random_access: bool,
}

/// Locates a chunk. Its text form is part of the chunk's URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chunk {
    /// The start of its file, in Unix time.
    pub file_micros: i64,
    /// The bytes that contain it.
    pub bytes: Range<u64>,
    /// The times in the file that limit it within its first and last fragment.
    pub micros: Range<i64>,
    /// Added to the times in an MP4 file, so that they continue across files.
    pub shift_micros: i64,
}

/// A chunk ends at the first random access point after this time, which allows for jitter in groups of 2 s.
const CHUNK_MICROS_MIN: i64 = 1_900_000;

/// A chunk of this duration ends even without a random access point.
const CHUNK_MICROS_MAX: i64 = 20_000_000;

impl Default for ChunkIndex {
    fn default() -> Self {
        let start = Cut { fragment: 0..0, micros: 0, is_random_access: true };
        Self { cuts: vec![start], end_offset: 0, origin: None, has_video: false }
    }
}

impl ChunkIndex {
    /// Adds the next fragment of an MP4 file.
    pub fn add_fragment(&mut self, fragment: Range<u64>, samples: &[Sample], tracks: &[TrackEntry]) {
        let micros = |sample: &Sample| Some(tracks.get(sample.track)?.rate.to_micros(sample.dts));
        let leading = tracks.iter().position(|track| track.is_video).unwrap_or(0);
        let mut entries = samples.iter().filter(|it| it.track == leading && it.is_sync).filter_map(micros).peekable();
        if let Some(first) = samples.iter().filter_map(micros).min().filter(|_| entries.peek().is_none()) {
            self.offer(Cut { fragment: fragment.clone(), micros: first, is_random_access: false });
        }
        for micros in entries {
            self.offer(Cut { fragment: fragment.clone(), micros, is_random_access: true });
        }
        self.end_offset = fragment.end;
    }

    /// Adds the next of a transport stream's [`seek_points`](crate::ts::seek_points).
    pub fn add_seek_point(&mut self, offset: u64, start: PesStart) {
        self.has_video |= start.is_keyframe;
        let micros = start.micros_after(*self.origin.get_or_insert(start));
        self.offer(Cut { fragment: offset..offset, micros, is_random_access: start.is_keyframe || !self.has_video });
    }

    /// The time in the file up to which all chunks are known.
    pub fn complete_micros(&self) -> i64 {
        self.cuts[self.cuts.len() - 1].micros
    }

    /// The bytes and times of the chunks that cover an interval of the file, as in [`Chunk`].
    pub fn covering(&self, micros: &Range<i64>) -> (Range<u64>, Range<i64>) {
        let first = self.cuts.iter().rfind(|cut| cut.micros <= micros.start).unwrap_or(&self.cuts[0]);
        match self.cuts.iter().find(|cut| cut.micros >= micros.end) {
            Some(next) => (first.fragment.start..next.fragment.end, first.micros..next.micros),
            None => (first.fragment.start..self.end_offset, first.micros..i64::MAX),
        }
    }

    /// The offset of a fragment from which all tracks can be played at a time in the file.
    pub fn seek_offset(&self, micros: i64) -> u64 {
        // The audio of that time may have been stored before its video.
        let latest = micros.saturating_sub(TRACK_LAG_MICROS_MAX);
        self.cuts.iter().rfind(|cut| cut.is_random_access && cut.micros <= latest).map_or(0, |cut| cut.fragment.start)
    }

    /// The memory that it takes.
    pub const fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.cuts.len() * size_of::<Cut>()
    }

    fn offer(&mut self, cut: Cut) {
        let wanted = if cut.is_random_access { CHUNK_MICROS_MIN } else { CHUNK_MICROS_MAX };
        if cut.micros.saturating_sub(self.complete_micros()) >= wanted {
            self.cuts.push(cut);
        }
    }
}

impl Chunk {
    /// Parses the text form.
    pub fn parse(text: &str) -> Option<Self> {
        let mut fields = text.split('_');
        let mut number = || fields.next()?.parse::<i64>().ok();
        let file_micros = number()?;
        let bytes = u64::try_from(number()?).ok()?..u64::try_from(number()?).ok()?;
        let chunk = Self { file_micros, bytes, micros: number()?..number()?, shift_micros: number()? };
        (fields.next().is_none() && !chunk.bytes.is_empty()).then_some(chunk)
    }

    /// Returns its samples from one of its fragments, shifted and sorted by track.
    pub fn select(&self, fragment: &Range<u64>, mut samples: Vec<Sample>, tracks: &[TrackEntry]) -> Vec<Sample> {
        let from = if fragment.start == self.bytes.start { self.micros.start } else { i64::MIN };
        let to = if fragment.end == self.bytes.end { self.micros.end } else { i64::MAX };
        samples.retain_mut(|sample| {
            let Some(rate) = tracks.get(sample.track).map(|track| track.rate) else { return false };
            let (micros, shift) = (rate.to_micros(sample.dts), rate.from_micros(self.shift_micros));
            (sample.dts, sample.pts) = (sample.dts.saturating_add(shift), sample.pts.saturating_add(shift));
            (from..to).contains(&micros)
        });
        samples.sort_by_key(|sample| sample.track);
        samples
    }
}

impl fmt::Display for Chunk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { file_micros, bytes, micros, shift_micros } = self;
        write!(f, "{file_micros}_{}_{}_{}_{}_{shift_micros}", bytes.start, bytes.end, micros.start, micros.end)
    }
}
