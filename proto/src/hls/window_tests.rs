//! Compares the windows of nodes that started late, lost data or were partitioned with those of their peers.

use std::collections::{BTreeMap, BTreeSet};

use super::tests::{LIMITS, TestEntry, files, log, run, write};
use super::*;
use crate::id::Epoch;

/// Returns the snapshot as a peer receives it, without bodies.
fn without_bodies(window: &Window) -> WindowSnapshot {
    let mut snapshot = window.snapshot();
    for segment in &mut snapshot.segments {
        let bodies = segment.parts.iter_mut().flat_map(|part| &mut part.bodies).chain(&mut segment.streams);
        bodies.for_each(|body| {
            if !body.is_empty() {
                *body = PartBody::Away(body.len() as u32);
            }
        });
    }
    snapshot
}

/// Segments the rest of a log into a window.
fn feed(window: &mut Window, variant: Variant, entries: &[TestEntry]) {
    let mut segmenter = Segmenter::new(variant, renditions(variant, &entries[0].tracks), 1 << 20);
    let mut cuts = Vec::new();
    for TestEntry { unit, dts_micros, marks, tracks } in entries {
        let piece = SegmenterInput { epoch: Epoch(0xabc), unit, dts_micros: *dts_micros, marks: *marks, tracks };
        segmenter.push(&piece, &mut cuts);
    }
    cuts.into_iter().for_each(|cut| window.take(cut));
}

#[test]
fn late_node_lists_same_segments() {
    for variant in [Variant::LowLatency, Variant::Fmp4, Variant::Mpegts] {
        let entries = log(20, 9, 1);
        let half = entries.iter().position(|entry| entry.dts_micros >= 12_500_000).unwrap();
        let earlier = run(variant, &entries[..half], |_, _| {});
        let whole = run(variant, &entries, |_, _| {});
        // The local log starts in the open segment, or one or several segments earlier.
        for begin in [11_900_000, 11_100_000, 8_200_000] {
            let from = entries.iter().position(|entry| entry.dts_micros >= begin).unwrap();
            let mut window = Window::after(LIMITS, 1, without_bodies(&earlier));
            feed(&mut window, variant, &entries[from..]);
            let own = [Rendition::Main];
            assert_eq!(
                write(&window, &own, variant, false),
                write(&whole, &own, variant, false),
                "{variant:?} {begin}"
            );
            let wanted: Vec<u64> = window.wanted().collect();
            assert!(wanted.is_sorted_by(|newer, older| newer > older) && !wanted.is_empty(), "{wanted:?}");
            for number in wanted {
                window.fill(whole.segment(number).or(earlier.segment(number)).unwrap().clone());
            }
            assert_eq!(window.wanted().next(), None);
            files(&window, &write(&window, &own, variant, false), &mut BTreeMap::new());
        }
    }
}

/// The node that sent the snapshot dies before all bodies are fetched.
#[test]
fn unavailable_segment_drops_earlier_ones() {
    let variant = Variant::LowLatency;
    let entries = log(12, 99, 1);
    let half = entries.iter().position(|entry| entry.dts_micros >= 7_500_000).unwrap();
    let earlier = run(variant, &entries[..half], |_, _| {});
    let mut window = Window::after(LIMITS, 1, without_bodies(&earlier));
    let from = entries.iter().position(|entry| entry.dts_micros >= 7_000_000).unwrap();
    feed(&mut window, variant, &entries[from..half]);
    for number in [6, 5, 3, 2, 1] {
        window.fill(earlier.segment(number).unwrap().clone());
    }
    assert!(!window.is_whole() && window.wanted().eq([4, 0]), "segments 4 and 0 have not been fetched");
    window.begin_behind(4);
    assert!(window.is_whole() && window.is_ready());
    let own = [Rendition::Main];
    let text = write(&window, &own, variant, false);
    assert!(text.contains("#EXT-X-MEDIA-SEQUENCE:5\n") && !text.contains("GAP"), "{text}");
    files(&window, &text, &mut BTreeMap::new());
}

#[test]
fn implausible_discontinuity_count_is_capped() {
    let mut leap = without_bodies(&run(Variant::LowLatency, &log(6, 99, 1), |_, _| {}));
    leap.segments[3].mark.discontinuities = u64::MAX >> 2;
    let text = write(&Window::after(LIMITS, 1, leap), &[Rendition::Main], Variant::LowLatency, false);
    assert!(text.matches("#EXT-X-DISCONTINUITY\n").count() <= 64);
}

#[test]
fn missed_segments_are_filled_from_peers() {
    let entries = log(8, 9, 1);
    let whole = run(Variant::LowLatency, &entries, |_, _| {});
    let own = vec![Rendition::Main];
    let mut segmenter = Segmenter::new(Variant::LowLatency, own.clone(), 1 << 20);
    let mut window = Window::new(LIMITS, 1);
    for TestEntry { unit, dts_micros, marks, tracks } in &entries {
        let mut cuts = Vec::new();
        // Segments 3 and 4 are lost, and so is the end of segment 2.
        if !(2_900_000..5_000_000).contains(dts_micros) {
            let piece = SegmenterInput { epoch: Epoch(0xabc), unit, dts_micros: *dts_micros, marks: *marks, tracks };
            segmenter.push(&piece, &mut cuts);
        }
        cuts.into_iter().for_each(|cut| window.take(cut));
    }
    assert_eq!(window.wanted().collect::<Vec<_>>(), [2, 3, 4]);
    let text = |window: &Window| write(window, &own, Variant::LowLatency, false);
    assert_eq!((window.held_back(), window.hole()), (Some(2), Some(2)), "the playlist stops at the hole");
    assert_eq!(window.snapshot().segments.len(), 2, "the snapshot stops at the hole");
    window.fill(whole.segment(4).unwrap().clone());
    window.fill(whole.segment(2).unwrap().clone());
    assert_eq!((window.held_back(), window.hole()), (Some(3), Some(3)));
    window.give_up(3);
    assert_eq!((window.wanted().next(), window.held_back()), (None, None));
    assert_eq!(text(&window).matches("#EXT-X-GAP").count(), 1);
    window.fill(whole.segment(3).unwrap().clone());
    assert_eq!(text(&window).matches("#EXT-X-GAP").count(), 1, "a gap is permanent");
}

/// Builds a window of two epochs, without the last `missing` units of the first.
fn two_epochs(missing: usize) -> Window {
    let first = log(3, 9, 1);
    let second = log(6, 3, 1);
    let begins = second.iter().position(|entry| entry.dts_micros >= 3_200_000).unwrap();
    let own = vec![Rendition::Main];
    let mut segmenter = Segmenter::new(Variant::LowLatency, own, 1 << 20);
    let mut cuts = Vec::new();
    let all = first.iter().take(first.len() - missing).map(|entry| (entry, 1));
    for (TestEntry { unit, dts_micros, marks, tracks }, epoch) in
        all.chain(second[begins..].iter().map(|entry| (entry, 2)))
    {
        let piece = SegmenterInput { epoch: Epoch(epoch), unit, dts_micros: *dts_micros, marks: *marks, tracks };
        segmenter.push(&piece, &mut cuts);
    }
    let mut window = Window::new(LIMITS, 1);
    cuts.into_iter().for_each(|cut| window.take(cut));
    window
}

#[test]
fn interrupted_segment_is_named_by_content() {
    let mut contents = BTreeMap::new();
    let mut last_names = BTreeSet::new();
    for missing in [0, 3, 7] {
        let window = two_epochs(missing);
        let text = write(&window, &[Rendition::Main], Variant::LowLatency, false);
        files(&window, &text, &mut contents);
        let segment = window.segment(2).unwrap();
        last_names.insert((segment.whole_id(), segment.part_id(segment.parts.last().unwrap())));
        assert_eq!(segment.part_id(&segment.parts[0]), 1, "only its end may differ");
        assert_eq!(window.segment(1).unwrap().whole_id(), 1);
        let by_epoch = MediaFile { id: 1, rendition: Rendition::Main, kind: FileKind::Segment(2) };
        assert_eq!(window.find(&by_epoch, 0), FileLookup::Gone);
    }
    assert_eq!(last_names.len(), 3);
}

#[test]
fn units_before_first_mark_are_dropped() {
    let (first, second) = (log(2, 9, 1), log(5, 3, 1));
    let begins = second.iter().position(|entry| entry.dts_micros >= 3_200_000).unwrap();
    let cut = |early: usize| {
        let mut segmenter = Segmenter::new(Variant::LowLatency, vec![Rendition::Main], 1 << 20);
        let mut cuts = Vec::new();
        let next = second[begins - early..].iter().map(|entry| (entry, 2));
        for (TestEntry { unit, dts_micros, marks, tracks }, epoch) in first.iter().map(|entry| (entry, 1)).chain(next) {
            // Remove the marks before the new epoch's first segment.
            let marks = marks.filter(|_| epoch == 1 || *dts_micros >= 3_200_000);
            segmenter
                .push(&SegmenterInput { epoch: Epoch(epoch), unit, dts_micros: *dts_micros, marks, tracks }, &mut cuts);
        }
        cuts
    };
    assert_eq!(cut(0), cut(7), "early audio is ignored");
}

/// An epoch's last local segment is broken only if other nodes received more segments of that epoch.
#[test]
fn loss_in_next_epoch_keeps_previous_segment() {
    let (first, second) = (log(3, 9, 1), log(8, 3, 1));
    let broken = |from_segment: u64, is_first: bool| {
        let is_it = |entry: &TestEntry| {
            entry.marks.and_then(|marks| marks.segment).is_some_and(|mark| mark.number == from_segment)
        };
        let begins = second.iter().position(is_it).unwrap();
        let mut segmenter = Segmenter::new(Variant::LowLatency, vec![Rendition::Main], 1 << 20);
        let mut cuts = Vec::new();
        let all = first.iter().map(|entry| (entry, 1)).chain(second[begins..].iter().map(|entry| (entry, 2)));
        for (number, (TestEntry { unit, dts_micros, marks, tracks }, epoch)) in all.enumerate() {
            if number == first.len() {
                segmenter.missed(Epoch(2), &mut cuts);
            }
            let mut marks = *marks;
            if let Some(segment) = marks.as_mut().and_then(|marks| marks.segment.as_mut()) {
                segment.discontinuity |= is_first && epoch == 2 && segment.number == from_segment;
            }
            segmenter
                .push(&SegmenterInput { epoch: Epoch(epoch), unit, dts_micros: *dts_micros, marks, tracks }, &mut cuts);
        }
        cuts.contains(&SegmenterEvent::Broken)
    };
    // The open segment is number 2. Skipped numbers belong either to its epoch or to the start of the next.
    assert!(!broken(3, true) && broken(4, true) && broken(5, true));
    assert!(!broken(4, false) && !broken(5, false));
}

/// If one node saw the next segment start, all nodes list its complete version of an interrupted segment.
#[test]
fn complete_version_replaces_interrupted_segment() {
    let mut window = two_epochs(0);
    let number = window.open_end().unwrap();
    let short = window.segment(number).unwrap().clone();
    let whole = Segment { tail: None, open_end: false, ..short.clone() };
    window.close_end(number, vec![whole]);
    assert_eq!(window.segment(number).unwrap().whole_id(), short.id);
    // A segment with the same number from another epoch is a different segment.
    assert!(!window.takes(&Segment { id: 99, ..short }));
}

/// This node was partitioned with one publisher while the majority had another. Listed segments must not change.
#[test]
fn listed_segments_survive_a_lost_epoch() {
    // Locally: 1 s segments up to number 6. The majority: a new epoch from number 3, after a discontinuity.
    let alone = log(7, 99, 1);
    let mut others = log(12, 99, 2);
    for entry in &mut others {
        if let Some(segment) = entry.marks.as_mut().and_then(|marks| marks.segment.as_mut()) {
            segment.discontinuity = segment.number == 3;
            segment.discontinuities += u64::from(segment.number >= 3);
        }
    }
    let begins = |number: u64| {
        let is_it =
            |entry: &TestEntry| entry.marks.and_then(|marks| marks.segment).is_some_and(|mark| mark.number == number);
        others.iter().position(is_it).unwrap()
    };
    let mut segmenter = Segmenter::new(Variant::LowLatency, vec![Rendition::Main], 1 << 20);
    let mut window = Window::new(WindowLimits { listed: 7 }, 1);
    let mut last: Option<(u64, u64)> = None;
    let all = alone.iter().map(|entry| (entry, 1)).chain(others[begins(4)..].iter().map(|entry| (entry, 2)));
    for (TestEntry { unit, dts_micros, marks, tracks }, epoch) in all {
        let mut cuts = Vec::new();
        let piece = SegmenterInput { epoch: Epoch(epoch), unit, dts_micros: *dts_micros, marks: *marks, tracks };
        segmenter.push(&piece, &mut cuts);
        cuts.into_iter().for_each(|cut| window.take(cut));
        let first = window.listed().next().unwrap();
        let now = (first.mark.number, first.place.discontinuities - first.place.breaks);
        assert!(last.is_none_or(|last| last <= now), "{last:?}, then {now:?}");
        last = Some(now);
    }
    let listed: Vec<(u64, u64, bool)> =
        window.listed().map(|segment| (segment.mark.number, segment.id, segment.place.breaks > 0)).collect();
    assert_eq!(listed.iter().map(|one| one.0).collect::<Vec<_>>(), (4..=11).collect::<Vec<_>>());
    assert!(listed.iter().all(|(number, id, _)| *id == if *number <= 6 { 1 } else { 2 }), "{listed:?}");
    let breaks: Vec<u64> = listed.iter().filter(|one| one.2).map(|one| one.0).collect();
    assert_eq!(breaks, [7], "where the other epoch begins here");
    assert!(window.listed().all(|segment| !segment.broken), "no gap");
}

#[test]
fn repeated_loss_waits_only_once() {
    let own = vec![Rendition::Main];
    let mut segmenter = Segmenter::new(Variant::LowLatency, own, 1 << 20);
    let mut window = Window::new(LIMITS, 1);
    for (index, TestEntry { unit, dts_micros, marks, tracks }) in log(8, 9, 1).iter().enumerate() {
        let mut cuts = Vec::new();
        // The ends of segments 2 to 5 are lost.
        let (segment, within) = (dts_micros / 1_000_000, dts_micros % 1_000_000);
        if (2..6).contains(&segment) && within > 700_000 {
            segmenter.missed(Epoch(0xabc), &mut cuts);
        } else {
            let piece = SegmenterInput { epoch: Epoch(0xabc), unit, dts_micros: *dts_micros, marks: *marks, tracks };
            segmenter.push(&piece, &mut cuts);
        }
        cuts.into_iter().for_each(|cut| window.take(cut));
        if segment == 4 && index % 7 == 0 && window.hole() == Some(2) {
            window.give_up(2);
        }
        while let Some(number) = window.hole().filter(|number| window.is_lost_again(*number)) {
            window.give_up(number);
        }
    }
    assert_eq!((window.hole(), window.held_back()), (None, None));
    let given_up: Vec<u64> =
        window.listed().filter(|segment| segment.given_up).map(|segment| segment.mark.number).collect();
    assert_eq!(given_up, [2, 3, 4, 5]);
    assert!(!window.is_lost_again(6) && !window.is_lost_again(0));
}

#[test]
fn new_publisher_audio_skips_old_segment() {
    let entries = log(1, 9, 1);
    let (epoch, tracks) = (Epoch(1), &entries[0].tracks);
    let cut = |variant, has_successor| {
        let (mut segmenter, mut cuts) = (Segmenter::new(variant, renditions(variant, tracks), 1 << 20), Vec::new());
        for TestEntry { unit, dts_micros, marks, .. } in &entries {
            segmenter.push(&SegmenterInput { epoch, unit, dts_micros: *dts_micros, marks: *marks, tracks }, &mut cuts);
        }
        if has_successor {
            let unit = &tests::unit(1, 6 * 48_000, true, &[0]);
            segmenter.set_publication(epoch, 1);
            segmenter.push(&SegmenterInput { epoch, unit, dts_micros: 6_000_000, marks: None, tracks }, &mut cuts);
        }
        segmenter.finish(&mut cuts);
        cuts
    };
    for variant in [Variant::LowLatency, Variant::Mpegts] {
        assert_eq!(cut(variant, true), cut(variant, false));
    }
}
