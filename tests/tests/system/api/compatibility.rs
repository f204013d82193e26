//! Tools that are written for MediaMTX 1.23 find its version, its defaults and its names of routes.

use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::deadline::Deadline;
use weft_tests::publisher::Publisher;
use weft_tests::server::Server;
use weft_tests::{rtsp, wait};

use super::send;

#[test]
fn switch_sets_version_and_defaults() {
    let _limit = Deadline::seconds(60);
    let server = Server::with_paths("compatibility: mediamtx", "  cam:\n");
    let version = env!("CARGO_PKG_VERSION");
    assert_eq!(server.api("/v3/info").json()["version"], format!("v1.23.0+weft.{version}"));
    assert_eq!(server.api("/health").json()["version"], format!("v{version}"));
    server.wait_log(&["compatibility: mediamtx", "authJWTExpiry", "recordDeleteWhenOff", "recordReadableBy"]);
    let patch = |body: Value| send(&server, "PATCH /v3/config/paths/patch/cam", "", &body).status;
    assert_eq!([patch(json!({"maxReaders": 3})), patch(json!({"maxReaders": null}))], [200, 200]);
    let path = server.api("/v3/config/paths/get/cam").json();
    assert_eq!(json!([path["maxReaders"], path["readerHold"], path["recordReadableBy"]]), json!([3, "0s", "all"]));
    assert_eq!(patch(json!({"runOnRead": "true"})), 401, "the guards stay");
}

#[test]
fn clients_outlive_their_entry() {
    let _limit = Deadline::seconds(60);
    let server = Server::with_paths("compatibility: mediamtx", "");
    let publisher = Publisher::start(server.rtsp_address(), "cam").unwrap();
    server.wait_ready("cam");
    let _reader = rtsp::Player::start(server.rtsp_address(), &server.rtsp("cam"));
    let clients = || server.path("cam").map(|path| json!([path["source"], path["readers"]]));
    let before = clients();
    for (route, entry) in
        [("POST /v3/config/paths/add/cam", "cam"), ("DELETE /v3/config/paths/delete/cam", "all_others")]
    {
        assert_eq!(send(&server, route, "", &json!({})).status, 200);
        wait::until("the entry to apply", 20, || server.path("cam").filter(|path| path["confName"] == entry));
        // Sessions that are ended close a moment later.
        std::thread::sleep(Duration::from_secs(1));
        assert!(publisher.is_connected(), "{route}");
        assert_eq!(clients(), before, "{route}");
    }
    assert_eq!(send(&server, "DELETE /v3/config/paths/delete/all_others", "", &Value::Null).status, 200);
    wait::until("the publisher to be disconnected", 20, || (!publisher.is_connected()).then_some(()));
}

#[test]
fn renamed_routes_match_the_old_ones() {
    let _limit = Deadline::seconds(60);
    let server =
        Server::with_paths("", "  cam: {forward: [{dest: 'rtmp://127.0.0.1:1/a#b', disabled: yes}]}\n  delete:\n");
    let publisher = Publisher::start(server.rtsp_address(), "cam").unwrap();
    let described = server.api("/openapi.json").json();
    let lists = "rtsp/conns rtsp/sessions rtsps/conns rtsps/sessions rtmp/conns rtmps/conns srt/conns hls/muxers \
                 hls/sessions webrtc/sessions";
    for list in lists.split(' ') {
        let [new, old] = [list, &list.replace('/', "")].map(|name| format!("/v3/{name}/list"));
        let ids = |route: &str| -> Vec<Value> {
            server.api(route).json()["items"].as_array().expect(route).iter().map(|item| item["id"].clone()).collect()
        };
        assert_eq!(ids(&new), ids(&old));
        assert!(described["paths"][&new].is_object() && described["paths"][&old].is_object(), "{new}");
    }
    for (new, old) in [
        ("config/path-defaults/get", "config/pathdefaults/get"),
        ("paths/forward-dests/list?path=cam", "paths/forward/list?path=cam"),
    ] {
        let [new, old] = [new, old].map(|route| server.api(&format!("/v3/{route}")));
        assert_eq!((new.status, new.json()), (200, old.json()));
    }
    let status = |route: &str, body: Value| send(&server, route, "", &body).status;
    assert_eq!(status("PATCH /v3/config/path-defaults/patch", json!({"maxReaders": 7})), 200);
    assert_eq!(status("PATCH /v3/config/path-defaults/patch", json!({"runOnRead": "true"})), 401);
    assert_eq!(server.api("/v3/config/pathdefaults/get").json()["maxReaders"], 7);
    assert_eq!(server.api("/v3/recordings/segments/delete").json()["items"], json!([]), "a path of that name");

    let kicks: Vec<_> =
        described["paths"].as_object().unwrap().keys().filter(|it| it.ends_with("/kick/{id}")).collect();
    assert_eq!(kicks.len(), 8, "`weft sessions` would list a session twice: {kicks:?}");
    let connection = server.api("/v3/rtsp/conns/list").json()["items"][0]["id"].as_str().unwrap().to_owned();
    assert_eq!(server.api(&format!("/v3/rtsp/conns/get/{connection}")).status, 200);
    assert_eq!(status(&format!("POST /v3/rtsp/conns/kick/{connection}"), Value::Null), 200);
    wait::until("the end of the connection", 20, || (!publisher.is_connected()).then_some(()));
}

#[test]
fn filler_is_recorded_on_request() {
    let _limit = Deadline::seconds(120);
    let keys = "alwaysAvailable: yes, alwaysAvailableTracks: [{codec: H264}], record: yes, recordPartDuration: 100ms";
    let paths = format!("  live-only: {{{keys}}}\n  always: {{{keys}, alwaysAvailableRecorded: yes}}\n");
    let server = Server::with_paths("", &paths);
    let starts = |path: &str| server.api(&format!("/v3/recordings/get/{path}")).json()["segments"].clone();
    let wait_recorded =
        |path: &str| wait::until(format_args!("a segment of {path}"), 30, || starts(path).get(0).cloned());
    let patch = |path: &str, is_recorded: bool| {
        let body = json!({"alwaysAvailableRecorded": is_recorded});
        assert_eq!(send(&server, &format!("PATCH /v3/config/paths/patch/{path}"), "", &body).status, 200);
    };
    let is_recording = |path: &str| server.path(path).unwrap()["recording"] == true;
    server.wait_ready("live-only");
    let segment = wait_recorded("always");
    assert!(is_recording("always") && !is_recording("live-only"));
    assert_eq!(starts("live-only"), json!([]));

    patch("live-only", true);
    patch("always", false);
    wait_recorded("live-only");
    wait::until("the recorder to stop", 30, || (!is_recording("always")).then_some(()));
    let start = segment["start"].as_str().unwrap().replace('+', "%2B");
    let deletion = format!("DELETE /v3/recordings/segments/delete?path=always&start={start}");
    wait::until("the segment to be complete", 30, || {
        (send(&server, &deletion, "", &Value::Null).status == 200).then_some(())
    });
    assert_eq!(starts("always"), json!([]));

    assert_eq!(send(&server, "DELETE /v3/config/paths/delete/live-only", "", &Value::Null).status, 200);
    let count = |query: &str| server.api(&format!("/v3/paths/list?search=LIVE{query}")).json()["itemCount"].clone();
    wait::until("the path to end", 30, || (count("") == 0).then_some(()));
    assert_eq!(count("&includeRecordings=true"), 1);
}
