//! Tests target selection and the reporting of missing nodes.

use std::collections::BTreeMap;

use super::*;
use crate::mesh::{CallError, PeerAddress};
use crate::ownership::{Entry, MemberInfo};
use weft_proto::wire::control::Signal;

fn cluster(nodes: &[(u64, &str)]) -> State {
    let mut state = State::default();
    let mut index = 0;
    let mut apply = |entry| {
        index += 1;
        state.apply(index, &entry);
    };
    for (node, name) in nodes {
        let (node, facts) = (NodeId(*node), MemberInfo { name: (*name).into(), level: 1, ..MemberInfo::default() });
        apply(Entry::Join { node, facts: facts.clone(), token: None });
        apply(Entry::NodeUp { node, incarnation: 1, facts });
    }
    state
}

fn down(state: &mut State, node: u64) {
    let down = Entry::NodeDown { node: NodeId(node), incarnation: 1, plan: vec![] };
    state.apply(100 + node, &down);
}

#[test]
fn down_members_are_missing_immediately() {
    let mut state = cluster(&[(1, "a"), (2, "b"), (3, "c")]);
    let ask = |nodes: &[(u64, &str)]| nodes.iter().map(|(node, name)| (NodeId(*node), (*name).into())).collect();
    assert_eq!(round(NodeId(1), &state), QueryTargets { ask: ask(&[(2, "b"), (3, "c")]), missing: vec![] });
    down(&mut state, 3);
    assert_eq!(round(NodeId(1), &state), QueryTargets { ask: ask(&[(2, "b")]), missing: vec!["c".into()] });
    assert_eq!(round(NodeId(1), &State::default()), QueryTargets::default(), "a standalone node has no targets");
}

#[test]
fn reinstalled_machine_is_not_missing() {
    let mut state = cluster(&[(1, "a"), (2, "b"), (3, "b")]);
    down(&mut state, 2);
    assert_eq!(round(NodeId(1), &state), QueryTargets { ask: vec![(NodeId(3), "b".into())], missing: vec![] });
}

/// Node 2 responds, 3 times out, 4 is unreachable, 5 does not support the query, and 6 exceeds the size limit.
#[derive(Clone)]
struct MockTransport;

impl Transport for MockTransport {
    async fn call(&self, to: NodeId, request: ControlRequest, within: Duration) -> Result<ControlResponse, CallError> {
        let ControlRequest::Query(question) = request else { panic!("{request:?}") };
        match to.0 {
            2 => Ok(ControlResponse::QueryResult([b"re: ", &question[..]].concat())),
            3 => {
                tokio::time::sleep(within).await;
                Err(CallError::TimedOut)
            }
            4 => Err(CallError::Unreachable),
            5 => Ok(ControlResponse::Unsupported(())),
            _ => Ok(ControlResponse::QueryResult(vec![0; QUERY_BYTES_MAX])),
        }
    }

    fn signal(&self, _: NodeId, _: Signal) {}

    fn set_peers(&self, _: BTreeMap<NodeId, PeerAddress>) {}
}

#[tokio::test(start_paused = true)]
async fn failed_and_oversized_responses_are_missing() {
    let asked = |nodes: &[u64]| nodes.iter().map(|node| (NodeId(*node), node.to_string(), b"who?".to_vec())).collect();
    let begun = Instant::now();
    let within = Duration::from_millis(200);
    let answers = gather(&MockTransport, asked(&[4, 3, 2, 5, 6]), vec!["1".into()], begun + within, pending()).await;
    assert_eq!(begun.elapsed().as_millis(), 200);
    let part = NodeResponse { node: NodeId(2), name: "2".into(), answer: Bytes::from_static(b"re: who?") };
    let missing = ["1", "3", "4", "5", "6"].map(str::to_owned).to_vec();
    assert_eq!(answers, QueryResponses { parts: vec![part], missing, refused: vec![NodeId(5)] });
    let quick = gather(&MockTransport, asked(&[4, 2]), vec![], Instant::now() + within, pending()).await;
    assert_eq!((quick.parts.len(), quick.missing), (1, vec!["4".to_owned()]));
    assert_eq!(begun.elapsed().as_millis(), 200, "an unreachable node must not cause a wait");
}
