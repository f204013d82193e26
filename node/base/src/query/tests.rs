//! Tests the encoding and the router. The rules of real queries are tested in the crates that own them.

use futures_util::FutureExt as _;
use serde::Deserialize;
use weft_cluster::ownership::NodeId;
use weft_cluster::query::{NodeResponse, QueryResponses};

use super::*;

#[derive(Serialize, Deserialize)]
struct Ping;

#[derive(Serialize, Deserialize)]
struct Double(u32);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Sum {
    sum_of: u32,
    and: u32,
}

impl PeerQuery for Ping {
    const NAME: &str = "ping";
    const CALLERS: Callers = Callers::Any;
    type Response = bool;
}

impl PeerQuery for Double {
    const NAME: &str = "double";
    const CALLERS: Callers = Callers::Any;
    type Response = u32;

    fn permits(&self, _: &Caller, _: &State) -> bool {
        self.0 < 100
    }
}

impl PeerQuery for Sum {
    const NAME: &str = "sumOf";
    const CALLERS: Callers = Callers::Any;
    const IS_FLAT: bool = true;
    type Response = u32;
}

fn answer(query: &str) -> Result<String, QueryRefusal> {
    let mut router = QueryRouter::default();
    router.add(&(), async |(), _, Ping| Some(true));
    router.add(&2, async |factor, _, Double(number)| Some(number * factor));
    router.add(&(), async |(), _, Sum { sum_of, and }| Some(sum_of + and));
    let pending = router.route(&State::default(), NodeId(1), query.as_bytes())?;
    Ok(String::from_utf8(pending.response.now_or_never().unwrap().unwrap()).unwrap())
}

#[test]
fn all_released_forms_are_sent_and_routed() {
    let forms = [
        (encode(&Ping), r#""ping""#, "true"),
        (encode(&Double(4)), r#"{"double":4}"#, "8"),
        (encode(&Sum { sum_of: 1, and: 2 }), r#"{"sumOf":1,"and":2}"#, "3"),
    ];
    for (encoded, query, response) in forms {
        assert_eq!(encoded, query.as_bytes());
        assert_eq!(answer(query).as_deref(), Ok(response));
    }
}

#[test]
fn unknown_and_malformed_queries_are_refused() {
    for query in ["", "7", "{}", r#""pong""#, r#"{"triple":4}"#, r#""double""#, r#"{"double":"x"}"#, r#"{"sumOf":1}"#] {
        assert_eq!(answer(query), Err(QueryRefusal::Unknown), "{query}");
    }
    assert_eq!(answer(r#"{"double":100}"#), Err(QueryRefusal::Forbidden));
}

#[test]
fn malformed_response_counts_as_missing() {
    let part =
        |name: &str, answer: &'static str| NodeResponse { node: NodeId(1), name: name.into(), answer: answer.into() };
    let parts = vec![part("a", "null"), part("b", "8")];
    let decoded = decode_responses::<Double>(QueryResponses { parts, missing: vec!["c".into()], refused: Vec::new() });
    assert_eq!(decoded.parts.iter().map(|part| part.answer).collect::<Vec<_>>(), [8]);
    assert_eq!(decoded.missing, ["a", "c"]);
}

#[test]
#[should_panic(expected = "two queries are called ping")]
fn names_are_unique() {
    let mut router = QueryRouter::default();
    router.add(&(), async |(), _, Ping| Some(true));
    router.add(&(), async |(), _, Ping| Some(false));
}
