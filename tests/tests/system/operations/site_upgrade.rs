//! Upgrades from the real program of the last release: a cluster with edges node by node, and a lone node there and back.

use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Node, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::numbered::StrictReader;
use weft_tests::tools;

use crate::cluster::edges::{add_path, administer, contents, holds, is_live, play, wait_rejoined};

const USERS: &str = "authInternalUsers:
  - {user: any, ips: [127.0.0.1], permissions: [{action: api}, {action: publish}, {action: read, path: '~door$'}]}
  - {user: viewer, pass: secret-viewer, permissions: [{action: read}]}";

fn upgrade_in_order(order: [usize; 5]) {
    let old = tools::last_release();
    let _limit = Deadline::seconds(300);
    let cameras = Cameras::start();
    let source = |site: &str| format!("source: '{}', sourceNodes: [{site}]", cameras.url(&format!("secret-{site}")));
    let core = |name| {
        Setup::new(name).with(USERS).with_path("shop/door", &source("shop")).with_path("ship/door", &source("ship"))
    };
    let mut cluster = Cluster::configure(Timers::Real, &["a", "b", "c"].map(core));
    for node in &mut cluster.nodes {
        node.set_program(Some(old.clone()));
        node.start();
    }
    cluster.wait_formed();
    for name in ["shop", "ship"] {
        // In release 0.5.0, a token that names no paths grants all.
        let token = administer(&cluster, "token --edge");
        let edge = cluster.add(&Setup::new(name));
        cluster.nodes[edge].set_program(Some(old.clone()));
        cluster.nodes[edge].start_with(&["--mode", "edge", "--join", &token]);
        wait_rejoined(&cluster, edge);
    }

    for (step, at) in order.into_iter().enumerate() {
        // A stream from each other node, read on each of them.
        let others: Vec<usize> = (0..5).filter(|other| *other != at).collect();
        let path = |from: usize| format!("step{step}/from{from}");
        let _publishers: Vec<_> = others.iter().map(|from| cluster.publish_numbered(*from, &path(*from), 1)).collect();
        let mut readers = Vec::new();
        for (from, to) in others.iter().flat_map(|from| others.iter().map(move |to| (*from, *to))) {
            cluster.wait_owned(&path(from));
            let target = format!("{}?user=viewer&pass=secret-viewer", path(from));
            let mut reader = StrictReader::start(cluster.nodes[to].rtsp_address(), &target);
            reader.read_from(1, 3).unwrap_or_else(|error| cluster.fail(&error));
            readers.push((from, to, reader));
        }
        cluster.nodes[at].terminate();
        cluster.nodes[at].set_program(None);
        cluster.nodes[at].start();
        cluster.wait_formed();
        std::thread::sleep(Duration::from_secs(3));
        for (from, to, reader) in &mut readers {
            let result = reader.read_for(Duration::from_millis(100));
            result.unwrap_or_else(|error| {
                cluster.fail(&format!("from {from} to {to}, while {at} was upgraded: {error}"))
            });
        }
        for (edge, site) in [(3, "shop"), (4, "ship")] {
            cluster.wait_owner(&format!("{site}/door"), Some(site));
            cluster.wait("the source", |cluster| is_live(&cluster.nodes[edge], &format!("{site}/door")));
            play(&cluster.nodes[at], &format!("{site}/door"));
        }

        // A change reaches the nodes of both releases.
        let added = format!("added{step}");
        add_path(&cluster, &added, &json!({"maxReaders": 7}));
        cluster.wait("the new path on all nodes", |cluster| {
            let route = format!("/v3/config/paths/get/{added}");
            cluster.nodes.iter().all(|node| node.get(&route).is_some_and(|path| path["maxReaders"] == 7))
        });
    }

    cluster.wait("level 8", |cluster| cluster.nodes[0].status().is_some_and(|status| status["level"] == 8));
    for (edge, own, other) in [(3, "secret-shop", "secret-ship"), (4, "secret-ship", "secret-shop")] {
        cluster.wait("the edge to hold only its own secret", |cluster| {
            let folder = contents(&cluster.nodes[edge].data());
            holds(&folder, own) && !holds(&folder, other) && !holds(&folder, "secret-viewer")
        });
    }
}

#[test]
fn core_nodes_first() {
    upgrade_in_order([0, 1, 2, 3, 4]);
}

#[test]
fn edges_first() {
    upgrade_in_order([3, 4, 0, 1, 2]);
}

fn change(node: &Node, method: &str, route: &str, body: &Value) {
    let answer = node.send_as_owner(method, &format!("/v3/config/{route}"), body);
    assert_eq!(answer.status, 200, "{route}: {}", answer.body);
}

/// Adds a path and a user of this name.
fn add_path_and_user(node: &Node, name: &str) {
    change(node, "POST", &format!("paths/add/{name}"), &json!({"maxReaders": 7, "title": name}));
    let user = json!({"user": name, "pass": "a-long-password", "permissions": [{"action": "read", "path": name}]});
    change(node, "POST", "internal-users/add", &user);
}

/// Checks the settings of the file, and those that [`add_path_and_user`] has added under these names.
fn assert_configuration(node: &Node, names: &[&str]) {
    assert_eq!(node.ask("/v3/config/paths/get/door")["maxReaders"], 3);
    let global = node.ask("/v3/config/global/get");
    let users = global["authInternalUsers"].as_array().expect("a list of users");
    let user_names: Vec<&str> = users.iter().filter_map(|user| user["user"].as_str()).collect();
    assert_eq!(user_names, [&["any", "viewer"], names].concat());
    for name in names {
        let path = node.ask(&format!("/v3/config/paths/get/{name}"));
        assert!(path["maxReaders"] == 7 && path["title"] == *name, "{path}");
    }
}

#[test]
fn lone_node_goes_back_and_forward() {
    let old = tools::last_release();
    let _limit = Deadline::seconds(180);
    let setup = Setup::new("a").with("mode: standalone").with(USERS).with_path("door", "maxReaders: 3");
    let mut cluster = Cluster::configure(Timers::Patient, &[setup]);

    // Each run finds the changes of all earlier runs, and makes one of its own.
    let runs = [("before", Some(old.clone())), ("upgraded", None), ("back", Some(old)), ("forward", None)];
    let mut added = Vec::new();
    for (name, program) in runs {
        cluster.nodes[0].set_program(program);
        cluster.nodes[0].start();
        cluster.wait("the node to be ready", |cluster| cluster.nodes[0].ready() == Some(200));
        let node = &mut cluster.nodes[0];
        assert_configuration(node, &added);
        add_path_and_user(node, name);
        added.push(name);
        assert_configuration(node, &added);
        node.terminate();
    }
}
