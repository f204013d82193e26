//! Sources move back to a node that has returned or joined, without a gap.

use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde_json::json;
use weft_tests::assert_timing;
use weft_tests::camera::{Cameras, FASTER};
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::figures::{Figures, print_figure};
use weft_tests::rtsp::Player;
use weft_tests::{tools, wait};

fn names(prefix: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{prefix}{number}")).collect()
}

/// Adds paths that pull these cameras.
fn pulling(setup: Setup, cameras: &Cameras, names: &[String], keys: &str) -> Setup {
    names.iter().fold(setup, |setup, path| setup.with_path(path, &format!("source: '{}'{keys}", cameras.url(path))))
}

/// A node whose claims do not time out merely because the machine is busy.
fn patient(name: &str) -> Setup {
    Setup::new(name).in_cluster("claimTimeout: 20s")
}

/// The number of paths on each node.
fn counts(node: &Node) -> Vec<u64> {
    node.ask("/cluster/nodes").as_array().unwrap().iter().map(|node| node["paths"].as_u64().unwrap()).collect()
}

fn weft_cluster(node: &Node, words: &str) -> String {
    let mut command = Command::new(tools::weft());
    tools::run(command.arg("cluster").args(words.split(' ')).arg(format!("--api=http://{}", node.api_address())))
}

/// Drains a node until it owns nothing.
fn empty(cluster: &Cluster, at: usize) {
    weft_cluster(&cluster.nodes[at], "drain");
    cluster.wait("the node to be empty", |cluster| counts(&cluster.nodes[at])[at] == 0);
}

/// Whether each connection to a camera was opened before the previous one was closed.
fn has_no_gap(cameras: &Cameras, name: &str) -> bool {
    cameras.accesses_of(name).windows(2).all(|pair| pair[0].until.is_none_or(|until| pair[1].from < until))
}

#[test]
fn sources_return_after_undrain() {
    let _limit = Deadline::seconds(240);
    let (cameras, free, fixed) = (Cameras::start(), names("cam/", 18), names("a/", 2));
    let setup = |name| {
        let setup = pulling(patient(name).with("rebalance: no\nrebalanceDelay: 1s"), &cameras, &free, "");
        pulling(setup, &cameras, &fixed, ", sourceNodes: [a]")
    };
    let cluster = Cluster::with(&["a", "b", "c"].map(setup));
    let [a, _, c] = &cluster.nodes[..] else { unreachable!() };
    let all = [&free[..], &fixed].concat();
    cluster.wait_pulled(&cameras, &all);
    empty(&cluster, 2);
    weft_cluster(c, "undrain");
    let plan = cluster.wait_for("a plan", |_| c.get("/cluster/rebalance").filter(|it| it["nodes"][2]["planned"] == 6));
    assert!(plan["automatic"] == false && plan["running"] == false, "{plan}");
    let shown = weft_cluster(a, "rebalance --dry-run");
    assert!(shown.contains("would move") && counts(a)[2] == 0, "{shown}");

    // The first source by name would be the first to leave its node.
    let other = 1 - cluster.wait_owned(&free[0]);
    cluster.move_to(other, &free[0]);
    cluster.wait("the key to be set", |_| {
        a.send("PATCH", "/v3/config/global/patch", &json!({"rebalance": true})).status == 200
    });
    cluster.wait("even nodes", |_| counts(a).iter().all(|count| (6..=7).contains(count)));
    cluster.wait("the end", |_| {
        c.get("/cluster/rebalance").is_some_and(|it| it["running"] == false && it["moves"] == json!([]))
    });
    assert_eq!(cluster.wait_owned(&free[0]), other, "an operator's move was undone");
    assert!(fixed.iter().all(|name| cameras.accesses_of(name).len() == 1));
    cluster.wait_pulled(&cameras, &all);
    // On an overloaded machine a claim can time out, and the source is then placed again.
    let is_disturbed = cluster.nodes.iter().any(|node| node.log().contains("cannot take over the source"));
    let is_seamless = free.iter().all(|name| has_no_gap(&cameras, name));
    assert_timing!(is_seamless || !is_disturbed, "a claim timed out, which left a gap: {:?}", cameras.accesses());
    assert!(is_seamless, "{:?}", cameras.accesses());
}

#[test]
fn exclusive_source_never_has_two_connections() {
    let _limit = Deadline::seconds(240);
    let (cameras, free, exclusive) = (Cameras::start(), names("free/", 2), names("exclusive/", 4));
    let setup =
        |name| pulling(pulling(patient(name), &cameras, &free, ""), &cameras, &exclusive, ", sourceExclusive: yes");
    let cluster = Cluster::with(&["a", "b"].map(setup));
    let (a, all) = (&cluster.nodes[0], [&free[..], &exclusive].concat());
    cluster.wait_pulled(&cameras, &all);
    let drained = 1 - cluster.wait_owned(&exclusive[0]);
    cluster.move_to(drained, &exclusive[0]);
    empty(&cluster, drained);
    weft_cluster(&cluster.nodes[drained], "undrain");
    cluster.wait_pulled(&cameras, &all);

    // The difference is too small for rebalancing to start by itself.
    cluster.wait("a plan", |_| a.get("/cluster/rebalance").is_some_and(|it| it["nodes"][drained]["planned"] == 2));
    cluster.wait("the requested moves", |_| {
        weft_cluster(a, "rebalance");
        counts(a)[drained] == 2
    });
    for name in &exclusive {
        let accesses = cameras.accesses_of(name);
        assert_ne!(cluster.wait_owned(name), drained, "{name} was rebalanced");
        let is_serial = accesses.windows(2).all(|pair| pair[0].until.is_some_and(|until| until <= pair[1].from));
        assert!(is_serial, "{accesses:?}");
    }
}

/// Runs `work` while each of these nodes has a reader of every tenth camera, and prints the readers' longest gaps.
fn with_readers(cluster: &mut Cluster, at: &[usize], names: &[String], what: &str, work: impl FnOnce(&mut Cluster)) {
    let targets = at.iter().flat_map(|node| names.iter().skip(*node).step_by(10).map(move |name| (*node, name)));
    let start = |(node, name): (usize, &String)| {
        let server = cluster.nodes[node].rtsp_address();
        Player::start(server, &format!("rtsp://{server}/{name}"))
    };
    let (players, is_done): (Vec<Player>, _) = (targets.map(start).collect(), AtomicBool::new(false));
    let read = |mut player: Player| {
        let (mut last, mut gap) = (Instant::now(), Duration::ZERO);
        while !is_done.load(Ordering::Relaxed) {
            let unit = player.next(Instant::now() + Duration::from_secs(10));
            let at = unit.expect("the reader stays connected").expect("media continues").at;
            (gap, last) = (gap.max(at.saturating_duration_since(last)), at);
        }
        gap
    };
    let mut gaps = Figures::new(&format!("{what}: each reader's longest gap"));
    std::thread::scope(|scope| {
        let readers: Vec<_> = players.into_iter().map(|player| scope.spawn(|| read(player))).collect();
        let begun = Instant::now();
        work(cluster);
        print_figure(&format!("{what}: {:?} paths after {:.1?}", counts(&cluster.nodes[0]), begun.elapsed()));
        is_done.store(true, Ordering::Relaxed);
        readers.into_iter().for_each(|reader| gaps.add(reader.join().unwrap()));
    });
    gaps.print();
}

/// Waits until nothing is left to move, and asserts that each node is within 30 % of the mean.
fn settle(cluster: &Cluster) {
    let node = &cluster.nodes[0];
    let is_even = || {
        let counts = counts(node);
        let mean = counts.iter().sum::<u64>() as f64 / counts.len() as f64;
        counts.iter().all(|count| (*count as f64 - mean).abs() <= 0.3 * mean)
    };
    let is_idle = || node.get("/cluster/rebalance").is_some_and(|plan| plan["running"] == false);
    wait::polling(Duration::from_secs(1), "even nodes", 240, || (is_even() && is_idle()).then_some(()));
}

#[test]
#[ignore = "takes about five minutes"]
fn three_hundred_cameras_stay_even() {
    let _limit = Deadline::seconds(900);
    let (cameras, names) = (Cameras::start(), names(FASTER, 300));
    let setup = |name| pulling(Setup::new(name).with_variable("WEFT_LOGLEVEL", "info"), &cameras, &names, "");
    let mut cluster = Cluster::with_real_timers(&["a", "b", "c"].map(setup));
    cluster.wait_pulled(&cameras, &names);
    print_figure(&format!("at the start: {:?} paths", counts(&cluster.nodes[0])));
    for at in 0..3 {
        let what = format!("restart of {}", cluster.nodes[at].name);
        with_readers(&mut cluster, &[(at + 1) % 3, (at + 2) % 3], &names, &what, |cluster| {
            let begun = Instant::now();
            empty(cluster, at);
            print_figure(&format!("{what}: drained in {:.1?}", begun.elapsed()));
            cluster.nodes[at].terminate();
            cluster.nodes[at].start();
            cluster.wait_formed();
        });
    }
    with_readers(&mut cluster, &[0, 1, 2], &names, "rebalancing", |cluster| settle(cluster));
    with_readers(&mut cluster, &[0, 1, 2], &names, "a fourth node", |cluster| {
        let (token, new) = (cluster.nodes[0].token(600), cluster.add(&setup("d")));
        cluster.nodes[new].start_with(&["--join", &token]);
        cluster.wait_formed();
        settle(cluster);
    });
    let broken = names.iter().filter(|name| !has_no_gap(&cameras, name)).count();
    print_figure(&format!(
        "{} connections to cameras; {broken} cameras were unread for a moment",
        cameras.accesses().len()
    ));
    print_figure(&format!("incarnations: {:?}", cluster.incarnations()));
    cluster.keep_logs("");
}
