//! One node pulls each source, and another takes over when that node dies.
//!
//! Connections are counted at the cameras. The asserted limits allow for a busy machine; the targets are in
//! `BENCHMARKS.md`.

use std::time::{Duration, Instant};

use serde_json::json;
use weft_tests::assert_timing;
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::figures::{Figures, best_of_three};
use weft_tests::rtsp::Player;

/// One run is enough here; `weft-chaos suite` does the repeated runs for benchmarks.
const RUNS: usize = 1;

/// The number of cameras in the large test.
const MANY: usize = 20;

/// The maximum number of runs when a median is inconclusive.
const RUNS_MAX: usize = 5;

/// How long two nodes may pull a camera at once while they can reach each other.
const OVERLAP_MAX: Duration = Duration::from_secs(1);

/// The longest allowed gap for a reader on another node when the pulling node dies.
const GAP_MAX: Duration = Duration::from_secs(5);

/// Starts three nodes that are configured with these cameras.
fn cluster(timers: Timers, cameras: &Cameras, names: &[String], keys: &str) -> Cluster {
    let setup = |name: &&str| {
        let with_path =
            |setup: Setup, path: &String| setup.with_path(path, &format!("source: '{}'{keys}", cameras.url(path)));
        names.iter().fold(Setup::new(name), with_path)
    };
    Cluster::timed(timers, &["a", "b", "c"].iter().map(setup).collect::<Vec<_>>())
}

fn names(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("cam/{number}")).collect()
}

/// Repeatedly kills a pulling node, measures how long its cameras go unread, and asserts that other cameras are
/// unaffected. The cameras are moved back after each restart, so the same node always dies and the others have a long
/// uptime.
fn kill_and_measure(count: usize, longest: Duration) {
    let cameras = Cameras::start();
    let names = names(count);
    let mut cluster = cluster(Timers::Real, &cameras, &names, "");
    let mut back = Figures::new(&format!("one of {count} cameras back"));
    let mut all_back = Figures::new(&format!("all of a dead node's {count} cameras back"));
    let mut overlaps = Figures::new("longest overlap of two pullers per run");
    cluster.wait_pulled(&cameras, &names);
    let victim = cluster.wait_owned(&names[0]);
    while all_back.next_run(RUNS, longest).or_else(|| overlaps.next_run(RUNS, OVERLAP_MAX)).is_some() {
        let (owned, others): (Vec<&String>, Vec<&String>) =
            names.iter().partition(|name| cluster.owner_of(name) == Some(victim));
        let kept: Vec<usize> = others.iter().map(|name| cameras.accesses_of(name).len()).collect();
        let mut incarnations = cluster.incarnations();
        incarnations.remove(&cluster.nodes[victim].name);
        let killed = cluster.nodes[victim].kill();
        let new_reader = |name: &str| {
            let accesses = cameras.accesses_of(name);
            accesses
                .into_iter()
                .find(|access| access.from >= killed && access.until.is_none())
                .map(|access| access.from - killed)
        };
        cluster.wait("its cameras to be read again", |_| {
            owned.iter().all(|name| new_reader(name).is_some() && cameras.readers(name) == 1)
        });
        let times: Vec<Duration> = owned.iter().filter_map(|name| new_reader(name)).collect();
        all_back.add(times.iter().max().copied().unwrap_or_default());
        times.into_iter().for_each(|time| back.add(time));
        cluster.nodes[victim].start();
        cluster.wait_formed();
        owned.iter().for_each(|path| cluster.move_to(victim, path));
        cluster.wait_pulled(&cameras, &names);
        let still: Vec<usize> = others.iter().map(|name| cameras.accesses_of(name).len()).collect();
        cluster.assert_if_undisturbed(&incarnations, still == kept, "cameras on other nodes must not move");
        overlaps.add(cameras.longest_overlap_since(killed));
    }
    [&back, &all_back, &overlaps].iter().for_each(|figures| figures.print());
    all_back.assert_median(longest);
    overlaps.assert_median(OVERLAP_MAX);
}

#[test]
fn single_camera_fails_over() {
    let _limit = Deadline::seconds(90 + 20 * RUNS_MAX as u64);
    kill_and_measure(1, Duration::from_secs(4));
}

#[test]
fn only_killed_node_cameras_move() {
    let _limit = Deadline::seconds(120 + 30 * RUNS_MAX as u64);
    kill_and_measure(MANY, Duration::from_secs(8));
}

#[test]
fn thawed_node_releases_reassigned_source() {
    const TAKEOVER_MAX: Duration = Duration::from_secs(4);
    let _limit = Deadline::seconds(90 + 20 * RUNS_MAX as u64);
    let (cameras, names) = (Cameras::start(), names(1));
    let cluster = cluster(Timers::Real, &cameras, &names, "");
    let [mut takeover, mut release] = ["takeover from a frozen node", "release after thawing"].map(Figures::new);
    cluster.wait_pulled(&cameras, &names);
    let frozen = cluster.wait_owned(&names[0]);
    while takeover.next_run(RUNS, TAKEOVER_MAX).or_else(|| release.next_run(RUNS, OVERLAP_MAX)).is_some() {
        let stopped = cluster.nodes[frozen].freeze();
        takeover.add(cluster.measure("another node to pull", stopped, |_| cameras.readers(&names[0]) == 2));
        let thawed = cluster.nodes[frozen].thaw();
        release.add(cluster.measure("one node to disconnect", thawed, |_| cameras.readers(&names[0]) == 1));
        cluster.wait("the node to be up again", |cluster| (0..3).all(|by| cluster.sees(by, frozen, "up")));
        assert_eq!(cameras.readers(&names[0]), 1);
        cluster.move_to(frozen, &names[0]);
        cluster.wait_pulled(&cameras, &names);
    }
    takeover.print();
    release.print();
    takeover.assert_median(TAKEOVER_MAX);
    release.assert_median(OVERLAP_MAX);
}

#[test]
fn remote_readers_survive_puller_death() {
    let _limit = Deadline::seconds(180);
    let (cameras, names) = (Cameras::start(), names(1));
    let mut cluster = cluster(Timers::Real, &cameras, &names, "");
    let mut figures = Figures::new("reader's gap when the pulling node dies");
    let least = best_of_three(GAP_MAX, || {
        let gap = failover_gap(&mut cluster, &cameras, &names);
        figures.add(gap);
        gap
    });
    figures.print();
    assert_timing!(least < GAP_MAX, "{least:?}");
}

/// Kills the pulling node and returns the longest gap that a reader sees.
fn failover_gap(cluster: &mut Cluster, cameras: &Cameras, names: &[String]) -> Duration {
    cluster.wait_pulled(cameras, names);
    let victim = cluster.wait_owned(&names[0]);
    let node = &cluster.nodes[(victim + 1) % 3];
    cluster.wait("the path to be known", |_| {
        node.get(&format!("/v3/paths/get/{}", names[0])).is_some_and(|path| path["ready"] == true)
    });
    let uri = format!("rtsp://{}/{}", node.rtsp_address(), names[0]);
    let mut player = Player::start(node.rtsp_address(), &uri);
    let limit = || Instant::now() + Duration::from_secs(10);
    player.next(limit()).expect("connected").expect("media");
    cluster.nodes[victim].kill();
    let (mut last, mut gap) = (Instant::now(), Duration::ZERO);
    let end = Instant::now() + Duration::from_secs(6);
    while Instant::now() < end {
        let unit = player.next(limit()).expect("the reader is not cut off").expect("media again");
        gap = gap.max(unit.at.saturating_duration_since(last));
        last = unit.at;
    }
    cluster.nodes[victim].start();
    cluster.wait_formed();
    gap
}

#[test]
fn on_demand_source_is_pulled_once() {
    let _limit = Deadline::seconds(90);
    let (cameras, names) = (Cameras::start(), names(1));
    let cluster = cluster(Timers::Patient, &cameras, &names, ", sourceOnDemand: yes, sourceOnDemandCloseAfter: 500ms");
    assert_eq!(cameras.accesses().len(), 0);
    let read = |node: usize| {
        let server = cluster.nodes[node].rtsp_address();
        Player::start(server, &format!("rtsp://{server}/{}", names[0]))
    };
    let mut players = [read(0), read(1), read(2)];
    for player in &mut players {
        player.next(Instant::now() + Duration::from_secs(10)).expect("connected").expect("media");
    }
    assert_eq!(cameras.accesses().len(), 1);
    drop(players);
    // Relays stay for ten seconds after their last reader.
    cluster.wait("the camera to be disconnected", |_| cameras.readers(&names[0]) == 0);
    assert_eq!(cameras.accesses().len(), 1);
}

#[test]
fn only_exclusive_sources_need_quorum() {
    let _limit = Deadline::seconds(90);
    let cameras = Cameras::start();
    let shared = names(6);
    let exclusive = "exclusive".to_owned();
    let setup = |name: &&str| {
        let with_path =
            |setup: Setup, path: &String| setup.with_path(path, &format!("source: '{}'", cameras.url(path)));
        let setup = shared.iter().fold(Setup::new(name), with_path);
        setup.with_path(&exclusive, &format!("source: '{}', sourceExclusive: yes", cameras.url(&exclusive)))
    };
    let mut cluster = Cluster::with_real_timers(&["a", "b", "c"].iter().map(setup).collect::<Vec<_>>());
    let all: Vec<String> = shared.iter().cloned().chain([exclusive.clone()]).collect();
    cluster.wait_pulled(&cameras, &all);
    let survivor = cluster.wait_owned(&exclusive);
    let owned: Vec<&String> = shared.iter().filter(|path| cluster.wait_owned(path) == survivor).collect();
    let mut incarnations = cluster.incarnations();
    incarnations.retain(|name, _| *name == cluster.nodes[survivor].name);
    for node in (0..3).filter(|node| *node != survivor) {
        cluster.nodes[node].kill();
    }
    cluster.wait("the exclusive source to stop", |_| cameras.readers(&exclusive) == 0);
    assert!(owned.iter().all(|path| cameras.readers(path) == 1), "non-exclusive sources must keep running");
    (0..3).filter(|node| *node != survivor).for_each(|node| cluster.nodes[node].start());
    cluster.wait_formed();
    cluster.wait_pulled(&cameras, &all);
    let is_kept = owned.iter().all(|path| cameras.accesses_of(path).len() == 1);
    cluster.assert_if_undisturbed(&incarnations, is_kept, "non-exclusive sources must not reconnect");
}

#[test]
fn manual_move_has_no_gap() {
    move_by_command(", rtspClient: weft");
}

#[test]
fn retina_manual_move_has_no_gap() {
    move_by_command(", rtspClient: retina");
}

fn move_by_command(keys: &str) {
    let _limit = Deadline::seconds(90);
    let (cameras, names) = (Cameras::start(), names(1));
    let cluster = cluster(Timers::Patient, &cameras, &names, keys);
    cluster.wait_pulled(&cameras, &names);
    let mut at = cluster.wait_owned(&names[0]);
    let overlap = best_of_three(OVERLAP_MAX, || {
        let begun = Instant::now();
        at = (at + 1) % 3;
        move_and_check(&cluster, &cameras, &names, at);
        cameras.longest_overlap_since(begun)
    });
    assert_timing!(overlap < OVERLAP_MAX, "{overlap:?}");
    // A camera keeps its owner during an outage.
    let (label, incarnations) = (cluster.nodes[at].name.clone(), cluster.incarnations());
    let epoch = cluster.wait_owner(&names[0], Some(&label));
    cameras.turn_off();
    cluster.wait("the camera to be off", |_| cameras.readers(&names[0]) == 0);
    cameras.turn_on();
    cluster.wait_pulled(&cameras, &names);
    let after = cluster.wait_owner(&names[0], Some(&label));
    cluster.assert_if_undisturbed(&incarnations, after == epoch, "a camera outage must not change the owner");
}

/// Moves the source and asserts that the new node connects before the old one disconnects.
fn move_and_check(cluster: &Cluster, cameras: &Cameras, names: &[String], to: usize) {
    let (before, incarnations) = (cameras.accesses().len(), cluster.incarnations());
    cluster.move_to(to, &names[0]);
    cluster.wait_owner(&names[0], Some(&cluster.nodes[to].name));
    cluster.wait_pulled(cameras, names);
    let accesses = cameras.accesses();
    let is_one_more = accesses.len() == before + 1;
    cluster.assert_if_undisturbed(&incarnations, is_one_more, "a move opens exactly one connection");
    let until = accesses[before - 1].until.expect("the old connection has ended");
    let is_make_before_break = is_one_more && accesses[before].from < until;
    cluster.assert_if_undisturbed(
        &incarnations,
        is_make_before_break,
        "the new connection must open before the old one closes",
    );
}

#[test]
fn drain_moves_sources_without_gap() {
    let _limit = Deadline::seconds(120);
    let (cameras, names) = (Cameras::start(), names(6));
    let cluster = cluster(Timers::Patient, &cameras, &names, "");
    let overlap = best_of_three(OVERLAP_MAX, || drain_and_check(&cluster, &cameras, &names));
    assert_timing!(overlap < OVERLAP_MAX, "{overlap:?}");
}

/// Drains and undrains a node, and returns the longest time that two nodes pulled the same camera.
fn drain_and_check(cluster: &Cluster, cameras: &Cameras, names: &[String]) -> Duration {
    cluster.wait_pulled(cameras, names);
    names.iter().for_each(|name| cluster.wait_readable(name));
    let drained = cluster.wait_owned(&names[0]);
    let owned: Vec<&String> = names.iter().filter(|name| cluster.wait_owned(name) == drained).collect();
    let before: Vec<usize> = owned.iter().map(|name| cameras.accesses_of(name).len()).collect();
    let (begun, incarnations) = (Instant::now(), cluster.incarnations());
    let (other, label) = (&cluster.nodes[(drained + 1) % 3], &cluster.nodes[drained].name);
    let drain = format!("/cluster/nodes/{label}/drain");
    assert_eq!(other.send("POST", &drain, &json!({})).status, 200);
    cluster.wait("the drained node to have no publishers", |_| {
        other.get(&drain).is_some_and(|view| view["publishers"] == 0)
    });
    cluster.wait_pulled(cameras, names);
    for (name, before) in owned.into_iter().zip(before) {
        assert_ne!(cluster.wait_owned(name), drained, "{name}");
        let accesses = cameras.accesses_of(name);
        let is_make_before_break = accesses.len() == before + 1
            && accesses[before - 1].until.is_some_and(|until| accesses[before].from < until);
        cluster.assert_if_undisturbed(
            &incarnations,
            is_make_before_break,
            "one new connection must open before the old one closes",
        );
    }
    assert_eq!(other.send("POST", &format!("/cluster/nodes/{label}/undrain"), &json!({})).status, 200);
    cameras.longest_overlap_since(begun)
}
