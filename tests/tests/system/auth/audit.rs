//! The audit trail: its entries, its webhook event, and the manual's filter for fail2ban.

use std::net::SocketAddr;
use std::process::Command;

use serde_json::{Value, json};
use weft_tests::auth_server::PASSWORD;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::publisher::Publisher;
use weft_tests::server::Server;
use weft_tests::{http, tools, wait};

use super::link_lifetime::send_as;
use super::setup::{Method, Protected, get_from};
use crate::cluster::edges::join_scoped;
use crate::hooks::webhooks::endpoint;
use crate::recording::footage::{Footage, RECORD_PATH, date};
use crate::recording::playback_address;

const BOSS: &str = "boss:s3cret";
const USERS: &str = "authInternalUsers:
  - {user: boss, pass: s3cret, permissions: [{action: api}, {action: playback}, {action: ptz}]}
  - {user: temp, pass: s3cret, permissions: []}\n";

/// These fields of each entry of `/cluster/audit`, sorted.
pub(crate) fn summaries(list: &Value, fields: &[&str]) -> Vec<String> {
    let summary =
        |entry: &Value| fields.iter().map(|field| entry[field].as_str().unwrap()).collect::<Vec<_>>().join(" ");
    let mut all: Vec<_> = list["items"].as_array().unwrap().iter().map(summary).collect();
    all.sort();
    all
}

fn request(address: SocketAddr, line: &str) -> u16 {
    let (method, target) = line.split_once(' ').unwrap();
    http::fetch(address, method, target, &format!("Authorization: Bearer {BOSS}\r\n"), 20).unwrap().status
}

#[test]
fn every_route_that_changes_something_has_an_entry() {
    let _limit = Deadline::seconds(120);
    let server = Server::with(&format!("{USERS}chaos: yes"));
    let document = server.api("/openapi.json").json();
    let mut count = 0;
    // This route only checks a token.
    for (route, methods) in
        document["paths"].as_object().unwrap().iter().filter(|(route, _)| *route != "/v3/setup/check")
    {
        let on_api = methods.as_object().unwrap().iter().filter(|(_, operation)| operation["servers"].is_null());
        for (method, _) in on_api.filter(|(method, _)| *method != "get") {
            count += 1;
            // The unknown node keeps the search for cameras off the network.
            let target = route.replace('{', "").replace('}', &count.to_string()) + "?node=none";
            let status =
                send_as(server.api_address(), BOSS, &method.to_uppercase(), &target, &json!({"token": ""})).status;
            let entries = summaries(&server.api("/cluster/audit").json(), &["user"]);
            assert_eq!(entries, vec!["boss"; count], "{method} {route}: {status}");
        }
    }
    assert!(count > 50, "{count}");
}

#[test]
fn acts_name_their_user_and_no_secret() {
    let _limit = Deadline::seconds(120);
    let [(auditor, audited), (other, unrelated)] = [(); 2].map(|()| endpoint(|_| 200));
    let webhooks = json!([
        {"url": format!("http://{}/", auditor.address()), "secret": "hunter2", "events": ["audit"]},
        {"url": format!("http://{}/", other.address()), "secret": "hunter2"},
    ]);
    let (playback, keys) = playback_address();
    let server = Server::with_paths(
        &format!("{USERS}{keys}webhooks: {webhooks}"),
        &format!("  cam: {{recordPath: '{RECORD_PATH}'}}\n"),
    );
    Footage::new(4).record(server.folder());
    let start = date(0);
    for query in ["duration=2", "duration=2", "format=hls", "duration=0.2"] {
        assert_eq!(request(playback, &format!("GET /get?path=cam&start={start}&{query}")), 200);
    }
    let temp = server.api("/v3/config/internal-users/list?search=temp").json()["items"][0]["id"].take();
    for line in [
        "GET /v3/viewer/paths",
        "GET /v3/viewer/paths",
        "GET /cluster/backup",
        "GET /v3/config/paths/get/cam",
        "GET /v3/config/paths/get/cam?secrets=true&pass=s3cret",
        "DELETE /v3/config/paths/delete/cam?dryRun=true",
        &format!("DELETE /v3/config/internal-users/delete/{}", temp.as_str().unwrap()),
        &format!("DELETE /v3/recordings/deletesegment?path=cam&start={start}"),
        &format!("POST /v3/recordings/protect/cam?start={start}&end={}", date(4)),
    ] {
        assert_eq!(request(server.api_address(), line), 200, "{line}");
    }
    let list = server.api("/cluster/audit").json();
    let acts = [
        "backup ",
        "change the user `temp`",
        "delete cam",
        "export cam",
        "login ",
        "playback cam",
        "protection cam",
        "secrets cam",
    ];
    let expected = acts.map(|act| format!("boss 127.0.0.1 ok {act}"));
    assert_eq!(summaries(&list, &["user", "address", "result", "act", "object"]), expected);

    wait::until("the events", 30, || (audited.lock().unwrap().len() == acts.len()).then_some(()));
    assert!(audited.lock().unwrap().iter().all(|event| list["items"].as_array().unwrap().contains(&event["data"])));
    assert!(unrelated.lock().unwrap().iter().all(|event| event["type"] != "audit"));
    server.wait_log(&["INF", "audit", "protection", "boss"]);
    assert!(!server.process.log().contains("s3cret"));
}

#[test]
fn fail2ban_finds_wrong_passwords() {
    let _limit = Deadline::seconds(120);
    let node = Protected::start(Method::Internal, "");
    let server = &node.server;
    let forged = "x%20192.0.2.1?pass=s3cret";
    for (host, user, password) in
        [(2, "read", "a"), (2, "read", "a"), (2, "read", "b"), (3, forged, "a"), (4, "api", PASSWORD)]
    {
        assert_eq!(node.open_page(host, &node.query(user, password)).0, 401);
    }
    assert_eq!(node.open_page(4, "").0, 401);
    for guess in 0..9 {
        assert_eq!(
            get_from(5, server.api_address(), "/v3/info", &format!("Authorization: Bearer api:{guess}\r\n")).0,
            401
        );
    }
    drop(Publisher::start(server.rtsp_address(), &format!("cam?{}", node.query("publish", PASSWORD))).unwrap());
    server.wait_log(&["publisher joined", "user=publish"]);
    server.wait_log(&["publisher left", "user=publish"]);

    let manual = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/secure/audit.md")).unwrap();
    let filter = manual.split("```").find_map(|block| block.strip_prefix("ini")).unwrap();
    let [log_file, filter_file] = ["weft.log", "weft.conf"].map(|name| server.folder().join(name));
    std::fs::write(&log_file, server.process.log()).unwrap();
    std::fs::write(&filter_file, filter).unwrap();
    let found = tools::run(Command::new("fail2ban-regex").args(["--out", "ip"]).args([log_file, filter_file]));
    assert_eq!(found.lines().collect::<Vec<_>>(), [&["127.0.0.2"; 2][..], &["127.0.0.3"], &["127.0.0.5"; 9]].concat());
    assert!(!server.process.log().contains(PASSWORD));
}

#[test]
fn core_node_lists_the_entries_of_an_edge() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form(&["a"]);
    let shop = join_scoped(&mut cluster, &Setup::new("shop"));
    cluster.nodes.iter().for_each(|node| drop(node.send("POST", "/v3/rtspsessions/kick/none", &Value::Null)));
    let nodes = |at: usize| summaries(&cluster.nodes[at].ask("/cluster/audit?search=KICK"), &["node"]);
    cluster.wait("both entries", |_| nodes(0) == ["a", "shop"]);
    assert_eq!(nodes(shop), ["shop"]);
}

#[test]
fn acknowledged_changes_survive_a_kill() {
    let _limit = Deadline::seconds(120);
    let mut server = Server::with(USERS);
    for round in 1..=3 {
        for number in 0..10 {
            let route = format!("/v3/config/paths/add/cam{round}{number}");
            assert_eq!(send_as(server.api_address(), BOSS, "POST", &route, &json!({})).status, 200);
        }
        server.kill_and_start();
        let entries = summaries(&server.api("/cluster/audit").json(), &["act", "result"]);
        assert_eq!(entries, vec!["change ok"; round * 10]);
    }
}
