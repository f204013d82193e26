//! Golden tests for the messages and entries of protocol level 6.

use super::control::ControlRequest;
use super::entry::{Entry, MemberInfo, NodeId, PoolChange, TokenHash};
use super::fleet_test::assert_released;
use super::join::{JoinMessage, JoinRefusal, JoinRequest, JoinResponse};
use super::tests::{assert_golden, frame};

#[test]
fn messages_match_golden_bytes() {
    let node = NodeId::in_pool(9);
    let hash = TokenHash([6; 32]);
    let facts = MemberInfo { name: "pool-1".into(), level: 6, ..MemberInfo::default() };
    let changes = [
        PoolChange::AddToken { hash, expires_micros: 1_700_000_000_000_000 },
        PoolChange::RevokeToken(hash),
        PoolChange::Join { node, facts: facts.clone(), token: Some(hash), request: [7; 32], now_micros: 5 },
    ];
    let proposals = changes.map(|change| ControlRequest::Propose(Entry::Pool(change.into())));
    assert_released!("pool-requests.bin", ControlRequest, proposals.into_iter().chain([ControlRequest::IsInPool(())]));

    let request = JoinRequest { secret: [8; 32], node, csr: vec![1, 2], facts };
    assert_released!("pool-join.bin", JoinMessage, [JoinMessage::JoinPool(request)]);
    let refusals = [JoinRefusal::PoolLevel, JoinRefusal::PoolFull];
    assert_released!("pool-refusals.bin", JoinResponse, refusals.map(JoinResponse::Refused));
}
