//! Pool nodes and their tokens.

use weft_proto::wire::{state_from_bytes, to_bytes};

use super::sites::{CORE, claim};
use crate::ownership::EntryRefusal::{BadToken, IdUsed, NameUsed, NotFromPool, TooMany};
use crate::ownership::EntryResponse::{Done, Refused};
use crate::ownership::levels::POOL_LEVEL;
use crate::ownership::{
    Entry, EntryResponse, FleetChange, MemberInfo, NodeId, PoolChange, PresentedToken, SourceRule, State, TokenHash,
    TokenSigningKey,
};

pub(crate) const FIRST: NodeId = NodeId::in_pool(1);
const SECOND: NodeId = NodeId::in_pool(2);
const TOKEN: TokenHash = TokenHash([1; 32]);
const OTHER_TOKEN: TokenHash = TokenHash([2; 32]);

fn facts(name: &str) -> MemberInfo {
    MemberInfo { name: name.into(), level: POOL_LEVEL, ..MemberInfo::default() }
}

fn change(state: &mut State, change: PoolChange) -> EntryResponse {
    state.apply(10, &Entry::Pool(change.into()))
}

fn join(state: &mut State, node: NodeId, token: Option<TokenHash>) -> EntryResponse {
    change(state, PoolChange::Join { node, facts: facts("pool"), token, request: [0; 32], now_micros: 5 })
}

/// A core node, and a running pool node that has joined with a token.
pub(crate) fn pool() -> State {
    let mut state = State::default();
    state.apply(1, &Entry::Join { node: CORE, facts: facts("hub"), token: None });
    state.apply(2, &Entry::RaiseLevel { level: POOL_LEVEL });
    change(&mut state, PoolChange::AddToken { hash: TOKEN, expires_micros: 10 });
    assert_eq!(join(&mut state, FIRST, Some(TOKEN)), Done);
    state.apply(11, &Entry::NodeUp { node: FIRST, incarnation: 1, facts: facts("pool") });
    state
}

#[test]
fn tokens_admit_only_their_own_role() {
    let mut state = pool();
    state.apply(12, &Entry::AddEdgeToken { hash: OTHER_TOKEN, expires_micros: 10 });
    assert_eq!(join(&mut state, SECOND, Some(OTHER_TOKEN)), Refused(BadToken));
    assert_eq!(join(&mut state, NodeId(7), Some(TOKEN)), Refused(BadToken));
    for (node, hash) in [(NodeId(7), TOKEN), (CORE, TOKEN), (SECOND, OTHER_TOKEN), (FIRST, OTHER_TOKEN)] {
        let token = Some(PresentedToken { hash, request: [0; 32], now_micros: 5 });
        assert_eq!(state.apply(13, &Entry::Join { node, facts: facts("new"), token }), Refused(BadToken));
    }
}

#[test]
fn join_checks_key_name_and_date() {
    let mut state = pool();
    let mut join = |node, name, key, now_micros| {
        let request = [key; 32];
        change(&mut state, PoolChange::Join { node, facts: facts(name), token: Some(TOKEN), request, now_micros })
    };
    assert_eq!(join(FIRST, "pool", 0, 5), Done, "a retry");
    assert_eq!(join(FIRST, "pool", 1, 5), Refused(IdUsed));
    assert_eq!(join(SECOND, "hub", 0, 5), Refused(NameUsed));
    assert_eq!(join(SECOND, "pool", 0, 10), Refused(BadToken));
    assert_eq!(state, pool());
}

#[test]
fn pool_node_keeps_its_role() {
    let mut state = pool();
    state.apply(12, &Entry::NodeUp { node: FIRST, incarnation: 2, facts: facts("hub") });
    assert_eq!(state.members().get(FIRST).unwrap().facts.name, "pool");
    assert!(!state.is_core(FIRST) && state.first_serving_core().is_none());
    assert!(!SourceRule { nodes: vec!["pool".into()], ..SourceRule::default() }.permits(&state, FIRST));
    assert_eq!(pool().apply(12, &claim(FIRST, "cam")), Refused(NotFromPool));
}

#[test]
fn departed_node_leaves_nothing_behind() {
    let mut state = pool();
    assert_eq!(join(&mut state, SECOND, None), Done);
    assert_eq!(state.apply(12, &Entry::Remove { node: SECOND }), Done);
    assert_eq!(to_bytes(&state), to_bytes(&pool()));
    assert!(!state.is_trusted(SECOND) && state.scope(SECOND).is_empty());
}

#[test]
fn revocation_removes_the_tokens_nodes() {
    let mut state = pool();
    join(&mut state, SECOND, None);
    state.apply(12, &Entry::Seal { key: TokenSigningKey([3; 32]) });
    change(&mut state, PoolChange::RevokeToken(TOKEN));
    assert!(!state.is_in_pool(FIRST) && state.is_in_pool(SECOND));
    assert_eq!(state.signing_key(), None);
    assert_eq!(join(&mut state, FIRST, Some(TOKEN)), Refused(BadToken));
}

#[test]
fn key_rotation_ends_tokens_but_keeps_nodes() {
    let mut state = pool();
    state.apply(12, &Entry::Fleet(FleetChange::RevokeTokens(None).into()));
    assert!(state.is_in_pool(FIRST) && state.pool_tokens().is_empty());
}

#[test]
fn full_pool_leaves_places_for_core_nodes() {
    let mut state = pool();
    assert!((2..60).all(|number| join(&mut state, NodeId::in_pool(number), None) == Done));
    assert_eq!(join(&mut state, NodeId::in_pool(60), None), Refused(TooMany));
    assert_eq!(state.apply(12, &Entry::Join { node: NodeId(7), facts: facts("new"), token: None }), Done);
}

#[test]
fn pool_is_in_snapshots_but_not_restored() {
    let read: State = state_from_bytes(&to_bytes(&pool())).unwrap();
    assert!(read.is_in_pool(FIRST));
    assert_eq!(read.pool, pool().pool);
    let restored = read.without_secrets().alone(NodeId(7), &facts("new"), 1);
    assert_eq!(restored.members().iter().len(), 1);
    assert!(restored.pool_tokens().is_empty() && !restored.members().was_removed(FIRST));
}
