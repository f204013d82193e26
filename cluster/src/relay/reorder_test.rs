use weft_proto::media::Payload;

use super::*;
use crate::stream::testing::{tracks, unit};

const WAIT_MAX: Duration = Duration::from_millis(500);

const NOTHING: [u64; 0] = [];

fn ms(millis: u64) -> Now {
    Now::from_micros(millis * 1000)
}

fn head(epoch: u64, group: u64, track: u8) -> GroupHead {
    GroupHead { subscription: 0, epoch: Epoch(epoch), publication: 1, group, track }
}

fn relayed(track: u8, seq: u64, after: &[(u8, u64)]) -> ReceivedUnit {
    let mut unit = unit(track, seq as i64, false, 0);
    unit.payload = Payload::default();
    let after = after.iter().map(|(track, seq)| (TrackId(*track), *seq)).collect();
    ReceivedUnit {
        seq,
        unit,
        marks: None,
        date: None,
        group_start: false,
        missed: false,
        omitted_bytes: 0,
        tracks: tracks(),
        after,
    }
}

fn taken(reorder: &mut ReorderBuffer, now: u64) -> Vec<u64> {
    let mut out = Vec::new();
    reorder.take(ms(now), || false, &mut out);
    out.into_iter().map(|merged| merged.position.seq).collect()
}

fn reorder() -> ReorderBuffer {
    let mut reorder = ReorderBuffer::new(None, WAIT_MAX);
    assert!(reorder.begin(&head(1, 0, 0)));
    assert!(reorder.begin(&head(1, 0, 1)));
    reorder
}

fn queue(group: u64, track: u8) -> GroupStreamKey {
    GroupStreamKey::from(&head(1, group, track))
}

#[test]
fn unit_waits_for_other_track() {
    let mut reorder = reorder();
    reorder.arrived(queue(0, 1), relayed(1, 1, &[(0, 0)]), ms(0));
    reorder.arrived(queue(0, 1), relayed(1, 3, &[(0, 2)]), ms(1));
    assert_eq!(taken(&mut reorder, 1), NOTHING);
    reorder.arrived(queue(0, 0), relayed(0, 0, &[]), ms(2));
    assert_eq!(taken(&mut reorder, 2), [0, 1]);
    reorder.arrived(queue(0, 0), relayed(0, 2, &[(1, 1)]), ms(3));
    assert_eq!(taken(&mut reorder, 3), [2, 3]);
    assert_eq!(reorder.wake_at(), None);
}

#[test]
fn nothing_is_skipped_while_the_parent_is_failing() {
    let mut reorder = reorder();
    reorder.arrived(queue(0, 0), relayed(0, 0, &[]), ms(0));
    reorder.arrived(queue(0, 1), relayed(1, 2, &[(0, 1)]), ms(1));
    reorder.dropped(queue(0, 0));
    let mut out = Vec::new();
    reorder.take(ms(5_000), || true, &mut out);
    assert_eq!(Vec::from_iter(out.iter().map(|unit| unit.position.seq)), [0]);
    assert_eq!(taken(&mut reorder, 5_000), [2], "the parent has recovered");
}

#[test]
fn dropped_stream_is_not_awaited() {
    let mut reorder = reorder();
    reorder.arrived(queue(0, 0), relayed(0, 0, &[]), ms(0));
    reorder.arrived(queue(0, 1), relayed(1, 5, &[(0, 4)]), ms(1));
    assert_eq!(taken(&mut reorder, 1), [0]);
    reorder.dropped(queue(0, 0));
    assert_eq!(taken(&mut reorder, 1), [5]);
    reorder.arrived(queue(0, 0), relayed(0, 2, &[]), ms(2));
    assert_eq!(taken(&mut reorder, 2), NOTHING);
}

#[test]
fn units_before_drop_are_released() {
    let mut reorder = reorder();
    reorder.arrived(queue(0, 0), relayed(0, 0, &[]), ms(0));
    reorder.arrived(queue(0, 1), relayed(1, 5, &[(0, 4)]), ms(1));
    reorder.arrived(queue(0, 0), relayed(0, 2, &[]), ms(2));
    reorder.dropped(queue(0, 0));
    assert_eq!(taken(&mut reorder, 2), [0, 2, 5]);
}

#[test]
fn unopened_group_can_be_dropped() {
    let mut reorder = reorder();
    reorder.arrived(queue(0, 0), relayed(0, 0, &[]), ms(0));
    assert_eq!(taken(&mut reorder, 0), [0]);
    reorder.arrived(queue(0, 1), relayed(1, 11, &[(0, 10)]), ms(1));
    assert_eq!(taken(&mut reorder, 1), NOTHING, "the open stream of group 0 may still deliver it");
    reorder.finished(queue(0, 0));
    assert_eq!(taken(&mut reorder, 1), NOTHING, "group 0 is complete, so it must be in a later group");
    reorder.dropped(queue(10, 0));
    assert_eq!(taken(&mut reorder, 1), [11]);
}

#[test]
fn wait_is_bounded() {
    let mut reorder = reorder();
    reorder.arrived(queue(0, 1), relayed(1, 1, &[(0, 0)]), ms(100));
    reorder.arrived(queue(0, 1), relayed(1, 3, &[(0, 2)]), ms(120));
    assert_eq!(reorder.wake_at(), Some(ms(600)));
    assert_eq!(taken(&mut reorder, 599), NOTHING);
    assert_eq!(taken(&mut reorder, 600), [1]);
    assert_eq!(taken(&mut reorder, 620), [3]);
}

#[test]
fn older_epoch_never_follows_newer() {
    let mut reorder = reorder();
    reorder.arrived(queue(0, 0), relayed(0, 7, &[]), ms(0));
    assert_eq!(taken(&mut reorder, 0), [7]);
    assert!(reorder.begin(&head(2, 0, 0)));
    let newer = GroupStreamKey::from(&head(2, 0, 0));
    reorder.arrived(newer, relayed(0, 0, &[]), ms(10));
    assert_eq!(taken(&mut reorder, 10), NOTHING, "units of the old epoch may still be in flight");
    reorder.arrived(queue(0, 0), relayed(0, 8, &[]), ms(20));
    assert_eq!(taken(&mut reorder, 20), [8]);
    assert_eq!(taken(&mut reorder, 110), [0]);
    reorder.arrived(queue(0, 0), relayed(0, 9, &[]), ms(120));
    assert_eq!(taken(&mut reorder, 120), NOTHING);
    assert_eq!(reorder.last.map(|last| last.epoch), Some(Epoch(2)));
}

#[test]
fn streams_are_pruned_and_bounded() {
    let mut reorder = ReorderBuffer::new(None, WAIT_MAX);
    for group in 0..1000 {
        assert!(reorder.begin(&head(1, group, 0)), "group {group}");
        reorder.arrived(queue(group, 0), relayed(0, group, &[]), ms(group));
        reorder.finished(queue(group, 0));
        assert_eq!(taken(&mut reorder, group), [group]);
    }
    assert!(reorder.queues.len() <= 3, "{}", reorder.queues.len());
    let opened = (2000..3000).filter(|group| reorder.begin(&head(1, *group, 0))).count();
    assert!(opened <= QUEUES_MAX);
}

/// Takes the released units, each with its `missed` flag.
fn missed(reorder: &mut ReorderBuffer, now: u64) -> Vec<(u64, bool)> {
    let mut out = Vec::new();
    reorder.take(ms(now), || false, &mut out);
    out.into_iter().map(|merged| (merged.position.seq, merged.missed)).collect()
}

#[test]
fn unit_after_gap_is_flagged() {
    let mut reorder = reorder();
    reorder.arrived(queue(0, 0), relayed(0, 0, &[]), ms(0));
    reorder.arrived(queue(0, 1), relayed(1, 1, &[(0, 0)]), ms(0));
    // Unit 2 was lost before it reached the owner, so the relay has not missed it.
    reorder.arrived(queue(0, 0), relayed(0, 3, &[(1, 1)]), ms(0));
    assert_eq!(missed(&mut reorder, 0), [(0, false), (1, false), (3, false)]);
    reorder.arrived(queue(0, 1), relayed(1, 6, &[(0, 5)]), ms(1));
    reorder.dropped(queue(0, 0));
    assert_eq!(missed(&mut reorder, 1), [(6, true)]);
    let told = ReceivedUnit { missed: true, ..relayed(1, 7, &[]) };
    reorder.arrived(queue(0, 1), told, ms(2));
    reorder.arrived(queue(0, 1), relayed(1, 8, &[]), ms(2));
    assert_eq!(missed(&mut reorder, 2), [(7, true), (8, false)], "the parent's own flag is preserved");
}

#[test]
fn resuming_flags_only_new_gaps() {
    let begun = Some(Position { epoch: Epoch(1), seq: 10 });
    let resumed = |seq, after: &[(u8, u64)]| {
        let mut reorder = ReorderBuffer::new(begun, WAIT_MAX);
        assert!(reorder.begin(&head(1, 0, 0)));
        reorder.arrived(queue(0, 0), relayed(0, seq, after), ms(0));
        missed(&mut reorder, 0)
    };
    assert_eq!(resumed(11, &[(1, 9)]), [(11, false)]);
    assert_eq!(resumed(20, &[]), [(20, true)], "the parent no longer had the older units");
}
