//! The problem of an absent node names its cameras, and they show it.

use serde_json::{Value, json};
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_end, wait_start};

/// The codes that a camera shows on the wall.
fn shown_by(node: &Node, path: &str) -> Vec<Value> {
    let camera = node.ask(&format!("/v3/viewer/paths?names={path}"))["items"][0].take();
    camera["problems"].as_array().unwrap().iter().map(|problem| problem["code"].clone()).collect()
}

#[test]
fn cameras_of_absent_nodes_are_named() {
    let _limit = Deadline::seconds(150);
    let cameras = Cameras::start();
    let paths = [
        ("door", "sourceNodes: [c], record: yes"),
        ("yard", "sourceNodes: [c]"),
        ("till", "sourceNodes: [b], record: yes"),
        ("safe", "sourceNodes: [a], record: yes, sourceExclusive: yes"),
    ];
    let setup = |name| {
        let with_path = |setup: Setup, (path, keys): &(&str, &str)| {
            setup.with_path(path, &format!("source: '{}', {keys}", cameras.url(path)))
        };
        paths.iter().fold(Setup::new(name), with_path)
    };
    let mut cluster = Cluster::with_real_timers(&["a", "b", "c"].map(setup));
    paths.iter().for_each(|(path, _)| cluster.wait_readable(path));
    let api = cluster.nodes[0].api_address();

    cluster.nodes[2].kill();
    let absence = wait_start(api, "nodeDown", &["its 2 sources: door, yard; not recorded: door"]);
    assert_eq!(absence["paths"], json!(["door", "yard"]));
    wait_start(api, "notRecorded", &[r#"["door"]"#, "its node c is down"]);
    assert_eq!(shown_by(&cluster.nodes[0], "door"), ["nodeDown", "notRecorded"]);
    assert_eq!(shown_by(&cluster.nodes[0], "yard"), ["nodeDown"]);

    cluster.nodes[1].kill();
    wait_start(api, "nodeDown", &["without a quorum, no node can take over its 1 path: till; not recorded: till"]);
    wait_start(api, "notRecorded", &[r#"["till"]"#, "its node b is down"]);
    wait_start(api, "notRecorded", &[r#"["safe"]"#, "sourceExclusive"]);
    assert_eq!(cluster.nodes[0].ask("/v3/viewer/paths")["lacksQuorum"], true);

    cluster.nodes[1..].iter_mut().for_each(Node::start);
    wait_end(api, "notRecorded");
}
