//! Typical backend uses of an endpoint: counting and kicking sessions by id, mapping stream keys, and keeping a few
//! internal users.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use weft_tests::auth_server::AuthBehaviour;
use weft_tests::clients::{Client, Transport};
use weft_tests::deadline::Deadline;
use weft_tests::publisher::Publisher;
use weft_tests::rtc::Aiortc;
use weft_tests::{http, rtmp, rtsp};

use super::setup::{MEDIA, Method, PATH, Protected, assert_answer, get_from, send_json};

#[test]
fn endpoint_sees_each_session_once() {
    let _limit = Deadline::seconds(90);
    let node = Protected::start(Method::Http, "");
    let (server, query) = (&node.server, "user=read&pass=s3cret");
    let (_publisher, target) = (node.publish(), format!("{PATH}?{query}"));
    let _rtsp = rtsp::Player::start(server.rtsp_address(), &server.rtsp(&target));
    let _rtmp = [(); 2].map(|()| rtmp::Player::start(server.rtmp_address(), &target));
    let get = |file: &str| http::fetch(server.hls_address(), "GET", &format!("/{PATH}/{file}"), "", 20).unwrap();
    assert_eq!(get(get(&format!("index.m3u8?{query}")).header("location").unwrap()).status, 200);

    server.wait_readers(PATH, 4);
    let (path, requests) = (server.path(PATH).unwrap(), node.auth.requests());
    let sessions = path["readers"].as_array().unwrap().iter().chain([&path["source"]]);
    let ids = |items: Vec<&Value>| BTreeSet::from_iter(items.iter().map(|item| item["id"].to_string()));
    assert_eq!((requests.len(), ids(requests.iter().collect())), (5, ids(sessions.collect())), "{requests:?}");
    assert!(requests[1..].iter().all(|request| request["query"] == query), "{requests:?}");

    // A ban takes effect at once.
    node.auth.behave(AuthBehaviour::Status(403));
    assert_eq!(get(&format!("index.m3u8?{query}")).status, 401);
    let kick = format!("/v3/rtspsessions/kick/{}", requests[0]["id"].as_str().unwrap());
    assert_eq!(send_json(server, "POST", &kick, "").status, 200);
}

#[test]
fn large_response_is_judged_by_status() {
    let _limit = Deadline::seconds(60);
    let node = Protected::start(Method::Http, "");
    node.auth.behave(AuthBehaviour::Body("<p>".repeat(100_000).leak()));
    let _publisher = Publisher::start(node.server.rtsp_address(), PATH).unwrap();
    node.server.wait_ready(PATH);
}

#[test]
fn stream_key_maps_to_public_path() {
    let _limit = Deadline::seconds(90);
    let node = Protected::start(Method::Http, "authHTTPStreamKeys: yes\npathDefaults: {overridePublisher: no}");
    let (server, key) = (&node.server, "live/k3y-0f-ann");
    for unusable in ["", "OK", r#"{"path": "../x"}"#] {
        node.auth.behave(AuthBehaviour::Body(unusable));
        assert!(Publisher::start(server.rtsp_address(), key).is_err(), "{unusable}");
    }
    server.wait_log(&["WAR", "`authHTTPStreamKeys`"]);

    node.auth.behave(AuthBehaviour::Body(r#"{"path": "by/rtsp", "user": "ann"}"#));
    let _rtsp = Publisher::start(server.rtsp_address(), key).unwrap();
    server.wait_ready("by/rtsp");
    let session = &server.api("/v3/rtspsessions/list").json()["items"];
    let session = session.as_array().unwrap().iter().find(|session| session["state"] == "publish").unwrap();
    assert_eq!([&session["path"], &session["user"]], ["by/rtsp", "ann"]);
    let refused = rtmp::Connection::open(server.rtmp_address(), key, true, None).unwrap().wait_accepted();
    assert!(refused.is_err(), "the public path is taken");

    node.auth.behave(AuthBehaviour::Body(r#"{"path": "by/rtmp"}"#));
    let _rtmp = Client::Ffmpeg.publish_looping(server, Transport::Rtmp, key, MEDIA);
    server.wait_ready("by/rtmp");

    node.auth.behave(AuthBehaviour::Body(r#"{"path": "by/whip"}"#));
    let _whip = Aiortc::publish(&format!("{}/{key}/whip", server.webrtc()), "vp8", "pcmu");
    server.wait_ready("by/whip");

    let lists = ["paths", "rtspsessions", "rtmpconns", "webrtcsessions"]
        .map(|kind| server.api(&format!("/v3/{kind}/list")).body);
    let shown = lists.concat() + &server.process.log();
    assert!(!shown.contains("k3y"), "{shown}");
}

#[test]
fn internal_users_beside_other_methods() {
    let _limit = Deadline::seconds(90);
    let admin = json!({"user": "admin", "pass": "r00t", "permissions": [{"action": "read"}, {"action": "api"}]});
    for method in [Method::Http, Method::Jwt] {
        let node = Protected::start(method, &format!("authInternalUsersFirst: yes\nauthInternalUsers: [{admin}]"));
        assert_answer(node.open_page(1, "user=admin&pass=r00t"), 200, "");
        assert_answer(node.open_page(1, "user=admin&pass=typo"), 401, "authentication failed");
        let login = "Authorization: Bearer admin:r00t\r\n";
        assert_answer(get_from(2, node.server.api_address(), "/v3/info", login), 200, "version");
        assert!(node.auth.requests().is_empty(), "internal passwords stay on the node");
        assert_answer(node.open_page(1, &node.query("read", &node.secret("read"))), 200, "");
        assert_answer(node.open_page(1, ""), 401, "authentication required");
    }
}
