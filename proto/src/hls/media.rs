//! The media playlist (section 4.4.3 and 4.4.4).

use core::fmt;

use super::browser::SegmentOutline;
use super::file::{FileKind, MediaFile};
use super::rendition::{Rendition, Variant};
use super::template::PlaylistTemplate;
use super::window::{PartBody, Segment, Window};
use crate::time::{CivilTime, WallClock};

/// What a media playlist is made of.
#[derive(Clone, Copy, Debug)]
pub struct MediaPlaylist<'a> {
    /// The run.
    pub window: &'a Window,
    /// All renditions, in the order of the window's bodies.
    pub renditions: &'a [Rendition],
    /// Which of them this is.
    pub index: usize,
    /// Kind of segments.
    pub variant: Variant,
    /// The wall clock at zero of path time, for segments that were stamped without it.
    pub born: WallClock,
    /// Leave out what players already have (`_HLS_skip`).
    pub skip: bool,
}

/// Players of low latency stay so many parts behind the end (section 4.4.3.8: better three than two).
const HOLD_BACK_PARTS: i64 = 3;

/// So many are the least, where a pause of the publisher has made a part much longer than others: players that join then stay as far
/// behind for good.
const HOLD_BACK_PARTS_MIN: i64 = 2;

/// What is older than so many target durations may be skipped (section 4.4.3.8: at least six).
const SKIP_TARGETS: i64 = 6;

/// Parts are listed for so many target durations before the end (section 4.4.4.9).
const PARTS_TARGETS: i64 = 3;

/// Shaka Player treats a jump of the date by more than a second as a pause; dates are rounded and corrected, so a little less counts.
const DATE_JUMP_MICROS: i64 = 900_000;

/// A shorter segment is too little to start a viewer with, microseconds.
const START_MICROS_MIN: i64 = 900_000;

/// Writes the playlist.
pub fn media_playlist(playlist: &MediaPlaylist<'_>) -> PlaylistTemplate {
    let mut text = PlaylistTemplate::default();
    let window = playlist.window;
    let low_latency = playlist.variant == Variant::LowLatency;
    let listed: Vec<&Segment> =
        window.listed().filter(|segment| low_latency || segment.duration_micros.is_some()).collect();
    let target = i64::from(window.target_seconds()) * 1_000_000;
    let behind = behind(&listed);
    // video.js and Shaka Player do not count a skipped discontinuity, and misplace all that follows it.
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
    // Said by each playlist of what it lists: what will follow is not known (section 4.4.2.1).
    if listed.iter().all(|segment| segment.mark.independent) {
        text.line(format_args!("#EXT-X-INDEPENDENT-SEGMENTS"));
    }
    let mut before = None;
    for (segment, behind) in listed.iter().zip(&behind).skip(skipped) {
        let with_parts = low_latency && *behind <= PARTS_TARGETS * target;
        put_segment_head(&mut text, playlist, segment, before.replace(*segment));
        put_segment(&mut text, playlist, segment, with_parts);
    }
    if low_latency {
        put_tail(&mut text, playlist, listed.last().copied());
    }
    text
}

/// How far each segment's end is from the end of the playlist, microseconds. In what the playlist lists, not in time: an absence of the
/// publisher is in no segment, and what came before it is not old for players.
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
        let hold_back = (playlist.window.usual_part_micros() * HOLD_BACK_PARTS).max(part * HOLD_BACK_PARTS_MIN);
        text.line(format_args!(
            "#EXT-X-SERVER-CONTROL:CAN-BLOCK-RELOAD=YES,PART-HOLD-BACK={},CAN-SKIP-UNTIL={}",
            Seconds(hold_back),
            Seconds(target * SKIP_TARGETS)
        ));
        text.line(format_args!("#EXT-X-PART-INF:PART-TARGET={}", Seconds(part)));
    }
    let Some(first) = first else { return };
    let start = text.plain().len();
    // The first segment's own discontinuity is said by its tag.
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

/// The tags before a segment's parts, and its entry in the outline.
fn put_segment_head(
    text: &mut PlaylistTemplate,
    playlist: &MediaPlaylist<'_>,
    segment: &Segment,
    before: Option<&Segment>,
) {
    let rendition = playlist.renditions[playlist.index];
    let start = text.plain().len();
    // Each one counts (section 6.2.1), and of several between two segments here other nodes have listed what was there.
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
        follows_pause: segment.place.breaks > 0 && jump > Some(DATE_JUMP_MICROS),
        can_start: playlist.variant == Variant::LowLatency
            && segment.mark.independent
            && segment.duration_micros >= Some(START_MICROS_MIN)
            && !segment.is_gap(playlist.index),
    });
}

fn put_segment(text: &mut PlaylistTemplate, playlist: &MediaPlaylist<'_>, segment: &Segment, with_parts: bool) {
    let rendition = playlist.renditions[playlist.index];
    let gap = segment.is_gap(playlist.index);
    if with_parts && !gap {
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
    let Some(duration) = segment.duration_micros else { return };
    if gap {
        text.line(format_args!("#EXT-X-GAP"));
    }
    text.line(format_args!("#EXTINF:{},", Seconds(duration)));
    let number = segment.mark.number;
    let kind = match playlist.variant {
        Variant::Mpegts => FileKind::TsSegment(number),
        _ => FileKind::Segment(number),
    };
    text.uri(format_args!("{}", MediaFile { id: segment.whole_id(), rendition, kind }));
}

/// What comes next, and how far the others are.
fn put_tail(text: &mut PlaylistTemplate, playlist: &MediaPlaylist<'_>, last: Option<&Segment>) {
    let (Some(last), Some(next)) = (last, playlist.window.next_part()) else { return };
    let rendition = playlist.renditions[playlist.index];
    let file = MediaFile { id: last.id, rendition, kind: FileKind::Part(next) };
    text.tag(format_args!("#EXT-X-PRELOAD-HINT:TYPE=PART,"), format_args!("{file}"), "");
    // A segment that has begun and has no part yet is not there for anybody.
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

/// Microseconds as seconds with six digits behind the point.
struct Seconds(i64);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let micros = self.0.max(0);
        write!(f, "{}.{:06}", micros / 1_000_000, micros % 1_000_000)
    }
}

/// ISO 8601 with milliseconds, in UTC.
struct DateTime(WallClock);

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
    fn an_absence_of_the_publisher_makes_nothing_old() {
        let mut entries = log(9, 6, 1);
        // The second publisher came after 20 s in which there was none.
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
