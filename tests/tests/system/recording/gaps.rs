//! Footage that was not stored, or was deleted early, is listed with its cause.

use std::fs;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};
use weft_base::clock::rfc3339_millis;
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::server::Server;
use weft_tests::{http, namespace, wait};

use super::footage::{Footage, date, serve};
use super::space::with_archive;
use super::support::{assert_says, change, count_existing, recordings, run_weft};
use super::{SHORT, listed_segments, publish};

/// Waits until `cam` has a gap with this cause, and returns it.
fn wait_gap(api: SocketAddr, cause: &str) -> Value {
    wait::until(format_args!("a gap because of {cause}"), 40, || {
        let list = http::get(api, "/v3/recordings/gaps/cam").ok()?.json();
        list["items"].as_array()?.iter().find(|gap| gap["cause"] == cause).cloned()
    })
}

fn wait_new_segments(api: SocketAddr) {
    let count = listed_segments(api).len();
    wait::until("new segments", 40, || (listed_segments(api).len() > count + 1).then_some(()));
}

#[test]
fn gaps_are_listed_and_outlast_restarts() {
    let mut server = Server::with_paths("", &format!("  cam: {{{SHORT}, recordDeleteAfter: 30d}}\n"));
    let api = server.api_address();
    let publisher = publish(&server, "cam");
    wait_new_segments(api);
    change(api, "PATCH", "paths/patch/cam", &json!({"recordMinFree": "100%"}));
    let start = wait_gap(api, "diskFull")["start"].take();
    change(api, "PATCH", "paths/patch/cam", &json!({"recordMinFree": "auto"}));
    wait_start(api, "footageGap", &["the disk was full"]);
    wait_new_segments(api);

    server.terminate();
    let off_at = SystemTime::now();
    drop(publisher);
    server.start_again();
    assert_eq!(wait_gap(api, "diskFull")["start"], start);
    wait_gap(api, "nodeOff");
    // A request for one second of a gap finds it, although a gap of that length would not be listed.
    let second = format!("start={}&end={}", rfc3339_millis(off_at), rfc3339_millis(off_at + Duration::from_secs(1)));
    assert_eq!(server.api(&format!("/v3/recordings/gaps/cam?{second}")).json()["items"][0]["cause"], "nodeOff");
    wait_start(api, "footageGap", &["the disk was full"]);
    assert_says(recordings(api, "gaps cam"), 0, &["the disk was full", "the server was not running"]);

    // Footage that ends soon after the start leaves no second gap.
    let publisher = publish(&server, "cam");
    wait_new_segments(api);
    drop(publisher);
    server.wait_log(&["recording stopped"]);
    server.restart_days_later(1);
    wait_end(api, "footageGap");
    let gaps = server.api("/v3/recordings/gaps/cam").json()["items"].take();
    let last_start = listed_segments(api).pop().unwrap()["start"].take();
    let is_earlier = |gap: &Value| gap["start"].as_str() < last_start.as_str();
    assert!(gaps.as_array().unwrap().iter().all(is_earlier), "{gaps}");
}

#[test]
fn kill_leaves_a_listed_gap() {
    let mut server = Server::with_paths("", "  cam: {record: yes, recordPartDuration: 200ms}\n");
    let api = server.api_address();
    let _publisher = publish(&server, "cam");
    wait::until("a second of footage", 30, || {
        listed_segments(api).pop().filter(|it| it["duration"].as_f64() > Some(1.0))
    });
    server.kill_and_start();
    wait_gap(api, "nodeOff");
}

#[test]
fn temporary_file_does_not_wipe_the_archive_silently() {
    namespace::alone(|| {
        with_archive("recordWhenFull: deleteOldest", |server, disk, files| {
            let api = server.api_address();
            let _publisher = publish(server, "cam");
            // The file grows as fast as the node makes way for it.
            for number in 0..22 {
                let write = || fs::write(disk.join(format!("copy{number}")), vec![0; 256 << 10]).ok();
                wait::until("space for the other program", 30, write);
            }
            wait::until("the loss of most footage", 40, || (count_existing(files) < 15).then_some(()));
            (0..22).for_each(|number| fs::remove_file(disk.join(format!("copy{number}"))).unwrap());
            wait_start(api, "footageEvicted", &["were deleted for space"]);
            wait_gap(api, "evicted");
            server.restart_days_later(2);
            wait_end(api, "footageEvicted");
        });
    });
}

#[test]
fn export_says_what_it_lacks() {
    let (server, _) = serve("");
    Footage::new(9).during(3..9).record(server.folder());
    let command = format!("recordings export cam clip.mp4 --start {} --end {}", date(0), date(20));
    assert_says(run_weft(server.api_address(), server.folder(), &command, None), 0, &["first 3.0 s", "last 11.0 s"]);
}
