//! With `sourceStandby`, a second node pulls a source too.

use serde_json::json;
use weft_tests::camera::{Cameras, ONE_CLIENT, ONE_CLIENT_SILENTLY};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::problems;

fn cluster(zones: [&str; 3], path: &str, keys: &str) -> Cluster {
    let setups =
        ["a", "b", "c"].iter().zip(zones).map(|(name, zone)| Setup::new(name).in_zone(zone).with_path(path, keys));
    Cluster::with_real_timers(&setups.collect::<Vec<_>>())
}

#[test]
fn standby_is_in_another_zone_and_is_replaced() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let keys = format!("source: '{}', sourceStandby: yes", cameras.url("cam"));
    let zones = ["east", "east", "west"];
    let mut cluster = cluster(zones, "cam", &keys);
    let owner = cluster.wait_owned("cam");
    let has_registered = |node: &usize| cluster.nodes[*node].log().contains("standby registered");
    let standby = cluster.wait_for("a standby", |_| (0..3).find(has_registered));
    assert_ne!(zones[owner], zones[standby]);

    // A move just after the standby has connected must not look as if the camera had dropped the owner for it.
    let third = 3 - owner - standby;
    cluster.move_to(third, "cam");
    cluster.wait_standby("cam", standby);
    cluster.wait("two connections", |_| cameras.readers("cam") == 2);
    assert!(!cluster.nodes[standby].log().contains("backs off"));

    cluster.nodes[standby].kill();
    cluster.wait_standby("cam", owner);
    assert_eq!(cluster.owner_of("cam"), Some(third));
    assert_eq!(cameras.readers("cam"), 2);
}

#[test]
fn planned_takeover_by_a_new_standby_is_no_displacement() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let keys = format!("source: '{}', sourceStandby: yes, sourceNodes: [a, b]", cameras.url("cam"));
    let cluster = cluster(["east"; 3], "cam", &keys);
    let first = cluster.wait_owned("cam");
    for standby in [1 - first, first, 1 - first] {
        cluster.wait_standby("cam", standby);
        cluster.move_to(standby, "cam");
    }
    cluster.wait_standby("cam", first);
    let drain = format!("/cluster/nodes/{}/drain", cluster.nodes[1 - first].name);
    assert_eq!(cluster.nodes[2].send("POST", &drain, &json!({})).status, 200);
    cluster.wait("one connection", |cluster| cluster.owner_of("cam") == Some(first) && cameras.readers("cam") == 1);
    assert_eq!(cluster.nodes[2].send("POST", &drain.replace("drain", "undrain"), &json!({})).status, 200);
    cluster.wait_standby("cam", 1 - first);

    // This drain is undone as soon as it has had its effect.
    let drain = format!("/cluster/nodes/{}/drain", cluster.nodes[first].name);
    assert_eq!(cluster.nodes[2].send("POST", &drain, &json!({})).status, 200);
    cluster.wait("the takeover", |cluster| cluster.owner_of("cam") == Some(1 - first));
    assert_eq!(cluster.nodes[2].send("POST", &drain.replace("drain", "undrain"), &json!({})).status, 200);
    cluster.wait_standby("cam", first);
    assert!(cluster.nodes.iter().all(|node| !node.log().contains("backs off")));
}

#[test]
fn source_that_only_one_node_may_pull_lacks_its_standby() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let keys = format!("source: '{}', sourceStandby: yes, sourceNodes: [a]", cameras.url("cam"));
    let cluster = cluster(["east"; 3], "cam", &keys);
    problems::wait_start(cluster.nodes[1].api_address(), "standbyMissing", &["cam", "sourceNodes"]);
    assert_eq!(cameras.accesses().len(), 1);

    let changed = cluster.nodes[0].send("PATCH", "/v3/config/paths/patch/cam", &json!({"sourceNodes": ["a", "b"]}));
    assert_eq!(changed.status, 200);
    cluster.wait_standby("cam", 1);
    problems::wait_end(cluster.nodes[1].api_address(), "standbyMissing");
}

fn assert_standby_backs_off(path: &str, connections_max: usize) {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let keys = format!("source: '{}', sourceStandby: yes, sourceNodes: [a, b]", cameras.url(path));
    let cluster = cluster(["east"; 3], path, &keys);
    problems::wait_start(cluster.nodes[2].api_address(), "standbyMissing", &["dropped its first connection"]);
    cluster.wait("the camera to be pulled again", |_| cameras.readers(path) == 1);
    cluster.wait_readable(path);
    assert!(cameras.accesses().len() <= connections_max, "{:?}", cameras.accesses());
}

#[test]
fn standby_backs_off_from_a_camera_with_one_connection() {
    assert_standby_backs_off(ONE_CLIENT, 5);
}

/// That takes longer to tell from a failure of the owner.
#[test]
fn standby_backs_off_from_a_camera_that_stops_sending() {
    assert_standby_backs_off(ONE_CLIENT_SILENTLY, 12);
}
