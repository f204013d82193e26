use weft_proto::media::Payload;

use super::*;
use crate::stream::testing::{tracks, unit};

const PATIENCE: Duration = Duration::from_millis(500);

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
    ReceivedUnit { seq, unit, marks: None, group_start: false, missed: false, tracks: tracks(), after }
}

fn taken(reorder: &mut ReorderBuffer, now: u64) -> Vec<u64> {
    let mut out = Vec::new();
    reorder.take(ms(now), &mut out);
    out.into_iter().map(|merged| merged.position.seq).collect()
}

fn reorder() -> ReorderBuffer {
    let mut reorder = ReorderBuffer::new(None, PATIENCE);
    assert!(reorder.begin(&head(1, 0, 0)));
    assert!(reorder.begin(&head(1, 0, 1)));
    reorder
}

fn queue(group: u64, track: u8) -> GroupStreamKey {
    GroupStreamKey::from(&head(1, group, track))
}

#[test]
fn a_unit_waits_for_what_comes_before_it_on_another_track() {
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
fn what_was_given_up_is_not_waited_for() {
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
fn what_came_before_a_stream_was_given_up_is_passed_on() {
    let mut reorder = reorder();
    reorder.arrived(queue(0, 0), relayed(0, 0, &[]), ms(0));
    reorder.arrived(queue(0, 1), relayed(1, 5, &[(0, 4)]), ms(1));
    reorder.arrived(queue(0, 0), relayed(0, 2, &[]), ms(2));
    reorder.dropped(queue(0, 0));
    assert_eq!(taken(&mut reorder, 2), [0, 2, 5]);
}

#[test]
fn a_group_of_which_nothing_came_can_be_given_up_too() {
    let mut reorder = reorder();
    reorder.arrived(queue(0, 0), relayed(0, 0, &[]), ms(0));
    assert_eq!(taken(&mut reorder, 0), [0]);
    reorder.arrived(queue(0, 1), relayed(1, 11, &[(0, 10)]), ms(1));
    assert_eq!(taken(&mut reorder, 1), NOTHING, "the stream of group 0 is open, and may bring it");
    reorder.finished(queue(0, 0));
    assert_eq!(taken(&mut reorder, 1), NOTHING, "it is whole, so there is another group");
    reorder.dropped(queue(10, 0));
    assert_eq!(taken(&mut reorder, 1), [11]);
}

#[test]
fn nothing_waits_for_ever() {
    let mut reorder = reorder();
    reorder.arrived(queue(0, 1), relayed(1, 1, &[(0, 0)]), ms(100));
    reorder.arrived(queue(0, 1), relayed(1, 3, &[(0, 2)]), ms(120));
    assert_eq!(reorder.wake_at(), Some(ms(600)));
    assert_eq!(taken(&mut reorder, 599), NOTHING);
    assert_eq!(taken(&mut reorder, 600), [1]);
    assert_eq!(taken(&mut reorder, 620), [3]);
}

#[test]
fn an_older_epoch_never_follows_a_newer_one() {
    let mut reorder = reorder();
    reorder.arrived(queue(0, 0), relayed(0, 7, &[]), ms(0));
    assert_eq!(taken(&mut reorder, 0), [7]);
    assert!(reorder.begin(&head(2, 0, 0)));
    let newer = GroupStreamKey::from(&head(2, 0, 0));
    reorder.arrived(newer, relayed(0, 0, &[]), ms(10));
    assert_eq!(taken(&mut reorder, 10), NOTHING, "what is left of the older one may be on its way");
    reorder.arrived(queue(0, 0), relayed(0, 8, &[]), ms(20));
    assert_eq!(taken(&mut reorder, 20), [8]);
    assert_eq!(taken(&mut reorder, 110), [0]);
    reorder.arrived(queue(0, 0), relayed(0, 9, &[]), ms(120));
    assert_eq!(taken(&mut reorder, 120), NOTHING);
    assert_eq!(reorder.last.map(|last| last.epoch), Some(Epoch(2)));
}

#[test]
fn streams_are_forgotten_once_they_are_passed_and_too_many_are_refused() {
    let mut reorder = ReorderBuffer::new(None, PATIENCE);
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

/// What was taken, with whether something before it was missed.
fn missed(reorder: &mut ReorderBuffer, now: u64) -> Vec<(u64, bool)> {
    let mut out = Vec::new();
    reorder.take(ms(now), &mut out);
    out.into_iter().map(|merged| (merged.position.seq, merged.missed)).collect()
}

#[test]
fn what_follows_something_missing_says_so() {
    let mut reorder = reorder();
    reorder.arrived(queue(0, 0), relayed(0, 0, &[]), ms(0));
    reorder.arrived(queue(0, 1), relayed(1, 1, &[(0, 0)]), ms(0));
    // The owner has lost number 2 itself: nobody has it.
    reorder.arrived(queue(0, 0), relayed(0, 3, &[(1, 1)]), ms(0));
    assert_eq!(missed(&mut reorder, 0), [(0, false), (1, false), (3, false)]);
    reorder.arrived(queue(0, 1), relayed(1, 6, &[(0, 5)]), ms(1));
    reorder.dropped(queue(0, 0));
    assert_eq!(missed(&mut reorder, 1), [(6, true)]);
    let told = ReceivedUnit { missed: true, ..relayed(1, 7, &[]) };
    reorder.arrived(queue(0, 1), told, ms(2));
    reorder.arrived(queue(0, 1), relayed(1, 8, &[]), ms(2));
    assert_eq!(missed(&mut reorder, 2), [(7, true), (8, false)], "the parent has missed something itself");
}

#[test]
fn after_another_parent_was_asked_only_what_is_new_can_be_missed() {
    let begun = Some(Position { epoch: Epoch(1), seq: 10 });
    let resumed = |seq, after: &[(u8, u64)]| {
        let mut reorder = ReorderBuffer::new(begun, PATIENCE);
        assert!(reorder.begin(&head(1, 0, 0)));
        reorder.arrived(queue(0, 0), relayed(0, seq, after), ms(0));
        missed(&mut reorder, 0)
    };
    assert_eq!(resumed(11, &[(1, 9)]), [(11, false)]);
    assert_eq!(resumed(20, &[]), [(20, true)], "the parent had nothing that old any more");
}
