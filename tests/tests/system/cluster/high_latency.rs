//! With 150 ms of one-way delay and default settings, the timings adapt, no live node is marked down, and a dead leader
//! is replaced.

use serde_json::Value;
use weft_tests::cluster::{Cluster, Node};
use weft_tests::deadline::Deadline;
use weft_tests::{assert_timing, wait};

const EACH_WAY_MS: u64 = 150;

/// Logged when the timings adapt; the number of milliseconds follows.
const ADAPTED_LOG: &str = "timings adjusted to a round-trip time of up to ";

/// Status polls per node. Each includes a 200 ms request to the leader, for about 20 s in total.
const POLLS: usize = 35;

fn term_of(status: &Value) -> (u64, String) {
    (status["term"].as_u64().expect("a term"), status["leader"].as_str().unwrap_or_default().to_owned())
}

/// Fetches a node's status, retrying on timeout.
fn status_of(node: &Node) -> Value {
    wait::until("a status", 10, || node.status())
}

fn all_adapted(cluster: &Cluster) -> bool {
    let has_margin = |rest: &str| rest.split("ms").next().and_then(|ms| ms.parse().ok()) >= Some(EACH_WAY_MS * 3);
    cluster.nodes.iter().all(|node| node.log().split(ADAPTED_LOG).skip(1).any(has_margin))
}

#[test]
fn timings_adapt_without_false_failures() {
    let _limit = Deadline::seconds(240);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    for node in &cluster.nodes {
        assert_timing!(
            !node.log().contains("timings adjusted to a round-trip time"),
            "timings keep their defaults without delay"
        );
        node.delay(EACH_WAY_MS);
    }
    cluster.wait("all timings to adapt", all_adapted);
    // Nodes marked down before the timings adapted rejoin. None may be marked down after this.
    cluster.wait_formed();
    let publishers: Vec<_> = (0..3).map(|at| cluster.publish(at, &format!("cam{at}"))).collect();
    for at in 0..3 {
        cluster.wait_owner(&format!("cam{at}"), Some(&cluster.nodes[at].name));
    }
    let before = term_of(&status_of(&cluster.nodes[0]));
    for _ in 0..POLLS {
        for node in &cluster.nodes {
            let status = status_of(node);
            let up = |other: &Value| other["state"] == "up";
            if term_of(&status) != before || !status["nodes"].as_array().expect("nodes").iter().all(up) {
                cluster.fail(&format!("{} lost a peer or its leader: {status}", node.name));
            }
        }
    }
    assert!(publishers.iter().all(|publisher| publisher.is_connected()));
    cluster.wait("the API to list the far nodes' sessions", |cluster| {
        cluster.nodes[0].get("/v3/rtmpconns/list").zip(cluster.nodes[0].get("/v3/rtspsessions/list")).is_some_and(
            |(rtmp, rtsp)| {
                rtmp["itemCount"].as_u64().zip(rtsp["itemCount"].as_u64()).map(|(rtmp, rtsp)| rtmp + rtsp) == Some(3)
            },
        )
    });

    let leader = cluster.leader();
    let other = (leader + 1) % 3;
    cluster.nodes[leader].kill();
    let _next = cluster.publish(other, "next");
    cluster.wait("the killed node to be down", |cluster| cluster.sees(other, leader, "down"));
    cluster.nodes[leader].start();
    cluster.wait_formed();
}
