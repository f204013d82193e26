//! Rolling upgrade of a cluster in use. The debug build simulates the next release: it supports one more level,
//! proposes a log entry that this release cannot read, and sends unknown messages throughout.

use std::process::Command;
use std::time::Duration;

use weft_tests::cluster::Cluster;
use weft_tests::deadline::Deadline;
use weft_tests::numbered::StrictReader;
use weft_tests::{tools, wait};

/// This release's highest protocol level.
const LEVEL: u64 = 8;

/// Logged by a node when it reads an entry of the next level.
const NEXT_LEVEL: &str = "an entry of the next level was agreed on";

/// The two publishers of the continuously read path. Each takes over while the other's node is upgraded.
const FIRST: u8 = 1;
const SECOND: u8 = 2;

fn ok<T>(cluster: &Cluster, result: Result<T, String>) -> T {
    result.unwrap_or_else(|error| cluster.fail(&error))
}

fn levels(cluster: &Cluster) -> Vec<Option<u64>> {
    let running = cluster.nodes.iter().filter(|node| node.is_running());
    running.map(|node| node.ask("/cluster/status")["level"].as_u64()).collect()
}

/// Upgrades a node as an operator would: drain, stop, replace, start.
fn upgrade(cluster: &mut Cluster, at: usize) {
    let api = format!("http://{}", cluster.nodes[at].api_address());
    let mut drain = Command::new(tools::weft());
    drain.args(["cluster", "drain", "--wait", "--deadline", "10s", "--api", &api]);
    let output = drain.output().expect("weft runs");
    if !output.status.success() {
        cluster.fail(&String::from_utf8_lossy(&output.stderr));
    }
    cluster.nodes[at].terminate();
    cluster.nodes[at].upgrade();
    cluster.nodes[at].start();
    cluster.wait_formed();
}

/// Checks that a stream published on any node can be read on every node.
fn check_all_routes(cluster: &Cluster, round: &str) {
    for from in 0..cluster.nodes.len() {
        let path = format!("{round}/{from}");
        let _publisher = cluster.publish_numbered(from, &path, FIRST);
        cluster.wait_owner(&path, Some(&cluster.nodes[from].name));
        for node in &cluster.nodes {
            let mut reader = StrictReader::start(node.rtsp_address(), &path);
            ok(cluster, reader.read_from(FIRST, 15));
        }
    }
}

#[test]
fn rolling_upgrade_keeps_readers_connected() {
    let _limit = Deadline::seconds(180);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let leader = cluster.leader();
    // Upgrade the leader second, so that both an old and a new leader get followers of the other release.
    let [one, two, three] = [(leader + 1) % 3, leader, (leader + 2) % 3];
    let first = cluster.publish_numbered(one, "cam", FIRST);
    let second = cluster.publish_numbered(two, "cam?standby=1", SECOND);
    cluster.wait_standby("cam", two);
    let mut reader = StrictReader::start(cluster.nodes[three].rtsp_address(), "cam");
    ok(&cluster, reader.read_from(FIRST, 10));

    upgrade(&mut cluster, one);
    ok(&cluster, reader.read_from(SECOND, 10));
    drop(first);
    check_all_routes(&cluster, "one-new");

    let first = cluster.publish_numbered(one, "cam?standby=1", FIRST);
    cluster.wait_standby("cam", one);
    upgrade(&mut cluster, two);
    ok(&cluster, reader.read_from(FIRST, 10));
    drop(second);
    check_all_routes(&cluster, "two-new");
    let changes: Vec<u8> = reader.take_changes().into_iter().map(|(publisher, _)| publisher).collect();
    assert_eq!(changes, [SECOND, FIRST], "the reader saw unexpected publisher changes");
    assert!(levels(&cluster).iter().all(|level| *level == Some(LEVEL)), "one node does not support the next level yet");

    let mut elsewhere = StrictReader::start(cluster.nodes[two].rtsp_address(), "cam");
    ok(&cluster, elsewhere.read_from(FIRST, 10));
    assert!(cluster.nodes.iter().all(|node| !node.log().contains(NEXT_LEVEL)));
    upgrade(&mut cluster, three);
    cluster.wait("the cluster to reach the next level", |cluster| {
        levels(cluster).iter().all(|level| *level == Some(LEVEL + 1))
    });
    cluster
        .wait("an entry of the next level", |cluster| cluster.nodes.iter().all(|node| node.log().contains(NEXT_LEVEL)));
    ok(&cluster, elsewhere.read_for(Duration::from_millis(500)));
    assert!(elsewhere.take_changes().is_empty() && first.is_connected());
    check_all_routes(&cluster, "all-new");
    cluster.check();

    // A downgrade is refused: the old binary cannot read the committed entries, so it exits with an error and leaves
    // the data untouched.
    cluster.nodes[three].terminate();
    cluster.nodes[three].downgrade();
    cluster.nodes[three].start();
    let output = wait::until("the old binary to exit", 30, || cluster.nodes[three].ended());
    assert!(output.contains("newer"), "{output}");
    cluster.nodes[three].upgrade();
    cluster.nodes[three].start();
    cluster.wait_formed();
    check_all_routes(&cluster, "again");
}
