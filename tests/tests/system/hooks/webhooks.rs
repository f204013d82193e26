//! Webhook events arrive in order, signed and without secrets. Failed deliveries are retried or counted.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::sync::{Arc, Mutex};

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use weft_tests::mock::MockServer;
use weft_tests::publisher::Publisher;
use weft_tests::rtsp::Player;
use weft_tests::server::Server;
use weft_tests::{ffmpeg, wait};

/// Starts an endpoint that records events signed with `hunter2`. `status` maps a request's index to its response.
pub(crate) fn endpoint(status: fn(usize) -> u16) -> (MockServer, Arc<Mutex<Vec<Value>>>) {
    let events = Arc::<Mutex<Vec<Value>>>::default();
    let kept = events.clone();
    let server = MockServer::start(move |stream, _| {
        let mut reader = BufReader::new(&stream);
        let lines = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
        let header = |line: String| line.split_once(": ").map(|(name, value)| (name.to_lowercase(), value.to_owned()));
        let headers: HashMap<String, String> = lines.filter_map(header).collect();
        let Some(length) = headers.get("content-length") else { return Ok(()) };
        let mut body = String::new();
        reader.take(length.parse().unwrap()).read_to_string(&mut body)?;
        let signed = format!("{}.{}.{body}", headers["webhook-id"], headers["webhook-timestamp"]);
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, b"hunter2"), signed.as_bytes());
        assert_eq!(headers["webhook-signature"], format!("v1,{}", STANDARD.encode(tag)));
        let mut events = kept.lock().unwrap();
        events.push(serde_json::from_str(&body)?);
        write!(&stream, "HTTP/1.1 {} X\r\nContent-Length: 0\r\nConnection: close\r\n\r\n", status(events.len() - 1))
    });
    (server, events)
}

#[test]
fn events_arrive_in_order_and_failures_are_counted() {
    let (flaky, events) = endpoint(|index| if index == 0 { 503 } else { 200 });
    let (refusing, refused) = endpoint(|_| 404);
    let server = Server::with(&format!(
        "webhooks:\n- {{url: 'http://{}/', secret: hunter2}}\n\
         - {{url: 'http://{}/', secret: whsec_aHVudGVyMg==, events: [online]}}",
        flaky.address(),
        refusing.address()
    ));
    let wait_event = |name: &str| {
        wait::until(name, 30, || events.lock().unwrap().iter().find(|event| event["type"] == name).cloned())
    };
    let publisher = Publisher::start(server.rtsp_address(), "cam?room=7&pass=hunter2").unwrap();
    drop(Player::start(server.rtsp_address(), &server.rtsp("cam?jwt=hunter2&token=hunter2")));
    assert_eq!(wait_event("unread")["data"]["reader"]["type"], "rtspSession");
    let online = &wait_event("online")["data"];
    assert_eq!([&online["path"], &online["query"]], ["cam", "room=7&pass=<redacted>"]);
    assert_eq!(online["source"]["id"], server.path("cam").unwrap()["source"]["id"]);
    drop(publisher);
    wait_event("unavailable");
    assert_eq!(wait_event("disconnect")["data"]["connection"]["type"], "rtspConn");

    let events = events.lock().unwrap().clone();
    assert_eq!(events[0], events[1], "a retry has the same id and body");
    let of_path: Vec<_> = events.iter().filter(|it| it["data"]["path"] == "cam").map(|it| &it["type"]).collect();
    assert_eq!(of_path, ["available", "online", "read", "unread", "offline", "unavailable"]);
    server.wait_log(&["webhook event given up", "404"]);
    let list = server.api("/v3/webhooks/list").json();
    let endpoints = [flaky.address(), refusing.address()].map(|address| format!("http://{address}"));
    let status =
        endpoints.map(|url| list["items"].as_array().unwrap().iter().find(|it| it["endpoint"] == url).unwrap());
    assert_eq!([&status[0]["retries"], &status[0]["failed"], &status[1]["failed"]], [1, 0, 1], "{list}");
    assert_eq!(refused.lock().unwrap().len(), 1);
    let shown = format!("{events:?} {} {}", server.process.log(), server.api("/v3/config/global/get").json());
    assert!(!shown.contains("hunter2"), "{shown}");
}

#[test]
fn recorded_segments_are_events() {
    let (endpoint, events) = endpoint(|_| 200);
    let wanted = "events: [recordSegmentCreate, recordSegmentComplete]";
    let server = Server::with(&format!(
        "webhooks: [{{url: 'http://{}/', secret: hunter2, {wanted}}}]\n\
         pathDefaults: {{record: yes, recordSegmentDuration: 1s}}",
        endpoint.address()
    ));
    let _publisher = ffmpeg::publish(&server, "cam", 1);
    let [created, completed] = wait::until("two events", 30, || events.lock().unwrap().first_chunk().cloned());
    assert_eq!([&created["type"], &completed["type"]], ["recordSegmentCreate", "recordSegmentComplete"]);
    let (created, completed) = (&created["data"], &completed["data"]);
    assert!(created["path"] == "cam" && created["segment"]["path"] == completed["segment"]["path"], "{created}");
    assert!(server.folder().join(completed["segment"]["path"].as_str().unwrap()).is_file());
    assert!(completed["segment"]["duration"].as_f64().unwrap() >= 1.0, "{completed}");
}
