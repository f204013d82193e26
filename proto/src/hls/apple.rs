//! The media playlist for Apple's players. "Rule" refers to Apple's HLS authoring specification.
//!
//! They stop for good if a target duration changes, or if a part exceeds its target. One dropped frame makes a longer
//! part, so this playlist has no parts.

use super::date_range::put_date_ranges;
use super::file::{FileKind, MediaFile};
use super::media::{MediaPlaylist, put_map, put_segment_head, put_sequence, put_whole_segment};
use super::rendition::Variant;
use super::template::PlaylistTemplate;
use super::window::Segment;

/// A live playlist has at least this many segments (rule 8.11). A younger one begins with gaps.
const SEGMENTS_MIN: usize = 6;

/// Renders it. `playlist.skip` has no effect.
pub fn apple_playlist(playlist: &MediaPlaylist<'_>) -> PlaylistTemplate {
    let window = playlist.window;
    let complete: Vec<&Segment> = window.listed().filter(|segment| segment.duration_micros.is_some()).collect();
    // Unlike the window's target, the path's own does not rise for an overlong frame.
    let fixed = window.listed().map(|segment| segment.mark.target_seconds).max();
    let target = fixed.filter(|seconds| *seconds > 0).unwrap_or_else(|| window.target_seconds());

    let mut text = PlaylistTemplate::default();
    text.line(format_args!("#EXTM3U"));
    text.line(format_args!("#EXT-X-VERSION:{}", if playlist.variant == Variant::Mpegts { 3 } else { 7 }));
    text.line(format_args!("#EXT-X-TARGETDURATION:{target}"));
    let Some(first) = complete.first() else { return text };

    // A segment that was listed must not return as a gap, so padding ends before the first one leaves.
    let gaps = SEGMENTS_MIN.min(window.listed_min()).saturating_sub(complete.len());
    // All numbers are raised, so that there are some before segment 0.
    let number = first.mark.number.saturating_add((SEGMENTS_MIN - gaps) as u64);
    put_sequence(&mut text, number, first.place.discontinuities - first.place.breaks);
    put_date_ranges(&mut text, window.date_ranges_before(first));
    if gaps > 0
        && let Some(Some((id, _))) = first.inits.get(playlist.index)
    {
        put_map(
            &mut text,
            &MediaFile { id: *id, rendition: playlist.renditions[playlist.index], kind: FileKind::Init },
        );
    }
    for _ in 0..gaps {
        text.line(format_args!("#EXT-X-GAP\n#EXTINF:{target}.000000,\ngap.mp4"));
    }

    // A frame that outlasts the target cannot be split, so its segment is declared shorter than it is.
    let longest = i64::from(target) * 1_000_000 + 499_999;
    for segment in complete {
        put_segment_head(&mut text, playlist, segment, None);
        put_whole_segment(&mut text, playlist, segment, segment.length_micros().min(longest));
    }
    text
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::tests::{LIMITS, log, run};
    use super::*;
    use crate::time::WallClock;

    #[test]
    fn listed_values_never_change() {
        let mut entries = log(20, 1_000, 1);
        // One frame lasts for four seconds.
        for entry in entries.iter_mut().filter(|entry| entry.dts_micros >= 8_500_000) {
            entry.dts_micros += 4_000_000;
        }
        let mut seen = BTreeMap::new();
        run(Variant::LowLatency, &entries, |window, renditions| {
            if !window.is_ready() {
                return;
            }
            let born = WallClock::from_unix_micros(0);
            let playlist = apple_playlist(&MediaPlaylist {
                window,
                renditions,
                index: 0,
                variant: Variant::LowLatency,
                born,
                skip: false,
            });
            let text = playlist.plain();
            assert!(text.contains("TARGETDURATION:1\n") && !text.contains("PART"), "{text}");
            assert!(text.matches("#EXTINF:1.").count() >= SEGMENTS_MIN.min(LIMITS.listed), "{text}");
            let first: u64 =
                text.lines().find_map(|line| line.strip_prefix("#EXT-X-MEDIA-SEQUENCE:")?.parse().ok()).unwrap();
            for (number, uri) in (first..).zip(text.lines().filter(|line| !line.starts_with('#'))) {
                assert_eq!(seen.entry(number).or_insert_with(|| uri.to_owned()), uri);
            }
        });
        assert!(seen.len() > 19);
    }
}
