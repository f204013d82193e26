//! Each protected interval keeps its footage until that very interval is released.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};
use weft_base::clock::rfc3339_millis;
use weft_proto::recording::RecordingFormat;
use weft_tests::server::Server;
use weft_tests::wait;

use super::footage::{Footage, RECORD_PATH, date};
use super::support::{call, change};
use super::{SHORT, listed_segments, publish, stored_files};

fn send(api: SocketAddr, verb: &str, path: &str, (start, end): (&str, &str), note: &str) -> (u16, String) {
    let answer =
        call(api, "POST", &format!("/v3/recordings/{verb}/{path}?start={start}&end={end}&note={note}"), &Value::Null);
    (answer.status, answer.body)
}

fn by_seconds(api: SocketAddr, verb: &str, [start, end]: [u32; 2], note: &str) -> u16 {
    send(api, verb, "cam", (&date(start), &date(end)), note).0
}

/// The start and the note of each row.
fn rows(server: &Server, path: &str) -> Value {
    let page = server.api(&format!("/v3/recordings/protected/{path}")).json();
    page["items"].as_array().unwrap().iter().map(|row| json!([row["start"], row["notes"][0]["note"]])).collect()
}

fn marked(files: &[PathBuf]) -> Vec<bool> {
    files.iter().map(|file| file.with_extension("mp4.protected").exists()).collect()
}

fn from_now(seconds: u64) -> String {
    rfc3339_millis(SystemTime::now() + Duration::from_secs(seconds))
}

#[test]
fn releasing_a_clip_keeps_its_neighbours() {
    let storage = tempfile::tempdir().unwrap();
    let paths = format!("  cam: {{recordUploadPath: '{}'}}\n", storage.path().display());
    let mut server = Server::with_paths(&format!("pathDefaults: {{recordPath: '{RECORD_PATH}'}}"), &paths);
    let local = Footage::new(9).record(server.folder());
    super::support::backdate(&local);
    server.kill_and_start();
    let api = server.api_address();
    let stored = wait::until("the uploads", 60, || Some(stored_files(storage.path())).filter(|files| files.len() == 3));
    let assert_marks = |expected: [bool; 3]| assert_eq!([marked(&local), marked(&stored)], [expected; 2]);

    assert_eq!(
        [by_seconds(api, "protect", [0, 1], "Burglary"), by_seconds(api, "protect", [2, 5], "Complaint")],
        [200; 2]
    );
    assert_eq!(rows(&server, "cam"), json!([[date(0), "Burglary"], [date(2), "Complaint"]]));
    let (status, refusal) = send(api, "unprotect", "cam", (&date(0), &date(9)), "");
    assert!(status == 409 && refusal.contains("Burglary") && refusal.contains("Complaint"), "{status} {refusal}");
    assert_marks([true, true, false]);
    assert_eq!(by_seconds(api, "unprotect", [2, 5], ""), 200);
    assert_marks([true, false, false]);
    assert_eq!(rows(&server, "cam"), json!([[date(0), "Burglary"]]));
    assert_eq!([by_seconds(api, "unprotect", [0, 1], ""), by_seconds(api, "protect", [30, 40], "Nothing")], [200, 404]);
    assert_marks([false; 3]);
}

#[test]
fn mark_without_an_interval_outlasts_a_protection() {
    let server = Server::with(&format!("pathDefaults: {{recordPath: '{RECORD_PATH}'}}"));
    let api = server.api_address();
    let files = Footage::new(9).record(server.folder());
    std::fs::write(files[1].with_extension("mp4.protected"), "").unwrap();
    assert_eq!(rows(&server, "cam"), json!([[date(3), null]]));
    assert_eq!([by_seconds(api, "protect", [4, 8], "Clip"), by_seconds(api, "unprotect", [4, 8], "")], [200; 2]);
    assert_eq!(marked(&files), [false, true, false]);
    let row = server.api("/v3/recordings/protected/cam").json()["items"][0].take();
    assert_eq!(
        send(api, "unprotect", "cam", (row["start"].as_str().unwrap(), row["end"].as_str().unwrap()), "").0,
        200
    );
    assert_eq!((marked(&files), rows(&server, "cam")), (vec![false; 3], json!([])));
}

#[test]
fn event_outlasts_a_protection_of_its_segment() {
    let server = Server::with_paths("", "  cam: {record: yes, recordPartDuration: 200ms}\n");
    let api = server.api_address();
    let _publisher = publish(&server, "cam");
    let first =
        wait::until("a segment", 30, || listed_segments(api).pop().filter(|it| it["duration"].as_f64() > Some(0.0)));
    let clip = (first["start"].as_str().unwrap(), &*from_now(0));
    assert_eq!(send(api, "protect", "cam", clip, "Clip").0, 200);
    assert_eq!(call(api, "POST", "/v3/recordings/events/start/cam?after=1&protect=true", &Value::Null).status, 200);
    assert_eq!(send(api, "unprotect", "cam", clip, "").0, 200);
    assert_eq!(listed_segments(api)[0]["protected"], true);
}

#[test]
fn protection_covers_footage_to_come() {
    let server = Server::with_paths("", &format!("  cam: {{{SHORT}}}\n"));
    let api = server.api_address();
    let interval = (&*from_now(0), &*from_now(3 * 3600));
    assert_eq!(send(api, "protect", "cam", (interval.0, &from_now(90_000)), "").0, 400);
    assert_eq!(send(api, "protect", "cam", interval, "Visit").0, 200);
    let _publisher = publish(&server, "cam");
    let protected = || listed_segments(api).iter().filter(|segment| segment["protected"] == true).count();
    wait::until("three protected segments", 40, || (protected() >= 3).then_some(()));
    assert_eq!(send(api, "unprotect", "cam", interval, "").0, 200);
    let count = listed_segments(api).len();
    wait::until("later segments", 40, || (listed_segments(api).len() > count + 1).then_some(()));
    assert_eq!(protected(), 0);
}

#[test]
fn interval_protects_segments_that_have_no_mark() {
    let storage = tempfile::tempdir().unwrap();
    let paths = format!("  cam: {{recordUploadPath: '{}'}}\n", storage.path().display());
    let mut server = Server::with_paths(&format!("pathDefaults: {{recordPath: '{RECORD_PATH}'}}"), &paths);
    let local = Footage::new(9).record(server.folder());
    super::support::backdate(&local);
    server.kill_and_start();
    let api = server.api_address();
    let stored = wait::until("the uploads", 60, || Some(stored_files(storage.path())).filter(|files| files.len() == 3));
    assert_eq!(by_seconds(api, "protect", [4, 5], "Burglary"), 200);
    // This is how a node or a storage returns that was away during the request.
    server.terminate();
    for file in [&local[1], &stored[1]] {
        std::fs::remove_file(file.with_extension("mp4.protected")).unwrap();
    }
    server.start_again();

    let delete = format!("/v3/recordings/deletesegment?path=cam&start={}", date(3));
    assert_eq!(
        (call(api, "DELETE", &delete, &Value::Null).status, &listed_segments(api)[1]["protected"]),
        (400, &json!(true))
    );
    let keys = json!({"record": true, "recordSegmentDuration": "1s", "recordDeleteAfter": "2s", "recordUploadDeleteAfter": "2s"});
    change(api, "PATCH", "paths/patch/cam", &keys);
    wait::until("the others to expire", 60, || [&local, &stored].iter().all(|it| !it[2].exists()).then_some(()));
    assert!(local[1].exists() && stored[1].exists());
}

#[test]
fn protected_event_follows_a_rename() {
    let server = Server::with_paths("", "  door: {recordPartDuration: 200ms}\n");
    let api = server.api_address();
    assert_eq!(call(api, "POST", "/v3/recordings/events/start/door?after=600&protect=true", &Value::Null).status, 200);
    change(api, "POST", "paths/rename/door", &json!({"name": "cam"}));
    let _publisher = publish(&server, "cam");
    wait::until("a protected clip", 30, || listed_segments(api).pop().filter(|segment| segment["protected"] == true));
}

#[test]
fn protection_follows_its_camera() {
    let server = Server::with_paths(&format!("pathDefaults: {{recordPath: '{RECORD_PATH}'}}"), "  door:\n");
    let api = server.api_address();
    let files = Footage::new(9).record_as(server.folder(), "door", RecordingFormat::Fmp4);
    assert_eq!(send(api, "protect", "door", (&date(0), &date(1)), "Before").0, 200);
    change(api, "POST", "paths/rename/door", &json!({"name": "cam"}));
    change(api, "POST", "paths/add/door", &json!({}));
    assert_eq!(by_seconds(api, "protect", [7, 8], "After"), 200);
    assert_eq!(
        [rows(&server, "cam"), rows(&server, "door")],
        [json!([[date(0), "Before"], [date(7), "After"]]), json!([])]
    );
    assert_eq!(send(api, "unprotect", "door", (&date(0), &date(9)), "").0, 200);
    assert_eq!(marked(&files), [true, false, true]);
    assert_eq!(by_seconds(api, "unprotect", [0, 1], ""), 200);
    assert_eq!(marked(&files), [false, false, true]);
    assert_eq!(server.api("/v3/viewer/paths?search=after").json()["items"][0]["name"], "cam");
}
