//! An edge uploads and plays back through a core node, without credentials.

use std::fs;

use serde_json::json;
use weft_proto::recording::RecordingFormat;
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::http;

use super::footage::{Footage, RECORD_PATH, date};
use super::playback_address;
use super::s3::S3Service;
use crate::cluster::edges::{add_path, join_scoped};

#[test]
fn edge_uses_the_storage_through_a_core_node() {
    let _limit = Deadline::seconds(180);
    let (cameras, service, (playback, keys)) = (Cameras::start(), S3Service::start(), playback_address());
    let defaults = format!(
        "pathDefaults: {{recordSegmentDuration: 1s, recordDeleteAfter: 0s, recordUploadPath: '{}'}}",
        service.location("video")
    );
    let mut cluster = Cluster::with(&[S3Service::node().with(&defaults)]);
    let shop = join_scoped(&mut cluster, &Setup::new("shop").with(&keys));
    add_path(&cluster, "shop/door", &json!({"source": cameras.url("door"), "sourceNodes": ["shop"], "record": true}));
    add_path(&cluster, "lobby", &json!({"source": cameras.url("lobby"), "record": true}));
    let stored = |folder: &str| service.segments(&format!("video/{folder}/")).len();
    cluster.wait("uploads of both nodes", |_| stored("shop/door") >= 2 && stored("lobby") >= 1);
    cameras.turn_off();

    // A file of several parts, whose upload a cut line interrupts.
    cluster.nodes[shop].terminate();
    let recordings = cluster.nodes[shop].data().with_file_name("recordings");
    let content: Vec<u8> = (0..17u32 << 20).map(|at| (at.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
    fs::remove_dir_all(recordings.join("shop/door")).unwrap();
    fs::create_dir_all(recordings.join("shop/large")).unwrap();
    fs::write(recordings.join("shop/large/2026-01-02_03-04-05-000000.mp4"), &content).unwrap();
    service.take_requests();
    cluster.nodes[shop].start();
    cluster.wait("the upload to begin", |_| service.take_requests().iter().any(|line| line.contains("?uploads")));
    cluster.nodes[shop].cut_off("*");
    cluster.wait("the edge to notice", |cluster| cluster.nodes[shop].ready() == Some(503));
    cluster.nodes[shop].heal();
    cluster.wait("the large file", |_| stored("shop/large") == 1);
    assert!(!service.take_requests().iter().any(|line| line.contains("?uploads")), "the upload began again");
    assert!(service.content("video", &service.segments("video/shop/large/")[0]) == content);

    // Only the storage has the first segments now.
    let spans = cluster.wait_for("the stored footage", |_| {
        http::get(playback, "/list?path=shop/door").ok().filter(|it| it.status == 200)
    });
    let url = spans.json()[0]["url"].as_str().unwrap().split_once(&playback.to_string()).unwrap().1.to_owned();
    let clip = http::fetch(playback, "GET", &url, "", 30).unwrap();
    assert!(clip.status == 200 && clip.body.windows(4).any(|window| window == b"mdat"));
    assert_ne!(http::get(playback, "/list?path=lobby").unwrap().status, 200);
    let names = cluster.nodes[shop].ask("/v3/recordings/list").to_string();
    assert!(names.contains("shop/door") && !names.contains("lobby"), "{names}");
}

#[test]
fn first_upload_after_an_outage_is_marked_if_the_clock_is_slow() {
    let _limit = Deadline::seconds(120);
    let (cameras, service) = (Cameras::start(), S3Service::start());
    let mut cluster = Cluster::with_real_timers(&[S3Service::node()]);
    let shop = join_scoped(&mut cluster, &Setup::new("shop"));
    let door = json!({
        "source": cameras.url("door"), "sourceNodes": ["shop"], "record": true, "recordSegmentDuration": "1s",
        "recordUploadPath": service.location("video"),
    });
    cameras.turn_off();
    assert_eq!(cluster.nodes[0].send_as_owner("POST", "/v3/config/paths/add/shop/door", &door).status, 200);
    cluster.wait("the path on the edge", |cluster| cluster.nodes[shop].get("/v3/config/paths/get/shop/door").is_some());
    cluster.nodes[shop].terminate();
    cluster.nodes[0].kill();
    cameras.turn_on();
    cluster.nodes[shop].shift_clock(-30);
    cluster.nodes[shop].start();
    let folder = cluster.nodes[shop].data().with_file_name("recordings/shop/door");
    cluster.wait("two segments", |_| fs::read_dir(&folder).is_ok_and(|files| files.count() >= 2));

    cluster.nodes[0].start();
    let count = |keys: &[String], suffix: &str| keys.iter().filter(|key| key.ends_with(suffix)).count();
    let keys = cluster.wait_for("the uploads", |_| Some(service.keys("video")).filter(|keys| count(keys, ".mp4") >= 2));
    assert!(count(&keys, ".misdated") >= count(&keys, ".mp4"), "{keys:?}");
}

#[test]
fn export_arrives_over_a_slow_uplink() {
    let _limit = Deadline::seconds(180);
    let (playback, keys) = playback_address();
    let keys = format!("{keys}pathDefaults: {{recordPath: '{RECORD_PATH}'}}");
    let mut cluster = Cluster::with_real_timers(&[Setup::new("a").with(&keys)]);
    let shop = join_scoped(&mut cluster, &Setup::new("shop"));
    Footage::encoded(2, "-s 320x240 -qp 0").record_as(
        cluster.nodes[shop].data().parent().unwrap(),
        "shop/door",
        RecordingFormat::Fmp4,
    );
    let target = format!("/get?path=shop/door&start={}&duration=2&format=mp4", date(0));
    let export = || http::fetch(playback, "GET", &target, "", 120).unwrap();
    let whole = cluster.wait_for("the footage", |_| Some(export()).filter(|clip| clip.status == 200)).body;
    // The export then takes three times the timeout of a request.
    cluster.nodes[0].limit_bandwidth("shop", whole.len() as u64 * 8 / 15);
    assert!(export().body == whole);
}

#[test]
fn state_is_unknown_while_the_edge_is_away() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let mut cluster = Cluster::form_with_real_timers(&["a"]);
    let shop = join_scoped(&mut cluster, &Setup::new("shop"));
    add_path(&cluster, "lobby", &json!({"record": true}));
    add_path(&cluster, "shop/door", &json!({"source": cameras.url("door"), "sourceNodes": ["shop"], "record": true}));
    let wait_door = |cluster: &Cluster, state: &str| {
        cluster.wait(state, |cluster| {
            let status = cluster.nodes[0].get("/v3/recordings/status").unwrap_or_default();
            status["paths"][0]["state"] == "waiting" && status["paths"][1]["state"] == state
        });
    };
    wait_door(&cluster, "recording");
    cluster.nodes[shop].terminate();
    cluster.wait("the edge to be down", |cluster| cluster.sees(0, shop, "down"));
    wait_door(&cluster, "unknown");
}
