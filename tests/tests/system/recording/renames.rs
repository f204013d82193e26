//! Footage stays its camera's, whatever that is called.

use std::net::SocketAddr;

use serde_json::{Value, json};
use weft_proto::recording::RecordingFormat;
use weft_tests::server::Server;
use weft_tests::{http, wait};

use super::footage::{Footage, RECORD_PATH, date};
use super::playback_address;
use super::support::{assert_says, call, change, recordings, run_weft, wait_footage, write_days};

fn rename(api: SocketAddr, from: &str, to: &str) {
    change(api, "POST", &format!("paths/rename/{from}"), &json!({"name": to}));
}

/// The number of segments of each listed camera.
fn counts(server: &Server) -> Value {
    let list = server.api("/v3/recordings/list").json();
    list["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| json!([it["name"], it["segments"].as_array().unwrap().len()]))
        .collect()
}

#[test]
fn every_operation_follows_a_rename() {
    let (playback, keys) = playback_address();
    let server =
        Server::with_paths(&format!("{keys}pathDefaults: {{recordPath: '{RECORD_PATH}'}}"), "  door:\n  yard:\n");
    let api = server.api_address();
    let footage = Footage::new(9);
    let files = footage.record_as(server.folder(), "door", RecordingFormat::Fmp4);
    Footage::new(3).record_as(server.folder(), "yard", RecordingFormat::Fmp4);
    let plays = |path: &str| http::get(playback, &format!("/list?path={path}")).unwrap().status == 200;

    rename(api, "door", "front");
    assert_eq!((counts(&server), plays("front"), plays("door")), (json!([["front", 3], ["yard", 1]]), true, true));
    wait_footage(api, "front", |front| front["local"]["segments"] == 3);
    assert_says(run_weft(api, server.folder(), "recordings export front clip.mp4", None), 0, &["9.0 s"]);
    footage.assert_in(server.folder().join("clip.mp4"));
    assert_says(recordings(api, "verify front"), 0, &["3 segments"]);

    // Another camera takes the name, and a rollback undoes both renames.
    rename(api, "yard", "door");
    assert_eq!(counts(&server), json!([["door", 1], ["front", 3]]));
    rename(api, "front", "yard");
    assert_eq!(counts(&server), json!([["door", 1], ["yard", 3]]));
    assert_says(run_weft(api, server.folder(), "config rollback 0 --yes", None), 0, &[]);
    assert_eq!(counts(&server), json!([["door", 3], ["yard", 1]]));

    rename(api, "door", "gate");
    change(api, "POST", "paths/add/door", &json!({}));
    let delete = |path| {
        call(api, "DELETE", &format!("/v3/recordings/deletesegment?path={path}&start={}", date(0)), &Value::Null)
    };
    assert_eq!((plays("door"), delete("door").status, files[0].exists()), (false, 400, true));
    assert_eq!((delete("gate").status, files[0].exists()), (200, false));
}

#[test]
fn name_that_a_pattern_records_deletes_no_former_camera() {
    let defaults = format!("pathDefaults: {{record: yes, recordDeleteAfter: 0s, recordPath: '{RECORD_PATH}'}}");
    let server = Server::with_paths(&defaults, "  door:\n");
    let api = server.api_address();
    let files = Footage::new(3).record_as(server.folder(), "door", RecordingFormat::Fmp4);
    rename(api, "door", "gate");
    assert_says(recordings(api, "delete door --end 0s --yes"), 1, &["now called gate"]);
    assert!(files[0].exists());
}

#[test]
fn removed_camera_keeps_its_title_and_expiry() {
    let paths = "  door: {title: 前门, record: yes, recordDeleteAfter: 30d}\n";
    let mut server = Server::with_paths("pathDefaults: {recordPath: 'r/%path/%s'}", paths);
    write_days(&server.folder().join("r/door"), [1, 10]);
    server.kill_and_start();
    let api = server.api_address();
    wait::until("the notes", 30, || server.folder().join("r/.weft-retention.json").exists().then_some(()));
    // A pattern that deletes nothing would keep the footage for ever.
    change(api, "DELETE", "paths/delete/all_others", &Value::Null);
    rename(api, "door", "front");
    change(api, "DELETE", "paths/delete/front", &Value::Null);
    server.kill_and_start();

    let listed = server.api("/v3/viewer/paths").json()["items"].take();
    assert_eq!((listed.as_array().unwrap().len(), &listed[0]["title"]), (1, &json!("前门")), "{listed}");
    let expires = wait_footage(api, "front", |front| front["expires"].is_string())["expires"].take();
    let expires = weft_proto::time::parse_iso8601(expires.as_str().unwrap()).unwrap().unix_micros() / 1_000_000;
    let hours_left = (expires - weft_tests::auth_server::unix_seconds().cast_signed()) / 3600;
    assert_eq!(hours_left, 29 * 24 - 1);
}
