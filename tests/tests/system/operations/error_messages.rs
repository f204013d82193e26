//! Common mistakes get a message with the cause and the way out.

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::publisher::Publisher;
use weft_tests::server::Server;
use weft_tests::{http, ports, tools};

/// Runs a command that must fail, and returns its message.
fn refusal(api: SocketAddr, arguments: &[&str]) -> String {
    let output = Command::new(tools::weft()).args(arguments).arg(format!("--api=http://{api}")).output().unwrap();
    assert!(!output.status.success(), "{arguments:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn mistakes_name_the_way_out() {
    let _limit = Deadline::seconds(120);
    let camera = format!("source: 'rtsp://127.0.0.1:{}/off'", ports::tcp());
    let cluster =
        Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_all_protocols().with_path("door", &camera)));
    let (node, existing) = (&cluster.nodes[0], tempfile::NamedTempFile::new().unwrap());
    let _publisher = cluster.publish(0, "stage");
    let data = format!("--data={}", node.data().display());
    for (api, arguments, expected) in [
        (node.hls_address(), &["cluster", "status"][..], "this is not the API"),
        (node.api_address(), &["cluster", "drain", "c"], "the nodes are a, b"),
        (node.api_address(), &["cluster", "move", "stage", "b"], "a client publishes it to node a"),
        (node.api_address(), &["cluster", "backup", existing.path().to_str().unwrap(), &data], "choose another name"),
        (node.api_address(), &["inspect", "door"], "is failing: cannot connect"),
        (cluster.nodes[1].api_address(), &["inspect", "door"], "is failing: cannot connect"),
    ] {
        cluster.wait(expected, |_| refusal(api, arguments).contains(expected));
    }
    let twice = node.send("POST", "/v3/config/paths/add/door", &json!({})).json();
    assert!(twice["error"] == "path already exists" && twice["hint"].to_string().contains("`replace`"), "{twice}");
    let unknown = node.send("POST", "/v3/config/paths/add/yard", &json!({"url": "rtsp://127.0.0.1/"}));
    assert!(unknown.body.contains("goes in `source`"), "{}", unknown.body);
}

#[test]
fn errors_have_codes() {
    let _limit = Deadline::seconds(60);
    let server = Server::with_paths("", "  cam:\n  idle:\n  closed: {disabled: yes}\n");
    let _publisher = Publisher::start(server.rtsp_address(), "cam").unwrap();
    server.wait_ready("cam");
    let origin = "Origin: http://site.example\r\n";
    for (target, code) in [
        ("/idle/index.m3u8?cookieCheck=1", "noStream"),
        ("/idle/stream.mp4", "noStream"),
        ("/idle/snapshot.mp4", "noStream"),
        ("/closed/stream.mp4", "pathNotConfigured"),
        ("/a,b/index.m3u8?cookieCheck=1", "invalidPath"),
        ("/a,b/snapshot.mp4", "invalidPath"),
        ("/cam/stream.mjpeg", "noCodec"),
        ("/cam/stream.mp4?codecs=hevc", "badRequest"),
    ] {
        let response = http::fetch(server.hls_address(), "GET", target, origin, 20).expect("a response");
        assert_eq!(response.header("weft-error"), Some(code), "{target}: {}", response.text());
        let exposed = response.header("access-control-expose-headers").unwrap_or_default();
        assert!(exposed.contains("Weft-Error"), "{target}");
        assert_eq!(response.header("weft-left-out").is_some(), code == "noCodec", "{target}");
    }
    for (method, route, code) in [
        ("POST", "/v3/config/paths/add/cam", "pathExists"),
        ("GET", "/v3/paths/get/nothing", "notFound"),
        ("GET", "/v3/nothing", "noRoute"),
        ("DELETE", "/v3/recordings/deletesegment?path=idle&start=2026-01-01T00:00:00Z", "noSegment"),
    ] {
        let body = http::send(method, server.api_address(), route, "{}", Duration::from_secs(20)).unwrap().json();
        assert_eq!(body["code"], code, "{route}: {body}");
    }
}
