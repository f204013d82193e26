//! The media playlist (section 4.4.3 and 4.4.4).

use core::fmt;

use super::browser::SegmentOutline;
use super::date_range::put_date_ranges;
use super::file::{FileKind, MediaFile};
use super::rendition::{Rendition, Variant};
use super::template::PlaylistTemplate;
use super::window::{PartBody, Segment, Window};
use crate::time::{CivilTime, WallClock};

/// The inputs for rendering a media playlist.
#[derive(Clone, Copy, Debug)]
pub struct MediaPlaylist<'a> {
    /// The segments to list.
    pub window: &'a Window,
    /// All renditions, in the order of the window's bodies.
    pub renditions: &'a [Rendition],
    /// Index of this playlist's rendition in `renditions`.
    pub index: usize,
    /// The segment format.
    pub variant: Variant,
    /// The wall clock at path time zero, for segments whose marks do not carry it.
    pub born: WallClock,
    /// Omit the segments that players already have (`_HLS_skip`).
    pub skip: bool,
}

/// How many parts low-latency players stay behind the live edge (section 4.4.3.8 recommends three).
const HOLD_BACK_PARTS: i64 = 3;

/// The minimum hold-back in parts. It applies when a publisher's pause has made one part much longer than the rest,
/// because players that join then keep their delay permanently.
const HOLD_BACK_PARTS_MIN: i64 = 2;

/// Segments older than this many target durations may be skipped (section 4.4.3.8 requires at least six).
const SKIP_TARGETS: i64 = 6;

/// Parts are listed for this many target durations before the end (section 4.4.4.9).
const PARTS_TARGETS: i64 = 3;

/// Shaka Player treats a date jump of over a second as a pause. This is slightly less, to allow for rounding and
/// corrections.
const DATE_JUMP_MICROS: i64 = 900_000;

/// The minimum duration of the first segment in a viewer's playlist, in microseconds.
const START_MICROS_MIN: i64 = 900_000;

/// Renders a media playlist.
pub fn media_playlist(playlist: &MediaPlaylist<'_>) -> PlaylistTemplate {
    let mut text = PlaylistTemplate::default();
    let window = playlist.window;
    let low_latency = playlist.variant == Variant::LowLatency;
    let listed: Vec<&Segment> =
        window.listed().filter(|segment| low_latency || segment.duration_micros.is_some()).collect();
    let target = i64::from(window.target_seconds()) * 1_000_000;
    let behind = behind(&listed);
    // video.js and Shaka Player do not count a skipped discontinuity, and misplace everything after it.
    let can_skip =
        |(segment, behind): &(&&Segment, &i64)| **behind > SKIP_TARGETS * target && segment.place.breaks == 0;
    let skipped = match playlist.skip && low_latency {
        true => listed.iter().zip(&behind).take_while(can_skip).count(),
        false => 0,
    };
    put_head(&mut text, playlist, listed.first().copied(), target);
    if skipped > 0 {
        text.line(format_args!("#EXT-X-SKIP:SKIPPED-SEGMENTS={skipped}"));
    }
    // The tag covers only the listed segments, because later ones may be dependent (section 4.4.2.1).
    if listed.iter().all(|segment| segment.mark.independent) {
        text.line(format_args!("#EXT-X-INDEPENDENT-SEGMENTS"));
    }
    if let Some(first) = listed.first() {
        // A delta update of the first kind skips no date range (section 6.2.5.1).
        let of_skipped = listed[..skipped].iter().flat_map(|segment| &segment.date_ranges);
        put_date_ranges(&mut text, window.date_ranges_before(first).into_iter().chain(of_skipped));
    }
    let mut before = None;
    for (segment, behind) in listed.iter().zip(&behind).skip(skipped) {
        let with_parts = low_latency && *behind <= PARTS_TARGETS * target;
        put_segment_head(&mut text, playlist, segment, before.replace(*segment));
        put_segment(&mut text, playlist, segment, with_parts);
    }
    if low_latency {
        put_tail(&mut text, playlist, listed.last().copied());
        text.outline.edge = window.live_edge();
    }
    text
}

/// Returns the distance from each segment's end to the end of the playlist, in microseconds. Counts listed media
/// instead of elapsed time, so a publisher's absence does not age earlier segments.
fn behind(listed: &[&Segment]) -> Vec<i64> {
    let mut after = 0;
    let mut behind = vec![0; listed.len()];
    for (behind, segment) in behind.iter_mut().zip(listed).rev() {
        *behind = after;
        after += segment.length_micros();
    }
    behind
}

fn put_head(text: &mut PlaylistTemplate, playlist: &MediaPlaylist<'_>, first: Option<&Segment>, target: i64) {
    text.line(format_args!("#EXTM3U"));
    let version = match playlist.variant {
        Variant::Mpegts => 3,
        Variant::Fmp4 => 7,
        Variant::LowLatency => 9,
    };
    text.line(format_args!("#EXT-X-VERSION:{version}"));
    text.line(format_args!("#EXT-X-TARGETDURATION:{}", playlist.window.target_seconds()));
    if playlist.variant == Variant::LowLatency {
        // Rounded up to a millisecond: no part may be longer.
        let part = (playlist.window.part_target_micros() + 999) / 1_000 * 1_000;
        let has_paused = part > playlist.window.usual_part_micros() * 2;
        let hold_back = part * if has_paused { HOLD_BACK_PARTS_MIN } else { HOLD_BACK_PARTS };
        text.line(format_args!(
            "#EXT-X-SERVER-CONTROL:CAN-BLOCK-RELOAD=YES,PART-HOLD-BACK={},CAN-SKIP-UNTIL={}",
            Seconds(hold_back),
            Seconds(target * SKIP_TARGETS)
        ));
        text.line(format_args!("#EXT-X-PART-INF:PART-TARGET={}", Seconds(part)));
    }
    let Some(first) = first else { return };
    let start = text.plain().len();
    // The first segment's own discontinuity has a tag, so it is not counted here.
    put_sequence(text, first.mark.number, first.place.discontinuities - first.place.breaks);
    text.outline.sequence = start..text.plain().len();
}

pub(super) fn put_sequence(text: &mut PlaylistTemplate, number: u64, discontinuities: u64) {
    text.line(format_args!("#EXT-X-MEDIA-SEQUENCE:{number}"));
    if discontinuities > 0 {
        text.line(format_args!("#EXT-X-DISCONTINUITY-SEQUENCE:{discontinuities}"));
    }
}

pub(super) fn put_map(text: &mut PlaylistTemplate, file: &MediaFile) {
    text.tag(format_args!("#EXT-X-MAP:"), format_args!("{file}"), "");
}

/// Writes the tags that precede a segment's parts, and adds the segment to the outline.
pub(super) fn put_segment_head(
    text: &mut PlaylistTemplate,
    playlist: &MediaPlaylist<'_>,
    segment: &Segment,
    before: Option<&Segment>,
) {
    let rendition = playlist.renditions[playlist.index];
    let start = text.plain().len();
    // One tag per discontinuity (section 6.2.1): other nodes may have listed segments between them.
    for _ in 0..segment.place.breaks {
        text.line(format_args!("#EXT-X-DISCONTINUITY"));
    }
    let map_before = text.outline.segments.last().and_then(|before| before.map);
    let init = segment.inits.get(playlist.index).and_then(Option::as_ref);
    let map = init.map(|(id, _)| MediaFile { id: *id, rendition, kind: FileKind::Init }).or(map_before);
    if let Some(file) = map.filter(|_| map != map_before) {
        put_map(text, &file);
    }
    let date_of = |segment: &Segment| {
        segment.mark.zero.wall().unwrap_or(playlist.born).unix_micros().saturating_add(segment.start_micros)
    };
    let (at, date_start) = (date_of(segment), text.plain().len());
    text.line(format_args!("#EXT-X-PROGRAM-DATE-TIME:{}", DateTime(WallClock::from_unix_micros(at))));
    let jump = before.map(|before| at.saturating_sub(date_of(before)).saturating_sub(before.length_micros()));
    let date = date_start..text.plain().len();
    text.outline.segments.push(SegmentOutline {
        number: segment.mark.number,
        discontinuities: segment.place.discontinuities,
        map,
        start,
        date,
        parts: 0..0,
        parts_end: 0,
        date_ranges: 0..0,
        follows_pause: segment.place.breaks > 0 && jump > Some(DATE_JUMP_MICROS),
        can_start: playlist.variant == Variant::LowLatency
            && segment.mark.independent
            && segment.duration_micros >= Some(START_MICROS_MIN)
            && !segment.is_gap(playlist.index),
    });
}

fn put_segment(text: &mut PlaylistTemplate, playlist: &MediaPlaylist<'_>, segment: &Segment, with_parts: bool) {
    let rendition = playlist.renditions[playlist.index];
    // Parts that cover only the start of a gap would shift a player's timeline.
    let parts_micros: i64 = segment.parts.iter().map(|part| part.duration_micros).sum();
    let lacks_parts = segment.broken && parts_micros != segment.length_micros();
    if with_parts && !lacks_parts {
        for part in &segment.parts {
            let file = MediaFile { id: segment.part_id(part), rendition, kind: FileKind::Part(part.mark.number) };
            let rest = match (part.bodies.get(playlist.index), part.mark.independent) {
                (Some(PartBody::Nothing) | None, _) => ",GAP=YES",
                (_, true) => ",INDEPENDENT=YES",
                _ => "",
            };
            let duration = Seconds(part.duration_micros);
            text.tag(format_args!("#EXT-X-PART:DURATION={duration},"), format_args!("{file}"), rest);
        }
        let end = text.plain().len();
        if let Some((outline, first)) = text.outline.segments.last_mut().zip(segment.parts.first())
            && segment.duration_micros.is_some()
        {
            outline.parts = first.mark.number..first.mark.number.saturating_add(segment.parts.len() as u64);
            outline.parts_end = end;
        }
    }
    if let Some(duration) = segment.duration_micros {
        put_whole_segment(text, playlist, segment, duration);
    }
}

pub(super) fn put_whole_segment(
    text: &mut PlaylistTemplate,
    playlist: &MediaPlaylist<'_>,
    segment: &Segment,
    duration: i64,
) {
    let rendition = playlist.renditions[playlist.index];
    let start = text.plain().len();
    put_date_ranges(text, &segment.date_ranges);
    let end = text.plain().len();
    if let Some(outline) = text.outline.segments.last_mut() {
        outline.date_ranges = start..end;
    }
    if segment.is_gap(playlist.index) {
        text.line(format_args!("#EXT-X-GAP"));
    }
    text.line(format_args!("#EXTINF:{},", Seconds(duration)));
    let number = segment.mark.number;
    let kind = match playlist.variant {
        Variant::Mpegts => FileKind::Standalone(number),
        _ => FileKind::Segment(number),
    };
    text.uri(format_args!("{}", MediaFile { id: segment.whole_id(), rendition, kind }));
}

/// Writes the preload hint and the rendition reports.
fn put_tail(text: &mut PlaylistTemplate, playlist: &MediaPlaylist<'_>, last: Option<&Segment>) {
    let (Some(last), Some(next)) = (last, playlist.window.next_part()) else { return };
    let rendition = playlist.renditions[playlist.index];
    let file = MediaFile { id: last.id, rendition, kind: FileKind::Part(next) };
    text.tag(format_args!("#EXT-X-PRELOAD-HINT:TYPE=PART,"), format_args!("{file}"), "");
    // A segment without any complete part is not visible to players yet.
    let newest = playlist.window.listed().rev().find_map(|segment| Some((segment.mark.number, segment.parts.last()?)));
    let Some((number, part)) = newest else { return };
    for other in playlist.renditions.iter().filter(|other| **other != rendition) {
        text.tag(
            format_args!("#EXT-X-RENDITION-REPORT:"),
            format_args!("{other}_stream.m3u8"),
            &format!(",LAST-MSN={number},LAST-PART={}", part.mark.index),
        );
    }
}

/// Formats microseconds as seconds with six decimal places.
pub(super) struct Seconds(pub(super) i64);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let micros = self.0.max(0);
        write!(f, "{}.{:06}", micros / 1_000_000, micros % 1_000_000)
    }
}

/// ISO 8601 with milliseconds, in UTC.
pub(super) struct DateTime(pub(super) WallClock);

impl fmt::Display for DateTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CivilTime { year, month, day, hour, minute, second, micros } = CivilTime::in_utc(self.0);
        let millis = micros / 1_000;
        write!(f, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{millis:03}Z")
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{log, run, write};
    use super::*;
    use crate::time::ClockRate;

    #[test]
    fn publisher_absence_does_not_age_segments() {
        let mut entries = log(9, 6, 1);
        // The second publisher connects after a 20 s gap.
        let absence = 20_000_000;
        for entry in entries.iter_mut().filter(|entry| entry.dts_micros >= 6_000_000) {
            let rate = if entry.unit.track.0 == 0 { ClockRate::VIDEO } else { ClockRate::new(48_000).unwrap() };
            let ticks = absence / 1_000_000 * i64::from(rate.hertz());
            entry.dts_micros += absence;
            entry.unit.dts += ticks;
            entry.unit.pts += ticks;
        }
        let window = run(Variant::LowLatency, &entries, |_, _| {});
        let segments = |skip| write(&window, &[Rendition::Main], Variant::LowLatency, skip).matches("#EXTINF").count();
        assert!(segments(true) >= 6, "{} of {} are left", segments(true), segments(false));
    }
}
