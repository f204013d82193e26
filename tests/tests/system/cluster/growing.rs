//! Machines that have run alone become one cluster, and a lone node grows to five and back.

use serde_json::json;
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Node, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::wait;

use super::edges::{add_path, administer, is_live, play};
use super::first_configuration::{USERS, refuses_strangers};
use crate::recording::support::assert_says;

pub(super) fn wait_ready(node: &Node) {
    wait::until(format!("{} to be ready", node.name), 30, || (node.ready() == Some(200)).then_some(()));
}

pub(crate) fn start_alone(node: &mut Node) {
    node.start_with(&["--mode", "standalone"]);
    wait_ready(node);
}

/// Runs `weft` on a node's machine, and returns the exit code and all output.
pub(crate) fn run_on(node: &Node, arguments: &str) -> (i32, String) {
    let mut command = node.command();
    command.args(arguments.split(' '));
    if node.is_running() {
        command.arg("--api").arg(format!("http://{}", node.api_address()));
    }
    let output = command.output().unwrap();
    (output.status.code().unwrap(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// The start times of a path's segments.
pub(super) fn segments(node: &Node, path: &str) -> Vec<String> {
    let recording = node.get(&format!("/v3/recordings/get/{path}")).unwrap_or_default();
    recording["segments"].as_array().into_iter().flatten().map(|segment| segment["start"].to_string()).collect()
}

pub(super) fn recorded(cameras: &Cameras, name: &str) -> String {
    format!("source: '{}', record: yes", cameras.url(name))
}

#[test]
fn used_nodes_serve_until_they_form_one_cluster() {
    let _limit = Deadline::seconds(150);
    let setups = [Setup::new("a"), Setup::new("b"), Setup::new("c").with(USERS)];
    let mut cluster = Cluster::configure(Timers::Patient, &setups);
    cluster.nodes.iter_mut().for_each(start_alone);
    let api = cluster.nodes[0].api_address();
    cluster.nodes[0].start();
    wait_start(api, "waitingForPeers", &["1 of 3 nodes found", &cluster.nodes[2].peer()]);
    drop(cluster.publish(0, "live"));

    cluster.nodes[1..].iter_mut().for_each(Node::start);
    cluster.wait_formed();
    wait_end(api, "waitingForPeers");
    for at in 0..3 {
        assert!(refuses_strangers(&cluster, at));
        assert!(cluster.nodes[at].data().join("former-cluster-1/raft.redb").exists());
    }
}

#[test]
fn node_serves_again_if_its_peers_vanish() {
    let _limit = Deadline::seconds(150);
    let mut cluster = Cluster::configure(Timers::Patient, &["a", "b", "c"].map(Setup::new));
    start_alone(&mut cluster.nodes[0]);
    // The state in which a node restarts when it has seen all its peers.
    std::fs::write(cluster.nodes[0].data().join("awaits-peers"), "found").unwrap();
    cluster.nodes[0].start();
    wait::until("the node to serve alone", 60, || (cluster.nodes[0].ready() == Some(200)).then_some(()));
    drop(cluster.publish(0, "live"));

    cluster.nodes[1..].iter_mut().for_each(Node::start);
    cluster.wait_formed();
}

#[test]
fn node_serves_until_a_quorum_admits_it() {
    let _limit = Deadline::seconds(150);
    let mut cluster = Cluster::with(&["a", "b", "c"].map(Setup::new));
    administer(&cluster, "remove c --yes");
    cluster.nodes[2].kill();
    cluster.nodes[2].wipe();
    start_alone(&mut cluster.nodes[2]);
    let voter = cluster.leader();
    cluster.nodes[voter].kill();

    cluster.nodes[2].start();
    wait_start(cluster.nodes[2].api_address(), "waitingForPeers", &["cannot join", &cluster.nodes[1 - voter].peer()]);
    drop(cluster.publish(2, "live"));
    assert!(!cluster.nodes[2].data().join("former-cluster-1").exists(), "the node has restarted in vain");

    cluster.nodes[voter].start();
    cluster.wait_formed();
}

#[test]
fn change_during_the_wait_is_kept() {
    let _limit = Deadline::seconds(150);
    let setups = [Setup::new("z"), Setup::new("b").with_path("other", ""), Setup::new("c")];
    let mut cluster = Cluster::configure(Timers::Patient, &setups);
    start_alone(&mut cluster.nodes[0]);
    cluster.nodes[0].start();
    wait_ready(&cluster.nodes[0]);
    add_path(&cluster, "added", &json!({}));
    cluster.nodes[1..].iter_mut().for_each(Node::start);
    cluster.wait_formed();
    assert_eq!(cluster.nodes[2].ask("/v3/config/paths/get/added")["name"], "added");
}

#[test]
fn node_with_footage_joins_only_after_leaving() {
    let _limit = Deadline::seconds(150);
    let cameras = Cameras::start();
    let setup = |name| Setup::new(name).with_path("door", &recorded(&cameras, "door"));
    let mut cluster = Cluster::with(&[setup("a")]);
    let used = cluster.add(&setup("b"));
    start_alone(&mut cluster.nodes[used]);
    let first = cluster.wait_for("footage", |cluster| segments(&cluster.nodes[used], "door").pop());

    let token = cluster.nodes[0].token(600);
    cluster.nodes[used].terminate();
    cluster.nodes[used].start_with(&["--join", &token]);
    let log = wait::until("the node to refuse", 30, || cluster.nodes[used].ended());
    assert!(log.contains("weft cluster leave"), "{log}");
    cluster.nodes[used].kill();
    assert_says(run_on(&cluster.nodes[used], "cluster leave"), 0, &["Its recordings stay", "former-cluster-1"]);
    cluster.nodes[used].start_with(&["--join", &token]);
    cluster.wait_formed();
    cluster.wait("its footage on the other node", |cluster| segments(&cluster.nodes[0], "door").contains(&first));

    cluster.nodes[0].terminate();
    assert_says(run_on(&cluster.nodes[0], "cluster leave"), 1, &["no quorum without this node"]);
}

#[test]
fn lone_node_grows_to_five_and_back() {
    let _limit = Deadline::seconds(240);
    let cameras = Cameras::start();
    let mut cluster = Cluster::configure(Timers::Patient, &[]);
    cluster.add(&Setup::new("a").with_path("door", &recorded(&cameras, "door")));
    start_alone(&mut cluster.nodes[0]);
    add_path(&cluster, "till", &json!({"source": cameras.url("till")}));
    let first = cluster.wait_for("footage", |cluster| segments(&cluster.nodes[0], "door").pop());
    let assert_works = |cluster: &Cluster, at: usize| {
        for path in ["door", "till"] {
            cluster.wait("the camera", |cluster| {
                cluster.owner_of(path).is_some_and(|it| is_live(&cluster.nodes[it], path))
            });
            play(&cluster.nodes[at], path);
        }
        cluster.wait("the old footage", |cluster| segments(&cluster.nodes[at], "door").contains(&first));
    };

    cluster.nodes[0].terminate();
    cluster.nodes[0].start();
    wait_ready(&cluster.nodes[0]);
    for name in ["b", "c", "d", "e"] {
        let token = administer(&cluster, "token");
        let new = cluster.add(&Setup::new(name));
        start_alone(&mut cluster.nodes[new]);
        cluster.nodes[new].start_with(&["--join", &token]);
        cluster.wait_formed();
        assert_works(&cluster, new);
    }
    cluster.move_to(4, "till");

    for at in (1..5).rev() {
        let name = cluster.nodes[at].name.clone();
        administer(&cluster, &format!("drain {name} --wait --deadline 10s"));
        administer(&cluster, &format!("remove {name} --yes"));
        cluster.nodes[at].kill();
        cluster.wait_formed();
        assert_works(&cluster, 0);
    }
    cluster.nodes[0].start();
    wait_ready(&cluster.nodes[0]);
    assert_works(&cluster, 0);
    add_path(&cluster, "later", &json!({}));
}
