//! A cluster shrinks to one node with `weft cluster remove`, and keeps its quorum.

use serde_json::json;
use weft_tests::cluster::Cluster;
use weft_tests::deadline::Deadline;

use crate::recording::support::run_weft;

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
