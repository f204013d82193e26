//! Tests the window of an owner that is partitioned from the cluster and later resumes with the majority's epoch.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::tests::{LIMITS, TestEntry, h264, tracks, unit};
use super::*;
use crate::id::Epoch;
use crate::media::marks::{Cadence, Lead, Numbers, Stamper, Zero};
use crate::time::{ClockRate, WallClock};

const FRAME_MICROS: i64 = 40_000;

/// The most that an owner corrects the wall clock at path time zero from one segment to the next.
const SLEW_MICROS_MAX: i64 = 900;

/// The entries of one publisher in one epoch, and the numbers that the next publisher continues from.
struct EpochLog {
    epoch: Epoch,
    entries: Vec<TestEntry>,
    numbers: Numbers,
}

/// Builds a 25 fps log with a keyframe every `gop` frames. With `next`, it starts with a discontinuity.
fn owned(epoch: u64, from_micros: i64, frames: i64, gop: i64, (numbers, next): (Numbers, bool)) -> EpochLog {
    let own = tracks([h264()]);
    let mut stamper = Stamper::new(Cadence::default(), numbers, next);
    let entry = |frame| {
        let (dts_micros, key) = (from_micros + frame * FRAME_MICROS, frame % gop == 0);
        let marks = stamper.stamp(Lead { dts_micros, random_access: key });
        let content = [if key { 0x65 } else { 0x41 }, epoch as u8, frame as u8, (dts_micros / FRAME_MICROS) as u8];
        let unit = unit(0, ClockRate::VIDEO.from_micros(dts_micros), key, &content);
        TestEntry { unit, dts_micros, marks, tracks: own.clone() }
    };
    let entries = (0..frames).map(entry).collect();
    EpochLog { epoch: Epoch(epoch), entries, numbers: stamper.numbers() }
}

impl EpochLog {
    /// Dates the segments as an owner does that corrects its clock by `slew_micros` with each one.
    fn dated(mut self, slew_micros: i64) -> Self {
        let marks = self.entries.iter_mut().filter_map(|entry| entry.marks.as_mut()?.segment.as_mut());
        for (n, mark) in (1..).zip(marks) {
            mark.zero = Zero::new(WallClock::from_unix_micros(n * slew_micros));
        }
        self
    }
}

fn date_micros(segment: &Segment) -> i64 {
    segment.mark.zero.wall().map_or(0, WallClock::unix_micros) + segment.start_micros
}

/// Checks that one node's successive playlists are consistent.
#[derive(Default)]
struct StrictViewer {
    /// The media sequence, the discontinuity sequence and the number of the next segment.
    last: Option<(u64, u64, u64)>,
    /// By segment number: file ID, discontinuities, start and date, duration, and whether it is a gap.
    known: BTreeMap<u64, (u64, u64, [i64; 2], i64, bool)>,
    target: Option<u32>,
}

impl StrictViewer {
    /// Checks the current playlist, unless the window is not ready or is holding segments back.
    fn look(&mut self, window: &Window) {
        if !window.is_ready() || window.held_back().is_some() {
            return;
        }
        let listed: Vec<&Segment> = window.listed().filter(|segment| segment.duration_micros.is_some()).collect();
        let (first, last) = (listed[0], listed[listed.len() - 1]);
        let now = (first.mark.number, first.place.discontinuities - first.place.breaks, last.mark.number + 1);
        if let Some((number, discontinuities, next)) = self.last.replace(now) {
            assert!(now.0 >= number && now.1 >= discontinuities && now.2 >= next, "{now:?} after {:?}", self.last);
            assert!(now.0 <= next, "segments skipped from {next} to {}", now.0);
        }
        assert_eq!(*self.target.get_or_insert(window.target_seconds()), window.target_seconds());
        for segment in &listed {
            let duration = segment.duration_micros.unwrap();
            let place = (segment.place.discontinuities, [segment.start_micros, date_micros(segment)], duration);
            let now = (segment.whole_id(), place.0, place.1, place.2, segment.is_gap(0));
            assert_eq!(*self.known.entry(segment.mark.number).or_insert(now), now, "segment {}", segment.mark.number);
            assert!(duration > 0);
        }
        for pair in listed.windows(2) {
            assert_eq!(pair[1].mark.number, pair[0].mark.number + 1);
            assert_eq!(pair[1].place.discontinuities, pair[0].place.discontinuities + pair[1].place.breaks);
            let between = pair[1].start_micros - pair[0].start_micros - pair[0].duration_micros.unwrap();
            let is_break = pair[1].place.breaks > 0;
            assert!(between >= -1_000, "time goes back by {} us before {}", -between, pair[1].mark.number);
            assert!(
                is_break || between.abs() < 2_000,
                "{between} us gap before {}, without a discontinuity",
                pair[1].mark.number
            );
            let jump = date_micros(pair[1]) - date_micros(pair[0]) - pair[0].duration_micros.unwrap();
            assert!(is_break || jump.abs() < 1_000, "the date jumps by {jump} us before {}", pair[1].mark.number);
        }
    }
}

/// A node's muxer.
struct TestNode {
    window: Window,
    segmenter: Segmenter,
    viewer: StrictViewer,
    /// How many segments start before the peers respond to a fetch.
    patience: u32,
    waited: u32,
}

impl TestNode {
    fn new(limits: WindowLimits, patience: u32) -> Self {
        let segmenter = Segmenter::new(Variant::LowLatency, vec![Rendition::Main], 1 << 20);
        Self { window: Window::new(limits, 1), segmenter, viewer: StrictViewer::default(), patience, waited: 0 }
    }

    /// Processes log entries, and fetches missing segments from the peers' window.
    fn take(&mut self, epoch: Epoch, entries: &[TestEntry], others: Option<&Window>) {
        for TestEntry { unit, dts_micros, marks, tracks } in entries {
            let mut cuts = Vec::new();
            self.segmenter
                .push(&SegmenterInput { epoch, unit, dts_micros: *dts_micros, marks: *marks, tracks }, &mut cuts);
            for cut in cuts {
                let begins = matches!(cut, SegmenterEvent::Begin { .. });
                self.window.take(cut);
                if let Some(number) = self.window.open_end() {
                    self.window
                        .close_end(number, others.and_then(|all| all.segment(number)).cloned().into_iter().collect());
                }
                self.viewer.look(&self.window);
                self.waited += u32::from(begins);
            }
            if self.waited >= self.patience {
                self.waited = 0;
                self.ask(others);
            }
            self.viewer.look(&self.window);
        }
    }

    /// Reports that the relay lost units of `epoch`.
    fn miss(&mut self, epoch: Epoch) {
        let mut cuts = Vec::new();
        self.segmenter.missed(epoch, &mut cuts);
        cuts.into_iter().for_each(|cut| self.window.take(cut));
    }

    fn ask(&mut self, others: Option<&Window>) {
        while let Some(number) = self.window.hole() {
            match others.and_then(|all| all.segment(number)).filter(|segment| self.window.takes(segment)) {
                Some(found) => self.window.fill(found.clone()),
                None => self.window.give_up(number),
            }
            self.viewer.look(&self.window);
        }
    }
}

/// Builds the majority's view: an epoch that ends at frame `cut`, then a standby's epoch of 400 + `ahead` frames.
fn takeover(cut: i64, ahead: i64, gops: [i64; 2]) -> (EpochLog, EpochLog, Window) {
    let begun = Numbers::default();
    let first = owned(1, 0, cut, gops[0], (begun, false));
    // Not aligned with the first epoch's frames.
    let from_micros = (cut - 1) * FRAME_MICROS + 207_000;
    let second = owned(2, from_micros, 400 + ahead, gops[1], (first.numbers, true)).dated(-SLEW_MICROS_MAX);
    let mut others = TestNode::new(WindowLimits { listed: 100 }, 1);
    others.take(first.epoch, &first.entries, None);
    others.take(second.epoch, &second.entries, None);
    (first, second, others.window)
}

/// Returns the index of the first keyframe after `micros`, where a stream would resume.
fn after(owned: &EpochLog, micros: i64) -> usize {
    let is_it = |entry: &TestEntry| entry.unit.random_access && entry.dts_micros > micros;
    owned.entries.iter().position(is_it).unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 192, ..ProptestConfig::default() })]

    /// Regardless of what the node listed while isolated or loses afterwards, listed segments never change, nothing
    /// goes backwards, and it ends up with the same playlist as its peers.
    #[test]
    fn isolated_owner_converges_with_peers(
        cut in 40i64..120,
        alone in 0i64..90,
        ahead in 0i64..50,
        gops in (prop::sample::select(vec![25i64, 13, 40]), prop::sample::select(vec![25i64, 17, 40])),
        again in prop::option::of(20i64..60),
        lost in prop::option::of((10usize..120, 1usize..60)),
        patience in 1u32..4,
    ) {
        let gops = [gops.0, gops.1];
        // With long groups, the two reconnected publishers could align and look like one that continues.
        let again = again.filter(|_| gops[1] <= 25);
        let (_, second, others) = takeover(cut, ahead, gops);
        let mut node = TestNode::new(LIMITS, patience);
        let own = owned(1, 0, cut + alone, gops[0], (Numbers::default(), false));
        node.take(own.epoch, &own.entries, None);
        let mut last = (cut + alone - 1) * FRAME_MICROS;
        if let Some(frames) = again {
            // Its encoder reconnected meanwhile: the same discontinuity count as the peers, from a different event.
            let more = owned(1, last + 200_000, frames, gops[0], (own.numbers, true));
            node.take(more.epoch, &more.entries, None);
            last = more.entries.last().unwrap().dts_micros;
        }
        let received = &second.entries[after(&second, last)..];
        let hole = lost.map_or(0..0, |(from, count)| from..from + count);
        node.take(second.epoch, &received[..hole.start], Some(&others));
        if !hole.is_empty() {
            node.miss(second.epoch);
        }
        node.take(second.epoch, &received[hole.end..], Some(&others));
        node.ask(Some(&others));
        let complete: Vec<&Segment> = node.window.listed().filter(|one| one.duration_micros.is_some()).collect();
        for segment in complete.iter().rev().take(3) {
            let there = others.segment(segment.mark.number).unwrap();
            prop_assert_eq!((segment.whole_id(), segment.start_micros), (there.whole_id(), there.start_micros));
            prop_assert!(again.is_some() || segment.place == there.place, "{:?}, there {:?}", segment.place, there.place);
        }
        // The snapshot for a new muxer excludes segments that only this node had.
        let shared = node.window.snapshot().segments;
        let is_lone = |segment: &&Segment| segment.id == 1 && others.segment(segment.mark.number).is_none_or(|one| one.id != 1);
        prop_assert_eq!(shared.iter().find(is_lone), None);
    }
}

#[test]
fn sequence_waits_for_the_owner_to_skip_ahead() {
    let (_, second, _) = takeover(50, 0, [25, 25]);
    let mut node = TestNode::new(LIMITS, 1);
    // Alone, it has made far more segments than the others.
    let own = owned(1, 0, 1_000, 25, (Numbers::default(), false));
    node.take(own.epoch, &own.entries, None);
    node.take(second.epoch, &second.entries[..100], None);
    assert_eq!(node.window.awaited_number(), Some(own.numbers.segment));

    let skipped =
        owned(2, 1_010 * FRAME_MICROS, 100, 25, (Numbers { segment: own.numbers.segment, ..second.numbers }, true));
    node.take(skipped.epoch, &skipped.entries, None);
    assert_eq!((node.window.awaited_number(), node.window.live_edge().segment), (None, own.numbers.segment + 3));
}

/// The standby's owner corrects its clock while the isolated one does not, so their dates drift apart.
#[test]
fn dates_are_continuous_after_partition() {
    let mut gaps = 0;
    for cut in (50..75).step_by(4) {
        let (_, second, others) = takeover(cut, 0, [25, 25]);
        for (alone, late) in (25..125).step_by(7).flat_map(|alone| [(alone, 0), (alone, 25), (alone, 50)]) {
            for peers in [Some(&others), None] {
                let mut node = TestNode::new(LIMITS, 1);
                let own = owned(1, 0, cut + alone, 25, (Numbers::default(), false));
                node.take(own.epoch, &own.entries, None);
                let resumes = after(&second, (cut + alone + late) * FRAME_MICROS);
                node.take(second.epoch, &second.entries[resumes..][..60], peers);
                gaps += node.viewer.known.values().filter(|known| known.4).count();
            }
        }
    }
    assert!(gaps > 100, "only {gaps} gaps were listed");
}

/// The owner's corrections during a relay's outage are spread over the gaps, which keep their dates until they expire.
#[test]
fn dates_are_continuous_across_gaps() {
    let log = owned(1, 0, 800, 25, (Numbers::default(), false)).dated(SLEW_MICROS_MAX);
    for lost in (10..150).step_by(20) {
        let mut node = TestNode::new(LIMITS, 1);
        node.take(log.epoch, &log.entries[..60], None);
        node.miss(log.epoch);
        node.take(log.epoch, &log.entries[60 + lost..], None);
        assert!(node.viewer.known.values().any(|known| known.4), "no gap after losing {lost} frames");
    }
}

/// A publisher's absence during a relay's outage lies at the discontinuity, not after the gaps.
#[test]
fn absence_among_gaps_precedes_discontinuity() {
    let first = owned(1, 0, 100, 25, (Numbers::default(), false));
    let second = owned(1, 20_000_000, 500, 25, (first.numbers, true)).dated(SLEW_MICROS_MAX);
    let mut node = TestNode::new(LIMITS, 1);
    node.take(first.epoch, &first.entries[..60], None);
    node.miss(first.epoch);
    node.take(second.epoch, &second.entries[50..], None);
    assert_eq!(node.viewer.known.values().filter(|known| known.4).count(), 4);
}

/// A segment between the last local one and the resumed stream is fetched from a peer, with its discontinuity.
#[test]
fn skipped_segment_is_fetched_from_peers() {
    let (_, second, others) = takeover(75, 0, [25, 25]);
    let mut node = TestNode::new(LIMITS, 9);
    let own = owned(1, 0, 80, 25, (Numbers::default(), false));
    node.take(own.epoch, &own.entries, None);
    // The peers' first segment and the last local one are both number 3; the stream resumes here at number 5.
    let begins = second
        .entries
        .iter()
        .position(|entry| entry.marks.and_then(|marks| marks.segment).is_some_and(|segment| segment.number == 5));
    node.take(second.epoch, &second.entries[begins.unwrap()..][..30], Some(&others));
    assert_eq!((node.window.held_back(), node.window.hole()), (Some(4), Some(4)));
    assert!(node.window.takes(others.segment(4).unwrap()) && !node.window.refuses(others.segment(4).unwrap()));
    node.ask(Some(&others));
    let places: Vec<(u64, u64, u64)> = (3..6)
        .map(|number| node.window.segment(number))
        .map(|segment| segment.map_or((0, 0, 0), |one| (one.id, one.place.discontinuities, one.place.breaks)))
        .collect();
    assert_eq!(places, [(1, 0, 0), (2, 1, 1), (2, 1, 0)]);
}

/// A peer's segment that overlaps one already listed here does not fit, and is not waited for.
#[test]
fn overlapping_peer_segment_is_refused() {
    let (_, second, others) = takeover(75, 0, [25, 25]);
    let mut node = TestNode::new(LIMITS, 9);
    // While isolated, it started one segment fewer in the same time.
    let own = owned(1, 0, 75 + 35, 40, (Numbers::default(), false));
    node.take(own.epoch, &own.entries, None);
    let last = node.window.live_edge().segment;
    let begins = after(&second, (75 + 34) * FRAME_MICROS);
    node.take(second.epoch, &second.entries[begins..][..30], Some(&others));
    let first = second.entries[begins].marks.and_then(|marks| marks.segment).unwrap().number;
    assert!(first > last + 1, "{first} after {last}");
    assert!(node.window.refuses(others.segment(first - 1).unwrap()));
}

/// A broken segment is not named after its incomplete local content.
#[test]
fn broken_segment_takes_name_from_peers() {
    let (first, second, others) = takeover(75, 0, [25, 25]);
    let mut node = TestNode::new(LIMITS, 9);
    node.take(first.epoch, &first.entries[..60], None);
    node.miss(first.epoch);
    assert_eq!(node.window.held_back(), Some(2), "held back while still in progress");
    node.take(second.epoch, &second.entries[..30], None);
    assert_eq!((node.window.segment(2).unwrap().whole_id(), node.window.hole()), (1, Some(2)));
    node.ask(Some(&others));
    assert_eq!(node.window.segment(2).unwrap().whole_id(), others.segment(2).unwrap().whole_id());
    assert_eq!(node.window.held_back(), None);
}
