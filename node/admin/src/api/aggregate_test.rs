//! Tests of responses merged from several nodes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use uuid::Uuid;
use weft_cluster::ownership::NodeId;
use weft_cluster::query::{NodeResponse, QueryResponses};

use super::tests::{FAKE, TestResponse, ask, error};
use super::{PeerNodes, RouterOptions};

/// Fake peers that record requests and respond through a function.
#[derive(Default)]
struct FakePeers {
    nodes: BTreeMap<u64, (&'static str, FakeResponder)>,
    missing: Vec<&'static str>,
    reply: Mutex<Vec<String>>,
}

type FakeResponder = Box<dyn Fn(&Value) -> Value + Send + Sync>;

impl FakePeers {
    fn with(mut self, name: &'static str, answer: impl Fn(&Value) -> Value + Send + Sync + 'static) -> Self {
        self.nodes.insert(self.nodes.len() as u64, (name, Box::new(answer)));
        self
    }

    fn missing(mut self, name: &'static str) -> Self {
        self.missing.push(name);
        self
    }

    fn respond(&self, id: u64, question: &[u8]) -> NodeResponse {
        let question: Value = serde_json::from_slice(question).unwrap();
        let (name, answer) = &self.nodes[&id];
        self.reply.lock().unwrap().push(format!("{name}: {question}"));
        NodeResponse { node: NodeId(id), name: (*name).into(), answer: answer(&question).to_string().into() }
    }
}

impl PeerNodes for FakePeers {
    fn query_all(&self, question: Vec<u8>, _: Duration) -> BoxFuture<'_, QueryResponses> {
        let parts = self.nodes.keys().map(|id| self.respond(*id, &question)).collect();
        let missing = self.missing.iter().map(|&name| name.into()).collect();
        Box::pin(std::future::ready(QueryResponses { parts, missing, refused: Vec::new() }))
    }

    fn query_each(&self, questions: Vec<(NodeId, Vec<u8>)>, _: Duration) -> BoxFuture<'_, QueryResponses> {
        let parts = questions.iter().map(|(id, question)| self.respond(id.0, question)).collect();
        Box::pin(std::future::ready(QueryResponses { parts, ..QueryResponses::default() }))
    }

    fn owner(&self, path: &str) -> Option<String> {
        (path == "lost").then(|| "c".into())
    }
}

async fn request(rest: FakePeers, method: &str, uri: &str) -> (TestResponse, Vec<String>) {
    let rest = Arc::new(rest);
    let access = RouterOptions { others: Some(rest.clone()), ..RouterOptions::default() };
    let reply = ask(FAKE, access, "127.0.0.1:1", method, uri, &[]).await;
    let questions = rest.reply.lock().unwrap().clone();
    (reply, questions)
}

fn body(reply: &TestResponse) -> Value {
    serde_json::from_str(&reply.body).unwrap()
}

fn names(list: &Value) -> Vec<&str> {
    list["items"].as_array().unwrap().iter().map(|item| item["name"].as_str().unwrap()).collect()
}

fn part_of_path(node: &str, owner: &str) -> Value {
    let readers = [json!({"type": "rtmpConn", "id": format!("of {node}"), "node": node})];
    json!({"name": "cam/front", "inboundBytes": 5, "outboundBytes": 100, "bytesSent": 100, "readers": readers, "node": owner})
}

#[tokio::test]
async fn merged_lists_are_sorted_and_paged() {
    let list = |rows: Value| move |_: &Value| json!({"rows": rows, "more": false});
    let b = json!([[[0, "p00"], {"name": "p00", "node": "b"}], [[0, "p2"], {"name": "p2", "node": "b"}]]);
    let c = json!([[[0, "p2"], {"name": "p2", "node": "b", "readers": [{"id": "x"}], "outboundBytes": 3}]]);
    let rest = || FakePeers::default().with("b", list(b.clone())).with("c", list(c.clone()));
    let (reply, questions) = request(rest(), "GET", "/v3/paths/list").await;
    let whole = body(&reply);
    assert_eq!((names(&whole), &whole["itemCount"]), (vec!["p0", "p00", "p1", "p2"], &json!(4)));
    assert_eq!(
        (&whole["items"][3]["readers"], &whole["items"][3]["outboundBytes"]),
        (&json!([{"id": "x"}]), &json!(3))
    );
    assert_eq!((reply.header("weft-missing-nodes"), whole.get("missingNodes")), (None, None));
    assert_eq!(questions[0], r#"b: {"list":{"kind":"paths","after":null,"whole":100}}"#);
    let (second, _) = request(rest(), "GET", "/v3/paths/list?page=1&itemsPerPage=3").await;
    assert_eq!((names(&body(&second)), &body(&second)["pageCount"]), (vec!["p2"], &json!(2)));
    let (local, questions) = request(rest(), "GET", "/v3/paths/list?local=1").await;
    assert_eq!((names(&body(&local)), questions.len()), (vec!["p0", "p1"], 0));
}

#[tokio::test]
async fn truncated_responses_are_continued() {
    let answer = |question: &Value| match (&question["list"], &question["get"]["names"]) {
        (Value::Object(list), _) if list["after"].is_null() => json!({"rows": [[[0, "x1"], null]], "more": true}),
        (Value::Object(list), _) => {
            assert_eq!(list["after"], json!([0, "x1"]));
            json!({"rows": [[[0, "x2"], {"name": "x2"}], [[0, "x3"], null], [[0, "x4"], null]], "more": false})
        }
        // Only one row fits per response, and the last row has disappeared in the meantime.
        (_, names) if names == &json!(["x1", "x3", "x4"]) => {
            json!({"rows": [[[0, "x1"], {"name": "x1"}]], "more": true})
        }
        _ => json!({"rows": [[[0, "x3"], {"name": "x3"}]], "more": false}),
    };
    let (reply, questions) = request(FakePeers::default().with("b", answer), "GET", "/v3/paths/list").await;
    assert_eq!(names(&body(&reply)), ["p0", "p1", "x1", "x2", "x3"]);
    assert_eq!(questions.len(), 4, "{questions:?}");
    let endless = |question: &Value| match &question["list"] {
        Value::Null => json!({"rows": [], "more": true}),
        _ => json!({"rows": [], "more": true}),
    };
    let (reply, _) = request(FakePeers::default().with("b", endless), "GET", "/v3/paths/list").await;
    assert_eq!(body(&reply)["missingNodes"], json!(["b"]), "a node that makes no progress counts as missing");
}

#[tokio::test]
async fn unresponsive_nodes_are_reported() {
    let rest = FakePeers::default().missing("c").with("b", |_| json!("nonsense"));
    let (reply, _) = request(rest, "GET", "/v3/rtspsessions/list").await;
    assert_eq!((reply.status, reply.header("weft-missing-nodes")), (200, Some("b,c")));
    assert_eq!((&body(&reply)["missingNodes"], &body(&reply)["itemCount"]), (&json!(["b", "c"]), &json!(1)));
}

#[tokio::test]
async fn path_merges_readers_into_owner_view() {
    let named = |node: &'static str| move |_: &Value| json!({"rows": [[[0, "cam/front"], part_of_path(node, "a")]], "more": false});
    let rest = FakePeers::default().with("b", named("b")).with("c", named("c"));
    let (reply, questions) = request(rest, "GET", "/v3/paths/get/cam/front").await;
    let path = body(&reply);
    let readers: Vec<&str> =
        path["readers"].as_array().unwrap().iter().map(|reader| reader["node"].as_str().unwrap()).collect();
    assert_eq!((readers, &path["inboundBytes"]), (vec!["a", "b", "c"], &json!(10)));
    assert_eq!((&path["outboundBytes"], &path["bytesSent"], &path["ready"]), (&json!(220), &json!(220), &json!(true)));
    assert_eq!(questions.len(), 2);
    let (nowhere, _) = request(FakePeers::default().missing("c"), "GET", "/v3/paths/get/nowhere").await;
    assert_eq!((nowhere.status, nowhere.body), (404, error("notFound", "path not found")));
    let (lost, _) = request(FakePeers::default().missing("c"), "GET", "/v3/paths/get/lost").await;
    assert_eq!(lost.status, 503, "{}", lost.body);
}

#[tokio::test]
async fn remote_sessions_are_found_and_kicked() {
    let id = Uuid::from_u128(77).to_string();
    let wanted = id.clone();
    let answer = move |question: &Value| match question {
        question if question["kick"]["name"] == wanted.as_str() => json!(true),
        question if question["kick"].is_object() => json!(false),
        question if question["get"]["names"] == json!([wanted]) => {
            json!({"rows": [[[5, wanted], {"id": wanted, "node": "b"}]], "more": false})
        }
        _ => json!({"rows": [], "more": false}),
    };
    let answer = Arc::new(answer);
    let rest = || {
        let answer = answer.clone();
        FakePeers::default().with("b", move |question| answer(question))
    };
    let (found, _) = request(rest(), "GET", &format!("/v3/rtmpconns/get/{id}")).await;
    assert_eq!(body(&found), json!({"id": id, "node": "b"}));
    let (kicked, questions) = request(rest(), "POST", &format!("/v3/rtmpconns/kick/{id}")).await;
    assert_eq!((kicked.status, kicked.body.as_str()), (200, r#"{"status":"ok"}"#));
    assert_eq!(questions, [format!(r#"b: {{"kick":{{"kind":"rtmpconns","name":"{id}"}}}}"#)]);
    let (own, questions) = request(rest(), "POST", &format!("/v3/rtmpconns/kick/{}", Uuid::from_u128(3))).await;
    assert_eq!((own.status, questions.len()), (200, 0), "a local kick needs no peer");
    let (_, questions) = request(rest(), "POST", &format!("/v3/hlssessions/kick/{}", Uuid::from_u128(4))).await;
    assert_eq!(questions.len(), 1, "an HLS viewer may use any node next");
    let nobody = Uuid::from_u128(78);
    let (nowhere, _) = request(rest(), "POST", &format!("/v3/rtmpconns/kick/{nobody}")).await;
    assert_eq!((nowhere.status, nowhere.body), (404, error("notFound", "connection not found")));
    for (method, what) in [("POST", "kick"), ("GET", "get")] {
        let (uncertain, _) = request(rest().missing("c"), method, &format!("/v3/rtmpconns/{what}/{nobody}")).await;
        let message = "connection not found, but it may be on a node that does not answer: c";
        assert_eq!((uncertain.status, uncertain.body), (503, error("unavailable", message)));
    }
}
