//! Cuts units into parts and segments at their marks.

mod messages;

use bytes::Bytes;

pub use self::messages::{SegmentMessage, SpliceCue};
use super::mark_delay::{DelayedUnit, MarkDelay};
use super::rendition::{Rendition, Variant};
use super::track_change::{LastTimes, TrackChange};
use super::webvtt::CaptionCues;
use crate::bitstream::silence::SilentFrame;
use crate::bitstream::{Captions, h265};
use crate::id::Epoch;
use crate::limits::HLS_PARTS_MAX;
use crate::media::pause::PAUSE_MICROS_MIN;
use crate::media::{Marks, PartMark, SegmentMark, Track, TrackId, Tracks, Unit};
use crate::opaque::OpaqueAssembler;
use crate::{mp4, ts};

/// A unit with its metadata from the log.
#[derive(Clone, Copy, Debug)]
pub struct SegmenterInput<'a> {
    /// The epoch in which the unit was published.
    pub epoch: Epoch,
    /// The unit, with timestamps in path time.
    pub unit: &'a Unit,
    /// The DTS in microseconds of path time.
    pub dts_micros: i64,
    /// The marks that precede the unit.
    pub marks: Option<Marks>,
    /// The tracks in effect from this unit on.
    pub tracks: &'a Tracks,
}

/// The segmenter's output. Bodies are in rendition order, with `None` for a rendition without data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SegmenterEvent {
    /// A segment begins.
    Begin {
        /// The segment's epoch.
        epoch: Epoch,
        /// The segment's mark.
        mark: SegmentMark,
        /// The start in microseconds of path time.
        start_micros: i64,
        /// The tracks in effect.
        tracks: Tracks,
        /// Initialisation segments; `None` for MPEG-TS.
        inits: Vec<Option<Bytes>>,
    },
    /// A part of the open segment is complete.
    Part {
        /// The part's mark.
        mark: PartMark,
        /// The duration in microseconds.
        duration_micros: i64,
        /// One MP4 fragment per rendition.
        bodies: Vec<Option<Bytes>>,
        /// The captions found in the part's video.
        captions: Captions,
    },
    /// The segment is complete.
    End {
        /// The duration in microseconds.
        duration_micros: i64,
        /// Number of units of the leading track.
        units: u32,
        /// The segments of MPEG-TS or WebVTT. Empty for MP4, where a segment is the concatenation of its parts.
        bodies: Vec<Option<Bytes>>,
        /// Whether a new epoch interrupted the segment.
        cut_short: bool,
    },
    /// A cue of SCTE-35 has arrived.
    Splice(SpliceCue),
    /// The boxes of a message for the open part. Only a segmenter without renditions passes them on like this.
    EventBoxes(Bytes),
    /// This node missed part of the segment, so the rest must not be served.
    Broken,
    /// The segment exceeded the size limit, as it does on every node, and must not be served.
    TooLarge,
    /// The rendition's video stopped within the segment, which must not be served as a whole.
    Interrupted,
}

/// Segments one stream for a set of renditions.
#[derive(Debug)]
pub struct Segmenter {
    variant: Variant,
    renditions: Vec<Rendition>,
    segment_bytes_max: usize,
    open: Option<OpenSegment>,
    /// Number of segments skipped at startup.
    startup_skips: u32,
    /// The owner's sequence number for the current publisher.
    publication: u32,
    /// The epoch in which that number holds.
    publication_epoch: Epoch,
    /// The epoch of the latest segment mark, which may still be delayed.
    marked_epoch: Option<Epoch>,
    /// The latest epoch whose successor began with a discontinuity.
    replaced_epoch: Option<Epoch>,
    /// This node lacks the payload of the current unit.
    is_omitted: bool,
    /// The latest initialisation segments and the tracks they were built from.
    inits: Option<(Tracks, Vec<Option<Bytes>>)>,
    /// Set if audio has playlists of its own.
    delay: Option<MarkDelay>,
    /// The streams for timed data that segments of MPEG-TS have.
    message_streams: ts::MessageStreams,
    caption_cues: CaptionCues,
}

/// The segment under construction.
#[derive(Debug)]
struct OpenSegment {
    epoch: Epoch,
    publication: u32,
    number: u64,
    discontinuities: u64,
    /// Whether the segment follows a discontinuity.
    discontinuity: bool,
    tracks: Tracks,
    /// Set once the stream has other tracks than the segment.
    change: Option<TrackChange>,
    /// The last decode time of each track in this segment.
    last_dts: LastTimes,
    start_micros: i64,
    part: PartMark,
    part_start_micros: i64,
    parts: u32,
    bytes: usize,
    leading_units: u32,
    /// Captions in the open part.
    captions: Captions,
    /// Assemblers for opaque tracks, by track index. They are reset with each segment, so that its content does not
    /// depend on where a node started reading.
    assemblers: Vec<Option<OpaqueAssembler>>,
    /// The units of the open part, or of the whole segment for MPEG-TS.
    units: Vec<Unit>,
    /// The `emsg` boxes that precede the open part's fragment.
    event_boxes: Vec<u8>,
    /// Where in `units` the open part begins.
    part_from: usize,
    /// Whether the segment was abandoned, because of missing units or its size.
    broken: bool,
}

/// How many segments may be skipped at startup while waiting for a track's codec parameters.
const STARTUP_SKIPS_MAX: u32 = 2;

/// The most frames of silence in one part, which is about ten seconds.
const SILENT_FRAMES_MAX: i64 = 500;

impl Segmenter {
    /// Creates a segmenter that abandons segments larger than `segment_bytes_max`.
    pub fn new(variant: Variant, renditions: Vec<Rendition>, segment_bytes_max: usize) -> Self {
        Self {
            delay: MarkDelay::new(variant, &renditions),
            variant,
            renditions,
            segment_bytes_max,
            open: None,
            startup_skips: 0,
            publication: 0,
            publication_epoch: Epoch(0),
            marked_epoch: None,
            replaced_epoch: None,
            is_omitted: false,
            inits: None,
            message_streams: ts::MessageStreams::default(),
            caption_cues: CaptionCues::default(),
        }
    }

    /// The renditions, in the order of the bodies.
    pub fn renditions(&self) -> &[Rendition] {
        &self.renditions
    }

    /// Returns the payload bytes buffered for the open part or MPEG-TS segment.
    pub fn held(&self) -> usize {
        self.open.as_ref().map_or(0, |open| open.units.iter().map(|unit| unit.payload.len()).sum())
    }

    /// Sets the owner's sequence number for the publisher of the following units.
    pub const fn set_publication(&mut self, epoch: Epoch, publication: u32) {
        self.publication_epoch = epoch;
        self.publication = publication;
    }

    /// Sets whether a relay has left out the payload of the following units.
    pub const fn set_omitted(&mut self, is_omitted: bool) {
        self.is_omitted = is_omitted;
    }

    /// Processes the marks of a unit that is itself left out, because others replace it.
    pub fn push_marks(&mut self, piece: &SegmenterInput<'_>, out: &mut Vec<SegmenterEvent>) {
        if self.enter_epoch(piece) && piece.marks.is_some() {
            self.flush(out);
        }
        // On no track, its timestamp does not set the duration of a sample.
        let unit = Unit { track: TrackId(u8::MAX), ..piece.unit.clone() };
        self.cut(&SegmenterInput { unit: &unit, ..*piece }, self.publication, out);
    }

    fn cut(&mut self, piece: &SegmenterInput<'_>, publication: u32, out: &mut Vec<SegmenterEvent>) {
        if let Some(marks) = piece.marks {
            match (marks.segment, marks.part) {
                (Some(segment), Some(part)) => {
                    let same_epoch = self.is_in_open_epoch(piece);
                    let follows = self.open.as_ref().is_some_and(|open| open.number + 1 == segment.number);
                    let misses_end = match same_epoch {
                        true => !follows,
                        false => self.open.as_ref().is_some_and(|open| open.misses_end_before(segment)),
                    };
                    if misses_end {
                        // The segments in between were missed, and so was the end of this one.
                        self.abandon(out);
                    }
                    let continues = same_epoch && follows && !segment.discontinuity;
                    if let Some(open) = self.open.as_mut().filter(|_| same_epoch && segment.discontinuity) {
                        open.end_at_pause(piece.dts_micros);
                    }
                    self.end(continues.then_some(piece), Some(piece.epoch), out);
                    self.begin(piece, (segment, part), publication, out);
                }
                // With one part for each segment, a keyframe lasts until the next.
                (None, Some(_)) if self.keeps_only_keyframes() => {}
                (None, Some(part)) if self.is_in_open_epoch(piece) => self.next_part(piece, part, out),
                _ => {}
            }
        }
    }

    /// Processes the next unit of the log. Timed data goes to [`Self::push_message`] instead.
    pub fn push(&mut self, piece: &SegmenterInput<'_>, out: &mut Vec<SegmenterEvent>) {
        if piece.unit.is_covered_audio(piece.tracks) || !self.enter_epoch(piece) {
            return;
        }
        let Some(delay) = &mut self.delay else { return self.add(piece, self.publication, self.is_omitted, out) };
        let ready = delay.push(piece, self.publication, self.is_omitted, None);
        self.add_delayed(&ready, out);
    }

    /// Returns whether a segment mark of the unit's epoch has arrived. Earlier units belong to no segment, and must not end
    /// the wait for audio, because only that mark tells whether the audio can still come.
    fn enter_epoch(&mut self, piece: &SegmenterInput<'_>) -> bool {
        if self.marked_epoch != Some(piece.epoch) {
            let Some(mark) = piece.marks.and_then(|marks| marks.segment) else { return false };
            let previous = self.marked_epoch.replace(piece.epoch);
            if mark.discontinuity {
                self.replaced_epoch = previous;
            }
        }
        true
    }

    fn flush(&mut self, out: &mut Vec<SegmenterEvent>) {
        let ready = self.delay.as_mut().map(MarkDelay::flush).unwrap_or_default();
        self.add_delayed(&ready, out);
    }

    fn add_delayed(&mut self, units: &[DelayedUnit], out: &mut Vec<SegmenterEvent>) {
        for unit in units {
            match &unit.message {
                Some(message) => self.add_message(&unit.input(), message, out),
                None => self.add(&unit.input(), unit.publication, unit.is_omitted, out),
            }
        }
    }

    fn add(&mut self, piece: &SegmenterInput<'_>, publication: u32, is_omitted: bool, out: &mut Vec<SegmenterEvent>) {
        self.cut(piece, publication, out);
        // Drop a new epoch's units until its first mark, because nodes may receive different amounts of them.
        if !self.is_in_open_epoch(piece) {
            return;
        }
        let keyframe;
        let unit = if self.keeps_only_keyframes() {
            if !piece.unit.random_access {
                return;
            }
            keyframe = h265::with_broken_link(piece.unit, piece.tracks);
            &keyframe
        } else {
            piece.unit
        };
        let Some(open) = self.open.as_mut().filter(|open| !open.broken) else { return };
        // Also drop a new publisher's audio until its first keyframe. In the previous publisher's last part, it would
        // stretch a sample over the gap between the two, and players would stall.
        if open.publication != publication {
            return;
        }
        // Also drop audio buffered during a pause. Players would position the segment by it and stall in the gap.
        if open.discontinuity && piece.dts_micros < open.start_micros - PAUSE_MICROS_MIN {
            return;
        }
        let is_carried = |it: &Rendition| it.carries(self.variant, piece.tracks, piece.unit.track);
        if is_omitted && self.renditions.iter().any(is_carried) {
            return self.abandon(out);
        }
        if piece.tracks.is_same_list(&open.tracks) {
            open.add(unit.clone());
        } else {
            let mut change = open.change.take().unwrap_or_else(|| TrackChange::new(&open.tracks));
            let units = change.adapt(unit, piece.tracks, open.start_micros, &open.last_dts);
            units.into_iter().for_each(|unit| open.add(unit));
            open.change = Some(change);
        }
        self.limit_size(out);
    }

    fn keeps_only_keyframes(&self) -> bool {
        self.renditions == [Rendition::Keyframes]
    }

    fn limit_size(&mut self, out: &mut Vec<SegmenterEvent>) {
        let Some(open) = &mut self.open else { return };
        if open.bytes > self.segment_bytes_max || open.parts >= HLS_PARTS_MAX {
            open.broken = true;
            open.units = Vec::new();
            open.part_from = 0;
            out.push(SegmenterEvent::TooLarge);
        }
    }

    fn is_in_open_epoch(&self, piece: &SegmenterInput<'_>) -> bool {
        self.open.as_ref().is_some_and(|open| open.epoch == piece.epoch)
    }

    /// Reports that this node missed units of `epoch`. Ignored if the open segment belongs to another epoch: the next
    /// mark shows whether its end is missing.
    pub fn missed(&mut self, epoch: Epoch, out: &mut Vec<SegmenterEvent>) {
        let is_in_epoch = |this: &Self| this.open.as_ref().is_some_and(|open| open.epoch == epoch);
        if is_in_epoch(self) {
            self.abandon(out);
        }
        self.flush(out);
        if is_in_epoch(self) {
            self.abandon(out);
        }
    }

    /// Abandons the open segment, because this node missed units that others received.
    pub fn lost(&mut self, out: &mut Vec<SegmenterEvent>) {
        // The units may belong on either side of a delayed mark.
        self.abandon(out);
        self.flush(out);
        self.abandon(out);
    }

    fn abandon(&mut self, out: &mut Vec<SegmenterEvent>) {
        if let Some(open) = self.open.as_mut().filter(|open| !open.broken) {
            open.broken = true;
            open.units = Vec::new();
            open.part_from = 0;
            out.push(SegmenterEvent::Broken);
        }
    }

    /// Ends the open segment at the end of the stream.
    pub fn finish(&mut self, out: &mut Vec<SegmenterEvent>) {
        self.flush(out);
        self.end(None, None, out);
    }

    fn begin(
        &mut self,
        piece: &SegmenterInput<'_>,
        (mark, part): (SegmentMark, PartMark),
        publication: u32,
        out: &mut Vec<SegmenterEvent>,
    ) {
        if self.inits.is_none() && !mark.independent {
            // Playback cannot start with a dependent segment.
            return;
        }
        let tracks = piece.tracks.clone();
        if self.inits.is_none() && self.startup_skips < STARTUP_SKIPS_MAX {
            // Players that start without audio never pick it up later, so wait a bounded time for its first frame.
            self.startup_skips += 1;
            if self.renditions.iter().any(|rendition| rendition.is_incomplete(self.variant, &tracks)) {
                return;
            }
        }
        let inits = match &self.inits {
            Some((known, inits)) if *known == tracks => inits.clone(),
            _ => self.renditions.iter().map(|rendition| self.init(*rendition, &tracks)).collect(),
        };
        self.inits = Some((tracks.clone(), inits.clone()));
        let start_micros = piece.dts_micros;
        out.push(SegmenterEvent::Begin { epoch: piece.epoch, mark, start_micros, tracks: tracks.clone(), inits });
        let assemblers = match self.variant {
            Variant::Mpegts => Vec::new(),
            _ => {
                let carried = |track: &&Track| self.variant.carries(&track.codec);
                tracks.iter().map(|(_, track)| Some(track).filter(carried).and_then(OpaqueAssembler::new)).collect()
            }
        };
        self.open = Some(OpenSegment {
            epoch: piece.epoch,
            publication,
            number: mark.number,
            discontinuities: mark.discontinuities,
            discontinuity: mark.discontinuity,
            assemblers,
            change: None,
            last_dts: core::iter::repeat_n(None, tracks.len()).collect(),
            tracks,
            start_micros,
            part,
            part_start_micros: start_micros,
            parts: 0,
            bytes: 0,
            leading_units: 0,
            captions: Captions::default(),
            units: Vec::new(),
            event_boxes: Vec::new(),
            part_from: 0,
            broken: false,
        });
    }

    fn init(&self, rendition: Rendition, tracks: &Tracks) -> Option<Bytes> {
        match self.variant {
            Variant::Mpegts => None,
            _ => mp4::init(rendition.tracks(self.variant, tracks).into_iter().map(|(_, track)| track)),
        }
    }

    fn next_part(&mut self, piece: &SegmenterInput<'_>, mark: PartMark, out: &mut Vec<SegmenterEvent>) {
        self.end_part(Some(piece), out);
        if let Some(open) = &mut self.open {
            open.part = mark;
            open.part_start_micros = piece.dts_micros;
            open.parts += 1;
            open.part_from = open.units.len();
        }
    }

    /// Ends the open part. `next` is the following unit, if the stream continues without a break.
    fn end_part(&mut self, next: Option<&SegmenterInput<'_>>, out: &mut Vec<SegmenterEvent>) {
        let Some(open) = self.open.as_mut().filter(|open| !open.broken) else { return };
        let last_micros = || end_of(&open.tracks, &open.units[open.part_from..], open.part_start_micros);
        let end_micros = next.map_or_else(last_micros, |next| next.dts_micros);
        let duration_micros = (end_micros - open.part_start_micros).max(0);
        // The audio that a replaced publisher owes never comes, and hls.js may stall for good at a gap.
        let is_replaced_here = open.epoch == self.publication_epoch && open.publication != self.publication;
        if is_replaced_here || self.replaced_epoch == Some(open.epoch) {
            for playlist in self.renditions.iter().filter(|rendition| rendition.is_audio()) {
                open.fill_if_empty(*playlist, self.variant, end_micros);
            }
        }
        let units = &open.units[open.part_from..];
        let bodies = match self.variant {
            Variant::Mpegts => Vec::new(),
            _ => {
                let next = next.map(|next| (next.unit.track, next.unit.dts));
                let make = |rendition: &Rendition| {
                    let tracks = rendition.tracks(self.variant, &open.tracks);
                    let fragment = fragment(open.part.number, &tracks, units, next)?;
                    // A player that loads audio separately would otherwise get each message twice.
                    let has_events =
                        !open.event_boxes.is_empty() && tracks.iter().any(|(id, _)| leads(&open.tracks, *id));
                    Some(if has_events { [&open.event_boxes, &fragment[..]].concat().into() } else { fragment })
                };
                let bodies = self.renditions.iter().map(make).collect();
                open.event_boxes.clear();
                open.units.clear();
                open.part_from = 0;
                bodies
            }
        };
        let captions = core::mem::take(&mut open.captions);
        out.push(SegmenterEvent::Part { mark: open.part, duration_micros, bodies, captions });
    }

    /// Ends the open segment. `next` is the following unit if there is no break, and `epoch` is that unit's epoch.
    fn end(&mut self, next: Option<&SegmenterInput<'_>>, epoch: Option<Epoch>, out: &mut Vec<SegmenterEvent>) {
        let end_micros = next.map(|next| next.dts_micros).or_else(|| {
            let open = self.open.as_ref()?;
            Some(end_of(&open.tracks, &open.units[open.part_from..], open.part_start_micros))
        });
        self.end_part(next, out);
        let (Some(open), Some(end_micros)) = (self.open.take(), end_micros) else { return };
        let bodies = match self.variant {
            Variant::Mpegts if !open.broken => {
                let make = |rendition: &Rendition| {
                    if *rendition == Rendition::Captions {
                        return Some(self.caption_cues.segment(open.start_micros..end_micros).into());
                    }
                    let tracks = rendition.tracks(self.variant, &open.tracks);
                    let muxer = ts::TsMuxer::tagged(tracks, |id| open.tracks.tags(id))?;
                    Some(Bytes::from(ts::segment(muxer.with_messages(self.message_streams), &open.units)))
                };
                self.renditions.iter().map(make).collect()
            }
            _ => Vec::new(),
        };
        let duration_micros = (end_micros - open.start_micros).max(0);
        let cut_short = epoch.is_some_and(|epoch| epoch != open.epoch);
        out.push(SegmenterEvent::End { duration_micros, units: open.leading_units, bodies, cut_short });
    }
}

impl OpenSegment {
    fn add(&mut self, unit: Unit) {
        let (index, Some(track)) = (usize::from(unit.track.0), self.tracks.get(unit.track)) else { return };
        self.bytes += unit.payload.len();
        self.leading_units += u32::from(leads(&self.tracks, unit.track));
        self.captions = self.captions.and(Captions::of(&track.codec, &unit));
        self.last_dts[index] = Some(unit.dts);
        match self.assemblers.get_mut(index).and_then(Option::as_mut) {
            Some(assembler) => assembler.push(&unit, |unit| self.units.push(unit)),
            None => self.units.push(unit),
        }
    }

    /// Gives the open part silence until `end_micros`, if it has nothing for an audio playlist.
    fn fill_if_empty(&mut self, playlist: Rendition, variant: Variant, end_micros: i64) -> Option<()> {
        let (id, track) = playlist.tracks(variant, &self.tracks).into_iter().next()?;
        if self.units[self.part_from..].iter().any(|unit| unit.track == id) {
            return None;
        }
        let silence = SilentFrame::of(track)?;
        let last_dts = &mut self.last_dts[usize::from(id.0)];
        let start = track.clock_rate.from_micros(self.part_start_micros);
        let start = last_dts.map_or(start, |last| last.saturating_add(silence.ticks));
        let frames = track.clock_rate.from_micros(end_micros).saturating_sub(start) / silence.ticks;
        for frame in 0..frames.clamp(1, SILENT_FRAMES_MAX) {
            let dts = start.saturating_add(frame * silence.ticks);
            self.units.push(silence.unit(id, dts));
            *last_dts = Some(dts);
        }
        Some(())
    }

    /// Drops audio that resumed before the video at `resumes_micros`; it would stretch the last part over the pause.
    fn end_at_pause(&mut self, resumes_micros: i64) {
        let end_micros = end_of(&self.tracks, &self.units[self.part_from..], self.part_start_micros);
        if resumes_micros - end_micros < PAUSE_MICROS_MIN {
            return;
        }
        let middle = end_micros.midpoint(resumes_micros);
        let mut last = self.units.split_off(self.part_from);
        last.retain(|unit| {
            self.tracks.get(unit.track).is_some_and(|track| track.clock_rate.to_micros(unit.dts) < middle)
        });
        self.units.append(&mut last);
    }

    /// Whether this segment's end was missed, given that the next mark is `next`, from another epoch.
    /// That is certain if numbers were skipped and `next` is its epoch's first segment: it follows a discontinuity, or
    /// starts mid-group because the owner reclaimed its path. Otherwise the skipped segments may belong to the new
    /// epoch, and the nodes compare what they received.
    const fn misses_end_before(&self, next: SegmentMark) -> bool {
        let same_publisher = next.discontinuities == self.discontinuities && !next.independent;
        next.number > self.number + 1 && (next.discontinuity || same_publisher)
    }
}

/// Whether marks are stamped on units of this track.
fn leads(tracks: &Tracks, track: TrackId) -> bool {
    track != TrackId::MESSAGES && tracks.leading().is_none_or(|leading| leading == track)
}

/// Returns the end of the last leading unit in microseconds of path time. A part without a successor ends there.
fn end_of(tracks: &Tracks, units: &[Unit], start_micros: i64) -> i64 {
    let Some(last) = units.iter().rfind(|unit| leads(tracks, unit.track)) else { return start_micros };
    let Some(track) = tracks.get(last.track) else { return start_micros };
    let own: Vec<&Unit> = units.iter().filter(|unit| unit.track == last.track).collect();
    let duration = mp4::durations(track, &own, None).last().copied().unwrap_or_default();
    track.clock_rate.to_micros(last.dts + i64::from(duration))
}

/// Builds one rendition's fragment. Each unit lasts until the next; `next` is the unit that ends the part.
fn fragment(number: u64, tracks: &[(TrackId, &Track)], units: &[Unit], next: Option<(TrackId, i64)>) -> Option<Bytes> {
    let own: Vec<Vec<&Unit>> =
        tracks.iter().map(|(id, _)| units.iter().filter(|unit| unit.track == *id).collect()).collect();
    let durations: Vec<Vec<u32>> = tracks
        .iter()
        .zip(&own)
        .map(|((id, track), units)| {
            let next = next.filter(|(leading, _)| leading == id).map(|(_, dts)| dts);
            mp4::durations(track, units, next)
        })
        .collect();
    let runs: Vec<mp4::TrackRun<'_>> = (1..)
        .zip(tracks)
        .zip(own.iter().zip(&durations))
        .map(|((number, (_, track)), (units, durations))| mp4::TrackRun { number, track, units, durations })
        .collect();
    // Fragment sequence numbers start at 1 and have 32 bits.
    mp4::fragment((number as u32).wrapping_add(1), &runs)
}
