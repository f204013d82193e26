//! Upgrades three core nodes and two edges from 0.2.0, whose edges have the Raft log.

use std::time::Duration;

use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::numbered::StrictReader;

use crate::cluster::edges::{administer, contents, holds, is_live, play, wait_rejoined};

const USERS: &str = "authInternalUsers:
  - {user: any, ips: [127.0.0.1], permissions: [{action: api}, {action: publish}, {action: read, path: '~door$'}]}
  - {user: viewer, pass: secret-viewer, permissions: [{action: read}]}";

fn upgrade_in_order(order: [usize; 5]) {
    let old = weft_tests::tools::release("c9943f0");
    let _limit = Deadline::seconds(300);
    let cameras = Cameras::start();
    let source = |site: &str| format!("source: '{}', sourceNodes: [{site}]", cameras.url(&format!("secret-{site}")));
    let core = |name| {
        Setup::new(name).with(USERS).with_path("shop/door", &source("shop")).with_path("ship/door", &source("ship"))
    };
    let mut cluster = Cluster::begin(Timers::Real, &["a", "b", "c"].map(core));
    cluster.nodes.iter_mut().for_each(|node| _ = node.kill());
    for node in &mut cluster.nodes {
        if node.data().exists() {
            node.wipe();
        }
        node.set_program(Some(old.clone()));
        node.start();
    }
    cluster.wait_formed();
    for name in ["shop", "ship"] {
        let (token, edge) = (administer(&cluster, "token --edge"), cluster.add(&Setup::new(name)));
        cluster.nodes[edge].set_program(Some(old.clone()));
        cluster.nodes[edge].start_with(&["--mode", "edge", "--join", &token]);
        wait_rejoined(&cluster, edge);
    }
    assert!(holds(&contents(&cluster.nodes[3].data()), "secret-ship"), "the old release keeps no foreign secret");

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
    }

    cluster.wait("level 7", |cluster| cluster.nodes[0].status().is_some_and(|status| status["level"] == 7));
    for (edge, own, other) in [(3, "secret-shop", "secret-ship"), (4, "secret-ship", "secret-shop")] {
        cluster.wait("the edge to erase its log", |cluster| {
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
