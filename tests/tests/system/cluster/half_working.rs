//! A node that half works gets only the work that it can do.

use std::net::SocketAddr;
use std::path::PathBuf;

use serde_json::json;
use weft_chaos::{Stalls, block_folder, unblock_folder};
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::haproxy::Haproxy;
use weft_tests::http;
use weft_tests::numbered::StrictReader;
use weft_tests::problems::{wait_codes, wait_end, wait_start};

use super::edges::add_path;
use crate::recording::support::run_weft;

/// Adds a recorded camera with short segments, and returns its owner.
fn add_camera(cluster: &Cluster, cameras: &Cameras, name: &str, mut keys: serde_json::Value) -> usize {
    (keys["source"], keys["record"], keys["recordSegmentDuration"]) =
        (cameras.url(name).into(), true.into(), "1s".into());
    add_path(cluster, name, &keys);
    cluster.wait_readable(name);
    cluster.wait_owned(name)
}

fn recordings(node: &Node) -> PathBuf {
    node.data().with_file_name("recordings")
}

fn wait_recorded_elsewhere(cluster: &Cluster, path: &str, unfit: usize) {
    cluster.wait("a recording on another node", |cluster| {
        cluster
            .owner_of(path)
            .is_some_and(|owner| owner != unfit && recordings(&cluster.nodes[owner]).join(path).is_dir())
    });
}

#[test]
fn recorded_cameras_leave_an_unwritable_folder() {
    let _limit = Deadline::seconds(150);
    let cameras = Cameras::start();
    let cluster = Cluster::form(&["a", "b", "c"]);
    let unfit = add_camera(&cluster, &cameras, "door", json!({}));
    let (node, api) = (&cluster.nodes[unfit], cluster.nodes[0].api_address());
    add_camera(&cluster, &cameras, "safe", json!({"sourceExclusive": true}));
    if cluster.wait_owned("safe") != unfit {
        cluster.move_to(unfit, "safe");
    }
    block_folder(&recordings(node)).unwrap();
    ["door", "safe"].iter().for_each(|path| wait_recorded_elsewhere(&cluster, path, unfit));
    wait_start(api, "cannotRecord", &[&format!(r#""nodes":["{}"]"#, node.name), "cannot be written"]);
    wait_end(api, "notRecorded");

    // It has the fewest paths, and still gets only those that are not recorded.
    assert_ne!(add_camera(&cluster, &cameras, "yard", json!({})), unfit);
    add_path(&cluster, "live", &json!({"source": cameras.url("live"), "sourceNodes": [node.name]}));
    cluster.wait_readable("live");
    let (code, text) = run_weft(api, "/".as_ref(), &format!("cluster move door {}", node.name), None);
    assert!(code == 1 && text.contains("cannot write the recordings"), "{text}");

    unblock_folder(&recordings(node)).unwrap();
    wait_end(api, "cannotRecord");
    cluster.move_to(unfit, "door");
}

#[test]
fn long_camera_leaves_the_folder_that_only_it_cannot_write() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let cluster = Cluster::form(&["a", "b", "c"]);
    let unfit = add_camera(&cluster, &cameras, "door", json!({}));
    block_folder(&recordings(&cluster.nodes[unfit]).join("door")).unwrap();
    wait_recorded_elsewhere(&cluster, "door", unfit);
    wait_start(cluster.nodes[0].api_address(), "cannotRecord", &["recordings/door"]);
    if add_camera(&cluster, &cameras, "yard", json!({})) != unfit {
        cluster.move_to(unfit, "yard");
    }
}

#[test]
fn long_fault_of_all_nodes_moves_nothing() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let owner = add_camera(&cluster, &cameras, "door", json!({"recordMinFree": "1000T"}));
    let api = cluster.nodes[0].api_address();
    wait_start(api, "notRecorded", &["door"]);
    wait_start(api, "cannotRecord", &["recordMinFree"]);
    let settled = cluster.owner(owner, "door");
    // The problem takes longer to start than a move would.
    cluster.nodes[owner].send_as_owner("PATCH", "/v3/config/paths/patch/door", &json!({"recordMinFree": "auto"}));
    // The lost footage stays a problem for an hour.
    wait_codes(api, &["footageGap"]);
    cluster.nodes[owner].send_as_owner("PATCH", "/v3/config/paths/patch/door", &json!({"recordMinFree": "999T"}));
    wait_start(api, "cannotRecord", &["recordMinFree"]);
    assert_eq!(cluster.owner(owner, "door"), settled);
}

#[test]
fn long_stalling_voter_is_a_problem_and_allows_a_failover() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let owner = add_camera(&cluster, &cameras, "door", json!({}));
    let [stalling, healthy] = [1, 2].map(|step| (owner + step) % 3);
    let api = cluster.nodes[healthy].api_address();
    let stalls = Stalls::begin(cluster.nodes[stalling].running().pid());
    wait_start(api, "nodeStalling", &[&format!(r#""names":["{}"]"#, cluster.nodes[stalling].name)]);
    cluster.nodes[owner].kill();
    wait_recorded_elsewhere(&cluster, "door", owner);
    drop(stalls);
    wait_end(api, "nodeStalling");
}

#[test]
fn long_node_without_relays_is_not_ready() {
    let _limit = Deadline::seconds(180);
    let cameras = Cameras::start();
    let cluster = Cluster::with_real_timers(&["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols()));
    let closed = add_camera(&cluster, &cameras, "door", json!({}));
    let [node, other, third] = [0, 1, 2].map(|step| &cluster.nodes[(closed + step) % 3]);
    let _publisher = cluster.publish_numbered(closed, "stage", 1);
    for peer in [other, third] {
        peer.cut_off(&relay_address(node));
        node.cut_off(&relay_address(peer));
    }
    // A port that closes later is found by the first viewer who needs it.
    cluster.wait("the node to be not ready", |_| {
        playlist(other.hls_address(), "stage").status != 200 && node.ready() == Some(503)
    });
    assert_eq!([node, other].map(|node| http::get(node.hls_address(), "/~ready").unwrap().status), [503, 200]);
    wait_recorded_elsewhere(&cluster, "door", closed);
    drop(StrictReader::start(other.rtsp_address(), "door"));

    let refusal = playlist(third.hls_address(), "stage");
    assert!(refusal.status == 503 && refusal.text().contains("cannot be reached from here"), "{}", refusal.head);

    cluster.nodes.iter().for_each(Node::heal);
    cluster.wait("the node to be ready", |_| node.ready() == Some(200));
    StrictReader::start(other.rtsp_address(), "stage").read_from(1, 5).unwrap();
}

/// Asks for a stream as a new HLS viewer does.
fn playlist(server: SocketAddr, path: &str) -> http::BinaryAnswer {
    let get = |file: &str| http::fetch(server, "GET", &format!("/{path}/{file}"), "", 30).unwrap();
    let first = get("index.m3u8");
    first.header("location").map_or_else(|| first.clone(), get)
}

fn relay_address(node: &Node) -> String {
    let mesh: SocketAddr = node.peer().parse().unwrap();
    format!("{}:{}", mesh.ip(), mesh.port() + 1)
}

#[test]
fn long_haproxy_serves_streams_without_a_quorum() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::with(&["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols()));
    let haproxy = Haproxy::before(&cluster.nodes);
    let _publisher = cluster.publish_numbered(0, "cam", 1);
    cluster.wait_owner("cam", Some("a"));
    cluster.nodes[1..].iter_mut().for_each(|node| _ = node.kill());
    // HAProxy's own refusal is a page, and the node's is not.
    cluster.wait("HAProxy to fall back", |_| {
        http::get(haproxy.hls, "/~ready").is_ok_and(|answer| answer.status == 503 && !answer.body.contains("<html>"))
    });
    cluster.wait("the playlist", |_| playlist(haproxy.hls, "cam").status == 200);
    assert_eq!(http::get(haproxy.webrtc, "/~health").unwrap().status, 200);
}
