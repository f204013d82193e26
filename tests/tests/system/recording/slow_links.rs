//! Exports arrive whole over slow links. With `--no-capture`, the tests print the share of the link that each has used.

use std::fs;
use std::net::SocketAddr;
use std::time::Instant;

use serde_json::json;
use weft_proto::recording::RecordingFormat;
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::http;

use super::footage::{Footage, RECORD_PATH, date};
use super::playback_address;
use super::s3::S3Service;
use crate::cluster::edges::{join_scoped, play, receive};

/// Writes footage of `shop/door` on a node, and returns its export over the unimpaired network.
fn prepare(cluster: &Cluster, node: usize, playback: SocketAddr, seconds: u32, kilobits: u64) -> Vec<u8> {
    let rate =
        format!("-b:v {kilobits}k -maxrate {kilobits}k -bufsize {kilobits}k -s 320x240 -vf noise=alls=60:allf=t");
    let folder = cluster.nodes[node].data().parent().unwrap().to_owned();
    Footage::encoded(seconds, &rate).record_as(&folder, "shop/door", RecordingFormat::Fmp4);
    cluster.wait_for("the footage", |_| export(playback))
}

fn export(playback: SocketAddr) -> Option<Vec<u8>> {
    let target = format!("/get?path=shop/door&start={}&duration=60&format=mp4", date(0));
    http::fetch(playback, "GET", &target, "", 200).ok().filter(|clip| clip.status == 200).map(|clip| clip.body)
}

#[expect(clippy::print_stdout, reason = "reports a measurement")]
fn export_from_an_edge(kilobits: u64) {
    let _limit = Deadline::seconds(300);
    let cameras = Cameras::start();
    let service = S3Service::start();
    let (playback, keys) = playback_address();
    let keys = format!("{keys}pathDefaults: {{recordPath: '{RECORD_PATH}', recordDeleteAfter: 0s}}");
    let mut cluster = Cluster::with_real_timers(&[S3Service::node().with(&keys)]);
    let shop = join_scoped(&mut cluster, &Setup::new("shop"));
    let whole = prepare(&cluster, shop, playback, 30, kilobits);
    let assert_whole = |link: &str| {
        let begun = Instant::now();
        assert!(export(playback).as_ref() == Some(&whole), "the export over the {link} link");
        let share = whole.len() as f64 * 8.0 / begun.elapsed().as_millis() as f64 / kilobits as f64;
        println!("{} bytes used {:.0} % of the {link} link of {kilobits} kbit/s", whole.len(), share * 100.0);
    };
    // The queue holds one round trip.
    let bandwidth = json!({"bitsPerSecond": kilobits * 1000, "queueBytes": kilobits * 25});
    let uplink = json!({"peer": "shop", "direction": "in", "bandwidth": bandwidth, "durationSeconds": 300});
    assert_eq!(cluster.nodes[0].send("POST", "/cluster/faults", &uplink).status, 200);
    cluster.nodes[0].delay(200);
    assert_whole("idle");

    // The backlog alone would take the link for longer than the test may run.
    let backlog = cluster.nodes[shop].data().with_file_name("recordings/shop/till");
    fs::create_dir_all(&backlog).unwrap();
    fs::File::create(backlog.join("1767225600-000000.mp4")).unwrap().set_len(400 << 20).unwrap();
    let till = json!({
        "source": cameras.url("till"), "sourceNodes": ["shop"], "record": true, "recordUploadPath": service.location("video"),
    });
    assert_eq!(cluster.nodes[0].send_as_owner("POST", "/v3/config/paths/add/shop/till", &till).status, 200);
    cluster.wait_owner("shop/till", Some("shop"));
    // A node looks for earlier files when it starts.
    cluster.nodes[shop].terminate();
    cluster.nodes[shop].start();
    cluster.wait("the upload to begin", |_| service.take_requests().iter().any(|line| line.contains("?uploads")));
    cluster.wait_owner("shop/till", Some("shop"));
    let mut viewer = play(&cluster.nodes[0], "shop/till");
    std::thread::scope(|scope| {
        let exporting = scope.spawn(|| assert_whole("busy"));
        while !exporting.is_finished() {
            receive(&mut viewer);
        }
    });
}

#[test]
fn export_over_500_kbit() {
    export_from_an_edge(500);
}

#[test]
fn export_over_2_mbit() {
    export_from_an_edge(2000);
}

#[test]
fn export_over_10_mbit() {
    export_from_an_edge(10_000);
}

#[test]
fn export_through_a_third_node() {
    let _limit = Deadline::seconds(180);
    let (playback, keys) = playback_address();
    let defaults = format!("pathDefaults: {{recordPath: '{RECORD_PATH}'}}\n");
    let [a, b, c] = ["a", "b", "c"].map(|name| Setup::new(name).with(&defaults));
    let cluster = Cluster::with_real_timers(&[a.with(&keys), b, c]);
    let whole = prepare(&cluster, 2, playback, 2, 2000);
    cluster.nodes[0].cut_off("c");
    cluster.wait("the detour", |cluster| cluster.nodes[0].status().is_some_and(|it| it["detours"][0]["via"] == "b"));
    cluster.wait_for("an export over the detour", |_| export(playback));
    // One block then takes longer than a request may stall.
    cluster.nodes[1].limit_bandwidth("c", 300_000);
    assert!(export(playback) == Some(whole));
}
