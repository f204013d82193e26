//! Nodes, the quorum, and the links between nodes.

use std::process::Command;

use serde_json::{Value, json};
use weft_tests::auth_server::{AuthBehaviour, AuthServer};
use weft_tests::cluster::{Cluster, Node, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{list, wait_codes, wait_end, wait_start};
use weft_tests::{namespace, tools, wait};

use crate::cluster::edges::{add_path, administer, join_edge};
use crate::recording::support::run_weft;

#[test]
fn absent_nodes_are_not_blamed_on_udp() {
    let _limit = Deadline::seconds(150);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let api = cluster.nodes[0].api_address();
    cluster.nodes[1].terminate();
    wait_start(api, "nodeDown", &[r#""names":["b"]"#, "it was shut down"]);
    cluster.nodes[2].kill();
    wait_start(api, "noQuorum", &["it hears 1 of 3 voters"]);
    wait_codes(api, &["nodeDown", "nodeDown", "noQuorum"]);
    let (code, status) = run_weft(api, "/".as_ref(), "cluster status", None);
    assert!(code == 0 && status.contains("Node down: c") && !status.contains("UDP"), "{status}");
    assert_eq!(cluster.nodes[0].ask("/cluster/status")["troubles"], json!([]));

    cluster.nodes[1..].iter_mut().for_each(Node::start);
    wait_end(api, "noQuorum");
    wait_end(api, "nodeDown");
    wait_codes(api, &[]);
}

#[test]
fn wiped_nodes_are_told_from_broken_links() {
    let _limit = Deadline::seconds(150);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let api = cluster.nodes[0].api_address();
    cluster.nodes[1..].iter_mut().for_each(|node| _ = node.kill());
    for node in &mut cluster.nodes[1..] {
        node.wipe();
        node.start();
    }
    wait_start(api, "noQuorum", &["weft cluster recover"]);
    wait_start(api, "nodeDown", &["the loss of its data folder"]);
}

#[test]
fn wiped_node_needs_a_token_after_a_rekey() {
    let _limit = Deadline::seconds(150);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    administer(&cluster, "rekey");
    cluster.nodes[2].kill();
    cluster.nodes[2].wipe();
    cluster.nodes[2].start();
    wait_start(cluster.nodes[0].api_address(), "nodeDown", &["needs a join token"]);
}

#[test]
fn one_node_sends_the_events_of_the_cluster() {
    let _limit = Deadline::seconds(120);
    let receiver = AuthServer::start();
    receiver.behave(AuthBehaviour::Status(200));
    let key = format!("webhooks: [{{url: '{}', secret: s, events: [problemStart, problemEnd]}}]", receiver.url("auth"));
    let cluster = Cluster::with(&["a", "b", "c"].map(|name| Setup::new(name).with(&key)));
    let api = cluster.nodes[0].api_address();
    let leader = &cluster.nodes[cluster.leader()].name;
    let drained = if leader == "c" { "b" } else { "c" };
    let wait_logged = |words: &str| {
        cluster.wait("every node to log it", |cluster| cluster.nodes.iter().all(|node| node.log().contains(words)));
    };

    administer(&cluster, &format!("drain {drained}"));
    wait_start(api, "nodeDraining", &[r#""severity":"note""#]);
    assert_eq!(run_weft(api, "/".as_ref(), "problems", None).0, 0, "a note is no reason to wake anybody");
    wait_logged("problem started: Node draining");
    administer(&cluster, &format!("undrain {drained}"));
    wait_end(api, "nodeDraining");
    wait_logged("problem ended: Node draining");

    let events = wait::until("the event of the end", 30, || {
        let mut events = receiver.requests();
        events.retain(|event| event["data"]["code"] == "nodeDraining");
        let kinds: Vec<Value> = events.iter().map(|event| event["type"].clone()).collect();
        kinds.contains(&json!("problemEnd")).then_some(kinds)
    });
    assert_eq!(events, ["problemStart", "problemEnd"]);
}

#[test]
fn frozen_node_has_unknown_problems() {
    let _limit = Deadline::seconds(120);
    // With patient timers it counts as running for a while.
    let cluster = Cluster::form(&["a", "b", "c"]);
    let leader = cluster.leader();
    let frozen = &cluster.nodes[(leader + 1) % 3];
    frozen.freeze();
    // The leader notices without being asked.
    cluster.wait("the log line", |cluster| cluster.nodes[leader].log().contains("problem started: Problems unknown"));
    let api = cluster.nodes[(leader + 2) % 3].api_address();
    wait_start(api, "nodeSilent", &[&format!(r#""names":["{}"]"#, frozen.name)]);
    frozen.thaw();
    wait_end(api, "nodeSilent");
}

#[test]
fn node_on_a_thin_line_lags() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::form(&["a", "b", "c"]);
    let leader = &cluster.nodes[cluster.leader()];
    let far = cluster.nodes.iter().find(|node| node.name != leader.name).unwrap();
    far.limit_bandwidth("*", 200_000);
    for number in 0..20 {
        let keys = json!({"runOnRead": format!("true {}", "x".repeat(20_000))});
        let answer = leader.send_as_owner("POST", &format!("/v3/config/paths/add/large{number}"), &keys);
        assert_eq!(answer.status, 200, "{}", answer.body);
    }
    wait_start(far.api_address(), "nodeLagging", &["lacks the latest"]);
    far.heal();
    wait_end(far.api_address(), "nodeLagging");
}

#[test]
fn two_nodes_have_a_single_voter() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form(&["a", "b"]);
    let api = cluster.nodes[0].api_address();
    wait_start(api, "singleVoter", &["among 2 core nodes", "add a third"]);
    assert_eq!(run_weft(api, "/".as_ref(), "problems", None).0, 6);
    let token = cluster.nodes[0].token(600);
    let third = cluster.add(&Setup::new("c"));
    cluster.nodes[third].start_with(&["--join", &token]);
    wait_end(api, "singleVoter");
}

#[test]
fn machines_that_ran_alone_are_separate_clusters() {
    let _limit = Deadline::seconds(150);
    let mut cluster = Cluster::form(&["a", "b", "c"]);
    cluster.nodes.iter_mut().for_each(|node| _ = node.kill());
    for node in &mut cluster.nodes {
        node.wipe();
        node.start_with(&["--mode", "standalone"]);
        wait::until("the lone node", 30, || (node.ready() == Some(200)).then_some(()));
        assert_eq!(node.send("POST", "/v3/config/paths/add/own", &json!({})).status, 200);
        node.terminate();
    }
    cluster.nodes.iter_mut().for_each(Node::start);
    let api = cluster.nodes[0].api_address();
    wait_start(api, "foreignPeer", &["another cluster", &cluster.nodes[1].peer(), &cluster.nodes[2].peer()]);
    let doctor = cluster.nodes[0].command().arg("doctor").output().unwrap();
    let report = String::from_utf8_lossy(&doctor.stdout);
    assert!(doctor.status.code() == Some(1) && report.contains("[foreignPeer]"), "{report}");

    // The remedy.
    for node in &mut cluster.nodes[1..] {
        node.kill();
        tools::run(node.command().args(["cluster", "leave"]));
    }
    cluster.nodes[1..].iter_mut().for_each(Node::start);
    cluster.wait_formed();
    wait_end(api, "foreignPeer");
}

#[test]
fn blocked_relay_port_is_found_without_a_stream() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(120);
        let mut cluster = Cluster::form(&["a", "b", "c"]);
        let api = cluster.nodes[0].api_address();
        let relay_port = |node: &Node| node.peer().rsplit(':').next().unwrap().parse::<u16>().unwrap() + 1;
        let ports = cluster.nodes.iter().map(|node| relay_port(node).to_string()).collect::<Vec<_>>();
        let nft = |script: &str| tools::run(Command::new("nft").arg(script));
        nft(&format!(
            "add table inet test; add chain inet test input {{ type filter hook input priority 0; }}; \
             add rule inet test input udp dport {{ {} }} drop",
            ports.join(", ")
        ));
        cluster.nodes[2].start();
        wait_start(api, "relayBlocked", &["a to c", "allow UDP to port", &ports[2]]);
        assert!(cluster.nodes[0].ask("/cluster/status")["troubles"].to_string().contains("allow UDP"));
        let _publisher = cluster.publish_numbered(2, "live", 1);
        let (code, text) = run_weft(api, "/".as_ref(), "inspect live", None);
        assert!(code == 1 && text.contains("does not arrive here"), "{text}");
        nft("delete table inet test");
        wait_end(api, "relayBlocked");
    });
}

#[test]
fn cut_link_is_not_blamed_on_the_relay_port() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let api = cluster.nodes[0].api_address();
    cluster.nodes[1].cut_off("c");
    wait_start(api, "linkDown", &["b to c", "through another node"]);
    wait_codes(api, &["linkDown"]);
    cluster.nodes[1].heal();
    wait_end(api, "linkDown");
}

#[test]
fn cut_off_edge_is_one_problem_on_each_side() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a"]);
    let api = cluster.nodes[0].api_address();
    let shop = join_edge(&mut cluster, "shop");
    for (path, node) in [("door", "shop"), ("till", "shop"), ("lobby", "a")] {
        add_path(&cluster, path, &json!({"source": "rtsp://127.0.0.1:9/", "sourceNodes": [node]}));
    }
    wait_start(api, "sourceFailing", &[r#""names":["door","lobby","till"]"#, r#""nodes":["a","shop"]"#]);
    let shop = &cluster.nodes[shop];
    let at_edge = Value::from(list(shop.api_address()).unwrap()).to_string();
    assert!(at_edge.contains("door") && !at_edge.contains("lobby"), "{at_edge}");

    shop.cut_off("*");
    wait_start(api, "edgeDown", &["permitted to pull its 2 sources"]);
    wait_start(api, "sourceFailing", &[r#""names":["lobby"]"#]);
    wait_codes(api, &["edgeDown", "sourceFailing"]);
    wait_start(shop.api_address(), "noQuorum", &["uplink"]);
    shop.heal();
    wait_end(api, "edgeDown");
}

#[test]
fn ignored_token_and_changed_secret_are_listed() {
    let _limit = Deadline::seconds(120);
    let other = Cluster::form(&["x"]);
    let mut cluster = Cluster::form(&["a"]);
    let api = cluster.nodes[0].api_address();
    add_path(&cluster, "own", &json!({}));
    cluster.nodes[0].start_with(&["--join", &other.nodes[0].token(600)]);
    wait_start(api, "joinIgnored", &[&other.nodes[0].peer(), "weft cluster leave"]);

    let secret = std::fs::read(cluster.secret_file()).unwrap();
    std::fs::write(cluster.secret_file(), "another secret of sufficient length").unwrap();
    cluster.nodes[0].start();
    wait_start(api, "secretChanged", &[]);
    wait_end(api, "joinIgnored");
    std::fs::write(cluster.secret_file(), secret).unwrap();
    cluster.nodes[0].start();
    wait_end(api, "secretChanged");
}

#[test]
fn small_mtu_and_wrong_date_are_named() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(150);
        let set_mtu = |bytes| tools::run(Command::new("ip").args(["link", "set", "lo", "mtu", bytes]));
        set_mtu("1200");
        let mut cluster = Cluster::begin(Timers::Real, &Setup::named(&["a", "b", "c"]));
        let api = cluster.nodes[0].api_address();
        cluster.wait("the hint", |cluster| cluster.nodes[0].log().contains("an MTU of at least 1280"));
        set_mtu("1500");
        cluster.wait_formed();

        set_mtu("1200");
        cluster.nodes[0].start();
        wait_start(api, "nodeDown", &["an MTU of at least 1280"]);
        set_mtu("1500");
        cluster.nodes[0].shift_clock(-3);
        cluster.nodes[0].start();
        wait_start(api, "nodeDown", &["compare the two clocks"]);
    });
}
