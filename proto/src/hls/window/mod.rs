//! A sliding window of consecutive segments. Decides what is listed, what can still be fetched and what must wait.

mod date_ranges;
mod holes;
mod run;
mod segment;

use std::collections::VecDeque;

use bytes::Bytes;

use self::segment::collect;
pub use self::segment::{DiscontinuityCount, Part, PartBody, Segment};
use super::file::{BlockingReload, FileKind, MediaFile, init_id};
use super::segmenter::{SegmenterEvent, SpliceCue};
use crate::bitstream::Captions;
use crate::media::SegmentMark;

/// How much a window keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WindowLimits {
    /// The minimum number of complete segments in a playlist, `hlsSegmentCount`.
    pub listed: usize,
}

/// The live edge of a window, which blocking reloads wait on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PlaylistEdge {
    /// Number of the segment under construction.
    pub segment: u64,
    /// Number of complete parts in that segment.
    pub parts: u32,
}

/// How to handle a blocking reload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReloadDecision {
    /// Respond immediately.
    Now,
    /// Wait for the requested segment or part.
    Wait,
    /// The request is too far ahead of the live edge (section 6.2.5.2).
    TooFar,
}

/// The result of looking up a file in a window.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileLookup {
    /// The file's content, in chunks.
    Here(Vec<Bytes>),
    /// The file is listed, and is being fetched from another node.
    Away,
    /// The file is the next part, which is not complete yet.
    Next,
    /// The file has expired or never existed here.
    Gone,
    /// The file's epoch or content hash is unknown.
    Unknown,
}

/// The window keeps this many playlist lengths, because players with an old playlist still request its segments
/// (section 6.2.2 requires a segment to outlive the longest playlist that lists it).
const RETAINED: usize = 2;

/// How far ahead a reload may request parts, in microseconds. The advance part limit is three seconds divided by the
/// part target (section 6.2.5.2).
const ADVANCE_MICROS: i64 = 3_000_000;

/// The recent segments of one stream, in all renditions.
#[derive(Clone, Debug)]
pub struct Window {
    limits: WindowLimits,
    segments: VecDeque<Segment>,
    renditions: usize,
    target_seconds: u32,
    settled: bool,
    part_target_micros: i64,
    /// Whether the segment being cut is already in the window, so that its events are ignored.
    repeats: bool,
    /// The number of the segment being cut, if it is ignored because another epoch's segments are listed in its place.
    conflicting: Option<u64>,
    /// The discontinuity count at the time the window was last reset.
    before: Option<u64>,
    /// The captions seen in the video so far.
    captions: Captions,
    /// Number of the first listed segment. Earlier segments are never listed again.
    first_listed: u64,
    /// The number after the last listed complete segment. The next playlist includes it, however long it was held back.
    next_listed: u64,
    /// Whether a segment was held back at the last trim.
    holds_back: bool,
    /// The cues from before the first segment, until that begins.
    earlier_cues: Vec<SpliceCue>,
}

/// The state that a window passes to a node whose muxer starts later.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WindowSnapshot {
    /// Consecutive complete segments, oldest first.
    pub segments: Vec<Segment>,
    /// See [`Window::target_seconds`].
    pub target_seconds: u32,
    /// See [`Window::part_target_micros`].
    pub part_target_micros: i64,
}

impl Window {
    /// Creates an empty window for the given number of renditions.
    pub fn new(limits: WindowLimits, renditions: usize) -> Self {
        Self {
            limits,
            segments: VecDeque::new(),
            renditions,
            target_seconds: 1,
            settled: false,
            part_target_micros: 0,
            repeats: false,
            conflicting: None,
            before: None,
            captions: Captions::default(),
            first_listed: 0,
            next_listed: u64::MAX,
            holds_back: false,
            earlier_cues: Vec::new(),
        }
    }

    /// Creates a window that continues from another node's snapshot.
    pub fn after(limits: WindowLimits, renditions: usize, before: WindowSnapshot) -> Self {
        let WindowSnapshot { segments, target_seconds, part_target_micros } = before;
        let mut window = Self::new(limits, renditions);
        window.settled = target_seconds > 0 && !segments.is_empty();
        window.target_seconds = target_seconds.max(1);
        window.part_target_micros = part_target_micros;
        // A broken segment in a snapshot is missing everywhere; otherwise it would still be held back.
        let inherited = segments.into_iter().map(|segment| Segment { given_up: segment.broken, ..segment });
        window.segments = inherited.collect();
        window.count_discontinuities_from(0);
        window.trim();
        window
    }

    /// Returns the listed segments that all nodes agree on, for another node to continue from.
    pub fn snapshot(&self) -> WindowSnapshot {
        let is_listed = |segment: &&Segment| segment.duration_micros.is_some() && !segment.is_held_back();
        let segments = self.segments.range(self.common_from()..).take_while(is_listed).map(|segment| {
            let DiscontinuityCount { discontinuities, breaks } = segment.place;
            let mark = SegmentMark { discontinuities, discontinuity: breaks > 0, ..segment.mark };
            // A gap is never fetched, so the other node must not list its parts.
            let parts = if segment.broken { Vec::new() } else { segment.parts.clone() };
            Segment {
                mark,
                parts,
                place: DiscontinuityCount::default(),
                guessed: false,
                given_up: false,
                ..segment.clone()
            }
        });
        WindowSnapshot {
            segments: segments.collect(),
            target_seconds: if self.settled { self.target_seconds } else { 0 },
            part_target_micros: self.part_target_micros,
        }
    }

    /// Returns the complete segment with this number.
    pub fn segment(&self, number: u64) -> Option<&Segment> {
        self.segments.iter().find(|segment| segment.mark.number == number && segment.duration_micros.is_some())
    }

    /// Applies an event from the segmenter.
    pub fn take(&mut self, cut: SegmenterEvent) {
        if let SegmenterEvent::Part { captions, .. } = &cut {
            self.captions = self.captions.and(*captions);
        }
        match cut {
            SegmenterEvent::Begin { epoch, mark, start_micros, tracks, inits } => {
                // A snapshot from another node may extend past the start of the local log.
                let is_known = self.segments.iter().any(|known| known.is_same_or_later(epoch, mark));
                let conflicts = !is_known && self.conflicts_with_listed(epoch, mark, start_micros);
                self.conflicting = conflicts.then_some(mark.number);
                self.repeats = is_known || conflicts;
                if self.repeats {
                    return;
                }
                let first_new = self.reach(epoch, mark, start_micros);
                self.target_seconds = self.target_seconds.max(mark.target_seconds);
                self.settled |= mark.target_seconds > 0;
                let inits = inits.into_iter().map(|init| init.map(|init| (init_id(&init), init))).collect();
                let segment = Segment::empty(MediaFile::epoch_id(epoch), mark, start_micros);
                self.segments.push_back(Segment { tracks: Some(tracks), inits, ..segment });
                self.resume_breaks();
                self.count_discontinuities_from(first_new);
                self.trim();
            }
            _ if self.repeats => {}
            SegmenterEvent::Splice(cue) => self.add_splice(&cue),
            SegmenterEvent::EventBoxes(_) => {}
            SegmenterEvent::Part { mark, duration_micros, bodies, .. } => {
                let bodies = bodies.into_iter().map(PartBody::from).collect();
                let Some(open) = self.open_mut() else { return };
                open.parts.push(Part { mark, duration_micros, bodies });
                let elapsed = open.parts.iter().map(|part| part.duration_micros).sum();
                self.part_target_micros = self.part_target_micros.max(duration_micros);
                self.raise_target(elapsed);
            }
            SegmenterEvent::End { duration_micros, units, bodies, cut_short } => {
                let Some(open) = self.open_mut() else { return };
                open.duration_micros = Some(duration_micros);
                open.units = units;
                open.streams = bodies.into_iter().map(PartBody::from).collect();
                // A broken segment takes its name from the peers that have it.
                open.tail = (cut_short && !open.broken).then(|| open.tail_id());
                open.open_end = cut_short;
                // The duration of a broken segment is unknown.
                open.guessed = open.broken && !open.given_up;
                if !open.guessed {
                    self.raise_target(duration_micros);
                }
                self.trim();
            }
            // Parts that are already listed must stay.
            SegmenterEvent::Broken => {
                if let Some(open) = self.open_mut() {
                    open.broken = true;
                }
            }
            SegmenterEvent::TooLarge | SegmenterEvent::Interrupted => {
                if let Some(open) = self.open_mut() {
                    open.give_up();
                }
            }
        }
    }

    /// Returns the segments to list, with the open one last: the configured count, and at least three target
    /// durations (section 6.2.2).
    pub fn listed(&self) -> impl DoubleEndedIterator<Item = &Segment> + ExactSizeIterator {
        let short = i64::from(self.target_seconds) * 3_000_000;
        let (mut complete, mut micros) = (0, 0);
        let enough = self.segments.iter().rev().take_while(|segment| {
            let wanted = complete < self.limits.listed || micros < short || segment.mark.number >= self.next_listed;
            complete += usize::from(segment.duration_micros.is_some());
            micros += segment.duration_micros.unwrap_or_default();
            wanted && segment.mark.number >= self.first_listed
        });
        let skip = self.segments.len() - enough.count();
        self.segments.range(skip..)
    }

    /// Whether a playlist can be served: the target duration is fixed and one segment is complete.
    pub fn is_ready(&self) -> bool {
        self.settled && self.segments.iter().any(|segment| segment.duration_micros.is_some())
    }

    /// Returns the position of the segment in progress.
    pub fn live_edge(&self) -> PlaylistEdge {
        let Some(last) = self.segments.back() else { return PlaylistEdge::default() };
        match last.duration_micros {
            Some(_) => PlaylistEdge { segment: last.mark.number + 1, parts: 0 },
            None => PlaylistEdge { segment: last.mark.number, parts: last.parts.len() as u32 },
        }
    }

    /// Returns `EXT-X-TARGETDURATION`. It exceeds the path's fixed value only while an overlong frame is listed.
    pub const fn target_seconds(&self) -> u32 {
        self.target_seconds
    }

    /// The number of complete segments that are listed once there are enough.
    pub(super) const fn listed_min(&self) -> usize {
        self.limits.listed
    }

    /// Returns the duration of the longest part in microseconds.
    pub const fn part_target_micros(&self) -> i64 {
        self.part_target_micros
    }

    /// Returns the typical part duration, rounded up to a millisecond: the longest, ignoring outliers caused by pauses.
    pub fn usual_part_micros(&self) -> i64 {
        let parts = || self.listed().flat_map(|segment| &segment.parts).map(|part| part.duration_micros);
        let mut sorted: Vec<i64> = parts().collect();
        sorted.sort_unstable();
        let middle = sorted.get(sorted.len() / 2).copied().unwrap_or(self.part_target_micros);
        let usual = parts().filter(|part| *part <= middle * 2).max().unwrap_or(self.part_target_micros);
        (usual + 999) / 1_000 * 1_000
    }

    /// Returns the number of the next part.
    pub fn next_part(&self) -> Option<u64> {
        let last = self.segments.iter().rev().find_map(|segment| segment.parts.last())?;
        Some(last.mark.number + 1)
    }

    /// Decides how to handle a blocking reload.
    pub fn verdict(&self, reload: BlockingReload) -> ReloadDecision {
        let Some(segment) = reload.segment else { return ReloadDecision::Now };
        let live_edge = self.live_edge();
        if segment < live_edge.segment {
            return ReloadDecision::Now;
        }
        // Allow any part of the open segment, however long it is: hls.js requests the part after the last it knows.
        let advance = ADVANCE_MICROS.max(i64::from(self.target_seconds) * 1_000_000);
        let parts = u32::try_from(advance / self.part_target_micros.max(1)).unwrap_or(u32::MAX).max(3);
        let far = segment > live_edge.segment.saturating_add(1)
            || segment == live_edge.segment
                && reload.part.is_some_and(|part| part > live_edge.parts.saturating_add(parts));
        match reload.part {
            // A part past the end of a segment means the next segment's first part, so wait for that.
            Some(part) if segment == live_edge.segment && part < live_edge.parts => ReloadDecision::Now,
            _ if far && self.is_ready() => ReloadDecision::TooFar,
            _ => ReloadDecision::Wait,
        }
    }

    /// Looks up a file of the rendition at `index`.
    pub fn find(&self, file: &MediaFile, index: usize) -> FileLookup {
        if file.kind == FileKind::Init {
            let inits = self.segments.iter().filter_map(|segment| segment.inits.get(index)?.as_ref());
            let found = inits.rev().find(|(id, _)| *id == file.id).map(|(_, init)| init.clone());
            return found.map_or(FileLookup::Unknown, |init| FileLookup::Here(vec![init]));
        }
        if !self.segments.iter().any(|segment| segment.id == file.id || segment.tail == Some(file.id)) {
            return if self.is_before_start(file.kind) { FileLookup::Gone } else { FileLookup::Unknown };
        }
        let whole = |number| {
            self.segments.iter().find(|segment| segment.mark.number == number && segment.whole_id() == file.id)
        };
        match file.kind {
            FileKind::Part(number) => self.find_part(file.id, number, index),
            FileKind::Segment(number) => whole(number).map_or(FileLookup::Gone, |segment| segment.body(index)),
            FileKind::Standalone(number) => whole(number).map_or(FileLookup::Gone, |segment| segment.stream(index)),
            FileKind::Init => FileLookup::Unknown,
        }
    }

    /// Whether a file is older than all that the window has, as after a restart.
    fn is_before_start(&self, kind: FileKind) -> bool {
        let Some(first) = self.segments.front() else { return false };
        match kind {
            FileKind::Part(number) => first.parts.first().is_some_and(|part| number < part.mark.number),
            FileKind::Segment(number) | FileKind::Standalone(number) => number < first.mark.number,
            FileKind::Init => false,
        }
    }

    fn find_part(&self, id: u64, number: u64, index: usize) -> FileLookup {
        if self.next_part() == Some(number) {
            return FileLookup::Next;
        }
        let mut parts = self.segments.iter().rev().flat_map(|segment| segment.parts.iter().map(move |p| (segment, p)));
        let part = parts.find(|(segment, part)| part.mark.number == number && segment.part_id(part) == id);
        part.map_or(FileLookup::Gone, |(_, part)| collect(part.bodies.get(index)))
    }

    fn open_mut(&mut self) -> Option<&mut Segment> {
        self.segments.back_mut().filter(|last| last.duration_micros.is_none())
    }

    /// The target must be no less than any segment's length, rounded to the nearest second.
    fn raise_target(&mut self, duration_micros: i64) {
        let seconds = u32::try_from((duration_micros + 500_000) / 1_000_000).unwrap_or(u32::MAX);
        self.target_seconds = self.target_seconds.max(seconds);
    }

    /// Lowers the targets again once an overlong part or segment, caused by a publisher's pause, is no longer listed.
    /// Until then, players stay further behind.
    fn recover(&mut self) {
        /// Hysteresis factor, so that the target ignores small variations in part duration.
        const HYSTERESIS: i64 = 2;
        let part = self.listed().flat_map(|segment| &segment.parts).map(|part| part.duration_micros).max().unwrap_or(0);
        if part > 0 && part * HYSTERESIS < self.part_target_micros {
            self.part_target_micros = part;
        }
        // Return to the path's own target duration.
        let settled = self.listed().map(|segment| segment.mark.target_seconds).max().unwrap_or(0);
        if settled > 0 && settled < self.target_seconds {
            let longest = self.listed().map(Segment::length_micros).max().unwrap_or(0);
            self.target_seconds = settled;
            self.raise_target(longest);
        }
    }

    fn trim(&mut self) {
        self.recover();
        // No playlist is written while a segment is held back, and the next one must continue the last.
        let holds_back = self.held_back().is_some();
        let held_back = core::mem::replace(&mut self.holds_back, holds_back);
        if !held_back && !self.holds_back {
            let complete = self.segments.iter().rev().find(|segment| segment.duration_micros.is_some());
            self.next_listed = complete.map_or(u64::MAX, |last| last.mark.number + 1);
            let first = self.listed().next().map_or(0, |segment| segment.mark.number);
            self.first_listed = first;
        }
        let kept = self.listed().len().max(self.limits.listed) * RETAINED;
        while self.segments.len() > kept {
            self.pop_oldest();
        }
        // MP4 parts are kept because they make up the segment's body. MPEG-TS parts have no bodies.
        for segment in self.segments.iter_mut().filter(|segment| segment.duration_micros.is_some()) {
            segment.parts.retain(|part| !part.bodies.is_empty());
        }
    }

    /// Returns the total size of the stored segments in bytes.
    pub fn held(&self) -> usize {
        self.segments.iter().map(Segment::held).sum()
    }

    /// Frees at least `bytes` by dropping the oldest segments, unlisted ones first. Always keeps the newest complete
    /// segment.
    pub fn shed(&mut self, bytes: usize) {
        let mut left = bytes;
        while left > 0 && self.segments.iter().filter(|segment| segment.duration_micros.is_some()).count() > 1 {
            left = left.saturating_sub(self.pop_oldest().map_or(0, |segment| segment.held()));
        }
    }

    /// Returns the captions seen in the video on this node.
    pub const fn captions(&self) -> Captions {
        self.captions
    }

    /// Number of renditions.
    pub const fn renditions(&self) -> usize {
        self.renditions
    }
}
