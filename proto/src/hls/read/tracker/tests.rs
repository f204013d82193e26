use super::*;
use crate::hls::Resource;

fn playlist(numbers: core::ops::Range<u64>, is_ended: bool) -> RemoteMedia {
    let segment = |sequence| MediaSegment {
        sequence,
        discontinuity: 0,
        resource: Resource { uri: format!("{sequence}.ts"), range: None },
        duration: Duration::from_secs(2),
        map: None,
        key: None,
        map_key: None,
        date: None,
        is_gap: false,
        parts: Vec::new(),
    };
    let segments = numbers.map(segment).collect();
    RemoteMedia { target: Duration::from_secs(2), segments, is_ended, ..RemoteMedia::default() }
}

const fn at(millis: u64) -> Now {
    Now::from_micros(millis * 1_000)
}

fn taken(tracker: &mut PlaylistTracker) -> Vec<(u64, bool)> {
    let mut all = Vec::new();
    while let TrackerAction::Segment { segment, jumped, .. } = tracker.step() {
        all.push((segment.sequence, jumped));
    }
    all
}

#[test]
fn live_stream_starts_near_end_and_reloads() {
    let mut tracker = PlaylistTracker::default();
    tracker.take(playlist(5..15, false), at(0), at(100));
    assert_eq!(taken(&mut tracker), [(12, false), (13, false), (14, false)]);
    assert_eq!(tracker.step(), TrackerAction::Reload(at(2_000)));
    tracker.take(playlist(5..15, false), at(2_000), at(2_100));
    assert_eq!(tracker.step(), TrackerAction::Reload(at(3_000)), "an unchanged playlist halves the interval");
    tracker.take(playlist(6..16, false), at(3_000), at(3_100));
    assert_eq!(tracker.ahead(), Duration::from_secs(2));
    assert_eq!(taken(&mut tracker), [(15, false)]);
    assert!(!tracker.is_stalled(at(9_100), Duration::ZERO) && tracker.is_stalled(at(9_101), Duration::ZERO));
    tracker.take(playlist(6..16, true), at(9_000), at(9_200));
    assert_eq!(tracker.step(), TrackerAction::End);
}

#[test]
fn ended_stream_starts_at_beginning() {
    let mut tracker = PlaylistTracker::default();
    tracker.take(playlist(0..5, true), at(0), at(0));
    assert_eq!(taken(&mut tracker).len(), 5);
    assert_eq!(tracker.step(), TrackerAction::End);
    let (mut early, mut tracker) = (playlist(0..0, false), PlaylistTracker::default());
    early.target = Duration::ZERO;
    tracker.take(early, at(0), at(0));
    assert_eq!(tracker.step(), TrackerAction::Reload(at(200)), "the playlist is still empty");
    assert!(!tracker.is_stalled(at(1_000), Duration::from_secs(1)), "the timeout has not expired");
}

#[test]
fn rejoins_after_lag_or_sequence_reset() {
    let mut tracker = PlaylistTracker::default();
    tracker.take(playlist(0..5, false), at(0), at(0));
    taken(&mut tracker);
    tracker.take(playlist(50..60, false), at(60_000), at(60_000));
    assert_eq!(taken(&mut tracker), [(57, true), (58, false), (59, false)]);
    tracker.take(playlist(0..2, false), at(90_000), at(90_000));
    assert_eq!(taken(&mut tracker), [(0, true), (1, false)]);
}

const PART: Duration = Duration::from_millis(200);

/// Builds a playlist whose segment `open` has `parts` parts. `independent` lists the parts that start with a keyframe.
fn in_parts(open: u64, parts: usize, independent: &[usize]) -> RemoteMedia {
    let part = |sequence: u64, number: usize| MediaPart {
        resource: Resource { uri: format!("{sequence}.{number}.mp4"), range: None },
        duration: PART,
        is_independent: independent.contains(&number),
        is_gap: false,
    };
    let mut all = playlist(open.saturating_sub(6)..open + 1, false).segments;
    for segment in all.iter_mut().rev().take(2) {
        let count = if segment.sequence == open { parts } else { 10 };
        segment.parts = (0..count).map(|number| part(segment.sequence, number)).collect();
    }
    let unfinished = all.pop().filter(|_| parts > 0).map(Box::new);
    let hint = Some(part(open, parts).resource);
    let (can_block, part_target) = (true, Some(PART));
    let target = Duration::from_secs(2);
    RemoteMedia { target, segments: all, open: unfinished, hint, can_block, part_target, ..RemoteMedia::default() }
}

/// Returns the URI and `jumped` flag of everything that the tracker fetches.
fn read(tracker: &mut PlaylistTracker) -> Vec<(String, bool)> {
    let mut all = Vec::new();
    while let TrackerAction::Segment { segment, jumped, .. } = tracker.step() {
        all.push((segment.resource.uri, jumped));
    }
    all
}

fn named(names: &[&str]) -> Vec<(String, bool)> {
    names.iter().map(|name| ((*name).to_owned(), false)).collect()
}

#[test]
fn parts_start_at_last_keyframe() {
    let mut tracker = PlaylistTracker::default();
    tracker.take(in_parts(9, 3, &[0]), at(0), at(0));
    assert_eq!(read(&mut tracker), named(&["9.0.mp4", "9.1.mp4", "9.2.mp4"]));
    let hint = Resource { uri: "9.3.mp4".into(), range: None };
    assert_eq!(tracker.step(), TrackerAction::Await { at: at(100), sequence: 9, part: 3, hint: Some(hint.clone()) });
    tracker.take(in_parts(9, 4, &[0]), at(200), at(200));
    assert!(tracker.is_next(&hint));
    assert_eq!(tracker.ahead(), PART);
    assert_eq!(read(&mut tracker), named(&["9.3.mp4"]));
    // The segment is complete, and the next one has begun.
    tracker.take(in_parts(10, 1, &[0]), at(1_400), at(1_400));
    let rest: Vec<String> = (4..10).map(|part| format!("9.{part}.mp4")).chain(["10.0.mp4".into()]).collect();
    assert_eq!(read(&mut tracker), named(&rest.iter().map(String::as_str).collect::<Vec<_>>()));
    // The next segment has no parts yet.
    tracker.take(in_parts(11, 0, &[0]), at(3_200), at(3_200));
    assert_eq!(read(&mut tracker).len(), 9);
    assert_eq!(
        tracker.step(),
        TrackerAction::Await { at: at(3_300), sequence: 11, part: 0, hint: None },
        "no hint without an open segment"
    );
}

#[test]
fn non_blocking_server_is_polled() {
    let mut tracker = PlaylistTracker::default();
    tracker.take(in_parts(9, 3, &[0]), at(0), at(0));
    read(&mut tracker);
    tracker.take(in_parts(9, 3, &[0]), at(10), at(10));
    assert_eq!(tracker.step(), TrackerAction::Reload(at(210)));
    // The same applies to a server that alternates between playlist versions.
    for (millis, parts) in [(250, 2), (500, 3), (750, 2)] {
        tracker.take(in_parts(9, parts, &[0]), at(millis), at(millis));
        assert_eq!(tracker.step(), TrackerAction::Reload(at(millis + 200)));
    }
    assert!(tracker.is_stalled(at(20_000), Duration::ZERO), "alternating versions are not progress");
    let mut non_blocking = in_parts(9, 3, &[0]);
    non_blocking.can_block = false;
    let mut tracker = PlaylistTracker::default();
    tracker.take(non_blocking, at(0), at(0));
    assert_eq!(read(&mut tracker), named(&["6.ts", "7.ts", "8.ts"]));
}

#[test]
fn start_search_includes_complete_segments() {
    let first_uri = |media: RemoteMedia| {
        let mut tracker = PlaylistTracker::default();
        tracker.take(media, at(0), at(0));
        read(&mut tracker)[0].0.clone()
    };
    assert_eq!(first_uri(in_parts(9, 3, &[7])), "8.7.mp4", "in the middle of a segment");
    assert_eq!(first_uri(in_parts(9, 3, &[])), "7.ts", "a segment without listed parts");
    assert_eq!(first_uri(in_parts(9, 0, &[0])), "8.ts", "a complete segment is fetched whole");
    let mut encrypted_media = in_parts(9, 3, &[0]);
    let key = crate::hls::EncryptionKey { method: crate::hls::EncryptionMethod::Aes128, uri: "k".into(), iv: None };
    encrypted_media.open.as_mut().unwrap().key = Some(key.into());
    assert_eq!(first_uri(encrypted_media.clone()), "8.ts", "encrypted segments are fetched whole");
    encrypted_media.segments.last_mut().unwrap().parts = in_parts(9, 3, &[0, 1]).open.unwrap().parts;
    encrypted_media.segments.last_mut().unwrap().key = encrypted_media.open.as_ref().unwrap().key.clone();
    assert_eq!(first_uri(encrypted_media), "8.ts", "even if their parts are listed");
}

#[test]
fn failed_part_falls_back_to_segments() {
    let after = |parts: usize, partly| {
        let mut tracker = PlaylistTracker::default();
        tracker.take(in_parts(9, parts, &[0]), at(0), at(0));
        read(&mut tracker);
        tracker.disable_parts(partly);
        assert_eq!(tracker.step(), TrackerAction::Reload(at(2_000)));
        tracker.take(in_parts(11, 2, &[0]), at(4_000), at(4_000));
        read(&mut tracker)
    };
    assert_eq!(after(1, false), named(&["9.ts", "10.ts"]));
    assert_eq!(after(1, true), named(&["10.ts"]));
    assert_eq!(after(3, false), named(&["10.ts"]));
}

#[test]
fn gap_skips_rest_of_segment() {
    let mut tracker = PlaylistTracker::default();
    let mut media = in_parts(9, 3, &[0]);
    media.open.as_mut().unwrap().parts[1].is_gap = true;
    tracker.take(media, at(0), at(0));
    assert_eq!(read(&mut tracker), named(&["9.0.mp4", "9.1.mp4"]));
    tracker.take(in_parts(10, 1, &[0]), at(2_000), at(2_000));
    assert_eq!(read(&mut tracker), named(&["10.0.mp4"]));
    // The segment's parts are no longer listed, so the rest of it is skipped.
    let mut late = in_parts(12, 1, &[0]);
    late.segments.iter_mut().for_each(|segment| segment.parts.clear());
    tracker.take(late, at(6_000), at(6_000));
    assert_eq!(read(&mut tracker)[0], ("11.ts".into(), true));
}
