//! A segment in a window: its local content, file names and position.

use bytes::Bytes;

use super::super::date_range::DateRange;
use super::super::file::{MediaFile, init_id};
use super::FileLookup;
use crate::id::Epoch;
use crate::media::{PartMark, SegmentMark, Tracks};

/// The content of a part or MPEG-TS segment in one rendition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartBody {
    /// No node has any data.
    Nothing,
    /// The data is available locally.
    Here(Bytes),
    /// Another node has this many bytes, which have not been fetched yet.
    Away(u32),
}

/// A complete part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The part's mark.
    pub mark: PartMark,
    /// The duration in microseconds.
    pub duration_micros: i64,
    /// The content in each rendition.
    pub bodies: Vec<PartBody>,
}

/// A segment, complete or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The file ID derived from the segment's epoch.
    pub id: u64,
    /// A content hash that replaces `id` in the names of the segment and its last part if another epoch cut it short,
    /// because nodes may have received different amounts of it.
    pub tail: Option<u64>,
    /// The mark as the owner stamped it.
    pub mark: SegmentMark,
    /// The discontinuities that precede the segment in this window.
    pub place: DiscontinuityCount,
    /// The start in microseconds of path time.
    pub start_micros: i64,
    /// The duration, once the segment is complete.
    pub duration_micros: Option<i64>,
    /// The tracks in effect; `None` for a placeholder, of which only the number is known.
    pub tracks: Option<Tracks>,
    /// The file ID and content of each rendition's initialisation segment.
    pub inits: Vec<Option<(u64, Bytes)>>,
    /// The parts completed so far.
    pub parts: Vec<Part>,
    /// The MPEG-TS segment of each rendition.
    pub streams: Vec<PartBody>,
    /// The cues that arrived during the segment. The oldest segment also has those that outlasted theirs.
    pub date_ranges: Vec<DateRange>,
    /// Number of units of the leading track.
    pub units: u32,
    /// Whether this node missed some of the segment.
    pub broken: bool,
    /// Whether the duration is only estimated from the start of the next segment.
    pub guessed: bool,
    /// Whether no other node has the segment either.
    pub given_up: bool,
    /// Whether the segment was cut short and the nodes have yet to agree on the longest version.
    pub open_end: bool,
}

/// A segment's discontinuity counts on this node. They match its mark unless the nodes' histories diverged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiscontinuityCount {
    /// The total up to and including this segment.
    pub discontinuities: u64,
    /// The number directly before this segment.
    pub breaks: u64,
}

impl Segment {
    /// Creates a segment without content.
    pub(super) const fn empty(id: u64, mark: SegmentMark, start_micros: i64) -> Self {
        Self {
            id,
            tail: None,
            mark,
            place: DiscontinuityCount { discontinuities: 0, breaks: 0 },
            start_micros,
            duration_micros: None,
            tracks: None,
            inits: Vec::new(),
            parts: Vec::new(),
            streams: Vec::new(),
            date_ranges: Vec::new(),
            units: 0,
            broken: false,
            guessed: false,
            given_up: false,
            open_end: false,
        }
    }

    /// Whether the rendition at `index` has no data for this segment.
    pub fn is_gap(&self, index: usize) -> bool {
        self.broken
            || (self.duration_micros.is_some()
                && self.body(index) == FileLookup::Gone
                && self.stream(index) == FileLookup::Gone)
    }

    /// Returns the ID in the segment's file name.
    pub fn whole_id(&self) -> u64 {
        self.tail.unwrap_or(self.id)
    }

    /// Returns the ID in a part's file name.
    pub fn part_id(&self, part: &Part) -> u64 {
        let is_last = self.parts.last().is_some_and(|last| last.mark.number == part.mark.number);
        self.tail.filter(|_| is_last).unwrap_or(self.id)
    }

    /// Returns the duration so far, in microseconds.
    pub fn length_micros(&self) -> i64 {
        self.duration_micros.unwrap_or_else(|| self.parts.iter().map(|part| part.duration_micros).sum())
    }

    /// Returns the size so far in the rendition at `index`, in bytes.
    pub fn bytes(&self, index: usize) -> usize {
        let parts = self.parts.iter().filter_map(|part| part.bodies.get(index));
        parts.chain(self.streams.get(index)).map(PartBody::len).sum()
    }

    /// Returns the end in microseconds of path time, or the start if the segment is still open.
    pub(super) fn end_micros(&self) -> i64 {
        self.start_micros + self.duration_micros.unwrap_or_default()
    }

    /// Returns the content of a complete fMP4 segment, which is the sequence of its parts.
    pub(super) fn body(&self, index: usize) -> FileLookup {
        if self.broken || self.duration_micros.is_none() || self.inits.get(index).is_none_or(Option::is_none) {
            return FileLookup::Gone;
        }
        collect(self.parts.iter().filter_map(|part| part.bodies.get(index)))
    }

    pub(super) fn stream(&self, index: usize) -> FileLookup {
        collect(self.streams.get(index).filter(|_| !self.broken))
    }

    fn bodies(&self) -> impl Iterator<Item = &PartBody> {
        self.parts.iter().flat_map(|part| &part.bodies).chain(&self.streams)
    }

    /// Returns the bytes stored locally across all renditions.
    pub(super) fn held(&self) -> usize {
        self.bodies().map(|body| if let PartBody::Here(bytes) = body { bytes.len() } else { 0 }).sum()
    }

    /// Returns a sort key for how much of the segment was received. The greatest version is listed.
    pub(super) fn extent(&self) -> (bool, bool, u32, usize, Option<u64>) {
        (!self.broken, self.tail.is_none(), self.units, self.bodies().map(PartBody::len).sum(), self.tail)
    }

    /// Whether the segment should be fetched from another node.
    pub(super) fn is_wanted(&self) -> bool {
        self.duration_micros.is_some() && !self.given_up && !self.open_end && (self.broken || self.is_away())
    }

    fn is_away(&self) -> bool {
        self.bodies().any(|body| matches!(body, PartBody::Away(_)))
    }

    /// Turns the segment into a permanent gap. Its local parts stay, because players may have seen them listed.
    pub(super) fn give_up(&mut self) {
        self.broken = true;
        self.given_up = true;
        if self.is_away() {
            self.parts.clear();
        }
    }

    /// Whether this is a complete segment of `epoch` at or after `mark`, which therefore need not be cut again.
    pub(super) fn is_same_or_later(&self, epoch: Epoch, mark: SegmentMark) -> bool {
        self.duration_micros.is_some() && self.id == MediaFile::epoch_id(epoch) && self.mark.number >= mark.number
    }

    /// Whether the segment cannot be listed yet, because another node may have more of it.
    pub(super) const fn is_held_back(&self) -> bool {
        self.open_end || self.broken && !self.given_up
    }

    /// Hashes the last part, or the MPEG-TS segment, into a file ID.
    pub(super) fn tail_id(&self) -> u64 {
        let last = self.parts.last().map(|part| &part.bodies).filter(|_| self.streams.is_empty());
        let mut content = Vec::new();
        for body in last.unwrap_or(&self.streams) {
            if let PartBody::Here(bytes) = body {
                content.extend_from_slice(bytes);
            }
        }
        init_id(&content)
    }
}

impl PartBody {
    /// Returns the length in bytes.
    pub fn len(&self) -> usize {
        match self {
            Self::Nothing => 0,
            Self::Here(bytes) => bytes.len(),
            Self::Away(bytes) => *bytes as usize,
        }
    }

    /// Whether there is no data.
    pub const fn is_empty(&self) -> bool {
        matches!(self, Self::Nothing)
    }
}

impl From<Option<Bytes>> for PartBody {
    fn from(bytes: Option<Bytes>) -> Self {
        bytes.map_or(Self::Nothing, Self::Here)
    }
}

/// Combines bodies into one lookup result.
pub(super) fn collect<'a>(bodies: impl IntoIterator<Item = &'a PartBody>) -> FileLookup {
    let mut pieces = Vec::new();
    for body in bodies {
        match body {
            PartBody::Nothing => {}
            PartBody::Here(bytes) => pieces.push(bytes.clone()),
            PartBody::Away(_) => return FileLookup::Away,
        }
    }
    if pieces.is_empty() { FileLookup::Gone } else { FileLookup::Here(pieces) }
}
