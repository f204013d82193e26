//! "One date" over generated publishers, in virtual time.

use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use weft_proto::id::Epoch;
use weft_proto::media::ClockRepair;
use weft_proto::media::marks::Cadence;

use super::*;
use crate::stream::testing::{tracks, unit};
use crate::stream::{DateQueue, TimeOrigin, Writer};

const SECOND: i64 = 1_000_000;
const FRAME: i64 = 40_000;
const WALL: i64 = 1_800_000_000 * SECOND;

/// The owner of a path, and a node that relays it.
struct Nodes {
    owner: Writer,
    relay: Writer,
    entries: Vec<Arc<Entry>>,
}

fn writer() -> Writer {
    Writer::new(Epoch(1), TimeOrigin::new(Now::default(), WallClock::from_unix_micros(WALL)), Cadence::default())
}

impl Nodes {
    fn new() -> Self {
        let mut owner = writer();
        owner.begin(tracks());
        Self { owner, relay: writer(), entries: Vec::new() }
    }

    /// Publishes frame `number`, with a keyframe every two seconds, and returns its date.
    fn publish(&mut self, number: i64, arrival: i64) -> i64 {
        let frame = unit(0, number * 3600, number % 50 == 0, 10);
        let entry = self.owner.admit(frame, Now::from_micros(arrival as u64)).unwrap();
        let mut relayed = Entry { arrived: Now::from_micros(arrival as u64 + 70_000), ..entry.clone() };
        self.relay.dating.follow(&mut relayed, Some(entry.date));
        self.relay.follow(&relayed);
        assert_eq!(relayed.date, entry.date);
        self.entries.push(Arc::new(entry));
        relayed.date.zero.unix_micros() + relayed.dts_micros
    }

    /// The zero with which a recorder stores each frame.
    fn stored(&self) -> Vec<i64> {
        let (mut queue, mut zeros) = (DateQueue::default(), Vec::new());
        for (count, entry) in (1..).zip(&self.entries) {
            queue.push(entry.clone(), entry.date.state != DateState::Firm);
            if count == self.entries.len() {
                queue.release();
            }
            if let Some((entries, zero)) = queue.take() {
                zeros.extend(entries.iter().map(|_| zero.unix_micros()));
            }
        }
        zeros
    }
}

fn check_one_date(seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut nodes = Nodes::new();
    let (drift_ppm, jitter) = (rng.random_range(-200..200), rng.random_range(1..150_000));
    let (mut start, mut wall, mut arrival) = (100 * SECOND, WALL, 100 * SECOND);
    for _ in 0..3 {
        // Each publisher begins with buffered video, which its link sends at a multiple of real time.
        let (buffered, frame_time) = (rng.random_range(0..5 * SECOND), FRAME / rng.random_range(3..100));
        let (mut blocked_until, mut unchecked_until) = (start, start + 2 * SECOND);
        for number in 0..20_000 {
            let due = start - buffered + number * FRAME + number * FRAME * drift_ppm / SECOND;
            if number > 500 && rng.random_ratio(1, 3_000) {
                blocked_until = due + rng.random_range(0..8 * SECOND);
            }
            if rng.random_ratio(1, 10_000) {
                wall += rng.random_range(1..100_000) * SECOND * if rng.random() { 1 } else { -1 };
                (nodes.owner.dating.skew_micros, nodes.relay.dating.skew_micros) = (wall, wall);
            }
            let delay = if number % 3 == 0 { 0 } else { rng.random_range(0..jitter) };
            arrival = (due + delay).max(blocked_until).max(arrival + frame_time);
            let date = nodes.publish(number, arrival);
            if number * FRAME <= buffered * 3 / 2 {
                unchecked_until = arrival + 2 * SECOND;
            }
            if arrival > unchecked_until && arrival == due {
                let error = date - (wall + arrival);
                assert!(error.abs() <= 100_000, "seed {seed}: frame {number} is dated {error} µs after its arrival");
            }
        }
        // The relay takes over, with a publisher of its own.
        std::mem::swap(&mut nodes.owner, &mut nodes.relay);
        nodes.owner.begin(tracks());
        nodes.relay.begin_relay();
        start = arrival + rng.random_range(0..40 * SECOND);
    }
    for (entry, stored) in nodes.entries.iter().zip(nodes.stored()) {
        let is_same = entry.date.state != DateState::Firm || stored == entry.date.zero.unix_micros();
        assert!(is_same, "seed {seed}: {entry:?} is stored with {stored}");
    }
}

#[test]
fn every_frame_has_one_true_date() {
    (0..std::env::var("WEFT_MODEL_SEEDS").map_or(40, |seeds| seeds.parse().unwrap())).for_each(check_one_date);
}

/// Publishes for this long, where `arrival` maps a timestamp to its arrival time.
fn published(seconds: i64, arrival: impl Fn(i64) -> i64) -> Nodes {
    let mut nodes = Nodes::new();
    for number in 0..seconds * 25 {
        nodes.publish(number, arrival(number * FRAME));
    }
    nodes
}

/// Checks the stored date of each frame against the `expected` one for its timestamp.
fn assert_stored(nodes: &Nodes, tolerance: i64, expected: impl Fn(i64) -> i64) {
    for ((dts, entry), zero) in (0..).step_by(FRAME as usize).zip(&nodes.entries).zip(nodes.stored()) {
        let error = zero + entry.dts_micros - WALL - expected(dts);
        assert!(error.abs() <= tolerance, "off by {error} at {dts}");
    }
}

/// The zero of each HLS segment whose date is final.
fn stamps(nodes: &Nodes) -> Vec<i64> {
    let final_ones = nodes.entries.iter().filter(|entry| entry.date.state != DateState::FirstBurst);
    final_ones.filter_map(|entry| Some(entry.marks?.segment?.zero.wall()?.unix_micros())).collect()
}

#[test]
fn paused_clock_redates_every_later_frame() {
    let arrival = |dts: i64| dts + dts / (10 * SECOND) * 7 * SECOND;
    assert_stored(&published(30, arrival), 0, arrival);
}

#[test]
fn track_that_is_ahead_does_not_date_the_video() {
    let mut nodes = Nodes::new();
    nodes.owner.admit(unit(1, 48_000, true, 10), Now::default());
    for number in 0..100 {
        assert_eq!(nodes.publish(number, number * FRAME), WALL + number * FRAME);
    }
}

#[test]
fn first_burst_is_dated_back() {
    let nodes = published(20, |dts| dts.max(5 * SECOND + dts / 100));
    assert_stored(&nodes, 0, |dts| dts);
    assert!(stamps(&nodes).iter().all(|zero| *zero == nodes.stored()[0]));
}

#[test]
fn later_burst_is_dated_back_within_two_seconds() {
    for leap in [200_000, SECOND, 5 * SECOND] {
        let arrival = |dts: i64| dts.min(10 * SECOND).max(dts - leap);
        for entry in published(30, arrival).entries.iter().filter(|entry| signed(entry.arrived) > 12 * SECOND) {
            assert_eq!(entry.date.zero.unix_micros() + entry.dts_micros, WALL + signed(entry.arrived));
        }
    }
}

#[test]
fn stalled_link_keeps_its_dates() {
    for percent in [1, 50, 90] {
        let backlog = |dts: i64| 17 * SECOND + (dts - 10 * SECOND) * percent / 100;
        let nodes = published(100, |dts| if dts < 10 * SECOND { dts } else { dts.max(backlog(dts)) });
        assert_stored(&nodes, 0, |dts| dts);
    }
}

#[test]
fn chunked_delivery_keeps_its_dates() {
    assert_stored(&published(120, |dts| (dts / (6 * SECOND) + 1) * 6 * SECOND), 50_000, |dts| dts);
}

#[test]
fn wrong_clock_rate_is_followed_a_minute_later() {
    for percent in [-20, -1, 1, 20] {
        let arrival = |dts: i64| dts + dts * percent / 100;
        assert_stored(&published(600, arrival), 14 * SECOND, arrival);
    }
}

/// A step of two seconds would split the footage into two spans.
#[test]
fn repair_of_a_clock_needs_no_large_step() {
    for percent in [83, 90, 95, 105, 120] {
        let (mut nodes, mut repair) = (Nodes::new(), ClockRepair::new(&tracks(), false));
        for number in 0..90_000 {
            let now = Now::from_micros((number * FRAME) as u64);
            let mut frame = unit(0, number * 36 * percent, number % 50 == 0, 10);
            repair.apply(&mut frame, now);
            if repair.holds_video_back() {
                nodes.owner.dating.follow_delay();
            }
            nodes.entries.extend(nodes.owner.admit(frame, now).map(Arc::new));
        }
        let stored = nodes.stored();
        let largest_step = stored.windows(50).map(|group| group[49].abs_diff(group[0])).max().unwrap();
        assert!(largest_step < 1_000_000, "{percent} %: {largest_step}");
        let error = stored[89_999] + nodes.entries[89_999].dts_micros - WALL - 89_999 * FRAME;
        assert!(error.abs() < 100_000, "{percent} %: {error}");
    }
}

#[test]
fn file_upload_keeps_one_zero() {
    assert_stored(&published(600, |dts| dts / 30), 0, |dts| dts);
}

#[test]
fn hls_dates_follow_a_drift_slowly() {
    let nodes = published(7_200, |dts| dts + dts / 20_000 + dts / FRAME % 3 * 30_000);
    let stamps = stamps(&nodes);
    assert!(stamps.windows(2).all(|pair| (pair[1] - pair[0]).abs() < 1_000));
    assert!((stamps[stamps.len() - 1] - stamps[0] - 360_000).abs() < 100_000);
}

#[test]
fn relay_keeps_to_its_own_clock_if_the_owners_is_wrong() {
    let (mut owner, mut relay) = (writer(), writer());
    owner.begin(tracks());
    owner.dating.skew_micros = 0;
    let mut entry = owner.admit(unit(0, 0, true, 10), Now::default()).unwrap();
    let owners = entry.date;
    relay.dating.follow(&mut entry, Some(owners));
    assert_eq!([owners, entry.date].map(|date| date.zero.unix_micros()), [0, WALL]);
}
