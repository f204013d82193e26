//! A node whose disk is put back to a snapshot is replaced, and never votes with its old log.

use std::process::Command;

use serde_json::json;
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::{tools, wait};

use super::edges::add_path;

fn take_snapshot(node: &Node) {
    node.freeze();
    tools::run(Command::new("cp").arg("-a").arg(node.data()).arg(node.data().with_extension("snapshot")));
    node.thaw();
}

fn restore_snapshot(node: &mut Node) {
    node.kill();
    std::fs::remove_dir_all(node.data()).unwrap();
    std::fs::rename(node.data().with_extension("snapshot"), node.data()).unwrap();
}

/// The ids of the members with this name.
fn ids(node: &Node, name: &str) -> Vec<String> {
    let members = node.get("/cluster/nodes").unwrap_or_default();
    let named = members.as_array().into_iter().flatten().filter(|member| member["name"] == name);
    named.map(|member| member["id"].to_string()).collect()
}

/// Adds paths, and waits until a node has them.
fn write_entries(cluster: &Cluster, at: usize) {
    (0..5).for_each(|number| add_path(cluster, &format!("cam{number}"), &json!({})));
    cluster.wait("the entries", |cluster| {
        cluster.nodes[at].get("/v3/config/paths/get/cam4").is_some_and(|it| it["name"] == "cam4")
    });
}

fn assert_replaced(restarts: usize) {
    let _limit = Deadline::seconds(150);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let leader = cluster.leader();
    let restored = (leader + 1) % 3;
    let name = cluster.nodes[restored].name.clone();
    let former = ids(&cluster.nodes[leader], &name);
    take_snapshot(&cluster.nodes[restored]);
    for _ in 0..restarts {
        cluster.nodes[restored].start();
        cluster.wait_formed();
    }
    write_entries(&cluster, restored);
    restore_snapshot(&mut cluster.nodes[restored]);
    cluster.nodes[restored].start();
    cluster.wait("a new member in the place of the former one", |cluster| {
        let now = ids(&cluster.nodes[leader], &name);
        now.len() == 1 && now != former
    });
    cluster.wait_formed();
    assert!(cluster.nodes[restored].log().contains("restore from a disk snapshot"));
    assert_eq!(cluster.nodes[restored].ask("/v3/config/paths/get/cam4")["name"], "cam4");

    // The new member votes.
    cluster.nodes[leader].kill();
    let _publisher = wait::until("a publisher", 30, || cluster.try_publish(restored, "cam0").ok());
}

#[test]
fn node_whose_log_went_back_is_replaced() {
    assert_replaced(0);
}

#[test]
fn long_node_whose_incarnation_went_back_is_replaced() {
    assert_replaced(2);
}

#[test]
fn long_node_that_joined_with_a_token_asks_for_another() {
    let _limit = Deadline::seconds(150);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let token = cluster.nodes[0].token(60);
    let joined = cluster.add(&Setup::new("d"));
    cluster.nodes[joined].start_with(&["--join", &token]);
    cluster.wait_formed();
    take_snapshot(&cluster.nodes[joined]);
    write_entries(&cluster, joined);
    restore_snapshot(&mut cluster.nodes[joined]);
    cluster.nodes[joined].start();
    let log = wait::until("the node to exit", 60, || cluster.nodes[joined].ended());
    assert!(log.contains("weft cluster token"), "{log}");

    // After a failed attempt it must not found a cluster of its own, which would admit everybody to its footage.
    for arguments in [&["--join", &token][..], &[]] {
        cluster.nodes[joined].start_with(arguments);
        wait::until("the node to exit", 60, || cluster.nodes[joined].ended());
    }

    let token = cluster.nodes[0].token(60);
    cluster.nodes[joined].start_with(&["--join", &token]);
    cluster.wait("the node to be ready", |cluster| cluster.nodes[joined].ready() == Some(200));
    cluster.wait("one member of that name", |cluster| ids(&cluster.nodes[0], "d").len() == 1);
}

#[test]
fn long_intact_node_is_not_ready_beside_a_restored_majority() {
    let _limit = Deadline::seconds(150);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    cluster.expect_restore();
    let intact = cluster.leader();
    let restored = [1, 2].map(|step| (intact + step) % 3);
    restored.iter().for_each(|at| take_snapshot(&cluster.nodes[*at]));
    write_entries(&cluster, intact);
    cluster.nodes[intact].freeze();
    restored.iter().for_each(|at| restore_snapshot(&mut cluster.nodes[*at]));
    restored.iter().for_each(|at| cluster.nodes[*at].start());
    cluster.wait("a quorum", |cluster| restored.iter().all(|at| cluster.nodes[*at].ready() == Some(200)));
    cluster.nodes[intact].thaw();
    // openraft asserts that it never drops a committed entry.
    cluster.nodes[intact].expect_panic(60);
    let log = wait::until("the node to exit", 60, || cluster.nodes[intact].ended());
    assert!(log.contains("weft cluster leave --force"), "{log}");
}
