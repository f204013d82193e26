//! Tests the playlist and part properties that keep hls.js, Shaka Player and video.js from stalling.

use super::tests::{TestEntry, log, run, write};
use super::*;
use crate::media::TrackId;
use crate::media::marks::{Cadence, Lead, Numbers, Stamper};
use crate::time::WallClock;

const SECOND: i64 = 1_000_000;

fn is_video(entry: &TestEntry) -> bool {
    entry.unit.track == TrackId(0)
}

/// Eight seconds; from 3.6 s to the keyframe at 5 s the units that `pauses` selects are missing.
fn paused(pauses: fn(&TestEntry) -> bool) -> Vec<TestEntry> {
    let mut entries = log(8, 99, 1);
    entries.retain(|entry| !(pauses(entry) && (3_600_000..5 * SECOND).contains(&entry.dts_micros)));
    entries
}

fn stamped(mut entries: Vec<TestEntry>) -> Window {
    let mut stamper = Stamper::new(Cadence::default(), Numbers::default(), false);
    for entry in &mut entries {
        match is_video(entry) {
            true => {
                entry.marks =
                    stamper.stamp(Lead { dts_micros: entry.dts_micros, random_access: entry.unit.random_access });
            }
            false => stamper.note_other(entry.dts_micros),
        }
    }
    run(Variant::LowLatency, &entries, |_, _| {})
}

fn shared(window: &Window, skip: bool) -> String {
    write(window, &[Rendition::Main], Variant::LowLatency, skip)
}

fn for_browser(window: &Window, request: BrowserRequest) -> Option<String> {
    let (renditions, variant, born) = (&[Rendition::Main][..], Variant::LowLatency, WallClock::default());
    let full = media_playlist(&MediaPlaylist { window, renditions, index: 0, variant, born, skip: false });
    browser_playlist(&full, &full, request).map(|text| text.fill("?s"))
}

#[test]
fn pause_is_discontinuity_and_keeps_targets() {
    let window = stamped(paused(|_| true));
    assert_eq!((window.target_seconds(), window.part_target_micros()), (1, 200_000));
    assert_eq!(window.segment(3).unwrap().duration_micros, Some(600_000));
    assert!(window.segment(4).unwrap().mark.discontinuity);
}

/// Fifteen seconds with a keyframe every `group_seconds`, and a pause from 11.2 s to 12.2 s.
fn paused_within_a_group(group_seconds: i64) -> Window {
    let mut entries = log(15, 99, 1);
    entries.retain(|entry| !(11_200_000..12_200_000).contains(&entry.dts_micros));
    for entry in entries.iter_mut().filter(|entry| is_video(entry)) {
        entry.unit.random_access = entry.dts_micros % (group_seconds * SECOND) == 0;
    }
    stamped(entries)
}

#[test]
fn pause_in_short_group_keeps_targets() {
    for seconds in [1, 2] {
        let window = paused_within_a_group(seconds);
        assert_eq!((i64::from(window.target_seconds()), window.part_target_micros()), (seconds, 200_000));
        let resumed = window.listed().find(|segment| segment.mark.discontinuity).unwrap();
        assert_eq!((resumed.start_micros, resumed.mark.independent), (12_200_000, false));
    }
}

#[test]
fn pause_in_long_group_is_no_discontinuity() {
    let text = shared(&paused_within_a_group(5), false);
    assert!(!text.contains("DISCONTINUITY"), "a browser would wait long for the next keyframe: {text}");
}

#[test]
fn video_stall_with_audio_is_no_discontinuity() {
    assert!(!shared(&stamped(paused(is_video)), false).contains("DISCONTINUITY"));
}

#[test]
fn audio_misordered_around_pause_is_dropped() {
    let bytes = |entries| stamped(entries).listed().map(|segment| segment.bytes(0)).collect::<Vec<_>>();
    let keyframe = paused(|_| true).iter().position(|entry| entry.dts_micros == 5 * SECOND).unwrap();
    for audio in [keyframe - 1, keyframe + 1] {
        let (mut swapped, mut without) = (paused(|_| true), paused(|_| true));
        swapped.swap(audio, keyframe);
        assert!(!is_video(&without.remove(audio)));
        assert_eq!(bytes(swapped), bytes(without));
    }
}

#[test]
fn encoder_restart_keeps_part_duration() {
    let mut stamper = Stamper::new(Cadence::default(), Numbers::default(), false);
    for frame in 0..27 {
        stamper.stamp(Lead { dts_micros: frame * 40_000, random_access: frame % 25 == 0 });
    }
    stamper.parameters_changed();
    let begins_part =
        |frame: &i64| stamper.stamp(Lead { dts_micros: frame * 40_000, random_access: *frame == 33 }).is_some();
    assert_eq!((33..45).filter(begins_part).collect::<Vec<_>>(), [33, 38, 43]);
}

#[test]
fn delta_update_keeps_discontinuities() {
    run(Variant::LowLatency, &log(20, 9, 1), |window, _| {
        let count = |skip| shared(window, skip).matches("#EXT-X-DISCONTINUITY\n").count();
        assert_eq!(count(true), count(false));
    });
}

#[test]
fn browser_playlist_starts_one_segment_back() {
    let window = stamped(paused(|_| true));
    let joined = |joined| for_browser(&window, BrowserRequest { joined, ..BrowserRequest::default() }).unwrap();
    let text = joined(5);
    assert!(text.contains("#EXT-X-MEDIA-SEQUENCE:4\n#EXT-X-DISCONTINUITY-SEQUENCE:1\n"), "{text}");
    let counts = ["#EXTINF", "#EXT-X-MAP", "#EXT-X-DISCONTINUITY\n", "DATE-TIME"].map(|tag| text.matches(tag).count());
    assert_eq!(counts, [2, 1, 0, 3], "{text}");
    assert_eq!(text.matches(".mp4").count(), text.matches(".mp4?s").count());
    assert!(joined(4).contains("MEDIA-SEQUENCE:2\n"), "segment 3 is too short to start with");
    assert!(joined(u64::MAX).contains("MEDIA-SEQUENCE:0\n"));
}

#[test]
fn browser_playlist_has_date_after_pause_only_as_comment() {
    let text = for_browser(&stamped(paused(|_| true)), BrowserRequest::default()).unwrap();
    assert!(text.contains("#EXT-X-DISCONTINUITY\n#WEFT-DATE:1970-01-01T00:00:05.000Z\n#EXT-X-PART:"), "{text}");
    assert_eq!(text.matches("DATE-TIME").count(), 6, "{text}");
    assert_eq!(for_browser(&stamped(log(8, 99, 1)), BrowserRequest::default()), None);
}

#[test]
fn browser_playlist_delays_segment_end() {
    let window = stamped(log(4, 99, 1));
    let ask = |part, next_part| {
        let reload = BlockingReload { segment: Some(2), part: Some(part), skip: false };
        for_browser(&window, BrowserRequest { joined: 0, reload, next_part })
    };
    assert!(ask(4, Some(14)).unwrap().ends_with("part14.mp4?s\"\n"));
    assert_eq!(ask(5, Some(14)), None, "the next reload");
    assert_eq!(ask(4, Some(15)), None, "it follows preload hints");
    assert_eq!(ask(4, None), None, "it plays whole segments");
}
