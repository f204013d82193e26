//! Tests how a node answers the APIs of its peers, and which of them it answers.

use std::sync::Arc;

use serde_json::{Value, json};
use uuid::Uuid;
use weft_base::query::{QueryRefusal, QueryRouter};
use weft_cluster::ownership::{Entry, MemberInfo, NodeId, State};
use weft_proto::wire::OLDEST_LEVEL;
use weft_proto::wire::entry::PoolChange;

use super::ApiSource;
use super::tests::FAKE;

const CORE: NodeId = NodeId(1);
const POOL: NodeId = NodeId(0xf000_0001_0000_0001);

/// It is not in the log, and is treated as an edge without paths.
const STRANGER: NodeId = NodeId(2);

fn cluster() -> State {
    let facts = |name: &str| MemberInfo { name: name.into(), level: OLDEST_LEVEL, ..MemberInfo::default() };
    let pool_join = PoolChange::Join { node: POOL, facts: facts("p"), token: None, request: [0; 32], now_micros: 0 };
    let mut state = State::default();
    state.apply(1, &Entry::Join { node: CORE, facts: facts("b"), token: None });
    state.apply(2, &Entry::RaiseLevel { level: OLDEST_LEVEL });
    state.apply(3, &Entry::Pool(Arc::new(pool_join)));
    assert!(state.is_core(CORE) && state.is_in_pool(POOL));
    state
}

async fn ask_as(from: NodeId, query: &Value) -> Result<Value, QueryRefusal> {
    let source: Arc<dyn ApiSource> = Arc::new(FAKE);
    let mut router = QueryRouter::default();
    super::rows::add_queries(&source, &mut router);
    super::drain::add_queries(&source, &mut router);
    super::move_path::add_queries(&source, &mut router);
    let pending = router.route(&cluster(), from, query.to_string().as_bytes())?;
    Ok(serde_json::from_slice(&pending.response.await.unwrap()).unwrap())
}

#[tokio::test]
async fn only_core_nodes_change_a_peer() {
    let changes = [
        json!({"drain": {"begin": {"deadlineSeconds": 0.0}}}),
        json!({"drain": "end"}),
        json!({"kick": {"kind": "rtmpconns", "name": Uuid::from_u128(3)}}),
        json!({"take": {"path": "p0", "pinned": false}}),
    ];
    for query in &changes {
        assert!(ask_as(CORE, query).await.is_ok(), "{query}");
        for other in [POOL, STRANGER] {
            assert_eq!(ask_as(other, query).await, Err(QueryRefusal::Forbidden), "{query}");
        }
    }
}

#[tokio::test]
async fn pool_node_lists_everything() {
    let list = json!({"list": {"kind": "paths", "after": null, "whole": 0}});
    assert_eq!(ask_as(POOL, &list).await.unwrap()["rows"], json!([[[0, "p0"], null], [[0, "p1"], null]]));
    assert_eq!(ask_as(STRANGER, &list).await.unwrap()["rows"], json!([]));
}

#[tokio::test]
async fn peer_requests_are_answered() {
    let answer = async |query: Value| ask_as(CORE, &query).await.ok();
    let list = answer(json!({"list": {"kind": "paths", "after": null, "whole": 1}})).await.unwrap();
    assert_eq!((&list["rows"][0][1]["name"], &list["rows"][1]), (&json!("p0"), &json!([[0, "p1"], null])));
    let rest = answer(json!({"list": {"kind": "paths", "after": [0, "p0"], "whole": 0}})).await.unwrap();
    assert_eq!(rest, json!({"rows": [[[0, "p1"], null]], "more": false}));
    let id = Uuid::from_u128(3);
    let got = answer(json!({"get": {"kind": "rtmpconns", "names": [id, Uuid::from_u128(4)]}})).await.unwrap();
    assert_eq!((got["rows"].as_array().unwrap().len(), &got["rows"][0][1]["node"]), (1, &json!("a")));
    assert_eq!(answer(json!({"kick": {"kind": "rtmpconns", "name": id}})).await, Some(json!(true)));
    assert_eq!(answer(json!({"kick": {"kind": "paths", "name": "p0"}})).await, Some(json!(false)));
    assert_eq!(answer(json!({"list": {"kind": "moqsessions"}})).await, None, "a request from a newer node");
    let unknown = answer(json!({"list": {"kind": "moqsessions", "after": null, "whole": 1}})).await;
    assert_eq!(unknown, Some(json!({"rows": [], "more": false})), "a newer node's list is empty here");
    assert_eq!(answer(json!("?")).await, None);
}
