//! `POST data.json` and `GET data.sse`.

use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::{http, tools};

use super::{EventReader, USERS, boxes, numbers, post, setup};
use crate::cluster::edges::{edge_token, wait_rejoined};
use crate::cluster::pool::start_ready;

/// Posts these numbers at the nodes in turn.
fn post_all(cluster: &Cluster, nodes: &[usize], all: std::ops::Range<u64>) {
    for (number, node) in all.zip(nodes.iter().cycle()) {
        let response = post(cluster.nodes[*node].hls_address(), &boxes(number));
        assert_eq!(response.status, 204, "{number}: {}", response.body);
    }
}

fn expect_all(readers: &mut [EventReader], count: u64) {
    for reader in readers {
        let messages = reader.wait("the last message", |messages| numbers(messages).contains(&(count - 1)));
        assert_eq!(numbers(&messages), Vec::from_iter(0..count));
    }
}

#[test]
fn post_to_any_node_reaches_readers_on_all() {
    let _limit = Deadline::seconds(90);
    let cluster = Cluster::with(&["a", "b", "c"].map(|name| setup(name, "")));
    let _publisher = cluster.publish_numbered(0, "cam", 1);
    cluster.wait_readable("cam");
    let mut readers = [0, 1, 2].map(|node| EventReader::start(cluster.nodes[node].hls_address(), ""));
    let mut of_captions = EventReader::start(cluster.nodes[2].hls_address(), "name=captions");
    post_all(&cluster, &[0, 1, 2], 0..60);
    expect_all(&mut readers, 60);

    let date = readers[0].wait("a message", |messages| !messages.is_empty())[0]["date"].clone();
    let caption = json!({"name": "captions", "date": date, "duration": 1.5, "language": "de", "data": "<i>\n\nhallo"});
    assert_eq!(post(cluster.nodes[1].hls_address(), &json!([boxes(60), caption])).status, 204);
    assert_eq!(of_captions.wait("the caption", |messages| !messages.is_empty()), [caption]);

    let path = cluster.nodes[2].ask("/v3/paths/get/cam");
    assert_eq!((&path["data"][0]["name"], &path["data"][0]["messages"]), (&json!("boxes"), &json!(61)), "{path}");
    assert_eq!(path["tracks"], json!(["H264"]), "no output sees a further track");
}

#[test]
fn edges_and_pool_nodes_take_and_get_messages() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::with(&[setup("a", "")]);
    let token = edge_token(&cluster);
    let edge = cluster.add(&Setup::new("shop").with_all_protocols());
    cluster.nodes[edge].start_with(&["--mode", "edge", "--join", &token]);
    wait_rejoined(&cluster, edge);
    let pool = cluster.add_pool_node(Setup::new("p").with_all_protocols());
    start_ready(&mut cluster, pool, &[]);
    for (owner, name) in [(0, "a"), (edge, "shop")] {
        let publisher = cluster.publish_numbered(owner, "cam", 1);
        cluster.wait_owner("cam", Some(name));
        cluster.wait_readable("cam");
        let mut readers = [0, edge, pool].map(|node| EventReader::start(cluster.nodes[node].hls_address(), ""));
        post_all(&cluster, &[0, edge, pool], 0..12);
        expect_all(&mut readers, 12);
        drop((readers, publisher));
        cluster.wait_owner("cam", None);
    }
}

#[test]
fn bad_posts_are_refused_with_their_cause() {
    let _limit = Deadline::seconds(60);
    let cluster = Cluster::with(&["a", "b"].map(|name| setup(name, "").with_path("plain", "maxReaders: 9")));
    let hls = cluster.nodes[1].hls_address();
    assert_eq!(post(hls, &boxes(0)).status, 404);
    let _publishers = ["cam", "plain"].map(|path| cluster.publish_numbered(0, path, 1));
    cluster.wait_readable("cam");
    let mut reader = EventReader::start(hls, "");
    let large = |bytes| json!({"name": "boxes", "data": "x".repeat(bytes)});
    for (body, status, words) in [
        (json!({"name": "other", "data": 1}), 400, "key `data`"),
        (json!({"name": "boxes", "data": 1, "date": "2020-01-01T00:00:00Z"}), 400, "behind the stream"),
        (json!({"name": "boxes", "data": 1, "language": "a b"}), 400, "`language`"),
        (large(70_000), 400, "64 KB"),
        (large(600_000), 413, "512 KB"),
        (Value::from_iter((0..201).map(boxes)), 400, "200 messages"),
        (json!("text"), 400, "invalid message"),
    ] {
        let body = if body.is_object() { json!([boxes(7), body]) } else { body };
        let response = post(hls, &body);
        assert!(response.status == status && response.body.contains(words), "{words}: {}", response.body);
    }
    let anonymous = http::send("POST", hls, "/cam/data.json", &boxes(7).to_string(), Duration::from_secs(20));
    assert_eq!(anonymous.unwrap().status, 401, "`publish` does not include `data`");
    assert_eq!(http::get(hls, "/plain/data.sse").unwrap().status, 400);
    assert_eq!(post(hls, &json!([large(65_000), large(65_000), boxes(0)])).status, 204);
    expect_all(std::slice::from_mut(&mut reader), 1);
    cluster.wait("the limit of the rate", |_| post(hls, &Value::from_iter((0..200).map(boxes))).status == 429);
}

#[test]
fn moves_lose_and_repeat_no_message() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let source = format!("source: '{}'", cameras.url("door"));
    let cluster = Cluster::with(&["a", "b", "c"].map(|name| setup(name, &source)));
    let first = cluster.wait_owned("cam");
    cluster.wait_readable("cam");
    let mut readers = [0, 1, 2].map(|node| EventReader::start(cluster.nodes[node].hls_address(), ""));
    let mut count = 0;
    for step in 1..=3 {
        std::thread::scope(|scope| {
            let (api, target) = (cluster.nodes[0].api_address(), &cluster.nodes[(first + step) % 3].name);
            let body = json!({"path": "cam", "node": target}).to_string();
            let moving =
                scope.spawn(move || http::send("POST", api, "/cluster/paths/move", &body, Duration::from_secs(30)));
            while !moving.is_finished() {
                post_all(&cluster, &[(count % 3) as usize], count..count + 1);
                count += 1;
                // Stays under the path's limit.
                std::thread::sleep(Duration::from_millis(10));
            }
            assert_eq!(moving.join().unwrap().unwrap().status, 200);
        });
    }
    post_all(&cluster, &[0], count..count + 1);
    expect_all(&mut readers, count + 1);
}

#[test]
fn long_posts_need_no_quorum() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::with_real_timers(&["a", "b", "c", "d", "e"].map(|name| setup(name, "")));
    let _publisher = cluster.publish_numbered(0, "cam", 1);
    cluster.wait_readable("cam");
    let mut readers = [0, 1].map(|node| EventReader::start(cluster.nodes[node].hls_address(), ""));
    cluster.nodes[2..].iter_mut().for_each(|node| _ = node.kill());
    cluster.wait("the loss of the quorum", |cluster| {
        cluster.nodes[1].get("/cluster/problems").is_some_and(|problems| problems.to_string().contains("noQuorum"))
    });
    post_all(&cluster, &[1, 0], 0..10);
    expect_all(&mut readers, 10);

    cluster.nodes[0].kill();
    assert_eq!(post(cluster.nodes[1].hls_address(), &boxes(10)).status, 504);
}

#[test]
fn long_replaced_owner_confirms_no_post() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let source = format!("source: '{}'", cameras.url("door"));
    let cluster = Cluster::with_real_timers(&["a", "b", "c"].map(|name| setup(name, &source)));
    let first = cluster.wait_owned("cam");
    cluster.wait_readable("cam");
    post_all(&cluster, &[first], 0..1);

    let fault = json!({"peer": "*", "partition": true, "durationSeconds": 120});
    assert_eq!(cluster.nodes[first].send("POST", "/cluster/faults", &fault).status, 200);
    let other = cluster.nodes[(first + 1) % 3].hls_address();
    cluster.wait("the takeover", |_| post(other, &boxes(1)).status == 204);
    cluster.wait("an error from the old owner", |_| post(cluster.nodes[first].hls_address(), &boxes(2)).status == 504);
}

#[test]
fn long_key_is_refused_beside_the_last_release() {
    let old = tools::last_release();
    let _limit = Deadline::seconds(120);
    let users = USERS.lines().take(2).collect::<Vec<_>>().join("\n");
    let mut cluster = Cluster::configure(Timers::Real, &["a", "b", "c"].map(|name| Setup::new(name).with(&users)));
    for node in &mut cluster.nodes {
        node.set_program(Some(old.clone()));
        node.start();
    }
    cluster.wait_formed();
    let upgrade = |cluster: &mut Cluster, index: usize| {
        cluster.nodes[index].terminate();
        cluster.nodes[index].set_program(None);
        cluster.nodes[index].start();
        cluster.wait_formed();
    };
    upgrade(&mut cluster, 0);
    upgrade(&mut cluster, 1);
    let add = |cluster: &Cluster, keys: &Value| cluster.nodes[0].send("POST", "/v3/config/paths/add/cam", keys);
    for keys in [json!({"data": ["boxes"]}), json!({"record": true, "readerRewind": "1h"})] {
        let refusal = add(&cluster, &keys);
        assert!(refusal.status == 400 && refusal.body.contains("upgrade c"), "{}", refusal.body);
    }
    for event in ["labelledEvent", "usage"] {
        let hooks = json!({"webhooks": [{"url": "http://127.0.0.1:1/", "secret": "hunter2", "events": [event]}]});
        let refusal = cluster.nodes[0].send_as_owner("PATCH", "/v3/config/global/patch", &hooks);
        assert!(refusal.status == 400 && refusal.body.contains("upgrade c"), "{}", refusal.body);
    }
    upgrade(&mut cluster, 2);
    let both = json!({"data": ["boxes"], "record": true, "readerRewind": "1h"});
    cluster.wait("the keys to be accepted", |cluster| add(cluster, &both).status == 200);
}
