//! Disks, clocks and certificates.

use std::process::Command;

use serde_json::json;
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_codes, wait_end, wait_start};
use weft_tests::server::{self, Server};
use weft_tests::tools;

use crate::cluster::edges::add_path;

#[test]
fn slow_disk_is_named_and_recovers_while_idle() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::form(&["a", "b", "c"]);
    let leader = cluster.leader();
    let slow = &cluster.nodes[(leader + 1) % 3];
    let api = cluster.nodes[leader].api_address();
    slow.slow_disk(250);
    // One write is enough, because the node then probes its disk.
    add_path(&cluster, "one", &json!({}));
    let problem = wait_start(api, "diskSlow", &[&format!(r#"["{}"]"#, slow.name)]);
    assert!(!problem.to_string().contains("UDP"), "{problem}");
    slow.heal();
    wait_end(api, "diskSlow");
}

#[test]
fn node_with_a_hung_disk_gets_no_sources() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let cluster = Cluster::form(&["a", "b", "c"]);
    let leader = &cluster.nodes[cluster.leader()];
    let hung = cluster.nodes.iter().find(|node| node.name != leader.name).unwrap();
    let api = leader.api_address();
    hung.slow_disk(300_000);
    assert_eq!(leader.send("POST", "/v3/config/paths/add/one", &json!({})).status, 200);
    wait_start(api, "diskHung", &[&format!(r#"["{}"]"#, hung.name)]);
    let pinned = json!({"source": cameras.url("door"), "sourceNodes": [hung.name]});
    assert_eq!(leader.send("POST", "/v3/config/paths/add/door", &pinned).status, 200);
    for number in 0..6 {
        let keys = json!({"source": cameras.url(&format!("free{number}"))});
        assert_eq!(leader.send("POST", &format!("/v3/config/paths/add/free{number}"), &keys).status, 200);
    }
    cluster.wait("the other nodes to pull", |_| (0..6).all(|number| cameras.readers(&format!("free{number}")) == 1));
    wait_start(api, "sourceUnassigned", &[r#""names":["door"]"#]);
    // The disk explains the lag.
    wait_end(api, "nodeLagging");
    hung.heal();
    wait_end(api, "diskHung");
    wait_end(api, "sourceUnassigned");
    cluster.wait_readable("door");
}

#[test]
fn full_disk_warns_before_it_fails() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::with(&[Setup::new("a").on_small_disk(220)]);
    let node = &cluster.nodes[0];
    let api = node.api_address();
    wait_codes(api, &[]);
    node.fill_free_space();
    wait_start(api, "diskAlmostFull", &["200.0 MB"]);
    node.free_disk();

    let fault = json!({"peer": "*", "plane": "disk", "diskFull": true, "durationSeconds": 300});
    assert_eq!(node.send("POST", "/cluster/faults", &fault).status, 200);
    assert!(cluster.try_publish(0, "cam").is_err());
    wait_start(api, "diskFailed", &["no space left"]);
    wait_end(api, "diskAlmostFull");
    // The disk explains the missing quorum.
    wait_codes(api, &["diskFailed"]);
    node.heal();
    wait_end(api, "diskFailed");
}

#[test]
fn only_the_wrong_clock_is_named() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form(&["a", "b", "c"]);
    let api = cluster.nodes[0].api_address();
    cluster.nodes[2].shift_clock(1);
    cluster.nodes[2].start();
    wait_start(api, "clockWrong", &[r#""names":["c"]"#, "ahead of"]);
    wait_codes(api, &["clockWrong"]);
    cluster.nodes[2].shift_clock(0);
    cluster.nodes[2].start();
    cluster.wait("the node", |cluster| cluster.nodes[2].ready() == Some(200));
    wait_end(api, "clockWrong");
}

#[test]
fn certificate_expires_and_is_renewed() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let api = server.api_address();
    let issue_for_a_month = |when: &str| {
        let mut openssl = Command::new("faketime");
        openssl.args([when, "openssl"]).current_dir(server.folder());
        tools::run(openssl.args("req -x509 -key server.key -days 30 -subj /CN=localhost -out server.crt".split(' ')));
    };
    issue_for_a_month("27 days ago");
    wait_start(api, "certificateExpiring", &["server.crt", "expires in 2 days"]);
    issue_for_a_month("35 days ago");
    wait_start(api, "certificateInvalid", &["server.crt", "expired 5 days ago"]);
    wait_end(api, "certificateExpiring");
    server::certificate(server.folder());
    wait_end(api, "certificateInvalid");
}
