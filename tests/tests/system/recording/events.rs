//! An API call on any node records a clip that begins in the past, and protected clips are not deleted.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde_json::{Value, json};
use weft_proto::time::parse_iso8601;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::rtsp::Player;
use weft_tests::server::Server;
use weft_tests::{http, wait};

use super::{assert_unbroken, decode, files, publish, write_plain_segment};
use crate::cluster::edges::{add_path, join_scoped, wait_rejoined};

const KEYS: &str = "recordPreRoll: 60s, recordPartDuration: 200ms";

fn call(api: SocketAddr, method: &str, route: &str) -> (u16, Value) {
    let answer = http::fetch(api, method, &format!("/v3/recordings/{route}"), "", 30).unwrap();
    (answer.status, serde_json::from_str(&answer.text()).unwrap())
}

fn post(api: SocketAddr, route: &str) -> Value {
    let (status, body) = call(api, "POST", route);
    assert_eq!(status, 200, "{route}: {body}");
    body
}

fn segments(api: SocketAddr) -> Vec<Value> {
    call(api, "GET", "segments/cam").1["items"].as_array().unwrap().clone()
}

fn seconds(time: &Value) -> f64 {
    parse_iso8601(time.as_str().unwrap()).unwrap().unix_micros() as f64 / 1e6
}

fn clips(folder: &Path) -> Vec<PathBuf> {
    files(folder).into_iter().filter(|file| file.extension().unwrap() == "mp4").collect()
}

/// Waits until this many video frames have passed through the node.
fn watch(server: &Server, frames: usize) {
    let mut player = Player::start(server.rtsp_address(), &server.rtsp("cam"));
    for _ in 0..frames {
        player.video(20);
    }
}

#[test]
fn clip_has_pre_roll_and_can_be_extended() {
    let server = Server::with_paths("", &format!("  cam: {{{KEYS}}}\n"));
    let (api, folder) = (server.api_address(), server.folder().join("recordings/cam"));
    let wait_clips = |count: usize| {
        wait::until("the clip's end", 40, || {
            (server.process.log().matches("clip ended").count() >= count).then_some(())
        });
        clips(&folder)
    };
    let _publisher = publish(&server, "cam");
    server.wait_ready("cam");
    watch(&server, 100);
    assert!(!folder.exists());

    // Nothing after now is asked for, so all but the rest of one group comes from memory.
    let event = post(api, "events/start/cam?after=0");
    assert!(decode(&wait_clips(1)[0]) >= 100 && event["node"].is_string(), "{event}");
    assert_eq!([&event["protected"], &segments(api)[0]["protected"]], [false, false]);

    let first = post(api, "events/start/cam?before=50&after=600");
    let extended = post(api, "events/start/cam?after=900&protect=true");
    assert!((seconds(&extended["start"]) - seconds(&first["start"])).abs() < 1.0, "{first} {extended}");
    assert!(seconds(&extended["end"]) - seconds(&first["end"]) > 299.0, "{first} {extended}");
    wait::until("two seconds of the clip", 40, || segments(api).get(1)?["duration"].as_f64().filter(|it| *it >= 2.0));
    let stopped = post(api, "events/stop/cam");
    assert!(seconds(&stopped["end"]) <= SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64() + 1.0);
    // The second pre-roll begins where the first clip ended.
    let both = wait_clips(2);
    assert_eq!(both.len(), 2);
    assert_unbroken(&both);
    // The second event reaches back into the first clip.
    assert!(segments(api).iter().all(|segment| segment["protected"] == true));

    for (route, status) in [
        ("events/stop/cam", 404),
        ("events/start/cam", 400),
        ("events/start/cam?after=-1", 400),
        ("events/start/cam?after=1e9", 400),
        ("events/start/cam?after=1&protect=maybe", 400),
        ("protect/cam?start=2026-01-02T00:00:00Z&end=2026-01-01T00:00:00Z", 400),
    ] {
        assert_eq!(call(api, "POST", route).0, status, "{route}");
    }
}

#[test]
fn missing_duration_is_explained() {
    let server = Server::with_paths("", &format!("  cam: {{{KEYS}}}\n"));
    let (status, body) = call(server.api_address(), "POST", "events/start/cam");
    assert!(status == 400 && body["error"].as_str().unwrap().contains("?after=30"), "{body}");
}

#[test]
fn event_survives_a_restart() {
    let mut cluster = Cluster::with(&[Setup::new("a").with_path("cam", KEYS)]);
    let api = cluster.nodes[0].api_address();
    post(api, "events/start/cam?after=600&protect=true");
    cluster.wait("the saved event", |cluster| cluster.nodes[0].data().join("running-events.json").exists());
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    cluster.wait("the node", |cluster| cluster.nodes[0].ready() == Some(200));
    let _publisher = publish(&cluster.nodes[0], "cam");
    cluster.wait("a protected clip", |_| segments(api).iter().any(|segment| segment["protected"] == true));
    assert_eq!(post(api, "events/stop/cam")["node"], "a");
}

#[test]
fn event_follows_the_path_to_another_node() {
    let cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_path("cam", "recordPartDuration: 200ms")));
    let api = cluster.nodes[1].api_address();
    let wait_recorded = |count: usize| {
        let is_long = |segment: &Value| segment["duration"].as_f64() >= Some(1.0);
        cluster.wait_for("a clip", |_| Some(segments(api)).filter(|all| all.len() == count && is_long(&all[count - 1])))
    };
    let _first = publish(&cluster.nodes[0], "cam");
    cluster.wait_owner("cam", Some("a"));
    cluster
        .wait("the owner to record", |_| call(api, "POST", "events/start/cam?after=600&protect=true").1["node"] == "a");
    wait_recorded(1);
    let _second = publish(&cluster.nodes[1], "cam");
    wait_recorded(2);
    assert_eq!(post(api, "events/stop/cam")["node"], "b");
    cluster.wait("the clip to end", |cluster| cluster.nodes[1].log().contains("clip ended"));
    let shape = |segment: &Value| json!([segment["nodes"], segment["protected"]]);
    assert_eq!(segments(api).iter().map(shape).collect::<Value>(), json!([[["a"], true], [["b"], true]]));
}

#[test]
fn node_that_was_down_records_a_running_event() {
    let mut cluster = Cluster::with(&["a", "b", "c"].map(|name| Setup::new(name).with_path("cam", KEYS)));
    let api = cluster.nodes[0].api_address();
    cluster.nodes[2].kill();
    post(api, "events/start/cam?after=600&protect=true");
    cluster.nodes[2].start();
    cluster.wait("the node", |cluster| cluster.nodes[2].ready() == Some(200));
    let _publisher = publish(&cluster.nodes[2], "cam");
    cluster.wait("a protected clip", |_| segments(api).iter().any(|segment| segment["protected"] == true));
    assert_eq!(post(api, "events/stop/cam")["node"], "c");
}

#[test]
fn edge_that_was_away_records_a_running_event() {
    let mut cluster = Cluster::form_with_real_timers(&["a"]);
    let shop = join_scoped(&mut cluster, &Setup::new("shop"));
    let api = cluster.nodes[0].api_address();
    add_path(&cluster, "shop/door", &json!({"recordPartDuration": "200ms"}));
    cluster.wait("the path on the edge", |cluster| cluster.nodes[shop].get("/v3/config/paths/get/shop/door").is_some());
    cluster.nodes[shop].freeze();
    cluster.wait("the edge to be down", |cluster| cluster.sees(0, shop, "down"));
    post(api, "events/start/shop/door?after=600");
    cluster.nodes[shop].thaw();
    wait_rejoined(&cluster, shop);
    let _publisher = publish(&cluster.nodes[shop], "shop/door");
    cluster.wait("a clip", |cluster| cluster.nodes[shop].log().contains("clip started"));
    assert_eq!(post(api, "events/stop/shop/door")["node"], "shop");
}

#[test]
fn event_after_the_publisher_has_left_records_its_pre_roll() {
    let server = Server::with_paths("", &format!("  cam: {{{KEYS}}}\n"));
    let publisher = publish(&server, "cam");
    server.wait_ready("cam");
    watch(&server, 50);
    drop(publisher);
    server.wait_log(&["publisher left"]);
    post(server.api_address(), "events/start/cam?after=1&protect=true");
    server.wait_log(&["clip ended"]);
    assert!(decode(&clips(&server.folder().join("recordings/cam"))[0]) >= 50);
    assert_eq!(segments(server.api_address())[0]["protected"], true);
}

#[test]
fn protected_segments_are_not_deleted() {
    let keys = "recordPath: 'recordings/%path/%s', recordSegmentDuration: 1s";
    let mut server = Server::with(&format!("pathDefaults: {{{keys}}}"));
    let (api, folder) = (server.api_address(), server.folder().join("recordings/cam"));
    // From 2020-01-01T00:00:00Z.
    let all = [0, 1, 2, 3].map(|second| folder.join(format!("{}.mp4", 1_577_836_800 + second)));
    write_plain_segment(&all[0]);
    all[1..].iter().for_each(|file| fs::hard_link(&all[0], file).unwrap());
    let interval = "cam?start=2020-01-01T00:00:01.5Z&end=2020-01-01T00:00:03Z";
    assert_eq!(post(api, &format!("protect/{interval}")), json!({"segments": 2}));
    let (status, refusal) = call(api, "DELETE", "deletesegment?path=cam&start=2020-01-01T00:00:01Z");
    assert!(status == 400 && refusal["error"].as_str().unwrap().contains("protected"), "{refusal}");

    server.rewrite(&server.ports().configuration(&format!("pathDefaults: {{{keys}, recordDeleteAfter: 2s}}")));
    server.kill_and_start();
    // The cleaner goes from the oldest to the newest.
    wait::until("the cleaner", 30, || (!all[3].exists()).then_some(()));
    assert_eq!(clips(&folder), all[1..3]);
    assert_eq!(post(api, &format!("unprotect/{interval}")), json!({"segments": 2}));
    wait::until("the cleaner", 30, || (!folder.exists()).then_some(()));
}
