//! Cuts the units of one publisher into segments, and those into parts.
//!
//! A segment starts at a random access point of the leading track, which is the first active video track or else the
//! first active track. Tracks arrive with different delays, so the previous segment stays open beside the new one
//! until all have passed the cut. No frame is lost between files, and none waits for another track.

use core::time::Duration;

use bytes::Bytes;

use super::TRACK_LAG_MICROS_MAX;
use super::input::TrackInput;
use super::late_audio::LateAudioQueue;
use super::segment::{RecordingFormat, SegmentMuxer};
use crate::limits::{MESSAGE_BLOCK_BYTES_MAX, MP4_SAMPLES_MAX, RECORDING_PART_BYTES_MAX};
use crate::media::{Kind, Track, TrackId, Tracks, Unit};
use crate::time::WallClock;

/// The format and the sizes of segments and parts.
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

/// A file operation. Each segment has one `Begin`, at least one `Part`, and one `End`. At most two are open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordingEvent {
    /// Create a file.
    Begin {
        /// The date of the first frame.
        start: WallClock,
        /// The file header.
        header: Bytes,
    },
    /// Append to the newest file. It is playable after each part.
    Part {
        /// The part.
        bytes: Bytes,
        /// The segment's duration including this part.
        duration_micros: i64,
    },
    /// Append to the oldest open file: frames from before the cut.
    LatePart {
        /// The part.
        bytes: Bytes,
        /// The segment's duration including this part.
        duration_micros: i64,
    },
    /// Close the oldest open file.
    End {
        /// The segment's final duration.
        duration_micros: i64,
    },
}

/// Cuts one unbroken run of units. After a gap, [`finish`](Self::finish) it and create another.
#[derive(Debug)]
pub struct RecordingSegmenter {
    options: RecordingOptions,
    stream: [u8; 16],
    is_aligned: bool,
    omits_audio: bool,
    /// From this path time on, any change of the date ends a segment.
    exact_from_micros: i64,
    last_zero: Option<WallClock>,
    /// Whether the date has jumped within the open segment, rather than drifted.
    has_jumped: bool,
    queue: LateAudioQueue<(Unit, Tracks, WallClock)>,
    next_number: u64,
    tracks: Option<Tracks>,
    /// A track keeps its input when others come and go.
    inputs: Vec<TrackInput>,
    /// The index of each current track's input.
    input_of: Vec<usize>,
    open: Option<SegmentMuxer>,
    /// The segment before `open`, while it waits for late tracks.
    previous: Option<SegmentMuxer>,
    /// Frames that have not been written to a part.
    pending: Vec<Unit>,
    pending_bytes: usize,
    /// The messages of timed data for the next part.
    messages: Vec<Unit>,
    /// The time of the first frame of this run.
    first_micros: Option<i64>,
    is_cut_requested: bool,
    dropped: u64,
}

/// How long a full part waits for a frame of the leading track.
const PART_GRACE_MICROS: i64 = 1_000_000;

/// How long the first part waits for tracks that have not started, because their first frames may predate it.
const START_GRACE_MICROS: i64 = 3_000_000;

/// A segment whose date is off by more than this ends at the next random access point.
const DATE_DRIFT_MICROS: u64 = 1_000_000;

/// A smaller change of the date ends a segment at most this often, so that a bad clock does not make countless files.
const EXACT_CUT_MICROS: i64 = 60_000_000;

/// If it changes by more than this from one frame to the next, the date has jumped, and the next segment starts a new span.
const DATE_JUMP_MICROS: u64 = 2_000_000;

/// The most messages that wait for a part.
const HELD_MESSAGES_MAX: usize = 10_000;

/// A segment that exceeds twice its duration by this much ends without a random access point.
const OVERDUE_MICROS: i64 = 30_000_000;

impl RecordingSegmenter {
    /// Creates a segmenter. `stream` is a random id that links its segments.
    pub const fn new(options: RecordingOptions, stream: [u8; 16]) -> Self {
        Self {
            options,
            stream,
            is_aligned: false,
            omits_audio: false,
            exact_from_micros: i64::MAX,
            last_zero: None,
            has_jumped: false,
            queue: LateAudioQueue::new(),
            next_number: 0,
            tracks: None,
            inputs: Vec::new(),
            input_of: Vec::new(),
            open: None,
            previous: None,
            pending: Vec::new(),
            pending_bytes: 0,
            messages: Vec::new(),
            first_micros: None,
            is_cut_requested: false,
            dropped: 0,
        }
    }

    /// Cuts after each multiple of the segment duration in path time, so that recorders that began at different times
    /// cut at the same frames.
    #[must_use]
    pub fn aligned(self) -> Self {
        Self { is_aligned: true, ..self }
    }

    /// Begins a segment whenever the date changes, so that frames are stored with the very date that they had live.
    #[must_use]
    pub fn with_exact_dates(self) -> Self {
        Self { exact_from_micros: i64::MIN, ..self }
    }

    /// Sets whether the files leave out all audio tracks.
    #[must_use]
    pub fn omitting_audio(self, omits_audio: bool) -> Self {
        Self { omits_audio, ..self }
    }

    /// Sets since when the stream has lacked audio, so that a new run of a mute camera does not wait for it again.
    pub const fn set_audio_absent_since(&mut self, micros: Option<i64>) {
        self.queue.set_absent_since(micros);
    }

    /// Consumes the next unit with its current tracks. `zero` is the wall clock at timestamp zero.
    pub fn push(&mut self, unit: &Unit, tracks: &Tracks, zero: WallClock, out: &mut Vec<RecordingEvent>) {
        if unit.is_message() {
            return self.hold_message(unit);
        }
        if self.omits_audio {
            return self.push_in_order(unit, tracks, zero, out);
        }
        // The held units belong to the earlier list of tracks.
        if self.tracks.as_ref().is_some_and(|known| !known.is_same_list(tracks)) {
            self.release_queue(out);
            self.set_tracks(tracks, out);
        }
        self.queue.push(unit, tracks, (unit.clone(), tracks.clone(), zero));
        while let Some((unit, tracks, zero)) = self.queue.pop() {
            self.push_in_order(&unit, &tracks, zero, out);
        }
    }

    /// Only MP4 keeps messages. They pile up only while no frame can be stored.
    fn hold_message(&mut self, unit: &Unit) {
        let bytes = || self.messages.iter().map(|held| held.payload.len()).sum::<usize>();
        if self.options.format == RecordingFormat::Fmp4 {
            if self.messages.len() < HELD_MESSAGES_MAX && bytes() < MESSAGE_BLOCK_BYTES_MAX / 2 {
                self.messages.push(unit.clone());
            } else {
                self.dropped += 1;
            }
        }
    }

    fn release_queue(&mut self, out: &mut Vec<RecordingEvent>) {
        for (unit, tracks, zero) in self.queue.finish() {
            self.push_in_order(&unit, &tracks, zero, out);
        }
    }

    fn push_in_order(&mut self, unit: &Unit, tracks: &Tracks, zero: WallClock, out: &mut Vec<RecordingEvent>) {
        if !self.tracks.as_ref().is_some_and(|known| known.is_same_list(tracks)) {
            self.set_tracks(tracks, out);
        }
        let Some(&index) = self.input_of.get(usize::from(unit.track.0)) else { return };
        self.inputs[index].is_filled = unit.is_filled_silence(tracks);
        if unit.is_covered_audio(tracks) {
            // After a long gap, the queue has passed on silence for this time. Within a part, time cannot go back.
            self.pending.retain(|frame| usize::from(frame.track.0) != index || frame.dts <= unit.dts);
        }
        for frame in self.inputs[index].frames(unit) {
            self.push_frame(Unit { track: TrackId(index as u8), ..frame }, zero, out);
        }
    }

    /// Writes the pending frames because the publisher is silent.
    pub fn flush(&mut self, out: &mut Vec<RecordingEvent>) {
        self.end_part(None, out);
    }

    /// Like [`Self::flush`], but keeps the last frame. Messages may still come, and only a part with a frame can hold them.
    pub fn flush_before_messages(&mut self, out: &mut Vec<RecordingEvent>) {
        let last = self.pending.pop();
        self.end_part(last.as_ref(), out);
        self.pending.extend(last);
    }

    /// Ends the newest file at the next random access point.
    pub fn request_cut(&mut self) {
        self.is_cut_requested = self.open.as_ref().is_some_and(SegmentMuxer::is_begun);
    }

    /// Whether the open segment should end early and is waiting for a random access point.
    pub fn needs_keyframe(&self, zero: WallClock) -> bool {
        self.previous.is_none() && (self.is_cut_requested || self.date_error(zero) > DATE_DRIFT_MICROS)
    }

    /// Returns the number of frames since the last call that arrived too late for their segment.
    pub const fn take_dropped(&mut self) -> u64 {
        core::mem::replace(&mut self.dropped, 0)
    }

    /// Writes all pending frames and ends the open segment.
    pub fn finish(&mut self, out: &mut Vec<RecordingEvent>) {
        self.release_queue(out);
        self.end_previous(out);
        self.end_part(None, out);
        self.first_micros = None;
        if let Some(open) = self.open.take() {
            open.end(None, out);
        }
    }

    /// A change starts a segment at the next random access point. Until then, the other tracks continue in the open one.
    fn set_tracks(&mut self, tracks: &Tracks, out: &mut Vec<RecordingEvent>) {
        let old = self.tracks.replace(tracks.clone());
        let before = old.map_or_else(|| vec![None; tracks.len()], |old| tracks.predecessors(&old));
        let kept: Vec<Option<usize>> = before.iter().map(|id| id.map(|id| self.input_of[usize::from(id.0)])).collect();
        let mut free = (0..).filter(|index| !kept.contains(&Some(*index)));
        self.input_of = kept.iter().filter_map(|index| index.or_else(|| free.next())).collect();
        for index in (0..self.inputs.len()).filter(|index| !self.input_of.contains(index)) {
            self.inputs[index].described = None;
            self.inputs[index].last_micros = None;
        }
        for ((id, track), kept) in tracks.iter().zip(kept) {
            let index = self.input_of[usize::from(id.0)];
            match self.inputs.get_mut(index) {
                Some(input) if kept.is_some() && track.continues(&input.track) => input.update(track),
                Some(_) => self.replace_input(index, track, out),
                None => self.inputs.push(TrackInput::new(self.options.format, track)),
            }
            self.inputs[index].tags = tracks.tags(id);
            if self.omits_audio && track.kind() == Kind::Audio {
                self.inputs[index].described = None;
            }
        }
        for segment in self.open.iter_mut().chain(&mut self.previous) {
            segment.tracks.resize(self.inputs.len(), None);
        }
    }

    /// The pending frames of the old track are timed by its clock, so they must leave first.
    fn replace_input(&mut self, index: usize, track: &Track, out: &mut Vec<RecordingEvent>) {
        // Otherwise the first file's header would be written without a track that has yet to begin.
        if self.pending.iter().any(|frame| usize::from(frame.track.0) == index) {
            self.flush(out);
        }
        self.inputs[index] = TrackInput::new(self.options.format, track);
    }

    fn push_frame(&mut self, frame: Unit, zero: WallClock, out: &mut Vec<RecordingEvent>) {
        let index = usize::from(frame.track.0);
        let input = &self.inputs[index];
        let (micros, can_begin, is_first) =
            (input.micros(&frame), input.can_begin_with(&frame), input.last_micros.is_none());
        if is_first && !can_begin {
            // It depends on a dropped frame, unless the track has not started yet.
            self.dropped += u64::from(input.seen_micros.is_some());
            return;
        }
        self.inputs[index].seen_micros = Some(micros);
        self.first_micros.get_or_insert(micros);
        if self.open.is_none() {
            self.open = Some(self.new_segment(micros, zero));
        }
        if !self.admit(index, micros) {
            self.inputs[index].last_micros = None;
            self.dropped += 1;
            return;
        }
        self.inputs[index].last_micros = Some(micros);
        let is_leading = self.leading() == Some(index);
        if self.is_part_full(&frame) {
            self.end_part(None, out);
        }
        let step = self.last_zero.replace(zero).map_or(0, |last| last.unix_micros().abs_diff(zero.unix_micros()));
        self.has_jumped |= step > DATE_JUMP_MICROS;
        if self.previous.is_none() && self.is_segment_over(micros, zero, is_leading && can_begin) {
            self.end_part(Some(&frame), out);
            // A gap in the numbers ends the span, also for MediaMTX.
            self.next_number +=
                u64::from(core::mem::take(&mut self.has_jumped) && self.date_error(zero) > DATE_JUMP_MICROS);
            if self.date_error(zero) > 0 {
                self.exact_from_micros = self.exact_from_micros.max(micros.saturating_add(EXACT_CUT_MICROS));
            }
            let next = self.new_segment(micros, zero);
            self.previous = self.open.replace(next).filter(SegmentMuxer::is_begun);
        } else if self.is_part_over(index, micros, is_leading) {
            self.end_part(Some(&frame), out);
        }
        if self.has_header_for(index, micros) {
            self.hold(frame);
        }
        if self.previous.is_some() && self.have_all_passed(micros) {
            self.end_previous(out);
        }
    }

    /// Whether the open segment can take a frame at this time. A segment without a header yet adapts to the frame.
    fn admit(&mut self, index: usize, micros: i64) -> bool {
        let Some(open) = &mut self.open else { return false };
        let input = &self.inputs[index];
        if !open.is_begun() {
            if input.last_micros.is_none() {
                open.tracks[index] = input.header();
            }
            // A later segment begins exactly where the one before it ends.
            if self.next_number == 1 {
                open.start_micros = open.start_micros.min(micros);
            }
        }
        // MP4 has no times before the start of the file. MPEG-TS has absolute timestamps.
        micros >= self.previous.as_ref().unwrap_or(open).start_micros || self.options.format == RecordingFormat::Mpegts
    }

    /// Whether the segment for this time describes the input's track. That of a new track may still be to come.
    fn has_header_for(&self, index: usize, micros: i64) -> bool {
        let segment = self.previous.as_ref().filter(|_| micros < self.cut_micros()).or(self.open.as_ref());
        let tracks = segment.and_then(|segment| segment.track(index)).zip(self.inputs[index].described.as_ref());
        tracks.is_some_and(|(in_header, current)| current.continues(in_header))
    }

    fn leading(&self) -> Option<usize> {
        let flows = |input: &TrackInput| input.last_micros.is_some();
        let picture = self.inputs.iter().position(|input| flows(input) && input.track.kind() == Kind::Video);
        picture.or_else(|| self.inputs.iter().position(flows))
    }

    fn date_error(&self, zero: WallClock) -> u64 {
        self.open.as_ref().map_or(0, |open| open.zero.unix_micros().abs_diff(zero.unix_micros()))
    }

    fn is_segment_over(&self, micros: i64, zero: WallClock, is_entry_point: bool) -> bool {
        let Some(open) = &self.open else { return false };
        let (elapsed, wanted) = (micros - open.start_micros, as_micros(self.options.segment_duration));
        let is_outdated =
            || (0..).zip(&self.inputs).any(|(index, input)| open.track(index) != input.described.as_ref());
        let slot = |micros: i64| micros.div_euclid(wanted.max(1));
        let is_long = if self.is_aligned { slot(micros) > slot(open.start_micros) } else { elapsed >= wanted };
        let is_redated = micros >= self.exact_from_micros && self.date_error(zero) > 0;
        let is_due =
            is_entry_point && elapsed > 0 && (is_long || is_redated || self.needs_keyframe(zero) || is_outdated());
        is_due || elapsed >= wanted.saturating_mul(2).saturating_add(OVERDUE_MICROS)
    }

    /// Parts end at frames of the leading track, so that the duration of its last one is known.
    fn is_part_over(&self, index: usize, micros: i64, is_leading: bool) -> bool {
        let wanted =
            as_micros(self.options.part_duration).saturating_add(if is_leading { 0 } else { PART_GRACE_MICROS });
        let is_starting = self.first_micros.is_some_and(|first| micros - first < START_GRACE_MICROS)
            && self.inputs.iter().any(|input| input.is_awaited() && input.seen_micros.is_none());
        !is_starting && self.inputs[index].part_micros.is_some_and(|first| micros - first >= wanted)
    }

    fn is_part_full(&self, frame: &Unit) -> bool {
        let bytes_max = self.options.part_bytes_max.min(RECORDING_PART_BYTES_MAX);
        self.pending_bytes + frame.payload.len() > bytes_max || self.pending.len() >= MP4_SAMPLES_MAX
    }

    /// Whether every track has reached the cut, or lags too far to be waited for.
    fn have_all_passed(&self, now_micros: i64) -> bool {
        let cut_micros = self.cut_micros();
        if self.queue.holds_before(cut_micros) {
            return false;
        }
        let is_behind = |last: i64| last < cut_micros && now_micros - last < TRACK_LAG_MICROS_MAX;
        let mut awaited = self.inputs.iter().filter(|input| input.is_awaited());
        // Audio that ends a long gap may belong before the cut. Short segments must keep their length.
        let return_wait = TRACK_LAG_MICROS_MAX.min(as_micros(self.options.segment_duration) / 2);
        let may_return = now_micros - cut_micros < return_wait;
        !awaited.any(|input| {
            may_return && input.is_filled || input.seen_micros.or(self.first_micros).is_some_and(is_behind)
        })
    }

    fn cut_micros(&self) -> i64 {
        self.open.as_ref().map_or(i64::MIN, |open| open.start_micros)
    }

    fn new_segment(&mut self, start_micros: i64, zero: WallClock) -> SegmentMuxer {
        let tracks = self.inputs.iter().map(TrackInput::header).collect();
        self.next_number += 1;
        self.is_cut_requested = false;
        SegmentMuxer::new(self.options.format, (self.stream, self.next_number - 1), tracks, start_micros, zero)
    }

    fn hold(&mut self, frame: Unit) {
        let input = &mut self.inputs[usize::from(frame.track.0)];
        input.part_micros = input.part_micros.or(Some(input.micros(&frame)));
        self.pending_bytes += frame.payload.len();
        self.pending.push(frame);
    }

    fn end_part(&mut self, next: Option<&Unit>, out: &mut Vec<RecordingEvent>) {
        // The counters of a transport stream run through all files, and its late frames fit into the next one.
        if self.options.format == RecordingFormat::Mpegts {
            self.end_previous(out);
        }
        self.write_late_frames(out);
        self.inputs.iter_mut().for_each(|input| input.part_micros = None);
        self.pending_bytes = 0;
        if let Some(open) = &mut self.open {
            open.write_part(&self.pending, next, &mut self.messages, out);
        }
        self.pending.clear();
    }

    /// Moves the pending frames from before the cut to the previous segment.
    fn write_late_frames(&mut self, out: &mut Vec<RecordingEvent>) {
        let cut_micros = self.cut_micros();
        let Some(previous) = &mut self.previous else { return };
        let is_late = |frame: &Unit| self.inputs[usize::from(frame.track.0)].micros(frame) < cut_micros;
        let (late, rest): (Vec<Unit>, Vec<Unit>) = self.pending.drain(..).partition(is_late);
        if let Some((bytes, duration_micros)) = previous.mux_part(&late, None, &mut Vec::new(), out) {
            out.push(RecordingEvent::LatePart { bytes, duration_micros });
        }
        self.inputs.iter_mut().for_each(|input| input.part_micros = None);
        self.pending_bytes = 0;
        rest.into_iter().for_each(|frame| self.hold(frame));
    }

    fn end_previous(&mut self, out: &mut Vec<RecordingEvent>) {
        self.write_late_frames(out);
        if let Some((mut previous, open)) = self.previous.take().zip(self.open.as_mut()) {
            open.ts_muxer = previous.ts_muxer.take();
            previous.end(Some(open.start_micros), out);
        }
    }
}

fn as_micros(duration: Duration) -> i64 {
    i64::try_from(duration.as_micros()).unwrap_or(i64::MAX)
}
