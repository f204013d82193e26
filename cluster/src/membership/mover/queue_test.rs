//! Tests the pace and the order of moves.

use super::*;
use crate::fitness::Unfit;

const ONLINE: SourceCondition = SourceCondition::Online;

fn wanted(count: usize, reason: MoveReason, condition: SourceCondition) -> BTreeMap<PathName, WantedMove> {
    let source = LocalSource { condition, is_exclusive: false, is_tied: false, is_on_demand: false };
    let wanted = WantedMove { reason, to: vec![NodeId(1), NodeId(2)], source: Some(source) };
    (0..count).map(|number| (PathName::new(&format!("cam/{number}")).unwrap(), wanted.clone())).collect()
}

/// Returns the second and the node of each attempt within 100 s. Each fails after `fails_after` seconds.
fn attempts(wanted: &BTreeMap<PathName, WantedMove>, fails_after: u64) -> Vec<(u64, u64)> {
    let (mut queue, start) = (MoveQueue::default(), Instant::now());
    let path = wanted.keys().next().unwrap();
    let mut asked = Vec::new();
    for second in 0..100 {
        let now = start + Duration::from_secs(second);
        for (_, node) in asked.iter().filter(|(begun, _)| begun + fails_after == second) {
            queue.finish(path, NodeId(*node), &Err("refused".to_owned()), now);
        }
        for (_, wanted) in queue.next_wave(wanted.clone(), now) {
            queue.begin(path, wanted.to[0], now);
            asked.push((second, wanted.to[0].0));
        }
    }
    asked
}

#[test]
fn nodes_take_turns_and_rounds_slow_down() {
    let unfit = MoveReason::Unfit(Unfit::CannotRecord);
    assert_eq!(attempts(&wanted(1, unfit, ONLINE), 1), [(2, 1), (3, 2), (19, 1), (20, 2), (51, 1), (52, 2)]);
    assert_eq!(attempts(&wanted(1, unfit, SourceCondition::Offline), 1), []);
    assert_eq!(attempts(&wanted(1, MoveReason::Drain, ONLINE), 8)[..4], [(0, 1), (8, 2), (19, 1), (27, 2)]);
}

#[test]
fn unreachable_source_does_not_wait_for_a_silent_node() {
    let unreachable = |has_worked| wanted(1, MoveReason::Unreachable, SourceCondition::Unreachable { has_worked });
    assert_eq!(attempts(&unreachable(false), 8)[..3], [(0, 1), (2, 2), (25, 1)]);
    assert_eq!(attempts(&unreachable(true), 8)[0], (10, 1), "a camera may be restarting");
    let mut exclusive = unreachable(false);
    exclusive.values_mut().flat_map(|wanted| &mut wanted.source).for_each(|source| source.is_exclusive = true);
    assert_eq!(attempts(&exclusive, 8)[..2], [(0, 1), (8, 2)]);
}

#[test]
fn waves_and_open_calls_are_bounded() {
    let (mut queue, start) = (MoveQueue::default(), Instant::now());
    let sizes = [0, 500, 1_000, 2_000, 3_000, 4_000].map(|millis| {
        let now = start + Duration::from_millis(millis);
        let wave = queue.next_wave(wanted(500, MoveReason::Drain, ONLINE), now);
        wave.iter().for_each(|(path, _)| queue.begin(path, NodeId(1), now));
        wave.len()
    });
    assert_eq!(sizes, [WAVE_MAX, 0, WAVE_MAX, WAVE_MAX, WAVE_MAX, 0]);
}

#[test]
fn success_is_not_repeated_while_the_news_travels() {
    let (mut queue, now) = (MoveQueue::default(), Instant::now());
    let wanted = wanted(1, MoveReason::Drain, ONLINE);
    let (path, _) = queue.next_wave(wanted.clone(), now).remove(0);
    queue.begin(&path, NodeId(1), now);
    queue.finish(&path, NodeId(1), &Ok(()), now);
    assert!(queue.next_wave(wanted.clone(), now + WAVE_DURATION).is_empty());
    assert_eq!(queue.next_wave(wanted, now + MOVE_TIMEOUT).len(), 1);
}
