//! Two languages, each of which arrives in bursts of its own.

use bytes::Bytes;

use super::tests::{TestEntry, log, tracks};
use super::*;
use crate::id::Epoch;
use crate::media::marks::SpreadsAudio;
use crate::media::{SegmentMark, TrackId, Unit};

/// The bodies of all parts, for a node that reads from the entry at `from`.
fn parts(bursts: [usize; 2], spreads_audio: bool, from: usize) -> Vec<Option<Bytes>> {
    parts_until(None, bursts, spreads_audio, from)
}

/// The way in which the stream goes on.
#[derive(Clone, Copy)]
enum Sequel {
    OtherPublisher,
    /// The path moves to another node, whose first segment may follow a discontinuity.
    OtherOwner {
        discontinuity: bool,
    },
}

/// The same if the last bursts have not arrived when the sequel begins.
fn parts_until(next: Option<Sequel>, bursts: [usize; 2], spreads_audio: bool, from: usize) -> Vec<Option<Bytes>> {
    let mut entries = Vec::new();
    let mut waiting = [Vec::new(), Vec::new()];
    let original = log(9, 1_000, 1);
    let tracks = tracks([0, 1, 1].map(|id| original[0].tracks.get(TrackId(id)).unwrap().clone()));
    for TestEntry { unit, dts_micros, mut marks, .. } in original {
        if let Some(segment) = marks.as_mut().and_then(|marks| marks.segment.as_mut()) {
            segment.spreads_audio = SpreadsAudio(spreads_audio);
        }
        if unit.track == TrackId(0) {
            entries.push((unit, dts_micros, marks));
            continue;
        }
        for (language, frames) in waiting.iter_mut().enumerate() {
            frames.push((Unit { track: TrackId(1 + language as u8), ..unit.clone() }, dts_micros, None));
            if frames.len() == bursts[language] {
                entries.append(frames);
            }
        }
    }
    let mut segmenter = Segmenter::new(Variant::LowLatency, renditions(Variant::LowLatency, &tracks), 1 << 20);
    let mut events = Vec::new();
    for (unit, dts_micros, marks) in &entries[from..] {
        let input = SegmenterInput { epoch: Epoch(1), unit, dts_micros: *dts_micros, marks: *marks, tracks: &tracks };
        segmenter.push(&input, &mut events);
    }
    if let Some(sequel) = next {
        let epoch = if matches!(sequel, Sequel::OtherPublisher) { Epoch(1) } else { Epoch(2) };
        segmenter.set_publication(epoch, 1);
        let unit = &tests::unit(1, 10 * 48_000, true, &[0]);
        let audio = SegmenterInput { epoch, unit, dts_micros: 10_000_000, marks: None, tracks: &tracks };
        segmenter.push(&audio, &mut events);
        if let Sequel::OtherOwner { discontinuity } = sequel {
            let mut marks = entries.iter().filter_map(|entry| entry.2).rfind(|it| it.segment.is_some()).unwrap();
            marks.segment = marks.segment.map(|last| SegmentMark { number: last.number + 1, discontinuity, ..last });
            let unit = &tests::unit(0, 10 * 90_000, true, &[0x65]);
            segmenter.push(&SegmenterInput { unit, marks: Some(marks), ..audio }, &mut events);
        } else {
            segmenter.finish(&mut events);
        }
    }
    let bodies = |event| if let SegmenterEvent::Part { bodies, .. } = event { bodies } else { Vec::new() };
    events.into_iter().flat_map(bodies).collect()
}

#[test]
fn no_language_has_an_empty_part() {
    for bursts in [[1, 1], [1, 35], [17, 11], [100, 23]] {
        let whole = parts(bursts, true, 0);
        assert!(whole.iter().all(Option::is_some), "{bursts:?}");
        for from in (50..400).step_by(37) {
            let late = parts(bursts, true, from);
            assert!(late.len() >= 30 && whole.ends_with(&late), "{bursts:?} from {from}");
        }
    }
}

#[test]
fn silence_replaces_the_audio_that_a_publisher_owes() {
    for sequel in [Sequel::OtherPublisher, Sequel::OtherOwner { discontinuity: true }] {
        for bursts in [[1, 35], [17, 11], [100, 23]] {
            let whole = parts_until(Some(sequel), bursts, true, 0);
            assert!(whole.iter().all(Option::is_some), "{bursts:?}");
            assert!(whole.ends_with(&parts_until(Some(sequel), bursts, true, 200)), "{bursts:?}");
        }
    }
}

#[test]
fn audio_that_the_next_owner_delivers_is_not_replaced() {
    assert!(parts_until(Some(Sequel::OtherOwner { discontinuity: false }), [100, 23], true, 0).contains(&None));
}

#[test]
fn parts_follow_arrival_beside_an_older_node() {
    assert!(parts([17, 11], false, 0).contains(&None));
}
