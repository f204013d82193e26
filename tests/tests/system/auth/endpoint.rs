//! `authMethod: http`: the request format, and endpoints that hang, fail or revoke access.

use serde_json::json;
use weft_tests::auth_server::{AuthBehaviour, AuthServer};
use weft_tests::deadline::Deadline;
use weft_tests::publisher::Publisher;
use weft_tests::server::Server;
use weft_tests::wait;

use super::setup::{Method, PATH, Protected, assert_answer, get_from, hls_address, send_from};

const READER: &str = "user=read&pass=s3cret";

#[test]
fn request_matches_mediamtx() {
    let _limit = Deadline::seconds(60);
    let auth = AuthServer::start();
    let server = Server::with(&format!("externalAuthenticationURL: {}", auth.url("moved")));
    let _publisher = Publisher::start(server.rtsp_address(), "a/b?user=publish&pass=s3cret&x=1").unwrap();
    let session = &server.api("/v3/rtspsessions/list").json()["items"][0];
    let expected = json!({
        "ip": "127.0.0.1", "user": "publish", "password": "s3cret", "token": "s3cret", "action": "publish", "path": "a/b",
        "protocol": "rtsp", "id": session["id"], "query": "user=publish&pass=s3cret&x=1", "userAgent": session["userAgent"],
    });
    assert_eq!(auth.requests(), [expected.clone(), expected], "before and after the redirect");
    for (status, target, answer) in
        [(302, "/a/?pass=1", 401), (500, "/a/?pass=2", 503), (500, "/a/", 401), (204, "/b/", 200)]
    {
        auth.behave(AuthBehaviour::Status(status));
        assert_answer(get_from(1, server.hls_address(), target, ""), answer, "");
    }
    server.wait_log(&["WAR", "request to the authentication server failed: status 500"]);
}

#[test]
fn hanging_endpoint_delays_only_uncached_clients() {
    let _limit = Deadline::seconds(90);
    let node =
        Protected::start(Method::Http, "authHTTPCacheDuration: 5m\nauthHTTPExclude: [{action: read, path: open}]");
    let hls = node.server.hls_address();
    let known_are_served = || (2..12).for_each(|host| assert_answer(node.open_page(host, READER), 200, ""));
    known_are_served();
    node.auth.behave(AuthBehaviour::Hang);
    let waiting: Vec<_> = (0..256).map(|number| send_from(2, hls, &format!("/cam{number}/"), "")).collect();
    wait::until("the pool of one address to be full", 20, || (node.counted("waiting") == 256).then_some(()));
    assert_answer(node.open_page(2, "pass=new"), 503, "too many clients are waiting");
    assert_answer(get_from(2, hls, "/open/", ""), 200, "");
    known_are_served();
    drop(waiting);
    wait::until("abandoned requests to be dropped", 20, || (node.counted("waiting") == 0).then_some(()));
    assert_answer(node.open_page(2, "pass=new"), 503, "the authentication server does not answer");
}

#[test]
fn recheck_ends_sessions_only_on_refusal() {
    let _limit = Deadline::seconds(120);
    let mut node = Protected::start(Method::Http, "authHTTPRecheckInterval: 1s");
    let hls = node.server.hls_address();
    let _before_restart = node.publish();
    let playlist = hls_address(hls, READER);
    // After the restart, the viewer's password survives only in its token.
    node.server.kill_and_start();
    let mut publisher = node.publish();
    assert_answer(get_from(1, hls, &playlist, ""), 200, "#EXTM3U");
    let rechecks = || node.auth.requests().iter().filter(|request| request["user"] == "read").count();
    for behaviour in [AuthBehaviour::Normal, AuthBehaviour::Status(502), AuthBehaviour::Hang] {
        node.auth.behave(behaviour);
        let before = rechecks();
        wait::until("the recheck after the next", 30, || (rechecks() >= before + 2).then_some(()));
        assert_answer(get_from(1, hls, &playlist, ""), 200, "#EXTM3U");
        publisher.assert_running();
    }
    node.auth.behave(AuthBehaviour::Status(403));
    node.server.wait_log(&["publisher left: permission revoked", PATH]);
    wait::until("the viewer to be refused", 20, || (get_from(1, hls, &playlist, "").0 == 401).then_some(()));
}

#[test]
fn remote_api_exclusion_needs_api_yes() {
    let _limit = Deadline::seconds(60);
    let node = Protected::start(Method::Http, "authHTTPExclude: [{action: api}, {action: metrics}, {action: pprof}]");
    node.auth.behave(AuthBehaviour::Status(200));
    let from_another_host = |headers| get_from(2, node.server.api_address(), "/v3/paths/list", headers);
    assert_answer(from_another_host(""), 200, "itemCount");
    assert_answer(from_another_host("User-Agent: Mozilla/5.0\r\n"), 403, "Host header");
    let file = std::fs::read_to_string(node.server.folder().join("weft.yml")).unwrap();
    node.server.rewrite(&file.replace("api: yes\n", ""));
    node.server.wait_log(&["WAR", "`authHTTPExclude`", "only for this machine"]);
    node.server.wait_log(&["access has changed", "only this machine may use the API"]);
    assert_answer(from_another_host("Authorization: Bearer any:thing\r\n"), 401, "write `api: yes`");
    assert_eq!(weft_tests::http::get(node.server.api_address(), "/v3/paths/list").unwrap().status, 200);
    assert!(node.auth.requests().is_empty());
}
