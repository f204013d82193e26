//! Permissions, HTTP caching, on-demand sources, and snapshots from other nodes.

use serde_json::Value;
use weft_tests::auth_server::AuthServer;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::http;
use weft_tests::rtsp::Player;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;

use super::{PLAIN, assert_refused, clip, get, get_when_live, publish};

#[test]
fn needs_read_permission_but_no_session() {
    const READER: &str = "user=read&pass=s3cret";
    let _limit = Deadline::seconds(60);
    let auth = AuthServer::start();
    let server = Server::with(&format!(
        "authMethod: http\nauthHTTPAddress: {}\nauthHTTPExclude: [{{action: publish}}, {{action: api}}]\n\
         pathDefaults: {{maxReaders: 1}}",
        auth.url("auth")
    ));
    let _publisher = publish(&clip(server.folder(), "plain", PLAIN), &server.rtsp("cam"));
    server.wait_ready("cam");
    for address in [server.hls_address(), server.webrtc_address()] {
        for file in ["snapshot.jpg", "snapshot.mp4"] {
            assert_eq!(get(address, &format!("/cam/{file}")).status, 401);
            assert_eq!(get(address, &format!("/cam/{file}?{READER}")).status, 200);
        }
    }
    assert_eq!(get(server.hls_address(), "/cam/snapshot.jpg?user=read&pass=wrong").status, 401);
    let requests = auth.requests();
    let is_sessionless = |request: &Value| request["id"].is_null() && request["action"] == "read";
    assert!(requests.len() >= 5 && requests.iter().all(is_sessionless), "{requests:?}");

    let _only_reader = Player::start(server.rtsp_address(), &server.rtsp(&format!("cam?{READER}")));
    assert_eq!(get(server.hls_address(), &format!("/cam/snapshot.jpg?{READER}")).status, 200);
    server.wait_readers("cam", 1);
}

#[test]
fn keyframe_is_decoded_once_and_revalidated() {
    let _limit = Deadline::seconds(60);
    let server = Server::with("groupMaxAge: 10m");
    let hls = server.hls_address();
    assert_refused(&get(hls, "/cam/snapshot.jpg"), 404, "no one is publishing");
    let one_group = clip(server.folder(), "long", "-f lavfi -i testsrc2=size=96x64:rate=5:duration=60 -g 999");
    // A path may have the name of a snapshot.
    let _publisher = publish(&one_group, &server.rtsp("cam/snapshot.jpg"));
    server.wait_ready("cam/snapshot.jpg");
    assert!(get(hls, "/cam/snapshot.jpg/").text().contains("<weft-player"));
    let target = "/cam/snapshot.jpg/snapshot.jpg";
    std::thread::scope(|scope| {
        for width in (16..96).step_by(8) {
            scope.spawn(move || assert_eq!(get(hls, &format!("{target}?width={width}")).status, 200));
        }
    });

    let whole = get(hls, target);
    assert_eq!(whole.header("cache-control"), Some("private, no-cache"));
    assert_eq!(get(hls, &format!("{target}?width=4000")).body, whole.body, "never scaled up");
    let etag = whole.header("etag").unwrap();
    let condition = format!("If-None-Match: \"other\", W/{etag}\r\n");
    let unchanged = http::fetch(hls, "GET", target, &condition, 30).unwrap();
    assert_eq!((unchanged.status, unchanged.header("etag"), unchanged.body.len()), (304, Some(etag), 0));
    assert_eq!(http::fetch(hls, "GET", &format!("{target}?width=32"), &condition, 30).unwrap().status, 200);
    let head = http::fetch(hls, "HEAD", target, "", 30).unwrap();
    assert_eq!((head.header("content-length"), head.body.len()), (Some(&*whole.body.len().to_string()), 0));
    assert_refused(&get(hls, &format!("{target}?width=0")), 400, "`width` expects a number from 16 to 8192");

    // The log is written in order, so this refusal follows the lines of all decodings.
    assert_eq!(get(hls, "/last/unknown.m3u8").status, 404);
    server.wait_log(&["last/unknown.m3u8"]);
    assert_eq!(server.process.log().matches("decoded a keyframe").count(), 1);
}

#[test]
fn other_node_needs_no_relay() {
    let _limit = Deadline::seconds(120);
    let camera = Server::start();
    let plain = clip(camera.folder(), "plain", PLAIN);
    let _source = publish(&plain, &camera.rtsp("door"));
    let door = format!("source: '{}', sourceOnDemand: yes", camera.rtsp("door"));
    let cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_all_protocols().with_path("door", &door)));
    let (a, b) = (&cluster.nodes[0], &cluster.nodes[1]);
    let _publisher = publish(&plain, &a.rtsp("cam"));
    cluster.wait_owner("cam", Some("a"));

    for target in ["/cam/snapshot.jpg?width=160", "/cam/snapshot.mp4"] {
        let (here, there) = (get_when_live(a.hls_address(), target), get_when_live(b.hls_address(), target));
        assert_eq!((there.status, there.header("etag")), (200, here.header("etag")));
    }
    assert_eq!(get(b.api_address(), "/cluster/snapshot/cam?width=160").header("content-type"), Some("image/jpeg"));
    let is_relayed =
        |path: &str| [a, b].iter().any(|node| node.ask(&format!("/v3/paths/get/{path}"))["relays"].is_array());
    assert!(!is_relayed("cam"));
    let proxied = http::fetch(b.api_address(), "GET", "/cluster/snapshot/cam", "Via: 1.1 proxy\r\n", 30).unwrap();
    assert_eq!(proxied.status, 401);

    camera.wait_ready("door");
    assert_refused(&get(b.api_address(), "/cluster/snapshot/door"), 404, "no one is publishing");
    assert!(cluster.is_unowned(1, "door"), "a thumbnail must not start a source");
    // One of the nodes pulls the source, and the other relays it.
    for node in [b, a] {
        assert_eq!(get_when_live(node.hls_address(), "/door/snapshot.jpg").status, 200);
    }
    cluster.wait("a relay of the on-demand source", |_| is_relayed("door"));
}
