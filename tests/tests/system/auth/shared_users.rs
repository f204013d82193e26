//! Removing a user through one node ends that user's sessions on all nodes, and no others.

use std::time::Instant;

use serde_json::{Value, json};
use weft_tests::auth_server::PASSWORD;
use weft_tests::clients::{Client, Transport};
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::rtc::Aiortc;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{rtmp, rtsp};

use super::setup::{MEDIA, PATH, assert_answer, get_from, hls_address, user};

#[test]
#[expect(clippy::print_stdout, reason = "prints measurements")]
fn user_removal_is_clusterwide_and_durable() {
    let _limit = Deadline::seconds(150);
    let stays =
        json!({"user": "stays", "pass": PASSWORD, "ips": ["127.0.0.0/30"], "permissions": [{"action": "read"}]});
    let local = json!({"user": "any", "ips": ["127.0.0.1"], "permissions": [{"action": "api"}]});
    let users = format!("authInternalUsers: {}", json!([user("read"), user("publish"), stays, local]));
    let mut cluster =
        Cluster::with_real_timers(&["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols().with(&users)));
    let login = |user: &str| format!("user={user}&pass={PASSWORD}");
    let [a, b, c] = &cluster.nodes[..] else { unreachable!() };
    let mut publisher =
        Client::Ffmpeg.publish_looping(a, Transport::Tcp, &format!("{PATH}?{}", login("publish")), MEDIA);
    cluster.wait_owner(PATH, Some("a"));

    let path = format!("{PATH}?{}", login("read"));
    let _players =
        (rtsp::Player::start(b.rtsp_address(), &b.rtsp(&path)), rtmp::Player::start(c.rtmp_address(), &path));
    let browser = Aiortc::read(&format!("{}?{}", a.whep(PATH), login("read")));
    browser.wait_for("a connection", 40, |said| said["state"] == "connected");
    let [removed, staying] = ["read", "stays"].map(|user| hls_address(a.hls_address(), &login(user)));
    let status = |node: &Node, playlist: &str| get_from(1, node.hls_address(), playlist, "").0;
    // The third node first sees the token after the removal.
    cluster.wait("another node to accept the token", |_| status(b, &removed) == 200);
    assert_answer(get_from(9, a.hls_address(), &staying, ""), 401, "open the stream again");

    // Edit the list as a backend would, with the passwords redacted.
    let shown = &b.ask("/v3/config/global/get")["authInternalUsers"];
    let began = Instant::now();
    let patch = json!({"authInternalUsers": shown.as_array().unwrap()[1..]});
    assert_eq!(b.send("PATCH", "/v3/config/global/patch", &patch).status, 200);
    let took = cluster.measure("all sessions to end", began, |_| {
        [(a, "WebRTC"), (b, "RTSP"), (c, "RTMP")].iter().all(|(node, protocol)| {
            let is_end = |line: &str| line.contains("reader left: permission revoked") && line.contains(protocol);
            node.log().lines().any(is_end) && status(node, &removed) == 401
        })
    });
    println!("from the request to the end of the last session: {took:?}");

    for node in &cluster.nodes {
        cluster.wait("the other viewer to be served", |_| status(node, &staying) == 200);
    }
    publisher.assert_running();

    // The node that restarts misses the next removal, and its file still has all users.
    cluster.nodes[2].kill();
    let patch = json!({"authInternalUsers": [user("publish"), local]});
    cluster
        .wait("a removal", |cluster| cluster.nodes[0].send("PATCH", "/v3/config/global/patch", &patch).status == 200);
    cluster.nodes[2].start();
    cluster.wait("the restart", |cluster| cluster.nodes[2].ready().is_some());
    assert_eq!([&removed, &staying].map(|playlist| status(&cluster.nodes[2], playlist)), [401, 401]);
}

#[test]
fn legacy_path_credentials_work_via_api() {
    let _limit = Deadline::seconds(60);
    let mut server = Server::start();
    server.wait_log(&["private networks and configured users may publish and read"]);
    let _publisher = Client::Ffmpeg.publish_looping(&server, Transport::Tcp, PATH, MEDIA);
    server.wait_ready(PATH);
    let (hls, api) = (server.hls_address(), server.api_address());
    let anonymous = hls_address(hls, "");
    let replace = |keys: &Value| {
        let (route, limit) = (format!("/v3/config/paths/replace/{PATH}"), std::time::Duration::from_secs(20));
        let answer = weft_tests::http::send("POST", api, &route, &keys.to_string(), limit).unwrap();
        assert_eq!(answer.status, 200, "{}", answer.body);
    };
    replace(&json!({"readUser": "ann", "readPass": PASSWORD}));
    let shown = server.api(&format!("/v3/config/paths/get/{PATH}")).json();
    assert_eq!(shown["readPass"], "<redacted>");
    replace(&shown);
    server.kill_and_start();
    for (target, status) in
        [(&*anonymous, 401), ("/live/cam/", 401), ("/live/cam/?user=ann&pass=s3cret", 200), ("/other/", 200)]
    {
        assert_answer(get_from(1, hls, target, ""), status, "");
    }
}
