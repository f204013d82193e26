//! Pool nodes join, serve viewers, and get no further rights.

use std::time::Instant;

use serde_json::{Value, json};
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Node, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::publisher::Refused;
use weft_tests::server::Server;
use weft_tests::{assert_timing, decoded, http, ports, problems, rtmp, srt, wait};

use super::edges::{administer, edge_token, play, receive};

pub(super) fn pool_token(cluster: &Cluster) -> String {
    administer(cluster, "token --pool")
}

/// The pool nodes that a node lists, in any state.
pub(super) fn pool_of(node: &Node) -> Vec<Value> {
    let nodes = node.ask("/cluster/nodes");
    nodes.as_array().unwrap().iter().filter(|node| node["role"] == "pool").cloned().collect()
}

pub(crate) fn start_ready(cluster: &mut Cluster, at: usize, arguments: &[&str]) {
    cluster.nodes[at].start_with(arguments);
    wait_ready(cluster, at);
}

pub(super) fn wait_ready(cluster: &Cluster, at: usize) {
    cluster.wait("the node to be ready", |cluster| cluster.nodes[at].ready() == Some(200));
}

fn assert_exits(node: &mut Node, words: &str) {
    wait::until("the node to exit", 30, || node.ended());
    let log = node.running().log();
    assert!(log.contains(words), "{log}");
    node.kill();
}

fn wait_unready(cluster: &Cluster, at: usize, words: &str) {
    let has_reason = |answer: http::Answer| answer.status == 503 && answer.body.contains(words);
    cluster.wait(words, |cluster| cluster.nodes[at].answer("/ready").is_some_and(has_reason));
}

#[test]
fn serves_every_protocol_and_no_publisher() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let core = Setup::new("a").with_all_protocols().known_as("127.0.0.9").with("capacityReaders: 1");
    let core = core.with_path("slate", "alwaysAvailable: yes, alwaysAvailableTracks: [{codec: H264}]");
    let core = core.with_path("door", &format!("source: '{}', sourceOnDemand: yes", cameras.url("door")));
    let mut cluster = Cluster::with(&[core]);
    let srt_port = ports::udp();
    let setup = Setup::new("p").with_all_protocols().known_as("127.0.0.1").with_variable("WEFT_SRT", "yes");
    let at = cluster.add_pool_node(setup.with_variable("WEFT_SRTADDRESS", &format!("127.0.0.1:{srt_port}")));
    // This data folder cannot be created.
    start_ready(&mut cluster, at, &["--data", "/proc/weft"]);
    let [core, pool] = &cluster.nodes[..] else { unreachable!() };

    receive(&mut play(pool, "door"));
    assert_eq!(cluster.owner_of("door"), Some(0));
    rtmp::Player::start(pool.rtmp_address(), "slate").video(20);
    decoded::wait(&format!("http://{}/slate/index.m3u8", pool.hls_address()), 1, 0);
    let whep = format!("  whep: {{source: 'whep://{}/slate/whep'}}\n", pool.webrtc_address());
    let client = Server::with_paths("", &format!("{whep}  srt: {{source: '{}'}}\n", srt::url(srt_port, "read:slate")));
    client.wait_ready("whep");
    client.wait_ready("srt");

    let _viewer = play(core, "door").in_background();
    cluster.wait("the full core node to redirect", |_| {
        let answer = http::fetch(core.hls_address(), "GET", "/slate/index.m3u8", "", 20).unwrap();
        answer.header("location").is_some_and(|url| url.contains(&pool.hls_address().to_string()))
    });

    assert!(matches!(cluster.try_publish(at, "cam"), Err(Refused::Status(503))));
    let mut encoder = rtmp::Connection::open(pool.rtmp_address(), "cam", true, None).unwrap();
    assert_eq!(encoder.wait_accepted(), Err("NetStream.Publish.Failed".to_owned()));
    let _caller = srt::transmit(&srt::url(srt_port, "publish:cam"), "file://con");
    cluster.wait("the reasons", |_| pool.log().matches("a pool node only serves viewers").count() >= 3);
    let offer =
        http::fetch(pool.webrtc_address(), "POST", "/cam/whip", "Content-Type: application/sdp\r\n", 20).unwrap();
    assert!(offer.header("location").is_some_and(|url| url.starts_with("http://127.0.0.9:")), "{}", offer.head);

    let answer = pool.send("POST", "/v3/config/paths/add/new", &json!({}));
    assert!(answer.body.contains("is a pool node and makes no changes"), "{}", answer.body);
    assert_eq!(pool.send("POST", "/cluster/tokens", &json!({"validForSeconds": 60})).status, 401);
    // The core node still has its one viewer.
    cluster.nodes.iter().for_each(|node| problems::wait_codes(node.api_address(), &["nodeFull"]));
    assert!(!pool.log().contains("has the CA key"), "other learners beside a single voter get it");
}

#[test]
fn lists_recordings_but_has_no_disk() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::with(&[Setup::new("a").with_path("cam", "record: yes, recordCopies: 2")]);
    let at = cluster.add_pool_node(Setup::new("viewers-only"));
    start_ready(&mut cluster, at, &[]);
    let _publisher = cluster.publish_numbered(0, "cam", 1);
    let pool = &cluster.nodes[at];
    cluster.wait("a segment", |_| pool.get("/v3/recordings/get/cam").is_some_and(|it| it["segments"][0].is_object()));
    let api = format!("--api=http://{}", pool.api_address());
    let status = pool.command().args(["recordings", "status", &api]).output().unwrap();
    let status = String::from_utf8_lossy(&status.stdout);
    assert!(status.contains("cam") && !status.contains("viewers-only"), "{status}");
    let report = pool.command().arg("doctor").output().unwrap();
    assert!(String::from_utf8_lossy(&report.stdout).contains("only the running node"), "{report:?}");
    assert!(!pool.data().with_file_name("recordings").exists());
}

#[test]
fn token_fits_one_role_until_revoked() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form(&["a"]);
    let token = pool_token(&cluster);
    let for_edge = edge_token(&cluster);
    let at = cluster.add(&Setup::new("p"));
    for (mode, token, words) in [
        ("pool", for_edge.clone(), "`weft cluster token --pool`"),
        ("pool", for_edge.replace("weftedge1", "weftpool1"), "cannot join the pool"),
        ("cluster", token.clone(), "add `--mode pool`"),
        ("cluster", token.replace("weftpool1", "weft1"), "the token is not valid"),
        ("pool", token.clone(), "belongs to a node that is not a pool node"),
    ] {
        cluster.nodes[at].start_with(&["--mode", mode, "--join", &token]);
        assert_exits(&mut cluster.nodes[at], words);
    }
    cluster.nodes[at].wipe();
    cluster.nodes[at].start_with(&["--mode", "pool"]);
    assert_exits(&mut cluster.nodes[at], "a pool node needs `--join`");

    let arguments = ["--mode", "pool", "--join", &token];
    start_ready(&mut cluster, at, &arguments);
    let tokens = administer(&cluster, "tokens");
    let id = tokens.lines().find(|line| line.contains(" pool ")).and_then(|line| line.split(' ').next()).unwrap();
    administer(&cluster, &format!("revoke {id}"));
    assert!(pool_of(&cluster.nodes[0]).is_empty());
    assert_exits(&mut cluster.nodes[at], "has forgotten this pool node");
    cluster.nodes[at].start_with(&arguments);
    assert_exits(&mut cluster.nodes[at], "was revoked");
}

#[test]
fn waits_for_its_cluster_and_follows_a_rekey() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::configure(Timers::Patient, &Setup::named(&["a"]));
    let at = cluster.add_pool_node(Setup::new("p"));
    let address = cluster.nodes[at].peer();
    let port_only = format!("--set=cluster.advertise={}", address.trim_start_matches("127.0.0.1"));
    cluster.nodes[at].start_with(&[&port_only]);
    wait_unready(&cluster, at, "trying to join the pool");
    cluster.nodes[at].terminate();
    assert!(cluster.nodes[at].log().contains("stopped before it served"));
    cluster.nodes[at].start_with(&[&port_only]);
    wait_unready(&cluster, at, "trying to join the pool");
    cluster.nodes[0].start();
    wait_ready(&cluster, at);
    assert_eq!(pool_of(&cluster.nodes[0])[0]["address"], address);

    administer(&cluster, "rekey");
    // Only new connections show which keys a node has.
    cluster.nodes[0].terminate();
    start_ready(&mut cluster, 0, &[]);
    let _publisher = cluster.publish_numbered(0, "cam", 1);
    cluster.wait_owner("cam", Some("a"));
    play(&cluster.nodes[at], "cam").video(20);

    cluster.nodes[at].terminate();
    assert!(pool_of(&cluster.nodes[0]).is_empty());
    cluster.nodes[at].start();
    assert_exits(&mut cluster.nodes[at], "was revoked");
}

#[test]
fn long_first_viewer_is_served_within_two_seconds() {
    let _limit = Deadline::seconds(180);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let _publisher = cluster.publish_numbered(0, "cam", 1);
    let token = pool_token(&cluster);
    let at = cluster.add_pool_node(Setup::new("p"));
    for (means, arguments) in [("a token", &["--join", &token][..]), ("the secret", &[])] {
        let mut times = [(); 9].map(|()| {
            let begun = Instant::now();
            start_ready(&mut cluster, at, arguments);
            let took = play(&cluster.nodes[at], "cam").video(20).at - begun;
            cluster.nodes[at].terminate();
            took
        });
        times.sort();
        print_figure(&format!("from the start with {means} to the first frame: {times:.2?}"));
        assert_timing!(times[4].as_secs() < 2, "{times:?}");
    }
}
