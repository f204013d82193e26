//! A stop of recording shows wherever the owner looks.

use serde_json::{Value, json};
use weft_tests::numbered::NumberedPublisher;
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::server::Server;
use weft_tests::{http, ports, wait};

use super::support::{assert_says, change, run_weft, wait_footage, wait_status, write_days};
use super::{SHORT, publish};
use crate::api::console::open_stream;
use crate::hooks::webhooks::endpoint;

#[test]
fn stop_is_shown_everywhere() {
    let (receiver, events) = endpoint(|_| 200);
    let metrics = std::net::SocketAddr::from(([127, 0, 0, 1], ports::tcp()));
    let server = Server::with_paths(
        &format!(
            "metrics: yes\nmetricsAddress: {metrics}\npathDefaults: {{{SHORT}, recordPath: 'r/%path/%s'}}\n\
             webhooks: [{{url: 'http://{}/', secret: hunter2, events: [recordStop, recordResume]}}]",
            receiver.address()
        ),
        "  cam: {recordDeleteAfter: 9d}\n  idle:\n",
    );
    let api = server.api_address();
    let weft = |arguments| run_weft(api, server.folder(), arguments, None);
    write_days(&server.folder().join("r/cam"), [3]);
    let _publisher = publish(&server, "cam");
    wait_footage(api, "cam", |cam| cam["state"] == "recording" && cam["local"]["segments"].as_u64() > Some(2));
    assert_eq!(wait_footage(api, "idle", |idle| idle["state"] == "waiting")["reason"], "the path has no publisher");
    wait_status(api, "the days that fit", |status| status["disks"][0]["days"].as_f64().filter(|days| *days > 0.0));
    assert_says(weft("paths"), 0, &["RECORDER", "recording", "3d", "DAYS THAT FIT"]);

    change(api, "PATCH", "paths/patch/cam", &json!({"recordMinFree": "1000000G"}));
    let stopped = wait_footage(api, "cam", |cam| cam["state"] == "stopped");
    assert!(stopped["reason"].as_str().unwrap().contains("recordMinFree"), "{stopped}");
    assert_eq!(server.path("cam").unwrap()["recordState"]["state"], "stopped");
    wait_start(api, "notRecorded", &["recordMinFree"]);
    assert_says(weft("paths"), 0, &["stopped", "Not being recorded: cam"]);
    assert_says(weft("doctor --config weft.yml --data data"), 1, &["Not being recorded: cam"]);
    assert!(http::get(metrics, "/metrics").unwrap().body.contains("weft_record_problems{kind=\"stopped\"} 1"));
    let lines = open_stream(api, "paths=1&events=9").unwrap().take(120);
    let mut frames = lines.filter_map(|line| serde_json::from_str::<Value>(line.strip_prefix("data: ")?).ok());
    assert!(frames.any(|frame| frame["events"].to_string().contains("Recording of cam stopped")));
    assert!(frames.any(|frame| frame["unrecorded"] == 1 && frame["paths"][0]["record"] == "stopped"));

    change(api, "PATCH", "paths/patch/cam", &json!({"recordMinFree": "0"}));
    let events = wait::until("two events", 30, || Some(events.lock().unwrap().clone()).filter(|all| all.len() >= 2));
    assert_eq!([&events[0]["type"], &events[1]["type"]], ["recordStop", "recordResume"]);
    assert_eq!(events[0]["data"]["path"], "cam");
    wait_footage(api, "cam", |cam| cam["state"] == "recording");
    wait_end(api, "notRecorded");
}

#[test]
fn event_camera_is_armed_or_waiting() {
    let server = Server::with_paths("", "  cam: {recordPreRoll: 2s}\n");
    let api = server.api_address();
    let publisher = NumberedPublisher::start(server.rtsp_address(), "cam", 1).unwrap();
    wait_footage(api, "cam", |cam| cam["state"] == "armed");
    assert_eq!(server.path("cam").unwrap()["recording"], false);
    drop(publisher);
    wait_footage(api, "cam", |cam| cam["state"] == "waiting");
}
