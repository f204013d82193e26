use weft_proto::id::PathName;
use weft_proto::wire::links::{LinkReport, ReportedLink};
use weft_proto::wire::load::RecordKey;

use super::*;
use crate::ownership::{Entry, MemberInfo};

const A: NodeId = NodeId(1);
const B: NodeId = NodeId(2);
const C: NodeId = NodeId(3);
const POOL: NodeId = NodeId::in_pool(1);

/// Running nodes that all hear each other. Media does not pass between the `blocked` pairs.
fn cluster(nodes: &[NodeId], blocked: &[(NodeId, NodeId)]) -> (State, Fitness) {
    let mut state = State::default();
    let topology = Topology::default();
    for (index, &node) in (1..).step_by(2).zip(nodes) {
        state.apply(index, &Entry::Join { node, facts: MemberInfo::default(), token: None });
        state.apply(index + 1, &Entry::NodeUp { node, incarnation: 1, facts: MemberInfo::default() });
        let link = |&other: &NodeId| ReportedLink {
            node: other,
            address: None,
            round_trip_millis: 1,
            is_dialable: None,
            carries_media: !blocked.contains(&(node, other)),
        };
        let links = nodes.iter().filter(|other| **other != node).map(link).collect();
        topology.write().insert(LinkReport { node, version: (1, 1), links, is_lagging: false });
    }
    (state, Fitness::new(topology))
}

fn cut_off(nodes: &[NodeId], blocked: &[(NodeId, NodeId)]) -> Vec<NodeId> {
    let (state, fitness) = cluster(nodes, blocked);
    nodes.iter().copied().filter(|node| fitness.check(&state, *node, Task::Relay) == Err(Unfit::CannotRelay)).collect()
}

#[test]
fn only_the_node_at_fault_cannot_relay() {
    assert_eq!(cut_off(&[A, B, C], &[(A, C), (C, B)]), [C]);
    assert_eq!(cut_off(&[A, B, C], &[(A, C)]), [], "there is a detour");
    assert_eq!(cut_off(&[A, B, C], &[(A, B), (A, C), (B, C)]), [], "all share the fault");
    assert_eq!(cut_off(&[A, B], &[(A, B)]), []);
    assert_eq!(cut_off(&[A, B, POOL], &[(A, B), (A, POOL)]), [A]);
    assert_eq!(cut_off(&[A, POOL], &[(A, POOL)]), [POOL]);
}

#[test]
fn role_and_state_limit_the_tasks() {
    let (mut state, fitness) = cluster(&[A, B, C, POOL], &[]);
    state.apply(20, &Entry::Drain { node: A, incarnation: 1, drained: true });
    state.apply(
        21,
        &Entry::NodeUp { node: B, incarnation: 2, facts: MemberInfo { witness: true, ..MemberInfo::default() } },
    );
    state.apply(22, &Entry::NodeDown { node: C, incarnation: 1, plan: Vec::new() });
    let verdicts = |task| [A, B, C, POOL].map(|node| fitness.check(&state, node, task).err());
    let (draining, witness, down) = (Some(Unfit::Draining), Some(Unfit::Witness), Some(Unfit::NotUp));
    assert_eq!(verdicts(Task::Vote), [None, None, down, Some(Unfit::PoolNode)]);
    assert_eq!(verdicts(Task::Ingest), [draining, witness, down, Some(Unfit::PoolNode)]);
    assert_eq!(verdicts(Task::ManageFootage), [None, None, down, Some(Unfit::PoolNode)]);
    assert_eq!(verdicts(Task::ServeAnySite), [draining, witness, down, None]);
    assert_eq!(verdicts(Task::Relay), [None, witness, down, None]);
    assert_eq!(verdicts(Task::TakeViewers), [draining, witness, down, None]);
}

#[tokio::test(start_paused = true)]
async fn reports_hold_until_they_expire() {
    let (state, fitness) = cluster(&[A, B], &[]);
    let [door, yard] = ["door", "yard"].map(|name| PathName::new(name).unwrap());
    let folder = RecordKey::of_folder(&["recordings"]);
    let records = |node, path| fitness.is_fit(&state, node, Task::Record(folder.target(path)));
    fitness.note_recordings(A, RecordReport::of([folder]), STALL_VALID);
    fitness.note_recordings(B, RecordReport::of([folder.target(&door).path]), STALL_VALID);
    fitness.note_stalled_log(A);
    assert_eq!(
        [records(A, &door), records(A, &yard), records(B, &door), records(B, &yard)],
        [false, false, false, true]
    );
    assert_eq!(fitness.check(&state, A, Task::Own), Err(Unfit::LogStalled));

    tokio::time::advance(STALL_VALID).await;
    assert!(records(A, &door) && fitness.is_fit(&state, A, Task::Own));
}

#[tokio::test(start_paused = true)]
async fn footage_outranks_relays() {
    let (state, fitness) = cluster(&[A, B, C], &[(A, C), (B, C)]);
    let folder = RecordKey::of_folder(&["recordings"]);
    fitness.note_recordings(B, RecordReport::of([folder]), STALL_VALID);
    let recorded =
        SourceRule { recording: Some(folder.target(&PathName::new("door").unwrap())), ..SourceRule::default() };
    let [a, b, c] = [A, B, C].map(|node| fitness.for_source(&state, node, &recorded));
    assert_eq!(
        [b.shortfall(c), c.shortfall(a), c.shortfall(b)],
        [Some(Unfit::CannotRecord), Some(Unfit::CannotRelay), None]
    );
    assert!(fitness.for_source(&state, B, &SourceRule::default()).is_full());
}
