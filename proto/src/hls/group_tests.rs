//! A sub stream with its own time and keyframes as a member of a group, in virtual time.

use super::tests::{LIMITS, TestEntry, h264, log, run, tracks, unit};
use super::*;
use crate::id::{Epoch, PathName};
use crate::media::{TrackId, Unit};
use crate::mp4::Mp4Demuxer;
use crate::time::{Now, WallClock};

/// The sub stream's path is an hour older.
const OFFSET_MICROS: i64 = -3_600_000_000;

/// A sub stream of 25 fps whose frames lie 13 ms after those of the main stream.
#[derive(Clone, Copy)]
struct SubStream {
    group: i64,
    /// How many frames it arrives after the main stream.
    delay: i64,
    /// Whether the frame with this number is sent.
    is_sent: fn(i64) -> bool,
    /// The frame before which this node reports a loss.
    lost_at: Option<i64>,
    /// The offset's error from the third second on.
    drift_micros: i64,
}

const SUB: SubStream = SubStream { group: 30, delay: 0, is_sent: |_| true, lost_at: None, drift_micros: 0 };

/// Returns the sub stream's window, and the main stream's frame number at which each gap part was listed.
fn cut(main: &[TestEntry], sub: SubStream) -> (Window, Vec<i64>) {
    let (mut marks, mut aligner) =
        (Segmenter::new(Variant::LowLatency, Vec::new(), 1 << 20), VideoAligner::new(1 << 20));
    let (mut window, mut history, mut gaps) = (Window::new(LIMITS, 1), AlignmentHistory::default(), Vec::new());
    let mut next = main[0].dts_micros / 40_000 - 5;
    for TestEntry { unit: own, dts_micros, marks: own_marks, tracks: own_tracks } in main {
        let (now, frame) = (Now::from_micros(dts_micros.unsigned_abs()), dts_micros / 40_000);
        for number in (next..=frame - sub.delay).filter(|number| (sub.is_sent)(*number)) {
            if sub.lost_at == Some(number) {
                aligner.lost();
            }
            let micros = number * 40_000 + 13_000 - OFFSET_MICROS;
            let is_key = number % sub.group == 0;
            let frame = unit(0, micros * 9 / 100, is_key, &[if is_key { 0x65 } else { 0x41 }, number as u8]);
            aligner.push_frame(&frame, micros, &tracks([h264()]));
        }
        next = next.max(frame - sub.delay + 1);
        let (mut events, mut filled) = (Vec::new(), Vec::new());
        let input = SegmenterInput {
            epoch: Epoch(1),
            unit: own,
            dts_micros: *dts_micros,
            marks: *own_marks,
            tracks: own_tracks,
        };
        marks.push(&input, &mut events);
        for event in events {
            let measured = OFFSET_MICROS + if frame >= 75 { sub.drift_micros } else { 0 };
            aligner.push_event(event, history.at(*dts_micros, Some(measured)), now);
        }
        aligner.take(now, &mut filled);
        let is_gap = |event: &&_| matches!(event, SegmenterEvent::Part { bodies, .. } if bodies[0].is_none());
        gaps.extend(filled.iter().filter(is_gap).map(|_| frame));
        filled.into_iter().for_each(|event| window.take(event));
    }
    (window, gaps)
}

fn complete(window: &Window) -> Vec<&Segment> {
    window.listed().filter(|segment| segment.duration_micros.is_some()).collect()
}

fn frames(segment: &Segment) -> Vec<Unit> {
    let mut demuxer = Mp4Demuxer::new();
    demuxer.push(&segment.inits[0].as_ref().unwrap().1).unwrap();
    for part in &segment.parts {
        if let PartBody::Here(body) = &part.bodies[0] {
            demuxer.push(body).unwrap();
        }
    }
    core::iter::from_fn(|| demuxer.take()).map(|received| received.unit).collect()
}

fn numbers(window: &Window) -> Vec<u8> {
    let all = complete(window).into_iter().flat_map(frames);
    all.map(|unit| unit.payload.frames().last().unwrap().to_bytes()[1]).collect()
}

#[test]
fn members_have_the_same_segments_and_time() {
    let main = log(7, 4, 1);
    let own = run(Variant::LowLatency, &main, |_, _| {});
    let (window, gaps) = cut(&main, SubStream { delay: 8, ..SUB });
    let outline = |it: &&Segment| (it.mark.number, it.place, it.start_micros, it.duration_micros, it.parts.len());
    assert_eq!(
        Vec::from_iter(complete(&window).iter().map(outline)),
        Vec::from_iter(complete(&own).iter().map(outline))
    );
    assert!(gaps.is_empty() && window.listed().any(|segment| segment.place.breaks > 0));
    for (segment, own) in complete(&window).into_iter().zip(complete(&own)) {
        let (first, leading) =
            (&frames(segment)[0], frames(own).into_iter().find(|it| it.track == TrackId(0)).unwrap());
        assert_eq!((first.dts - leading.dts, segment.mark.independent), (1_170, first.random_access));
    }
    let independent = complete(&window)[1].parts.iter().map(|part| part.mark.independent).collect::<Vec<_>>();
    assert_eq!(independent, [false, true, false, false, false]);
}

#[test]
fn every_node_makes_the_same_bytes() {
    let main = log(7, 1_000, 1);
    let late_start = main.iter().position(|entry| entry.dts_micros >= 2_000_000 && entry.marks.is_some()).unwrap();
    // The keyframe 49 comes 27 ms before a segment.
    let sub = SubStream { group: 49, ..SUB };
    let early = cut(&main, sub).0;
    let late = cut(&main[late_start..], SubStream { delay: 12, is_sent: |number| number >= 51, ..sub }).0;
    assert_eq!(complete(&late).len(), 3, "the segment whose start it missed is left out");
    for segment in complete(&late) {
        assert_eq!(Some(&segment.parts), early.segment(segment.mark.number).map(|same| &same.parts));
    }
    assert!(frames(early.segment(2).unwrap())[0].random_access);
}

#[test]
fn a_new_offset_loses_and_repeats_no_frame() {
    for drift_micros in [-150_000, 150_000] {
        let numbers = numbers(&cut(&log(7, 1_000, 1), SubStream { drift_micros, ..SUB }).0);
        assert!(numbers.len() > 140 && numbers.windows(2).all(|pair| pair[1] == pair[0] + 1), "{numbers:?}");
    }
}

#[test]
fn silent_member_lists_gaps_within_two_seconds_and_returns() {
    let (window, gaps) = cut(&log(8, 1_000, 1), SubStream { is_sent: |number| !(60..120).contains(&number), ..SUB });
    assert!(gaps[3] - 60 <= 50, "{gaps:?}");
    let is_gap: Vec<bool> = complete(&window).iter().map(|segment| segment.is_gap(0)).collect();
    assert_eq!(is_gap, [false, false, true, true, true, false, false]);
    assert_eq!(window.held_back(), None);
}

#[test]
fn late_member_is_listed_once_it_starts() {
    let (mut window, _) = cut(&log(6, 1_000, 1), SubStream { is_sent: |number| number >= 60, ..SUB });
    assert_eq!(Vec::from_iter(complete(&window).iter().map(|it| it.is_gap(0))), [true, true, true, false, false]);
    assert!(window.start_at_first(|segment| !segment.is_gap(0)));
    assert_eq!(
        Vec::from_iter(complete(&window).iter().map(|it| (it.mark.number, it.is_gap(0)))),
        [(3, false), (4, false)]
    );
}

#[test]
fn segment_with_a_local_loss_is_left_to_other_nodes() {
    let (window, _) = cut(&log(5, 1_000, 1), SubStream { lost_at: Some(60), ..SUB });
    assert_eq!(window.wanted().collect::<Vec<_>>(), [2]);
}

#[test]
fn peak_covers_any_segment() {
    let units: Vec<(i64, usize)> = (0..101).map(|n| (n * 40_000, if n % 50 == 0 { 50_000 } else { 1_000 })).collect();
    let [short, long] = [1_000_000, 2_000_000].map(|micros| BitRates::of(&units, micros).unwrap());
    assert!((600_000..660_000).contains(&short.peak) && (404_000..430_000).contains(&long.peak), "{short:?} {long:?}");
    assert_eq!((long.average, long.units), (404_200, 25_000));
    assert_eq!([short.updated(long), long.updated(short)], [short; 2]);
    assert_eq!(BitRates::of(&units[..1], 1_000_000), None);
}

#[test]
fn variants_share_audio_and_report_each_other() {
    let (main, other) = (log(3, 1_000, 1), GroupMember::of_path(&PathName::new("door-sub").unwrap()));
    let member = |member, track, peak| MemberFacts {
        member,
        tracks: tracks([main[0].tracks.get(TrackId(track)).unwrap().clone()]),
        rates: BitRates { peak, average: peak / 2, units: 25_000 },
        planned: None,
    };
    let members = vec![member(GroupMember::Track(0), 0, 2_000), member(other, 0, 400), member(GroupMember::Aac, 1, 64)];
    let facts = GroupFacts { members, ..GroupFacts::default() };
    let text = group_playlist(&facts, Variant::LowLatency).plain().to_owned();
    let variants: Vec<&str> = text.split("#EXT-X-STREAM-INF:").skip(1).collect();
    assert!(
        variants[0].starts_with("BANDWIDTH=2064,AVERAGE-BANDWIDTH=1032,") && variants[1].starts_with("BANDWIDTH=464,")
    );
    assert!(variants.iter().all(|it| it.contains("mp4a.40.2") && it.contains("RESOLUTION=") && it.contains("AUDIO=")));
    assert_eq!((variants.len(), text.matches("TYPE=AUDIO").count()), (2, 1), "{text}");
    assert_eq!(crate::wire::group::decode_facts(&crate::wire::group::encode_facts(&facts)), Some(facts.clone()));

    let renditions = Vec::from_iter(facts.members.iter().map(|it| Rendition::Member(it.member)));
    assert!(
        renditions.iter().all(|it| it.to_string().parse() == Ok(*it) && text.contains(&format!("{it}_stream.m3u8")))
    );
    assert_eq!(["track01", "path1", "shared0"].map(str::parse::<Rendition>), [Err(()); 3]);
    let (window, variant, born) = (&cut(&main, SUB).0, Variant::LowLatency, WallClock::default());
    let playlist =
        media_playlist(&MediaPlaylist { window, renditions: &renditions, index: 0, variant, born, skip: false });
    assert_eq!(playlist.plain().matches("#EXT-X-RENDITION-REPORT").count(), 2);
}

/// The segments of the shared audio, if it arrives in bursts of `burst` frames and is read from the entry at `from`.
fn cut_audio(burst: usize, from: usize) -> Window {
    let (mut entries, mut waiting) = (Vec::new(), Vec::new());
    for entry in log(7, 1_000, 1) {
        if entry.unit.track == TrackId(0) { &mut entries } else { &mut waiting }.push(entry);
        if waiting.len() == burst {
            entries.append(&mut waiting);
        }
    }
    let mut segmenter = Segmenter::new(Variant::LowLatency, vec![Rendition::Member(GroupMember::Audio(0))], 1 << 20);
    let (mut window, mut events) = (Window::new(LIMITS, 1), Vec::new());
    for TestEntry { unit, dts_micros, marks, tracks } in &entries[from..] {
        let input = SegmenterInput { epoch: Epoch(1), unit, dts_micros: *dts_micros, marks: *marks, tracks };
        segmenter.push(&input, &mut events);
    }
    events.into_iter().for_each(|event| window.take(event));
    window
}

#[test]
fn audio_in_bursts_leaves_no_part_empty() {
    for burst in [1, 11, 35] {
        let (whole, late) = (cut_audio(burst, 0), cut_audio(burst, 200));
        let bodies = |window: &Window| -> Vec<PartBody> {
            complete(window).iter().flat_map(|segment| &segment.parts).map(|part| part.bodies[0].clone()).collect()
        };
        assert!(bodies(&whole).iter().all(|body| matches!(body, PartBody::Here(_))), "{burst}");
        assert!(bodies(&late).len() >= 10 && bodies(&whole).ends_with(&bodies(&late)), "{burst}");
        let times: Vec<i64> = complete(&whole).into_iter().flat_map(frames).map(|frame| frame.dts).collect();
        assert!(times.len() > 200 && times.windows(2).all(|pair| pair[1] - pair[0] == 1_024), "{burst}");
    }
}
