//! Scopes, tokens for many boxes, approval after a restore, and views.

use weft_proto::wire::{state_from_bytes, to_bytes};

use super::sites::{CORE, claim, path};
use crate::limits::MEMBERS_MAX;
use crate::ownership::EntryResponse::{Done, Refused};
use crate::ownership::levels::FLEET_LEVEL;
use crate::ownership::{
    Entry, EntryRefusal, EntryResponse, FleetChange, MemberInfo, NodeId, PresentedToken, State, TokenHash,
    TokenSigningKey,
};

const SHOP: NodeId = NodeId(2);
const BANK: NodeId = NodeId(3);

fn facts(name: &str) -> MemberInfo {
    MemberInfo { name: name.into(), level: FLEET_LEVEL, ..MemberInfo::default() }
}

fn change(state: &mut State, change: FleetChange) -> EntryResponse {
    state.apply(10, &Entry::Fleet(change.into()))
}

fn join(state: &mut State, token: u8, node: NodeId, name: &str) -> EntryResponse {
    let token = PresentedToken { hash: TokenHash([token; 32]), request: [node.0 as u8; 32], now_micros: 5 };
    state.apply(11, &Entry::Join { node, facts: facts(name), token: Some(token) })
}

fn add_shared(state: &mut State, token: u8, uses: u32, expires_micros: i64) {
    change(state, FleetChange::AddSharedToken { hash: TokenHash([token; 32]), expires_micros, uses });
}

/// A core node and the edges `shop` and `bank`, each with the paths under its name, and all up.
fn fleet() -> State {
    let mut state = State::default();
    state.apply(1, &Entry::Join { node: CORE, facts: facts("hub"), token: None });
    state.apply(2, &Entry::NodeUp { node: CORE, incarnation: 1, facts: facts("hub") });
    state.apply(3, &Entry::RaiseLevel { level: FLEET_LEVEL });
    for (token, node, name) in [(1, SHOP, "shop"), (2, BANK, "bank")] {
        let (hash, scope) = (TokenHash([token; 32]), vec![format!("{name}/*")]);
        change(&mut state, FleetChange::AddScopedToken { hash, expires_micros: 10, scope });
        assert_eq!(join(&mut state, token, node, name), Done);
        state.apply(12, &Entry::NodeUp { node, incarnation: 1, facts: facts(name) });
    }
    state
}

#[test]
fn shared_token_makes_only_new_edges_without_paths() {
    let mut state = fleet();
    add_shared(&mut state, 7, 2, 10);
    assert_eq!(join(&mut state, 7, NodeId(4), "shop"), Refused(EntryRefusal::NameUsed));
    assert_eq!(join(&mut state, 7, NodeId(4), "hub"), Refused(EntryRefusal::NameUsed));
    assert_eq!(join(&mut state, 7, SHOP, "other"), Refused(EntryRefusal::IdUsed));
    assert_eq!([4, 4, 5].map(|id| join(&mut state, 7, NodeId(id), &format!("n{id}"))), [Done; 3], "a retry is no use");
    assert!(state.is_edge(NodeId(4)) && state.scope(NodeId(4)).is_empty());
    assert_eq!(join(&mut state, 7, NodeId(6), "n6"), Refused(EntryRefusal::BadToken));

    add_shared(&mut state, 8, 2, 5);
    add_shared(&mut state, 9, 2, 10);
    change(&mut state, FleetChange::RevokeTokens(Some(TokenHash([9; 32]))));
    assert_eq!([8, 9].map(|token| join(&mut state, token, NodeId(6), "n6")), [Refused(EntryRefusal::BadToken); 2]);
    assert_eq!(state_from_bytes::<State>(&to_bytes(&state)), Some(state));
}

#[test]
fn cluster_takes_a_thousand_edges() {
    let mut state = fleet();
    add_shared(&mut state, 7, 10_000, 10);
    let joined = (10..).take_while(|id| join(&mut state, 7, NodeId(*id), &format!("n{id}")) == Done).count();
    assert!(joined >= 1000 && joined + 3 == MEMBERS_MAX, "{joined}");
}

#[test]
fn fresh_token_replaces_only_an_absent_edge_and_keeps_its_scope() {
    let mut state = fleet();
    state.apply(20, &Entry::AddEdgeToken { hash: TokenHash([7; 32]), expires_micros: 10 });
    assert_eq!(join(&mut state, 7, NodeId(4), "shop"), Refused(EntryRefusal::NameUsed));
    state.apply(21, &Entry::NodeDown { node: SHOP, incarnation: 1, plan: Vec::new() });
    assert_eq!(join(&mut state, 7, NodeId(4), "shop"), Done);
    assert_eq!(state.scope(NodeId(4)).patterns(), ["shop/*"]);
    assert!(state.members().was_removed(SHOP) && state.scope(SHOP).is_empty());
}

#[test]
fn edges_survive_a_recovery_and_await_approval_after_a_restore() {
    let state = fleet();
    assert!(state.alone(CORE, &facts("hub"), 100).may_use(SHOP, &path("shop/door")));

    let mut restored = state.alone(NodeId(9), &facts("new"), 100);
    assert!(!restored.is_edge(SHOP) && restored.scope(SHOP).is_empty());
    let scope = restored.returning_edges()[&SHOP].scope.patterns();
    assert_eq!(change(&mut restored, FleetChange::Approve { node: SHOP, facts: facts("shop"), scope }), Done);
    assert!(restored.may_use(SHOP, &path("shop/door")));
    assert_eq!(restored.returning_edges().keys().collect::<Vec<_>>(), [&BANK]);
}

#[test]
fn view_has_nothing_of_other_sites_and_a_key_of_its_own() {
    let (mut state, key) = (fleet(), TokenSigningKey([9; 32]));
    state.apply(20, &Entry::Seal { key });
    state.apply(21, &claim(SHOP, "shop/door"));
    state.apply(22, &claim(BANK, "bank/door"));
    let [shop, bank] = [SHOP, BANK].map(|edge| {
        let mut view = State::default();
        view.apply_view(state.view_update(edge, None));
        view
    });
    assert_eq!(shop.members().iter().map(|(node, _)| node).collect::<Vec<_>>(), [CORE, SHOP]);
    assert_eq!(shop.paths().iter().map(|(path, _)| path.as_str()).collect::<Vec<_>>(), ["shop/door"]);
    assert!(![None, Some(key), bank.signing_key()].contains(&shop.signing_key()));
}
