//! Nodes behind a load balancer without sticky sessions.

use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::json;
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::haproxy::Haproxy;
use weft_tests::publisher::claim;
use weft_tests::{ffmpeg, http, ports, rtmp, tools, wait};

fn status(address: SocketAddr, method: &str, url: &str) -> u16 {
    http::fetch(address, method, url, "", 20).expect("a response").status
}

/// Returns the status of a probe on the HLS port, the WebRTC port and the playback port.
fn probe(node: &Node, playback: SocketAddr, url: &str) -> [u16; 3] {
    [
        status(node.hls_address(), "GET", url),
        status(node.webrtc_address(), "OPTIONS", url),
        status(playback, "GET", url),
    ]
}

#[test]
fn media_ports_report_readiness() {
    let _limit = Deadline::seconds(120);
    let playback = SocketAddr::from(([127, 0, 0, 1], ports::tcp()));
    let [a, b, c] = ["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols());
    let a = a.with_variable("WEFT_PLAYBACK", "yes").with_variable("WEFT_PLAYBACKADDRESS", &playback.to_string());
    let mut cluster = Cluster::with_real_timers(&[a, b, c]);
    cluster.wait("a to be ready", |cluster| probe(&cluster.nodes[0], playback, "/~ready") == [200; 3]);
    for (request, expected) in [("drain", 503), ("undrain", 200)] {
        assert_eq!(cluster.nodes[0].send("POST", &format!("/cluster/nodes/a/{request}"), &json!({})).status, 200);
        cluster.wait(request, |cluster| probe(&cluster.nodes[0], playback, "/~ready") == [expected; 3]);
    }
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    cluster.wait("a to lose the quorum", |cluster| probe(&cluster.nodes[0], playback, "/~ready") == [503; 3]);
    assert_eq!(probe(&cluster.nodes[0], playback, "/~health"), [200; 3]);
}

#[test]
fn drain_fails_readiness_before_refusing_clients() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_variable("WEFT_DRAINDELAY", "10m")));
    let [a, b] = &cluster.nodes[..] else { unreachable!() };
    let view = b.send("POST", "/cluster/nodes/a/drain", &json!({})).json();
    assert!(view["draining"] == true && view["delaySecondsLeft"].as_f64() > Some(500.0), "{view}");
    assert_eq!(a.ask_ready(), 503);
    drop(cluster.publish(0, "cam"));

    // A deadline shortens the delay, and the command waits for it even on an empty node.
    let mut drain = Command::new(tools::weft());
    tools::run(
        drain
            .args(["cluster", "drain", "--wait", "--deadline", "2s", "--api"])
            .arg(format!("http://{}", a.api_address())),
    );
    assert!(cluster.try_publish(0, "late").is_err());
    let again = b.send("POST", "/cluster/nodes/a/drain", &json!({})).json();
    assert!(again["delaySecondsLeft"].is_null() && cluster.try_publish(0, "late").is_err(), "{again}");
}

#[test]
fn haproxy_balances_rtmp() {
    let _limit = Deadline::seconds(120);
    let keys = "rtmpTrustedProxies: [127.0.0.1]\nrtmpProxyHeader: required";
    let mut cluster =
        Cluster::with_real_timers(&["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols().with(keys)));
    let haproxy = Haproxy::before(&cluster.nodes);
    let _publisher = ffmpeg::publish_rtmp_to(&format!("rtmp://{}/cam", haproxy.rtmp));
    let owner = cluster.wait_owned("cam");
    cluster.wait_readable("cam");
    let mut players = [(); 2].map(|()| rtmp::Player::start(haproxy.rtmp, "cam"));
    for player in &mut players {
        player.video(30);
    }
    for at in (0..3).filter(|at| *at != owner) {
        cluster.wait("a reader on each idle node", |cluster| cluster.nodes[at].log().contains("reader joined"));
        cluster.nodes[at].kill();
    }

    // The running stream can still be read without a quorum.
    haproxy.wait_log("'rtmp' has no server available");
    rtmp::Player::start(haproxy.rtmp, "cam").video(30);
}

/// Starts an HLS session, and returns the URL of its media playlist.
fn join(node: &Node) -> String {
    wait::until("a playlist", 60, || {
        let playlist = http::fetch(node.hls_address(), "GET", "/cam/index.m3u8?cookieCheck=1", "", 20).ok()?.text();
        Some(format!("/cam/{}", playlist.lines().find(|line| line.contains("_stream.m3u8"))?))
    })
}

#[test]
fn drain_does_not_redirect_around_proxy() {
    let _limit = Deadline::seconds(120);
    let trusted = "hlsTrustedProxies: [127.0.0.1]\nwebrtcTrustedProxies: [127.0.0.1]\nrtspTrustedProxies: [127.0.0.1]";
    let setup = |name| Setup::new(name).with_all_protocols().with(trusted).known_as(&format!("{name}.example"));
    let cluster = Cluster::with(&["a", "b"].map(setup));
    let (node, _publisher) = (&cluster.nodes[0], cluster.publish_numbered(1, "cam", 1));
    let playlist = join(node);
    let mut encoder = claim(node.rtsp_address(), "raw").expect("the claim is accepted");
    assert_eq!(node.send("POST", "/cluster/nodes/a/drain", &json!({})).status, 200);

    assert_eq!(status(node.hls_address(), "GET", &playlist), 200);
    // The empty offer is rejected here instead of being sent elsewhere.
    let offer = http::fetch(node.webrtc_address(), "POST", "/cam/whep", "Content-Type: application/sdp\r\n", 20);
    assert_eq!(offer.expect("a response").status, 400);
    cluster.wait("the drain to be committed", |cluster| cluster.sees(1, 0, "draining"));
    let asked = encoder.asked(Instant::now() + Duration::from_millis(300)).expect("connected");
    assert!(asked.is_none(), "an RTSP client was redirected");
}

#[test]
fn hls_viewer_counts_once() {
    let _limit = Deadline::seconds(120);
    let metrics = [(); 3].map(|()| SocketAddr::from(([127, 0, 0, 1], ports::tcp())));
    let keys = |at: usize| format!("metrics: yes\nmetricsAddress: {}", metrics[at]);
    let mut cluster = Cluster::with_real_timers(
        &[0, 1, 2].map(|at| Setup::new(["a", "b", "c"][at]).with_all_protocols().with(&keys(at))),
    );
    let _publisher = cluster.publish_numbered(2, "cam", 1);
    let playlist = join(&cluster.nodes[0]);
    // Requests the playlist from a node, and returns how many readers that node reports.
    let readers = |cluster: &Cluster, at: usize| {
        let is_served = status(cluster.nodes[at].hls_address(), "GET", &playlist) == 200;
        let page = http::get(metrics[at], "/metrics?type=paths").ok().filter(|_| is_served)?.body;
        page.lines().find(|line| line.starts_with("paths_readers"))?.rsplit(' ').next()?.parse::<u32>().ok()
    };
    cluster.wait("only a to count it", |cluster| [0, 1, 2].map(|at| readers(cluster, at)) == [1, 0, 0].map(Some));
    let session = cluster.wait_for("a complete list", |cluster| {
        let list = cluster.nodes[1].get("/v3/hlssessions/list").filter(|list| list["items"][0]["node"] == "a")?;
        assert_eq!(list["itemCount"], 1, "{list}");
        Some(list["items"][0].clone())
    });
    let url = format!("/v3/hlssessions/get/{}", session["id"].as_str().expect("an id"));
    cluster.wait("the same session by its id", |cluster| cluster.nodes[2].ask(&url)["node"] == "a");
    cluster.wait("one reader of the path", |cluster| {
        cluster.nodes[2].ask("/v3/paths/get/cam")["readers"].as_array().is_some_and(|readers| readers.len() == 1)
    });

    cluster.nodes[0].kill();
    cluster.wait("one of the others to count it", |cluster| {
        [1, 2].map(|at| readers(cluster, at)).into_iter().sum::<Option<u32>>() == Some(1)
    });
}
