//! A node that cannot write its log gets no work.

use serde_json::json;
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::numbered::StrictReader;
use weft_tests::problems::wait_start;

use super::edges::{add_path, administer, wait_held};

/// Forms a cluster whose node `c` has a small disk.
fn form() -> Cluster {
    Cluster::with(&[Setup::new("a"), Setup::new("b"), Setup::new("c").on_small_disk(32)])
}

/// Fills that disk, and writes to the log until the node has noticed.
fn stall(cluster: &Cluster) {
    cluster.nodes[2].fill_disk();
    let mut number = 0;
    cluster.measure("a write to fail", std::time::Instant::now(), |cluster| {
        number += 1;
        let keys = json!({"runOnRead": format!("true {}", "x".repeat(20_000))});
        cluster.nodes[0].send_as_owner("POST", &format!("/v3/config/paths/add/large{number}"), &keys);
        cluster.nodes[2].log().contains("cannot be written")
    });
    wait_start(cluster.nodes[0].api_address(), "diskFailed", &[]);
    cluster.wait("another leader", |cluster| cluster.leader() != 2);
}

#[test]
fn standby_with_a_full_disk_is_skipped() {
    let _limit = Deadline::seconds(120);
    let cluster = form();
    let active = cluster.publish_numbered(0, "stage", 1);
    let _first = cluster.publish_numbered(2, "stage?standby=1&rank=1", 2);
    let _second = cluster.publish_numbered(1, "stage?standby=1&rank=2", 3);
    (1..3).for_each(|at| cluster.wait_standby("stage", at));
    stall(&cluster);
    let mut reader = StrictReader::start(cluster.nodes[1].rtsp_address(), "stage");
    reader.read_from(1, 5).unwrap();
    drop(active);
    reader.read_from(3, 5).unwrap();
    assert!(!cluster.nodes[1].log().contains("owner=c "), "the path was given to the stalled node");
}

#[test]
fn stream_survives_a_promotion_that_cannot_be_stored() {
    let _limit = Deadline::seconds(180);
    let mut cluster = Cluster::with(&["a", "b", "c"].map(Setup::new));
    for (path, offset) in [("follower", 1), ("leader", 0)] {
        let full = (cluster.leader() + offset) % 3;
        let [owner, healthy] = [1, 2].map(|step| (full + step) % 3);
        let active = cluster.publish_numbered(owner, path, 1);
        let _first = cluster.publish_numbered(full, &format!("{path}?standby=1&rank=1"), 2);
        let _second = cluster.publish_numbered(healthy, &format!("{path}?standby=1&rank=2"), 3);
        cluster.wait_standby(path, full);
        cluster.wait_standby(path, healthy);
        let mut reader = StrictReader::start(cluster.nodes[healthy].rtsp_address(), path);
        reader.read_from(1, 5).unwrap();

        cluster.nodes[full].fail_writes();
        drop(active);
        // A node can apply an entry that only the others have stored, and then serves the stream itself.
        reader.read_from_any(&[2, 3], 50).unwrap();
        cluster.nodes[full].heal();
        cluster.wait_formed();
    }
}

#[test]
fn drain_and_demand_avoid_a_full_disk() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let cluster = form();
    let names = |prefix: &'static str| (0..6).map(move |number| format!("{prefix}{number}"));
    for name in names("demand") {
        let keys = json!({"source": cameras.url(&name), "sourceOnDemand": true, "sourceNodes": ["b", "c"]});
        add_path(&cluster, &name, &keys);
    }
    stall(&cluster);
    for name in names("demand") {
        drop(StrictReader::start(cluster.nodes[0].rtsp_address(), &name));
    }
    for name in names("always") {
        add_path(&cluster, &name, &json!({"source": cameras.url(&name)}));
        cluster.wait_readable(&name);
    }
    administer(&cluster, "drain a");
    names("always").for_each(|name| wait_held(&cluster, &name, 1));
    assert!(!cluster.nodes[2].log().contains("source started"), "the stalled node was asked to pull");
}
