//! Cuts one video track at the marks of a group's path, which need not be its own.
//!
//! A [`Segmenter`](super::Segmenter) without renditions turns those marks into empty parts and segments. The aligner
//! holds them back until the track has passed their end, and fills them with the frames of their time. All members
//! thus have the same numbers, durations and discontinuities, whatever their keyframes.
//!
//! A segment has all frames of its time or is a gap, so a name means the same bytes on every node.

use core::time::Duration;
use std::collections::VecDeque;

use bytes::Bytes;

use super::alignment::Alignment;
use super::segmenter::SegmenterEvent;
use crate::bitstream::Captions;
use crate::limits::MESSAGE_QUEUE_BYTES_MAX;
use crate::media::{PartMark, SegmentMark, Track, Tracks, Unit};
use crate::mp4;
use crate::time::Now;

/// A keyframe this much before a mark, in microseconds, starts the part. Layers of one encoder are about that far apart.
const EARLY_MICROS_MAX: i64 = 100_000;

/// How long a part waits for its frames. After that the track counts as stopped.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Slow video gets the time of three parts instead, up to this. A transcoder holds each frame until it has the next.
const SLOW_WAIT_MAX: Duration = Duration::from_secs(6);

/// A frame lasts until the next one unless that is this far away, or two parts if that is more, in microseconds.
const FRAME_MICROS_MAX: i64 = 1_000_000;

/// The first playlist needs a complete segment. If segments are longer than this, in microseconds, the one that this node
/// has missed is fetched from another node, so that a viewer does not wait for a further one.
const START_SEGMENT_MICROS_MAX: i64 = 4_000_000;

/// The most video that waits for marks, in microseconds and in frames.
const HELD_MICROS_MAX: i64 = 30_000_000;
const HELD_FRAMES_MAX: usize = 4096;

/// Fills the segments of one member.
#[derive(Debug)]
pub struct VideoAligner {
    segment_bytes_max: usize,
    events: VecDeque<WaitingEvent>,
    frames: VecDeque<HeldFrame>,
    /// No frame is missing from this time on.
    whole_from: Option<i64>,
    /// The time of the newest frame.
    reached: Option<i64>,
    /// A wait has run out, and no frame has come since.
    is_silent: bool,
    /// The duration of the last part that was added.
    part_duration: Duration,
    /// A segment has been passed on.
    has_begun: bool,
    /// Until then, the beginning and end of the last segment that was dropped.
    dropped: Vec<SegmenterEvent>,
    /// See [`Self::set_lag`].
    lag_micros: i64,
    /// `None` while the events of a segment are dropped.
    open: Option<AlignedSegment>,
    /// The boxes of the messages for the next part that has a frame. Slow video leaves parts without one.
    event_boxes: Vec<u8>,
}

#[derive(Debug)]
struct WaitingEvent {
    event: SegmenterEvent,
    alignment: Option<Alignment>,
    since: Now,
    wait: Duration,
    lag_micros: i64,
}

/// Times are in microseconds of the frame's own path, here and in the aligner.
#[derive(Debug)]
struct HeldFrame {
    unit: Unit,
    micros: i64,
    tracks: Tracks,
}

#[derive(Debug)]
struct AlignedSegment {
    offset_micros: i64,
    /// The mark at which the next part starts, and the time of its first frame at the earliest.
    mark_micros: i64,
    from_micros: i64,
    filling: Filling,
    bytes: usize,
    frames: u32,
}

#[derive(Debug)]
enum Filling {
    /// Parts get frames of this track.
    With(Track),
    /// The video has stopped, so the remaining parts are gaps.
    Stopped,
    /// The segment is not served from here.
    Abandoned,
}

impl VideoAligner {
    /// Creates an aligner that abandons segments larger than `segment_bytes_max`.
    pub fn new(segment_bytes_max: usize) -> Self {
        Self {
            segment_bytes_max,
            events: VecDeque::new(),
            frames: VecDeque::new(),
            whole_from: None,
            reached: None,
            is_silent: false,
            part_duration: Duration::ZERO,
            has_begun: false,
            dropped: Vec::new(),
            lag_micros: 0,
            open: None,
            event_boxes: Vec::new(),
        }
    }

    /// Adds the track's next frame.
    pub fn push_frame(&mut self, unit: &Unit, dts_micros: i64, tracks: &Tracks) {
        self.whole_from.get_or_insert(dts_micros);
        (self.reached, self.is_silent) = (Some(dts_micros), false);
        self.frames.push_back(HeldFrame { unit: unit.clone(), micros: dts_micros, tracks: tracks.clone() });
        while self.frames.len() > HELD_FRAMES_MAX || dts_micros.saturating_sub(self.frames[0].micros) > HELD_MICROS_MAX
        {
            self.frames.pop_front();
            self.whole_from = Some(self.frames[0].micros);
        }
    }

    /// Reports that this node may lack frames before the next one.
    pub fn lost(&mut self) {
        self.frames.clear();
        (self.whole_from, self.reached) = (None, None);
    }

    /// Cuts this much after the marks, from the start of the next segment on. Marks are at decode times, whereas a
    /// transcoded output has the presentation times of its original. They differ with B-frames.
    pub fn set_lag(&mut self, micros: i64) {
        self.lag_micros = micros;
        if let [.., last_part, WaitingEvent { event: SegmenterEvent::End { .. }, .. }] = self.events.make_contiguous() {
            last_part.lag_micros = micros;
        }
    }

    /// Adds an event of the group's path. A segment that begins without an alignment is a gap.
    pub fn push_event(&mut self, event: SegmenterEvent, alignment: Option<Alignment>, now: Now) {
        if let SegmenterEvent::Part { duration_micros, .. } = event {
            self.part_duration = Duration::from_micros(duration_micros.unsigned_abs());
        }
        let wait = (self.part_duration * 3).clamp(WAIT_MAX, SLOW_WAIT_MAX);
        self.events.push_back(WaitingEvent { event, alignment, since: now, wait, lag_micros: self.lag_micros });
    }

    /// The payload bytes that wait for their part.
    pub fn held(&self) -> usize {
        self.frames.iter().map(|frame| frame.unit.payload.len()).sum()
    }

    /// Passes on the events whose frames have come or are overdue.
    pub fn take(&mut self, now: Now, out: &mut Vec<SegmenterEvent>) {
        while let Some(next) = self.events.front() {
            let is_complete = self
                .awaited_micros(next)
                .is_none_or(|micros| self.reached >= Some(micros.saturating_add(next.lag_micros)));
            if !is_complete && !self.is_silent && now.since(next.since) < next.wait {
                return;
            }
            self.is_silent |= !is_complete;
            self.pass_next(is_complete, out);
        }
    }

    /// Passes on all events at the end of the stream.
    pub fn finish(&mut self, out: &mut Vec<SegmenterEvent>) {
        while !self.events.is_empty() {
            self.pass_next(!self.is_silent, out);
        }
    }

    /// The time that the track must reach before an event is passed on.
    fn awaited_micros(&self, waiting: &WaitingEvent) -> Option<i64> {
        match (&waiting.event, &self.open) {
            (SegmenterEvent::Begin { start_micros, .. }, _) => {
                Some(start_micros.saturating_sub(waiting.alignment?.before))
            }
            (
                SegmenterEvent::Part { duration_micros, .. },
                Some(open @ AlignedSegment { filling: Filling::With(_), .. }),
            ) => Some(open.mark_micros.saturating_add(*duration_micros)),
            _ => None,
        }
    }

    fn pass_next(&mut self, is_complete: bool, out: &mut Vec<SegmenterEvent>) {
        let Some(WaitingEvent { event, alignment, lag_micros, .. }) = self.events.pop_front() else { return };
        match (event, &mut self.open) {
            (event @ SegmenterEvent::Begin { .. }, _) => {
                self.begin(event, alignment.filter(|_| is_complete), lag_micros, out);
            }
            (end @ SegmenterEvent::End { duration_micros: START_SEGMENT_MICROS_MAX.., .. }, None) => {
                self.dropped.push(end);
            }
            (_, None) => {}
            (SegmenterEvent::EventBoxes(boxes), Some(open)) => {
                if matches!(open.filling, Filling::With(_)) && self.event_boxes.len() < MESSAGE_QUEUE_BYTES_MAX {
                    self.event_boxes.extend_from_slice(&boxes);
                }
            }
            (splice @ SegmenterEvent::Splice(_), _) => out.push(splice),
            (SegmenterEvent::Part { mark, duration_micros, .. }, _) => {
                self.part(mark, duration_micros, lag_micros, is_complete, out);
            }
            (SegmenterEvent::End { duration_micros, cut_short, .. }, Some(open)) => {
                if matches!(open.filling, Filling::Stopped) && open.frames > 0 {
                    out.push(SegmenterEvent::Interrupted);
                }
                out.push(SegmenterEvent::End { duration_micros, units: open.frames, bodies: Vec::new(), cut_short });
            }
            (abandonment, Some(open)) => {
                open.filling = Filling::Abandoned;
                out.push(abandonment);
            }
        }
    }

    /// The time of the first frame that belongs after a mark, at the earliest.
    fn boundary(&self, mark_micros: i64) -> Option<i64> {
        let near = mark_micros.saturating_sub(EARLY_MICROS_MAX)..=mark_micros;
        let keyframe = self.frames.iter().rfind(|frame| frame.unit.random_access && near.contains(&frame.micros));
        keyframe.map(|frame| frame.micros).or_else(|| (self.whole_from? <= *near.start()).then_some(mark_micros))
    }

    fn begin(
        &mut self,
        event: SegmenterEvent,
        alignment: Option<Alignment>,
        lag_micros: i64,
        out: &mut Vec<SegmenterEvent>,
    ) {
        let SegmenterEvent::Begin { epoch, mark, start_micros, tracks, .. } = event else { return };
        let from = alignment
            .map(|alignment| self.boundary(start_micros.saturating_sub(alignment.before).saturating_add(lag_micros)));
        if from == Some(None) && !self.has_begun {
            // This node started reading within the segment.
            self.dropped = vec![SegmenterEvent::Begin { epoch, mark, start_micros, tracks, inits: Vec::new() }];
            return;
        }
        self.has_begun = true;
        self.frames.retain(|frame| from.flatten().is_none_or(|from| frame.micros >= from));
        let first = self.frames.front().filter(|_| from.flatten().is_some());
        let track = first.and_then(|frame| frame.tracks.get(frame.unit.track)).cloned();
        let init = track.as_ref().and_then(|track| mp4::init([track]));
        let mark = SegmentMark { independent: first.is_some_and(|frame| frame.unit.random_access), ..mark };
        let tracks = track.clone().and_then(|track| Tracks::new(vec![track]).ok()).unwrap_or(tracks);
        let filling = match track.filter(|_| init.is_some()) {
            _ if from == Some(None) => Filling::Abandoned,
            Some(track) => Filling::With(track),
            None => Filling::Stopped,
        };
        if let Ok([SegmenterEvent::Begin { epoch, mark, start_micros, .. }, end]) =
            <[_; 2]>::try_from(core::mem::take(&mut self.dropped))
        {
            let begin =
                SegmenterEvent::Begin { epoch, mark, start_micros, tracks: tracks.clone(), inits: vec![init.clone()] };
            out.extend([begin, SegmenterEvent::Broken, end]);
        }
        out.push(SegmenterEvent::Begin { epoch, mark, start_micros, tracks, inits: vec![init] });
        out.extend(matches!(filling, Filling::Abandoned).then_some(SegmenterEvent::Broken));
        let offset_micros = alignment.unwrap_or_default().offset;
        let (mark_micros, from_micros) =
            (start_micros.saturating_sub(offset_micros), from.flatten().unwrap_or_default());
        self.open = Some(AlignedSegment { offset_micros, mark_micros, from_micros, filling, bytes: 0, frames: 0 });
    }

    fn part(
        &mut self,
        mark: PartMark,
        duration_micros: i64,
        lag_micros: i64,
        is_complete: bool,
        out: &mut Vec<SegmenterEvent>,
    ) {
        let Some(mut open) = self.open.take() else { return };
        open.mark_micros = open.mark_micros.saturating_add(duration_micros);
        let cut_micros = open.mark_micros.saturating_add(lag_micros);
        let to_micros = self.boundary(cut_micros).unwrap_or(cut_micros);
        let count = self.frames.iter().take_while(|frame| frame.micros < to_micros).count();
        if let Filling::With(track) = &open.filling {
            let fits = |frame: &HeldFrame| frame.tracks.get(frame.unit.track).is_some_and(|own| own.continues(track));
            open.bytes += self.frames.range(..count).map(|frame| frame.unit.payload.len()).sum::<usize>();
            let is_whole = self.whole_from.is_some_and(|micros| micros <= open.from_micros);
            if !is_complete || !self.frames.range(..count).all(fits) {
                open.filling = Filling::Stopped;
            } else if !is_whole || open.bytes > self.segment_bytes_max {
                out.push(if is_whole { SegmenterEvent::TooLarge } else { SegmenterEvent::Broken });
                open.filling = Filling::Abandoned;
            }
        }
        let (body, independent) = match &open.filling {
            Filling::With(track) => {
                let independent = self.frames.range(..count).any(|frame| frame.unit.random_access);
                open.frames += count as u32;
                (self.fragment(mark.number, count, track, open.offset_micros, duration_micros), independent)
            }
            _ => (None, false),
        };
        if !matches!(open.filling, Filling::Abandoned) {
            let (mark, captions) = (PartMark { independent, ..mark }, Captions::default());
            out.push(SegmenterEvent::Part { mark, duration_micros, bodies: vec![body], captions });
        }
        open.from_micros = open.from_micros.max(to_micros);
        self.open = Some(open);
    }

    /// Takes the first `count` frames, and moves them to the group's time.
    fn fragment(
        &mut self,
        number: u64,
        count: usize,
        track: &Track,
        offset_micros: i64,
        part_micros: i64,
    ) -> Option<Bytes> {
        let shift = track.clock_rate.from_micros(offset_micros);
        let last_micros = self.frames.get(count.checked_sub(1)?)?.micros;
        let longest = FRAME_MICROS_MAX.max(part_micros.saturating_mul(2));
        let next = self.frames.get(count).filter(|next| next.micros.saturating_sub(last_micros) < longest);
        let next_dts = next.map(|next| next.unit.dts.saturating_add(shift));
        let moved = |HeldFrame { unit, .. }| Unit {
            pts: unit.pts.saturating_add(shift),
            dts: unit.dts.saturating_add(shift),
            ..unit
        };
        let owned: Vec<Unit> = self.frames.drain(..count).map(moved).collect();
        let units: Vec<&Unit> = owned.iter().collect();
        let durations = mp4::durations(track, &units, next_dts);
        let run = mp4::TrackRun { number: 1, track, units: &units, durations: &durations };
        // Fragment sequence numbers start at 1 and have 32 bits.
        let fragment = mp4::fragment((number as u32).wrapping_add(1), &[run])?;
        if self.event_boxes.is_empty() {
            return Some(fragment);
        }
        Some([&core::mem::take(&mut self.event_boxes), &fragment[..]].concat().into())
    }
}
