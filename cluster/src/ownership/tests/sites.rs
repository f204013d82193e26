//! Edges, source rules and the encoding of their state.

use weft_proto::id::PathName;
use weft_proto::wire::{from_bytes, to_bytes};

use crate::limits::{CORE_NODES_MAX, EDGE_CLAIMS_REMEMBERED, LOG_FOLLOWERS_MAX};
use crate::ownership::levels::{SCALE_LEVEL, SITES_LEVEL};
use crate::ownership::{
    ClaimId, Entry, EntryRefusal, EntryResponse, MemberInfo, NodeId, PresentedToken, PublisherKind, SourceRule, State,
    TokenHash, TokenSigningKey,
};

pub(crate) const CORE: NodeId = NodeId(1);
pub(crate) const EDGE: NodeId = NodeId(2);

pub(crate) fn path(name: &str) -> PathName {
    PathName::new(name).unwrap()
}

pub(crate) fn claim(node: NodeId, name: &str) -> Entry {
    let id = ClaimId { node, incarnation: 1, number: name.len() as u64 };
    Entry::Claim { id, path: path(name), kind: PublisherKind::Pulled, now_micros: 0, take_over: false }
}

fn facts(name: &str, zone: &str) -> MemberInfo {
    MemberInfo { name: name.into(), zone: zone.into(), level: SCALE_LEVEL, ..MemberInfo::default() }
}

fn join_as_edge(state: &mut State, index: u64, node: NodeId, name: &str) -> EntryResponse {
    let hash = TokenHash([index as u8; 32]);
    state.apply(index, &Entry::AddEdgeToken { hash, expires_micros: 10 });
    let token = Some(PresentedToken { hash, request: [0; 32], now_micros: 0 });
    state.apply(index + 1, &Entry::Join { node, facts: facts(name, "shop"), token })
}

/// A core node `hub` in zone `centre` and an edge `box` in zone `shop`, both up.
pub(crate) fn site() -> State {
    let mut state = State::default();
    state.apply(1, &Entry::Join { node: CORE, facts: facts("hub", "centre"), token: None });
    state.apply(2, &Entry::NodeUp { node: CORE, incarnation: 1, facts: facts("hub", "centre") });
    assert_eq!(join_as_edge(&mut state, 3, EDGE, "box"), EntryResponse::Done);
    state.apply(5, &Entry::NodeUp { node: EDGE, incarnation: 1, facts: facts("box", "shop") });
    state
}

/// Joins edges or core nodes until one is refused, and returns the number of members.
fn fill(state: &mut State, are_edges: bool) -> usize {
    loop {
        let members = state.members().iter().len();
        let (node, name, index) = (NodeId(u64::MAX - members as u64), format!("n{members}"), 10 + members as u64);
        let answer = match are_edges {
            true => join_as_edge(state, index, node, &name),
            false => state.apply(index, &Entry::Join { node, facts: facts(&name, ""), token: None }),
        };
        if answer != EntryResponse::Done {
            assert_eq!(answer, EntryResponse::Refused(EntryRefusal::TooMany));
            return members;
        }
    }
}

/// The largest cluster of level 4, with all members up. The edges have lower ids than most core nodes.
pub(crate) fn crowded_site() -> State {
    let mut state = site();
    state.apply(6, &Entry::RaiseLevel { level: SCALE_LEVEL });
    fill(&mut state, false);
    fill(&mut state, true);
    for (node, member) in state.members().clone().iter() {
        state.apply(1000, &Entry::NodeUp { node, incarnation: 2, facts: member.facts.clone() });
    }
    state
}

#[test]
fn member_limit_follows_level() {
    let mut state = site();
    state.apply(6, &Entry::RaiseLevel { level: SITES_LEVEL });
    assert_eq!([fill(&mut state.clone(), true), fill(&mut state, false)], [CORE_NODES_MAX; 2]);
    state.apply(7, &Entry::RaiseLevel { level: SCALE_LEVEL });
    let mut edges_first = state.clone();
    assert_eq!([fill(&mut edges_first, true), fill(&mut edges_first, false)], [LOG_FOLLOWERS_MAX; 2]);
    assert_eq!([fill(&mut state, false), fill(&mut state, true)], [CORE_NODES_MAX + 1, LOG_FOLLOWERS_MAX]);
}

#[test]
fn edge_claims_expire_sooner_from_level_4() {
    for (level, node, expires) in [(SITES_LEVEL, EDGE, false), (SCALE_LEVEL, EDGE, true), (SCALE_LEVEL, CORE, false)] {
        let mut state = site();
        state.apply(6, &Entry::RaiseLevel { level });
        let numbered = |number| {
            let id = ClaimId { node, incarnation: 1, number };
            Entry::Claim { id, path: path("cam"), kind: PublisherKind::Pushed, now_micros: 0, take_over: false }
        };
        for number in 0..=EDGE_CLAIMS_REMEMBERED as u64 {
            state.apply(10 + number, &numbered(number));
        }
        let again = state.apply(100_000, &numbered(0));
        assert_eq!(again == EntryResponse::Refused(EntryRefusal::Expired), expires, "{node} at level {level}");
    }
}

#[test]
fn edge_keeps_its_role_name_and_zone() {
    let mut state = site();
    state.apply(10, &Entry::NodeUp { node: EDGE, incarnation: 2, facts: facts("hub", "centre") });
    let member = state.members().get(EDGE).unwrap();
    assert_eq!((member.incarnation, &member.facts), (2, &facts("box", "shop")));
    assert!(state.is_edge(EDGE) && state.is_core(CORE));
}

#[test]
fn edge_token_cannot_take_another_identity() {
    let mut state = site();
    assert_eq!(join_as_edge(&mut state, 10, CORE, "other"), EntryResponse::Refused(EntryRefusal::BadToken));
    assert_eq!(join_as_edge(&mut state, 12, NodeId(3), "box"), EntryResponse::Refused(EntryRefusal::NameUsed));
    assert_eq!(join_as_edge(&mut state, 14, EDGE, "box"), EntryResponse::Refused(EntryRefusal::IdUsed));
}

#[test]
fn removing_edge_discards_signing_key() {
    let mut state = site();
    state.apply(10, &Entry::Seal { key: TokenSigningKey([1; 32]) });
    state.apply(11, &Entry::SourceFound { path: path("cam"), node: EDGE, failures: Vec::new() });
    state.apply(12, &Entry::Remove { node: EDGE });
    assert_eq!((state.signing_key(), state.source_find(&path("cam"))), (None, None));
}

#[test]
fn rules_choose_nodes() {
    let state = site();
    let rule = |zone: &str, nodes: &[&str]| SourceRule {
        zone: zone.into(),
        nodes: nodes.iter().map(|&name| name.into()).collect(),
        ..SourceRule::default()
    };
    let nodes = |rule: SourceRule| rule.candidates(&state).collect::<Vec<_>>();
    assert_eq!(nodes(rule("", &[])), [CORE]);
    assert_eq!(nodes(rule("shop", &[])), [EDGE]);
    assert_eq!(nodes(rule("", &["box", "hub"])), [CORE, EDGE]);
    assert_eq!(nodes(rule("centre", &["box"])), []);
    assert!(rule("", &["box"]).permits_offline(&state, EDGE));
    let shared =
        [rule("shop", &[]), rule("", &["box", "hub"]), SourceRule { is_exclusive: true, ..rule("", &["box"]) }];
    assert!(!shared.iter().any(|rule| rule.permits_offline(&state, EDGE)));
    assert!(!rule("", &["hub"]).permits_offline(&state, CORE));
}

#[test]
fn sites_survive_a_snapshot() {
    let mut state = site();
    let failures = vec![(CORE, "é".repeat(500)); 9];
    state.apply(10, &Entry::SourceFound { path: path("cam"), node: EDGE, failures });
    let find = state.source_find(&path("cam")).unwrap();
    assert_eq!((find.failures.len(), find.failures[0].1.len()), (4, 160));
    let bytes = to_bytes(&state);
    assert_eq!(from_bytes(&bytes), Some(state));
    assert_eq!(
        from_bytes::<State>(&bytes[..bytes.len() - 1]),
        None,
        "a truncated state must not turn edges into core nodes"
    );
}

#[test]
fn recovered_edge_is_a_core_node() {
    assert!(site().alone(EDGE, &MemberInfo::default(), 100).is_core(EDGE));
}
