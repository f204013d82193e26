//! Cuts the units of one publisher into segments, and those into parts.
//!
//! A segment begins at a random access point of the leading track: the first picture that has come, else the first other track. Tracks
//! arrive with different delays, so the segment before it stays open until all have passed that time. No frame is lost between files.

use core::time::Duration;

use bytes::Bytes;

use super::input::TrackInput;
use super::segment::{RecordingFormat, SegmentMuxer};
use crate::limits::{MP4_SAMPLES_MAX, RECORDING_PART_BYTES_MAX};
use crate::media::{Kind, Track, Tracks, Unit};
use crate::time::WallClock;

/// How to cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordingOptions {
    /// `recordFormat`.
    pub format: RecordingFormat,
    /// `recordPartDuration`.
    pub part_duration: Duration,
    /// `recordMaxPartSize`: a part that would grow beyond this ends early.
    pub part_bytes_max: usize,
    /// `recordSegmentDuration`.
    pub segment_duration: Duration,
}

/// What to do with files. Each segment has one `Begin`, at least one `Part`, and one `End`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordingEvent {
    /// Create a file.
    Begin {
        /// When its first frame is due.
        start: WallClock,
        /// Its first bytes.
        header: Bytes,
    },
    /// Append to it. It is playable after each part.
    Part {
        /// The part.
        bytes: Bytes,
        /// How long the segment is with it.
        duration_micros: i64,
    },
    /// Close it.
    End {
        /// How long it is.
        duration_micros: i64,
    },
}

/// Cuts one unbroken run of units. After a hole, [`finish`](Self::finish) it and make another.
#[derive(Debug)]
pub struct RecordingSegmenter {
    options: RecordingOptions,
    stream: [u8; 16],
    next_number: u64,
    tracks: Option<Tracks>,
    inputs: Vec<TrackInput>,
    open: Option<SegmentMuxer>,
    /// The segment that follows `open`, while late tracks are waited for.
    next: Option<SegmentMuxer>,
    /// Frames that are in no part yet.
    pending: Vec<Unit>,
    pending_bytes: usize,
}

/// How long a track may lag behind the leading one before parts and segments end without it.
const LAG_MICROS_MAX: i64 = 1_000_000;

/// A segment that has twice its duration and this much ends without a random access point.
const OVERDUE_MICROS: i64 = 30_000_000;

impl RecordingSegmenter {
    /// `stream` is a random id, which ties its segments together.
    pub const fn new(options: RecordingOptions, stream: [u8; 16]) -> Self {
        Self {
            options,
            stream,
            next_number: 0,
            tracks: None,
            inputs: Vec::new(),
            open: None,
            next: None,
            pending: Vec::new(),
            pending_bytes: 0,
        }
    }

    /// Takes the next unit, with the tracks in force. `zero` is the wall clock at zero of its times.
    pub fn push(&mut self, unit: &Unit, tracks: &Tracks, zero: WallClock, out: &mut Vec<RecordingEvent>) {
        if !self.tracks.as_ref().is_some_and(|known| known.is_same_list(tracks)) {
            self.set_tracks(tracks, out);
        }
        let Some(input) = self.inputs.get_mut(usize::from(unit.track.0)) else { return };
        for frame in input.frames(unit) {
            self.push_frame(frame, zero, out);
        }
    }

    /// Writes all that is held, because nothing has come for a while.
    pub fn flush(&mut self, out: &mut Vec<RecordingEvent>) {
        self.switch_segments(out);
        self.end_part(None, out);
    }

    /// Ends the open segment: nothing follows.
    pub fn finish(&mut self, out: &mut Vec<RecordingEvent>) {
        self.flush(out);
        if let Some(open) = self.open.take() {
            open.end(None, out);
        }
    }

    /// New parameters begin a segment at the next random access point, other tracks at once.
    fn set_tracks(&mut self, tracks: &Tracks, out: &mut Vec<RecordingEvent>) {
        let new = || tracks.iter().map(|(_, track)| track);
        let is_alike = |(track, input): (&Track, &TrackInput)| {
            track.clock_rate == input.track.clock_rate && track.codec.label() == input.track.codec.label()
        };
        if tracks.len() == self.inputs.len() && new().zip(&self.inputs).all(is_alike) {
            self.inputs.iter_mut().zip(new()).for_each(|(input, track)| input.update(track));
        } else {
            self.finish(out);
            self.inputs = new().map(|track| TrackInput::new(self.options.format, track)).collect();
        }
        self.tracks = Some(tracks.clone());
    }

    fn push_frame(&mut self, frame: Unit, zero: WallClock, out: &mut Vec<RecordingEvent>) {
        let index = usize::from(frame.track.0);
        let input = &self.inputs[index];
        let (micros, can_begin, is_first) =
            (input.micros(&frame), input.can_begin_with(&frame), input.last_micros.is_none());
        if is_first && !can_begin {
            return;
        }
        if self.open.is_none() {
            self.open = Some(self.new_segment(micros, zero));
        }
        if !self.admit(index, micros) {
            self.inputs[index].last_micros = None;
            return;
        }
        self.inputs[index].last_micros = Some(micros);
        if self.is_part_full(&frame) {
            self.flush(out);
        }
        if self.next.is_none() {
            let is_leading = self.leading() == Some(index);
            if self.is_segment_over(micros, is_leading && can_begin) {
                self.end_part(Some(&frame), out);
                self.next = Some(self.new_segment(micros, zero));
            } else if self.is_part_over(index, micros, is_leading) {
                self.end_part(Some(&frame), out);
            }
        }
        self.hold(frame);
        if self.next.as_ref().is_some_and(|next| self.have_all_passed(next.start_micros, micros)) {
            self.switch_segments(out);
        }
    }

    /// Whether the open segment can take a frame of this time. One that has no header yet adapts to it.
    fn admit(&mut self, index: usize, micros: i64) -> bool {
        let Some(open) = &mut self.open else { return false };
        let input = &self.inputs[index];
        if !open.is_begun() {
            if input.last_micros.is_none() {
                open.tracks[index].clone_from(&input.described);
            }
            // A later segment begins exactly where the one before it ends.
            if self.next_number == 1 {
                open.start_micros = open.start_micros.min(micros);
            }
        }
        micros >= open.start_micros
    }

    fn leading(&self) -> Option<usize> {
        let flows = |input: &TrackInput| input.last_micros.is_some();
        let picture = self.inputs.iter().position(|input| flows(input) && input.track.kind() == Kind::Video);
        picture.or_else(|| self.inputs.iter().position(flows))
    }

    fn is_segment_over(&self, micros: i64, is_entry_point: bool) -> bool {
        let Some(open) = &self.open else { return false };
        let (elapsed, wanted) = (micros - open.start_micros, as_micros(self.options.segment_duration));
        let is_outdated = || !open.tracks.iter().eq(self.inputs.iter().map(|input| &input.described));
        let is_due = is_entry_point && elapsed > 0 && (elapsed >= wanted || is_outdated());
        is_due || elapsed >= wanted.saturating_mul(2).saturating_add(OVERDUE_MICROS)
    }

    /// Parts end at frames of the leading track, so that the duration of its last one is known.
    fn is_part_over(&self, index: usize, micros: i64, is_leading: bool) -> bool {
        let wanted = as_micros(self.options.part_duration).saturating_add(if is_leading { 0 } else { LAG_MICROS_MAX });
        self.inputs[index].part_micros.is_some_and(|first| micros - first >= wanted)
    }

    fn is_part_full(&self, frame: &Unit) -> bool {
        let bytes_max = self.options.part_bytes_max.min(RECORDING_PART_BYTES_MAX);
        self.pending_bytes + frame.payload.len() > bytes_max || self.pending.len() >= MP4_SAMPLES_MAX
    }

    fn have_all_passed(&self, cut_micros: i64, now_micros: i64) -> bool {
        let is_behind = |input: &TrackInput| {
            input.track.kind() != Kind::Data && input.last_micros.is_some_and(|last| last < cut_micros)
        };
        now_micros - cut_micros >= LAG_MICROS_MAX || !self.inputs.iter().any(is_behind)
    }

    fn new_segment(&mut self, start_micros: i64, zero: WallClock) -> SegmentMuxer {
        let tracks = self.inputs.iter().map(|input| input.described.clone()).collect();
        self.next_number += 1;
        SegmentMuxer::new(self.options.format, (self.stream, self.next_number - 1), tracks, start_micros, zero)
    }

    fn hold(&mut self, frame: Unit) {
        let input = &mut self.inputs[usize::from(frame.track.0)];
        input.part_micros = input.part_micros.or(Some(input.micros(&frame)));
        self.pending_bytes += frame.payload.len();
        self.pending.push(frame);
    }

    fn take_pending(&mut self) -> Vec<Unit> {
        self.inputs.iter_mut().for_each(|input| input.part_micros = None);
        self.pending_bytes = 0;
        core::mem::take(&mut self.pending)
    }

    fn end_part(&mut self, next: Option<&Unit>, out: &mut Vec<RecordingEvent>) {
        let frames = self.take_pending();
        if let Some(open) = &mut self.open {
            open.write_part(&frames, next, out);
        }
    }

    /// Gives the open segment what has come late for it, and goes on with the next one.
    fn switch_segments(&mut self, out: &mut Vec<RecordingEvent>) {
        let Some(next) = self.next.take() else { return };
        let (cut_micros, frames) = (next.start_micros, self.take_pending());
        let is_late = |frame: &Unit| self.inputs[usize::from(frame.track.0)].micros(frame) < cut_micros;
        let (late, rest): (Vec<Unit>, Vec<Unit>) = frames.into_iter().partition(is_late);
        if let Some(mut ended) = self.open.replace(next) {
            ended.write_part(&late, None, out);
            ended.end(Some(cut_micros), out);
        }
        rest.into_iter().for_each(|frame| self.hold(frame));
    }
}

fn as_micros(duration: Duration) -> i64 {
    i64::try_from(duration.as_micros()).unwrap_or(i64::MAX)
}
