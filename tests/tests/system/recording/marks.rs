//! The marks of protected segments survive a cleanup of empty files, and need no free space.

use std::fs;
use std::process::Command;
use std::time::SystemTime;

use serde_json::Value;
use weft_base::clock::rfc3339_millis;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::server::Server;
use weft_tests::{tools, wait};

use super::support::{call, write_days};
use super::{listed_segments, stored_files};

fn protect_all() -> String {
    format!("/v3/recordings/protect/cam?start=2020-01-01T00:00:00Z&end={}", rfc3339_millis(SystemTime::now()))
}

#[test]
fn marks_survive_deletion_of_empty_files() {
    let storage = tempfile::tempdir().unwrap();
    let paths = format!("  cam: {{record: yes, recordUploadPath: '{}'}}\n", storage.path().display());
    let mut server = Server::with_paths("pathDefaults: {recordPath: 'r/%path/%s'}", &paths);
    let folder = server.folder().join("r/cam");
    let local = write_days(&folder, [0]).remove(0);
    server.kill_and_start();
    let stored = wait::until("the upload", 60, || stored_files(storage.path()).pop());
    let marks = [local, stored].map(|file| file.with_extension("mp4.protected"));
    wait::until("both marks", 30, || {
        call(server.api_address(), "POST", &protect_all(), &Value::Null);
        marks.iter().all(|mark| mark.exists()).then_some(())
    });

    tools::run(Command::new("find").arg(&folder).arg(storage.path().join("cam")).args(["-empty", "-delete"]));
    assert_eq!(marks.map(|mark| fs::exists(mark).unwrap()), [true, true]);
}

#[test]
fn full_disk_takes_an_empty_mark() {
    let keys = "record: yes, recordPartDuration: 200ms, recordPath: 'data/recordings/%path/%s'";
    let cluster = Cluster::with(&[Setup::new("a").on_small_disk(64).with_path("cam", keys)]);
    let api = cluster.nodes[0].api_address();
    let _publisher = cluster.publish_numbered(0, "cam", 1);
    cluster.wait("a segment", |_| listed_segments(api).iter().any(|it| it["duration"].as_f64() > Some(0.0)));
    cluster.nodes[0].fill_disk();
    let answer = call(api, "POST", &protect_all(), &Value::Null);
    assert_eq!(answer.status, 200, "{}", answer.body);
    assert_eq!(listed_segments(api)[0]["protected"], true);
}
