//! The `user` and the `maxPublishBitrate` in an endpoint's response.

use std::time::Duration;

use weft_tests::auth_server::{AuthBehaviour, PASSWORD};
use weft_tests::deadline::Deadline;
use weft_tests::publisher::Publisher;
use weft_tests::{http, rtmp, signal};

use super::audit::summaries;
use super::setup::{Method, PATH, Protected, assert_answer, get_from};

#[test]
fn reply_names_the_user_of_every_action() {
    let _limit = Deadline::seconds(60);
    let node = Protected::start(Method::Http, "");
    let server = &node.server;
    node.auth.behave(AuthBehaviour::Body(r#"{"user": "ann"}"#));
    let _publisher = Publisher::start(server.rtsp_address(), PATH).unwrap();
    let _player = rtmp::Player::start(server.rtmp_address(), &format!("{PATH}?user=alias&pass=any"));
    server.wait_readers(PATH, 1);
    for list in ["rtspsessions", "rtmpconns"] {
        assert_eq!(server.api(&format!("/v3/{list}/list")).json()["items"][0]["user"], "ann", "{list}");
    }

    let token = format!("Authorization: Bearer {PASSWORD}\r\n");
    let add = |name: &str, keys: &str| {
        let route = format!("/v3/config/paths/add/{name}");
        http::send_with("POST", server.api_address(), &route, &token, keys, Duration::from_secs(20)).unwrap().status
    };
    // The endpoint admits everybody, so its name proves nothing.
    assert_eq!(add("command", r#"{"runOnRead": "true"}"#), 401);
    assert_answer(get_from(1, server.api_address(), "/v3/info", ""), 403, "Host header");

    node.auth.behave(AuthBehaviour::ForToken(200, r#"{"user": "bob"}"#));
    assert_eq!(add("door", "{}"), 200);
    let trail = summaries(&server.api("/cluster/audit").json(), &["user", "object", "result"]);
    assert!(trail.iter().any(|entry| entry == "bob door ok"), "{trail:?}");
}

#[test]
fn reply_names_the_user_of_the_console() {
    let _limit = Deadline::seconds(60);
    for (status, body) in [(200, r#"{"user": "bob"}"#), (403, r#"{"user": "bob", "paths": ["live/*"]}"#)] {
        let node = Protected::start(Method::Http, "");
        node.auth.behave(AuthBehaviour::ForToken(status, body));
        let token = format!("Authorization: Bearer {PASSWORD}\r\n");
        assert_answer(get_from(2, node.server.api_address(), "/v3/viewer/paths", &token), 200, r#""user":"bob""#);
    }
}

#[test]
fn reply_replaces_the_bitrate_limit() {
    let _limit = Deadline::seconds(90);
    let node = Protected::start(Method::Http, "pathDefaults: {maxPublishBitrate: 10000}");
    let server = &node.server;
    let publish = |path: &str, reply| {
        node.auth.behave(AuthBehaviour::Body(reply));
        let publisher = signal::publish(&format!("{} -c:a aac -f flv", signal::H264), 1, &server.rtmp(path));
        server.wait_ready(path);
        publisher
    };
    // They start first, so they would be disconnected first.
    let _raised = publish("raised", r#"{"maxPublishBitrate": 50000000}"#);
    let _unlimited = publish("unlimited", r#"{"maxPublishBitrate": 0}"#);
    let _unchanged = publish("unchanged", "{}");
    server.wait_log(&["path=unchanged", "publisher left", "maxPublishBitrate"]);
    assert!(server.is_alive("raised") && server.is_alive("unlimited"));

    node.auth.behave(AuthBehaviour::Body(r#"{"maxPublishBitrate": "8M"}"#));
    assert!(Publisher::start(server.rtsp_address(), "misspelt").is_err());
    server.wait_log(&["WAR", "`maxPublishBitrate` in the response"]);
}

#[test]
fn reply_limits_a_stream_key() {
    let _limit = Deadline::seconds(90);
    let node = Protected::start(Method::Http, "authHTTPStreamKeys: yes");
    node.auth.behave(AuthBehaviour::Body(r#"{"path": "trial", "maxPublishBitrate": 10000}"#));
    let _publisher = signal::publish(&format!("{} -c:a aac -f flv", signal::H264), 1, &node.server.rtmp("k3y"));
    node.server.wait_log(&["path=trial", "publisher left", "maxPublishBitrate"]);
}
