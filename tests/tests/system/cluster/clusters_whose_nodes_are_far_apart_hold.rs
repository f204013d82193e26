//! Nodes whose packets take 150 ms each way, and nobody has configured anything: the timings follow, nobody is thought dead
//! who lives, and a leader that dies is replaced.

use serde_json::Value;
use weft_tests::cluster::{Cluster, Node};
use weft_tests::deadline::Deadline;
use weft_tests::{assert_timing, wait};

const EACH_WAY_MS: u64 = 150;

/// Logged when the timings adapt; the number of milliseconds follows.
const FOLLOWS: &str = "timings adjusted to a round-trip time of up to ";

/// Each node is looked at so often, each time with a question to the leader that takes 200 ms: some 20 s.
const LOOKS: usize = 35;

fn term_of(status: &Value) -> (u64, String) {
    (status["term"].as_u64().expect("a term"), status["leader"].as_str().unwrap_or_default().to_owned())
}

/// What a node says; it may be asked again where it had no time to answer.
fn status_of(node: &Node) -> Value {
    wait::until("a status", 10, || node.status())
}

fn all_follow(cluster: &Cluster) -> bool {
    let has_margin = |rest: &str| rest.split("ms").next().and_then(|ms| ms.parse().ok()) >= Some(EACH_WAY_MS * 3);
    cluster.nodes.iter().all(|node| node.log().split(FOLLOWS).skip(1).any(has_margin))
}

#[test]
fn the_timings_follow_and_nobody_is_thought_dead() {
    let _limit = Deadline::seconds(240);
    let mut cluster = Cluster::form(&["a", "b", "c"]);
    for node in &cluster.nodes {
        assert_timing!(
            !node.log().contains("timings adjusted to a round-trip time"),
            "on one machine nothing is longer than usual"
        );
        node.delay(EACH_WAY_MS);
    }
    cluster.wait("all timings to follow", all_follow);
    // What was lost before that is found again: from here on nothing is lost any more.
    cluster.wait_formed();
    let publishers: Vec<_> = (0..3).map(|at| cluster.publish(at, &format!("cam{at}"))).collect();
    for at in 0..3 {
        cluster.wait_owner(&format!("cam{at}"), Some(&cluster.nodes[at].name));
    }
    let before = term_of(&status_of(&cluster.nodes[0]));
    for _ in 0..LOOKS {
        for node in &cluster.nodes {
            let status = status_of(node);
            let up = |other: &Value| other["state"] == "up";
            if term_of(&status) != before || !status["nodes"].as_array().expect("nodes").iter().all(up) {
                cluster.fail(&format!("{} lost somebody: {status}", node.name));
            }
        }
    }
    assert!(publishers.iter().all(|publisher| publisher.is_going()));

    let leader = cluster.leader();
    let other = (leader + 1) % 3;
    cluster.nodes[leader].kill();
    let _next = cluster.publish(other, "next");
    cluster.wait("the dead one to be down", |cluster| cluster.sees(other, leader, "down"));
    cluster.nodes[leader].start();
    cluster.wait_formed();
}
