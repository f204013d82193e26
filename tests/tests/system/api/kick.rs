//! Every session type is listed as `/openapi.json` describes, and a kick closes it with a protocol-level notice.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;
use weft_proto::rtmp::ClientEvent;
use weft_proto::rtp::{RtcpItem, rtcp};
use weft_proto::rtsp::machine::ClientMachine;
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::publisher::{Publisher, claim};
use weft_tests::rtc::Aiortc;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{http, rtmp, tools, wait};

use super::reader_limit::set_up;

/// Waits for an item in this state, or for any if its list has no states.
fn item(server: &Server, list: &str, state: &str) -> Value {
    wait::until(format_args!("{list} to {state}"), 60, || {
        let page = server.api(&format!("/v3/{list}/list")).json();
        let is_wanted = |item: &&Value| {
            item["state"].as_str().is_none_or(|own| own == state) && item["peerConnectionEstablished"] != false
        };
        page["items"].as_array()?.iter().find(is_wanted).cloned()
    })
}

fn kick(server: &Server, list: &str, state: &str) {
    let item = item(server, list, state);
    let id = item["id"].as_str().unwrap();
    assert_eq!(http::post(server.api_address(), &format!("/v3/{list}/kick/{id}")).unwrap().status, 200);
    wait::until(format_args!("the end of {item}"), 30, || {
        (server.api(&format!("/v3/{list}/get/{id}")).status == 404).then_some(())
    });
}

fn assert_described(item: &Value, schema: &Value) {
    let names = |object: &Value| object.as_object().unwrap().keys().cloned().collect::<BTreeSet<_>>();
    assert_eq!(names(item), names(&schema["properties"]));
    for (name, value) in item.as_object().unwrap() {
        let kind = match value {
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(number) if number.is_f64() => "number",
            Value::Number(_) => "integer",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        };
        assert!(schema["properties"][name]["type"].to_string().contains(kind), "{name} is {value}");
    }
}

#[test]
fn all_session_types_listed_and_kickable() {
    let _limit = Deadline::seconds(240);
    let server = Server::start();
    let load = |publish: String, read: &[String]| {
        let mut command = Command::new(tools::chaos());
        command.args("load -q --bitrate 50k --fps 10 --gop 500ms --duration 5m --ca server.crt".split(' '));
        command.args(["--publish", &publish, "--readers", &read.len().to_string()]).current_dir(server.folder());
        command.args(read.iter().flat_map(|url| ["--read", url]));
        Process::start("weft-chaos", command)
    };
    let _clients = [
        load(server.rtsps("a/1"), &[server.rtsps("a/1"), server.rtmps("a/1"), server.hls("a/1")]),
        load(server.rtmps("a/2"), &[server.rtsp("a/2"), server.rtmp("a/2")]),
        load(format!("whip://{}/a/3", server.webrtc_address()), &[]),
    ];
    server.wait_ready("a/3");
    let mut viewer = Aiortc::read(&server.whep("a/3"));
    viewer.wait_for("a connection", 60, |said| said["state"] == "connected");
    let schemas = &server.api("/openapi.json").json()["components"]["schemas"];
    let kickable = ["rtspsessions", "rtmpconns", "hlssessions", "rtspssessions", "rtmpsconns", "webrtcsessions"];
    for list in kickable.iter().chain(&["rtspconns", "rtspsconns", "hlsmuxers"]) {
        assert_described(&item(&server, list, "read"), &schemas[list.trim_end_matches('s')]);
    }
    kickable.iter().for_each(|list| kick(&server, list, "read"));
    // Without DTLS's close_notify it would take half a minute to notice.
    viewer.process.wait(20);
    kickable[3..].iter().for_each(|list| kick(&server, list, "publish"));
}

#[test]
fn kick_notifies_rtsp_and_rtmp_clients() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let publisher = Publisher::start(server.rtsp_address(), "cam").unwrap();
    let limit = Instant::now() + Duration::from_secs(90);

    let (mut reader, _) = set_up(&server);
    reader.ask(ClientMachine::play).unwrap();
    kick(&server, "rtspsessions", "read");
    let is_bye = |packet: &[u8]| rtcp::parse(packet).any(|item| matches!(item, RtcpItem::Bye { .. }));
    assert!(
        std::iter::from_fn(|| reader.frame(limit).ok()?).any(|(channel, packet, _)| channel == 1 && is_bye(&packet))
    );

    let (mut idle, _) = set_up(&server);
    kick(&server, "rtspsessions", "idle");
    idle.assert_torn_down();

    let mut reader = rtmp::Connection::open(server.rtmp_address(), "cam", false, None).unwrap();
    reader.wait_accepted().unwrap();
    kick(&server, "rtmpconns", "read");
    let is_end = |event| matches!(event, ClientEvent::Ended { code, .. } if code.starts_with("NetStream.Play."));
    assert!(std::iter::from_fn(|| reader.next(limit).ok()?).any(is_end));

    kick(&server, "rtspsessions", "publish");
    wait::until("the publisher to notice", 30, || (!publisher.is_connected()).then_some(()));

    let mut publisher = claim(server.rtsp_address(), "rtsp").unwrap();
    kick(&server, "rtspsessions", "publish");
    assert!(
        std::iter::from_fn(|| publisher.frame(limit).ok()?).any(|(channel, packet, _)| channel == 1 && is_bye(&packet))
    );

    let mut publisher = rtmp::Connection::open(server.rtmp_address(), "rtmp", true, None).unwrap();
    publisher.wait_accepted().unwrap();
    kick(&server, "rtmpconns", "publish");
    let mut said = Vec::new();
    publisher.stream().read_to_end(&mut said).unwrap();
    assert!(String::from_utf8_lossy(&said).contains("NetStream.Unpublish.Success"));
}
