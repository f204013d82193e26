//! Links that expire, and the limit on a publisher's bitrate.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use weft_tests::clients::Client::Ffmpeg9;
use weft_tests::clients::Transport::Tcp;
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::publisher::Publisher;
use weft_tests::rtsp::Player;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{http, signal};

use super::setup::{MEDIA, assert_answer, get_from, hls_address};
use crate::cluster::edges::join_edge;

const USERS: &str = "authInternalUsers:
  - {user: guard, pass: secret, permissions: [{action: read, path: live/cam}, {action: publish, path: live/cam}]}
  - {user: other, pass: secret, permissions: [{action: read}]}
  - {user: lan, pass: secret, ips: [127.0.0.0/8], permissions: [{action: read}]}
  - {user: any, ips: [127.0.0.1], permissions: [{action: api}]}";

fn send_as(node: &Node, login: &str, method: &str, route: &str, body: &Value) -> http::Answer {
    super::link_lifetime::send_as(node.api_address(), login, method, route, body)
}

fn make(node: &Node, login: &str, action: &str, path: &str, seconds: u64) -> http::Answer {
    send_as(node, login, "POST", "/v3/links/add", &json!({"action": action, "path": path, "validForSeconds": seconds}))
}

fn token(link: &http::Answer) -> String {
    link.json()["token"].as_str().unwrap_or_else(|| panic!("{}", link.body)).to_owned()
}

fn wait_disconnected(mut player: Player) {
    while player.next(Instant::now() + Duration::from_secs(1)).is_ok() {}
}

#[test]
fn link_works_everywhere_until_it_ends() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_all_protocols().with(USERS)));
    let edge = join_edge(&mut cluster, "shop");
    let (a, b, edge) = (&cluster.nodes[0], &cluster.nodes[1], &cluster.nodes[edge]);
    let publishing = token(&make(a, "guard:secret", "publish", "live/cam", 600));
    let _publisher = Ffmpeg9.publish_looping(a, Tcp, &format!("live/cam?token={publishing}"), MEDIA);
    cluster.wait_readable("live/cam");

    let link = make(a, "guard:secret", "read", "live/cam", 600);
    let reading = token(&link);
    cluster.wait("the link to spread", |_| {
        [b, edge].iter().all(|node| send_as(node, &reading, "GET", "/v3/viewer/paths", &json!({})).status == 200)
    });
    let play =
        |node: &Node, token: &str| Player::start(node.rtsp_address(), &node.rtsp(&format!("live/cam?token={token}")));
    let mut players = [b, edge].map(|node| play(node, &reading));
    players.iter_mut().for_each(|player| drop(player.video(20)));
    let playlist = hls_address(b.hls_address(), &format!("token={reading}"));
    assert_answer(
        get_from(1, b.hls_address(), &format!("/other/index.m3u8?token={reading}"), ""),
        401,
        "no permission",
    );
    assert!(Publisher::start(a.rtsp_address(), &format!("live/cam?token={reading}")).is_err());
    assert_eq!(send_as(a, &reading, "GET", "/v3/paths/list", &json!({})).status, 401);

    for (node, login, path, status) in [
        (a, "guard:secret", "other", 403),
        (a, "lan:secret", "live/cam", 401),
        (a, &reading, "live/cam", 403),
        (edge, "guard:secret", "live/cam", 409),
    ] {
        assert_eq!(make(node, login, "read", path, 60).status, status, "{login}");
    }
    assert_eq!(
        a.send("POST", "/v3/links/add", &json!({"action": "read", "path": "x", "validForSeconds": 9})).status,
        403
    );
    assert!(!a.ask("/v3/config/global/get").to_string().contains(&reading));

    let revoke = format!("/v3/links/delete/{}", link.json()["id"].as_str().unwrap());
    assert_eq!(send_as(b, "other:secret", "GET", "/v3/links/list", &json!({})).json()["itemCount"], 0);
    assert_eq!(
        ["other:secret", "guard:secret"].map(|login| send_as(b, login, "DELETE", &revoke, &json!({})).status),
        [404, 200]
    );
    players.into_iter().for_each(wait_disconnected);
    assert_eq!(get_from(1, b.hls_address(), &playlist, "").0, 401);

    let brief = token(&make(a, "guard:secret", "read", "live/cam", 3));
    wait_disconnected(play(a, &brief));
    assert_answer(get_from(1, a.hls_address(), &format!("/live/cam/index.m3u8?token={brief}"), ""), 401, "has expired");

    let guard = a.ask("/v3/config/internal-users/list")["items"][0]["id"].clone();
    let route = format!("/v3/config/internal-users/patch/{}", guard.as_str().unwrap());
    assert_eq!(a.send("PATCH", &route, &json!({"pass": "changed"})).status, 200);
    cluster.wait("the maker's links to end", |cluster| {
        cluster.nodes[0].log().contains("publisher left: permission revoked")
    });
}

#[test]
fn publisher_over_the_bitrate_is_disconnected() {
    let server =
        Server::with_paths("pathDefaults: {maxPublishBitrate: 20000}", "  modest: {maxPublishBitrate: 50000000}\n");
    let srt = format!("srt://127.0.0.1:{}?streamid=publish:srt", server.ports().srt);
    let _publishers = [
        ("rtsp -rtsp_transport tcp", server.rtsp("modest")),
        ("rtsp -rtsp_transport tcp", server.rtsp("tcp")),
        ("rtsp -rtsp_transport udp", server.rtsp("udp")),
        ("flv", server.rtmp("rtmp")),
        ("mpegts", srt),
    ]
    .map(|(format, url)| signal::publish(&format!("{} -c:a aac -f {format}", signal::H264), 1, &url));
    for path in ["tcp", "udp", "rtmp", "srt"] {
        server.wait_log(&[&format!("path={path}"), "publisher left", "maxPublishBitrate"]);
    }
    assert!(server.is_alive("modest"));
}
