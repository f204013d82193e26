//! The pool grows and shrinks behind HAProxy, by signals and by kills, while viewers watch.

use std::ops::Range;

use weft_tests::assert_timing;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::experiment::{Protocol, Reader};
use weft_tests::figures::print_figure;
use weft_tests::haproxy::Haproxy;
use weft_tests::hls::Contents;
use weft_tests::{http, problems};

use super::pool::{pool_of, pool_token, start_ready, wait_ready};

const CORES: Range<usize> = 0..3;

/// Outside the owner's zone, one node relays for the others. That must not be a pool node.
fn setup(name: &str) -> Setup {
    let setup = Setup::new(name).with_all_protocols().in_zone(if name == "a" { "west" } else { "east" });
    let keys = "hlsVariant: lowLatency\nhlsTrustedProxies: [127.0.0.1]\nserviceDrainTimeout: 6s";
    setup.with(keys).with_variable("WEFT_DRAINDELAY", "3s")
}

/// Waits until each viewer has got more frames, and checks that it has lost none so far.
fn assert_playing(cluster: &Cluster, viewers: &[Reader]) {
    let before: Vec<usize> = viewers.iter().map(|viewer| viewer.verdict().units).collect();
    for (viewer, units) in viewers.iter().zip(before) {
        cluster.wait("more frames", |_| viewer.verdict().units > units || viewer.ended().is_some());
        let verdict = viewer.verdict();
        let is_whole = viewer.ended().is_none() && verdict.lost == 0 && verdict.broken.is_empty();
        assert!(is_whole, "{} at {}: {:?}, {verdict:?}", viewer.protocol, viewer.node, viewer.ended());
    }
}

fn grow(cluster: &mut Cluster, token: &str) {
    let pool = CORES.end..cluster.nodes.len();
    pool.clone().for_each(|at| cluster.nodes[at].start_with(&["--join", token]));
    for at in pool {
        wait_ready(cluster, at);
        cluster.wait("HAProxy to send it a viewer", |cluster| {
            cluster.nodes[at].get("/v3/hlssessions/list?local=true").is_some_and(|list| list["itemCount"] != 0)
        });
    }
}

/// Ends all pool nodes at once, and waits until they are forgotten.
fn shrink(cluster: &mut Cluster, kills: usize) {
    let (killed, signalled) = cluster.nodes[CORES.end..].split_at_mut(kills);
    std::thread::scope(|scope| {
        for node in signalled {
            scope.spawn(|| node.terminate());
        }
        killed.iter_mut().for_each(|node| _ = node.kill());
    });
    let left = pool_of(&cluster.nodes[cluster.leader()]);
    assert_timing!(left.len() <= kills, "a node that gets a signal leaves at once: {left:?}");
    cluster.wait("an empty pool", |cluster| cluster.nodes[CORES].iter().all(|node| pool_of(node).is_empty()));
}

fn scale(size: usize, rounds: usize) {
    let mut cluster = Cluster::with_real_timers(&["a", "b", "c"].map(setup));
    let token = pool_token(&cluster);
    (0..size).for_each(|number| _ = cluster.add_pool_node(setup(&format!("p{number}"))));
    let haproxy = Haproxy::before(&cluster.nodes);
    let _publisher = cluster.publish_numbered(0, "cam", 1);
    cluster.wait_owner("cam", Some("a"));
    let contents = Contents::default();
    let viewers = [
        Reader::start(&cluster.nodes[1], Protocol::RtspTcp, "cam", &contents, false),
        Reader::start(&cluster.nodes[2], Protocol::Rtmp, "cam", &contents, false),
        Reader::behind(haproxy.hls, "HAProxy", Protocol::Hls, "cam", &contents),
        Reader::behind(haproxy.hls, "HAProxy", Protocol::LowLatencyHls, "cam", &contents),
    ];
    assert_playing(&cluster, &viewers);
    let term = |cluster: &Cluster| cluster.nodes[0].ask("/cluster/status")["term"].as_u64().unwrap();
    let before = (term(&cluster), cluster.incarnations());

    for kills in [size / 2, 0, size].into_iter().cycle().take(rounds) {
        grow(&mut cluster, &token);
        assert_playing(&cluster, &viewers);
        shrink(&mut cluster, kills);
        assert_playing(&cluster, &viewers);
    }

    let after = (term(&cluster), cluster.incarnations());
    assert_timing!(after == before, "the term and the members were {before:?}, and are {after:?}");
    for node in &cluster.nodes[CORES] {
        problems::wait_codes(node.api_address(), &[]);
        let log = node.log();
        let problem = log.lines().find(|line| line.contains("problem started"));
        assert_timing!(problem.is_none(), "{problem:?}");
    }
    for viewer in viewers {
        let verdict = viewer.verdict();
        print_figure(&format!("{} at {}: {verdict:.1?}", viewer.protocol, viewer.node));
        viewer.stop();
    }
}

#[test]
fn two_nodes_come_and_go() {
    let _limit = Deadline::seconds(120);
    scale(2, 1);
}

#[test]
fn hung_node_holds_no_playlist() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::with_real_timers(&[setup("a")]);
    let at = cluster.add_pool_node(setup("p"));
    start_ready(&mut cluster, at, &[]);
    let haproxy = Haproxy::before(&cluster.nodes);
    let _publisher = cluster.publish_numbered(0, "cam", 1);
    cluster.wait_owner("cam", Some("a"));
    let get = |file: &str| http::fetch(haproxy.hls, "GET", &format!("/cam/{file}"), "", 30).unwrap();
    let index = get("index.m3u8?cookieCheck=1").text();
    cluster.nodes[at].freeze();
    for _ in 0..4 {
        assert_eq!(get(index.lines().last().unwrap()).status, 200);
    }
    cluster.nodes[at].kill();
}

/// That makes 90 identities, more than a cluster has places.
#[test]
fn long_six_nodes_come_and_go_fifteen_times() {
    let _limit = Deadline::seconds(580);
    scale(6, 15);
}
