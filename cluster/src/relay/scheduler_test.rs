//! Tests the scheduling order, and simulates ten paths on half the bandwidth that they need.

use std::collections::{BTreeMap, VecDeque};

use super::*;

fn sender(id: u64) -> TrackSenderId {
    (id, TrackId(0))
}

/// Runs `times` turns of `piece` bytes each. Returns the bytes that each sender got.
fn give(scheduler: &mut SendScheduler, piece: u64, times: usize) -> BTreeMap<u64, u64> {
    let mut got = BTreeMap::new();
    for _ in 0..times {
        let Some(slot) = scheduler.next(None) else { break };
        scheduler.wrote(slot, piece);
        scheduler.wait(slot.sender, slot.class);
        *got.entry(slot.sender.0).or_default() += piece;
    }
    got
}

#[test]
fn waiting_senders_get_equal_shares() {
    let mut scheduler = SendScheduler::default();
    (0..10).for_each(|id| scheduler.wait(sender(id), SendPriority::Video));
    let got = give(&mut scheduler, 1_000, 1_000);
    assert!(got.len() == 10 && got.values().all(|bytes| *bytes == 100_000), "{got:?}");
}

#[test]
fn audio_first_and_late_video_last() {
    let mut scheduler = SendScheduler::default();
    scheduler.wait(sender(1), SendPriority::Late);
    scheduler.wait(sender(2), SendPriority::Video);
    scheduler.wait(sender(3), SendPriority::Audio);
    let first = scheduler.next(None).unwrap();
    let second = scheduler.next(Some(first)).unwrap();
    let third = scheduler.next(Some(second)).unwrap();
    assert_eq!([first, second, third].map(|slot| slot.sender.0), [3, 2, 1]);
    assert_eq!(scheduler.next(Some(third)), None);
}

#[test]
fn group_starts_go_first_in_arrival_order() {
    let mut scheduler = SendScheduler::default();
    let at = Now::from_micros;
    (0..5).for_each(|id| scheduler.wait(sender(id), SendPriority::Video));
    give(&mut scheduler, 1_000, 100);
    scheduler.wait(sender(5), SendPriority::Early(at(5)));
    scheduler.wait(sender(6), SendPriority::First(at(30)));
    scheduler.wait(sender(7), SendPriority::First(at(20)));
    let mut order = Vec::new();
    while let Some(slot) = scheduler.next(None).filter(|slot| slot.sender.0 > 4) {
        order.push(slot.sender.0);
        scheduler.wrote(slot, 50_000);
        scheduler.idle(slot.sender);
    }
    assert_eq!(order, [7, 6, 5]);
    // Their bytes count against their fair share.
    (5..8).for_each(|id| scheduler.wait(sender(id), SendPriority::Video));
    let got = give(&mut scheduler, 1_000, 100);
    assert!((0..5).all(|id| got[&id] == 20_000) && got.len() == 5, "{got:?}");
}

#[test]
fn light_sender_is_fully_served() {
    let mut scheduler = SendScheduler::default();
    scheduler.wait(sender(1), SendPriority::Video);
    for _ in 0..100 {
        give(&mut scheduler, 1_000, 5);
        // As soon as the light sender has a unit, it is next.
        scheduler.wait(sender(2), SendPriority::Video);
        let slot = scheduler.next(None).unwrap();
        assert_eq!(slot.sender, sender(2));
        scheduler.wrote(slot, 500);
        scheduler.idle(sender(2));
    }
}

#[test]
fn late_sender_gets_bounded_credit() {
    let mut scheduler = SendScheduler::default();
    scheduler.wait(sender(1), SendPriority::Video);
    scheduler.wait(sender(2), SendPriority::Late);
    give(&mut scheduler, 1_000, 10_000);
    assert_eq!(scheduler.class_of(sender(2)), Some(SendPriority::Late));
    scheduler.wait(sender(2), SendPriority::Video);
    let got = give(&mut scheduler, 1_000, 64);
    assert_eq!(got, BTreeMap::from([(2, 64_000)]));
    let got = give(&mut scheduler, 1_000, 100);
    assert!(got[&1].abs_diff(got[&2]) <= 3_000, "{got:?}");
}

#[test]
fn idle_and_removed_senders_are_skipped() {
    let mut scheduler = SendScheduler::default();
    scheduler.wait(sender(1), SendPriority::Video);
    scheduler.wait(sender(2), SendPriority::Audio);
    scheduler.idle(sender(1));
    scheduler.forget(2);
    assert!(scheduler.is_empty() && scheduler.next(None).is_none());
    assert_eq!(scheduler.class_of(sender(1)), None);
}

/// A frame: arrival time (ms), group, index within the group, and unwritten bytes.
struct Frame(u64, u64, u64, u64);

struct Path {
    phase: u64,
    next: u64,
    waits: VecDeque<Frame>,
    /// The times at which on-time frames finished writing.
    shown: Vec<u64>,
}

const GROUP: u64 = 60;
const WAIT_MAX_MS: u64 = 500;

impl Path {
    /// Generates 2 Mbit/s at 30 fps.
    fn tick(&mut self, now: u64) {
        while self.phase + self.next * 1_000 / 30 <= now {
            let (group, place) = (self.next / GROUP, self.next % GROUP);
            self.waits.push_back(Frame(now, group, place, if place == 0 { 46_300 } else { 7_700 }));
            self.next += 1;
        }
    }

    /// Mimics a track sender, which drops old frames in favor of a newer group.
    fn class(&mut self, now: u64) -> Option<SendPriority> {
        let newest = self.waits.back()?.1;
        if self.waits.front().is_some_and(|frame| now - frame.0 > WAIT_MAX_MS && frame.1 < newest) {
            self.waits.retain(|frame| frame.1 == newest);
        }
        let Frame(at, _, place, _) = *self.waits.front()?;
        let since = Now::from_micros(at * 1_000);
        Some(match place {
            _ if now - at > WAIT_MAX_MS => SendPriority::Late,
            0 => SendPriority::First(since),
            1..3 => SendPriority::Early(since),
            _ => SendPriority::Video,
        })
    }

    fn write(&mut self, bytes: u64, now: u64) {
        let Some(frame) = self.waits.front_mut() else { return };
        frame.3 = frame.3.saturating_sub(bytes);
        if frame.3 == 0 {
            if now - frame.0 <= WAIT_MAX_MS {
                self.shown.push(now);
            }
            self.waits.pop_front();
        }
    }
}

/// Simulates ten paths whose groups start within `within` ms of each other. Returns the longest stall (ms), and the
/// fewest and the most frames shown by any path.
fn halved(within: u64) -> (u64, usize, usize) {
    const PIECE: u64 = 1_200;
    let path = |n| Path { phase: n * within / 10, next: 0, waits: VecDeque::new(), shown: Vec::new() };
    let mut paths: Vec<Path> = (0..10).map(path).collect();
    let mut scheduler = SendScheduler::default();
    let mut room = 0;
    for now in 0..40_000 {
        room += 10_000_000 / 8 / 1_000;
        for (id, path) in paths.iter_mut().enumerate() {
            path.tick(now);
            if let Some(class) = path.class(now) {
                scheduler.wait(sender(id as u64), class);
            }
        }
        while room >= PIECE
            && let Some(slot) = scheduler.next(None)
        {
            room -= PIECE;
            let path = &mut paths[slot.sender.0 as usize];
            path.write(PIECE, now);
            scheduler.wrote(slot, PIECE);
            match path.class(now) {
                Some(class) => scheduler.wait(slot.sender, class),
                None => scheduler.idle(slot.sender),
            }
        }
        room = room.min(PIECE);
    }
    // Skip the first groups, which started before the link was congested.
    let stall = |path: &Path| path.shown.windows(2).filter(|two| two[0] > 4_000).map(|two| two[1] - two[0]).max();
    let shown = paths.iter().map(|path| path.shown.len());
    (paths.iter().filter_map(stall).max().unwrap(), shown.clone().min().unwrap(), shown.max().unwrap())
}

#[test]
fn stalls_are_bounded_at_half_bandwidth() {
    for within in [2_000, 1_000, 600, 300, 50] {
        let (stall, fewest, most) = halved(within);
        assert!(stall <= 2_000, "groups that begin within {within} ms: {stall} ms without a frame");
        assert!(fewest * 4 >= most, "groups that begin within {within} ms: {fewest} to {most} frames");
    }
}
