//! A full node redirects new viewers to a node that has capacity, and refuses those that it cannot redirect.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::publisher::Publisher;
use weft_tests::rtsp::{BackgroundPlayer, Player};
use weft_tests::server::Server;
use weft_tests::sys::Signal;
use weft_tests::{crowd, decoded, rtmp, srt, wait};

/// Anybody may read `cam` and `slate`, but nobody `private`.
const USERS: &str = "authInternalUsers:\n- {user: any, permissions: [{action: publish}, {action: api}, \
                     {action: read, path: cam}, {action: read, path: slate}]}";

/// The status of a response, followed by its `Location` if it has one.
fn ask(server: SocketAddr, request: &str) -> String {
    let mut stream = TcpStream::connect(server).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    let head: Vec<_> = BufReader::new(stream).lines().map(Result::unwrap).take_while(|it| !it.is_empty()).collect();
    let location = head.iter().filter_map(|line| line.split_once(':')).find(|it| it.0.eq_ignore_ascii_case("location"));
    format!("{}{}", head[0].split(' ').nth(1).unwrap(), location.map_or("", |(_, url)| url))
}

/// The responses to a new viewer of RTSP, HLS and WHEP.
fn first_requests([rtsp, hls, whep]: [SocketAddr; 3], path: &str, query: &str) -> [String; 3] {
    let offer = "Content-Type: application/sdp\r\nContent-Length: 0\r\n";
    [
        ask(rtsp, &format!("DESCRIBE rtsp://{rtsp}/{path}?{query} RTSP/1.0\r\nCSeq: 1\r\n\r\n")),
        ask(hls, &format!("GET /{path}/index.m3u8?{query} HTTP/1.1\r\nHost: {hls}\r\n\r\n")),
        ask(whep, &format!("POST /{path}/whep?{query} HTTP/1.1\r\nHost: {whep}\r\n{offer}\r\n")),
    ]
}

fn addresses(node: &Node) -> [SocketAddr; 3] {
    [node.rtsp_address(), node.hls_address(), node.webrtc_address()]
}

fn redirects_to(node: &Node, path: &str) -> [String; 3] {
    let [rtsp, hls, whep] = addresses(node);
    [
        format!("302 rtsp://{rtsp}/{path}?a=1&weftRedirect=1"),
        format!("307 http://{hls}/{path}/index.m3u8?a=1&weftRedirect=1"),
        format!("307 http://{whep}/{path}/whep?a=1&weftRedirect=1"),
    ]
}

fn play(node: &Node, target: &str) -> BackgroundPlayer {
    Player::start(node.rtsp_address(), &format!("rtsp://{}/{target}", node.rtsp_address())).in_background()
}

fn set(node: &Node, keys: &Value) {
    let answer = node.send("PATCH", "/v3/config/global/patch", keys);
    assert_eq!(answer.status, 200, "{}", answer.body);
}

/// Four nodes, of which `a` has capacity for one viewer.
fn cluster() -> Cluster {
    let setup = |name| {
        let setup = Setup::new(name).with_all_protocols().known_as("127.0.0.1").with(USERS);
        setup.with_path("slate", "alwaysAvailable: yes, alwaysAvailableTracks: [{codec: H264}]")
    };
    Cluster::with(&[setup("a").with("capacityReaders: 1"), setup("b"), setup("c"), setup("d")])
}

#[test]
fn full_node_redirects_once() {
    let _limit = Deadline::seconds(180);
    let cluster = cluster();
    let [a, b, c, d] = &cluster.nodes[..] else { unreachable!() };
    let _publishers = [cluster.publish_numbered(2, "cam", 1), cluster.publish_numbered(1, "private", 1)];
    cluster.wait_owner("cam", Some("c"));
    let _first = play(a, "cam");
    let is_sent = |path, to| first_requests(addresses(a), path, "a=1") == redirects_to(to, path);
    cluster.wait("redirects to the owner", |_| is_sent("cam", c));
    cluster.wait("redirects without authentication", |_| is_sent("private", b));
    assert_eq!(first_requests(addresses(a), "cam", "weftRedirect=1"), ["453", "503", "503"]);
    cluster.wait("b to know a's load", |_| {
        let load = &b.ask("/cluster/nodes")[0]["load"];
        load["full"] == true && load["readers"] == 1 && load["egressBitsPerSecond"].as_u64() > Some(0)
    });

    decoded::wait(&format!("rtsp://{}/slate", a.rtsp_address()), 1, 0);
    decoded::wait(&format!("http://{}/slate/index.m3u8", a.hls_address()), 1, 0);

    // With the owner full too, the node that relays the path is preferred to an idle one.
    let _others = [play(d, "cam?a=1&weftRedirect=1"), play(c, "cam")];
    cluster.wait("the query without the mark", |_| {
        d.ask("/v3/rtspsessions/list")["items"].as_array().unwrap().iter().any(|session| session["query"] == "a=1")
    });
    set(c, &json!({"capacityReaders": 1}));
    cluster.wait("redirects to the relay", |_| is_sent("cam", d));
    // Until b learns that d relays the path, it may choose d as an idle node.
    let route = cluster.wait_for("a route to the relay", |_| {
        b.get("/cluster/route?path=cam").filter(|route| route["node"] == "d" && route["carriesPath"] == true)
    });
    assert_eq!(route["urls"]["hls"], format!("http://{}/cam/index.m3u8", d.hls_address()));
    assert_eq!(route["urls"]["rtmp"], format!("rtmp://{}/cam", d.rtmp_address()));

    set(a, &json!({"hlsTrustedProxies": ["127.0.0.1"], "webrtcTrustedProxies": ["127.0.0.1"]}));
    cluster.wait("refusals through a proxy", |_| first_requests(addresses(a), "cam", "a=1")[1..] == ["503"; 2]);

    let _last = play(b, "cam");
    [b, d].into_iter().for_each(|node| set(node, &json!({"capacityReaders": 1})));
    cluster.wait("no route", |_| a.answer("/cluster/route?path=cam").is_some_and(|answer| answer.status == 503));
    cluster.wait("a refusal", |_| first_requests(addresses(a), "cam", "a=1")[0] == "453");
}

#[test]
fn viewers_that_arrive_together_are_redirected() {
    let _limit = Deadline::seconds(120);
    let cluster = cluster();
    let [a, b, ..] = &cluster.nodes[..] else { unreachable!() };
    let _publisher = cluster.publish_numbered(1, "cam", 1);
    cluster.wait_owner("cam", Some("b"));
    // It has been told about the stream, and is about to set it up.
    let mut first = TcpStream::connect(a.rtsp_address()).unwrap();
    write!(first, "DESCRIBE rtsp://{}/cam RTSP/1.0\r\nCSeq: 1\r\n\r\n", a.rtsp_address()).unwrap();
    assert!(BufReader::new(&first).lines().next().unwrap().unwrap().contains("200"));
    cluster.wait("redirects", |_| first_requests(addresses(a), "cam", "a=1") == redirects_to(b, "cam"));
    assert_eq!(first_requests(addresses(a), "cam", "weftRedirect=1")[0], "200", "a booking refuses nobody");
    drop(first);
    cluster.wait("the place to be free", |_| first_requests(addresses(a), "cam", "a=1")[0] == "200");
}

/// Stops the server for long enough to make its readers skip. Between two stops, it has no time to catch up.
fn stall(server: &Server, times: u32) {
    stall_with_breaks(server, times, Duration::from_millis(10));
}

fn stall_with_breaks(server: &Server, times: u32, running: Duration) {
    for _ in 0..times {
        thread::sleep(running);
        server.process.signal(Signal::Stop);
        thread::sleep(Duration::from_millis(700));
        server.process.signal(Signal::Continue);
    }
}

#[test]
fn node_that_falls_behind_is_full() {
    let _limit = Deadline::seconds(120);
    // Media that waits for a merged write is still unsent when the server stops.
    let server = Server::with("mergeWrite: 300ms");
    let addresses = [server.rtsp_address(), server.hls_address(), server.webrtc_address()];
    let describe = || ask(addresses[0], &format!("DESCRIBE {} RTSP/1.0\r\nCSeq: 1\r\n\r\n", server.rtsp(crowd::PATH)));
    let _crowd = crowd::start(&server, 99);
    stall(&server, 3);
    assert_eq!(describe(), "200", "a few viewers are never the cause");

    let _hundredth = Player::start(server.rtsp_address(), &server.rtsp(crowd::PATH)).in_background();
    wait::until("a stall that refuses nobody", 60, || {
        wait::until("the end of earlier stalls", 60, || (describe() == "200").then_some(()));
        stall(&server, 1);
        (describe() == "200").then_some(())
    });
    // A fast machine sends its whole backlog in 10 ms, and then has nothing to skip.
    let mut breaks = [10, 2, 1, 2, 4].map(Duration::from_millis).into_iter().cycle();
    wait::until("refusals, and skipped frames", 60, || {
        stall_with_breaks(&server, 3, breaks.next().unwrap());
        let is_full = first_requests(addresses, crowd::PATH, "") == ["453", "503", "503"];
        (is_full && server.api("/cluster/problems").body.contains("nodeOverloaded")).then_some(())
    });
    wait_start(server.api_address(), "nodeOverloaded", &["skipped frames"]);
    wait_start(server.api_address(), "nodeFull", &["fall behind"]);
    assert_eq!(server.path(crowd::PATH).unwrap()["readers"].as_array().unwrap().len(), 100);
    wait::until("capacity for another viewer", 60, || (describe() == "200").then_some(()));

    server.rewrite(&(server.ports().configuration("") + "  hooked: {runOnInit: sleep 600}\n"));
    server.wait_log(&["runOnInit", "started"]);
    stall(&server, 3);
    assert_eq!(describe(), "200", "a local client may be a hook");

    server.rewrite(&server.ports().configuration("capacityReaders: 1000"));
    server.wait_log(&["configuration reloaded", "capacityReaders"]);
    wait_end(server.api_address(), "nodeOverloaded");
    wait_end(server.api_address(), "nodeFull");
    stall(&server, 3);
    assert_eq!(describe(), "200", "a configured capacity replaces the measured one");
}

#[test]
fn full_node_refuses_every_protocol() {
    let _limit = Deadline::seconds(120);
    let server = Server::with("capacityReaders: 1");
    let _publisher = Publisher::start(server.rtsp_address(), "cam").unwrap();
    let first = Player::start(server.rtsp_address(), &server.rtsp("cam")).in_background();
    let answers = || first_requests([server.rtsp_address(), server.hls_address(), server.webrtc_address()], "cam", "");
    assert_eq!(answers(), ["453", "503", "503"]);
    let mut reader = rtmp::Connection::open(server.rtmp_address(), "cam", false, None).unwrap();
    assert_eq!(reader.wait_accepted(), Err("NetStream.Play.InsufficientBW".to_owned()));
    let _caller = srt::transmit(&srt::url(server.ports().srt, "read:cam"), "file://con");
    server.wait_log(&["SRT", "the node is full"]);
    wait_start(server.api_address(), "nodeFull", &["configured capacity"]);
    assert!(Publisher::start(server.rtsp_address(), "other").is_ok(), "publishers are not limited");
    assert_eq!(["cam", "a//b"].map(|path| server.api(&format!("/cluster/route?path={path}")).status), [409, 400]);

    drop(first);
    wait::until("capacity for another viewer", 30, || (answers()[0] == "200").then_some(()));
}
