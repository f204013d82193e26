//! A cluster shrinks to one node with `weft cluster remove`, and keeps its quorum.

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;

use super::growing::run_on;
use crate::recording::support::{assert_says, run_weft};

/// Removes a node through `last`, which must then accept a change.
fn remove(cluster: &Cluster, removed: usize, last: usize) {
    let name = &cluster.nodes[removed].name;
    let node = &cluster.nodes[last];
    let (code, text) = run_weft(node.api_address(), "/".as_ref(), &format!("cluster remove {name}"), None);
    assert_eq!(code, 0, "{text}");
    cluster.wait("a change to be accepted", |_| {
        node.ready() == Some(200)
            && node.send("POST", &format!("/v3/config/paths/replace/{name}"), &json!({})).status == 200
    });
}

fn form(names: &[&str]) -> Cluster {
    let cluster = Cluster::form(names);
    for name in names {
        assert_eq!(cluster.nodes[0].send("POST", &format!("/v3/config/paths/add/{name}"), &json!({})).status, 200);
    }
    cluster
}

#[test]
fn three_nodes_shrink_to_a_follower() {
    let _limit = Deadline::seconds(120);
    let mut cluster = form(&["a", "b", "c"]);
    let leader = cluster.leader();
    let last = (leader + 1) % 3;
    remove(&cluster, (leader + 2) % 3, last);
    remove(&cluster, leader, last);
    cluster.nodes[last].kill();
    cluster.nodes[last].start();
    cluster.wait("the last node to restart", |cluster| cluster.nodes[last].ready() == Some(200));
}

#[test]
fn only_voter_can_be_removed() {
    let _limit = Deadline::seconds(120);
    let cluster = form(&["a", "b"]);
    let voter = cluster.leader();
    remove(&cluster, voter, 1 - voter);
}

#[test]
fn drain_moves_the_only_vote() {
    let _limit = Deadline::seconds(120);
    let mut cluster = form(&["a", "b"]);
    let voter = cluster.leader();
    assert_says(run_on(&cluster.nodes[voter], "cluster drain --wait"), 0, &["is empty"]);
    cluster.wait("the other node to lead", |cluster| cluster.leader() != voter);
    cluster.nodes[voter].kill();
    drop(cluster.publish(1 - voter, "live"));
    assert_says(run_on(&cluster.nodes[voter], "config check"), 0, &["the only voter"]);
}

#[test]
fn dead_node_is_replaced_under_its_name() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    cluster.nodes[2].kill();
    cluster.wait("c to be down", |cluster| cluster.sees(0, 2, "down"));
    assert_says(run_on(&cluster.nodes[0], "cluster drain b"), 0, &["if node b stops now, the others have no quorum"]);

    let token = cluster.nodes[0].token(600);
    let new = cluster.add(&Setup::new("c"));
    cluster.nodes[new].start_with(&["--join", &token]);
    cluster.wait("the new node to vote", |cluster| {
        let nodes = cluster.nodes[0].ask("/cluster/nodes");
        nodes.as_array().unwrap().iter().any(|it| it["address"] == cluster.nodes[new].peer() && it["role"] == "voter")
    });
    let dead = format!("(down at {})", cluster.nodes[2].peer());
    assert_says(run_on(&cluster.nodes[0], "cluster remove c"), 1, &[&dead]);
    assert_says(run_on(&cluster.nodes[0], "cluster status"), 0, &["term: ", "log index"]);
}
