//! Continuous readers over every protocol while nodes die, stop, are cut off and started again.
//!
//! The time limits allow for a busy machine; `BENCHMARKS.md` has the measurements. All other checks are
//! strict: no reader on a surviving node is disconnected, timestamps never go back, two publishers are never
//! interleaved, and HLS stays conformant.

use std::time::{Duration, Instant};

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::experiment::{Experiment, PATH};
use weft_tests::hls::Playlist;
use weft_tests::publisher::claim;
use weft_tests::{http, wait};

/// Kept low: `weft-chaos suite` does the many runs needed for statistics.
const RUNS: usize = 1;

/// The limit for the median gap, allowing for a busy machine.
const MEDIAN_MAX: Duration = Duration::from_millis(1200);

/// The limit for the median gap when readers wait for an isolated owner.
const CUT_OFF_MAX: Duration = Duration::from_secs(10);

/// The number of runs that an inconclusive median may need.
const RUNS_MAX: usize = 3;

fn limit() -> Deadline {
    Deadline::seconds(120 + 30 * RUNS_MAX as u64)
}

/// Returns the owner, the standby's node and the third node. `leads` makes the owner the leader.
fn places(experiment: &Experiment, leads: bool) -> [usize; 3] {
    let roles = experiment.roles();
    // The next owner does not lead, so that its publisher can stay where it is.
    if leads { [roles[0], roles[1], roles[2]] } else { [roles[1], roles[2], roles[0]] }
}

fn killed_with_a_standby(name: &str, leads: bool) {
    let _limit = limit();
    let mut experiment = Experiment::form(name);
    while experiment.next_run(RUNS, MEDIAN_MAX).is_some() {
        let [owner, waits, third] = places(&experiment, leads);
        experiment.publish_at(owner);
        let next = experiment.stand_by_at(waits);
        let readers = experiment.readers_at(&[waits, third]);
        experiment.begin(&readers);
        experiment.cluster.nodes[owner].kill();
        experiment.end(readers, &[next]);
        experiment.cluster.nodes[owner].start();
        experiment.cluster.wait_formed();
    }
    experiment.report.finish(MEDIAN_MAX);
}

#[test]
fn owner_killed_with_standby() {
    killed_with_a_standby("owner killed", false);
}

#[test]
fn leading_owner_killed_with_standby() {
    killed_with_a_standby("owner killed that leads", true);
}

/// An encoder notices that its node is gone and tries the next one.
#[test]
fn owner_killed_publisher_reconnects() {
    let _limit = limit();
    let mut experiment = Experiment::form("owner killed, publisher reconnects");
    while let Some(run) = experiment.next_run(RUNS, MEDIAN_MAX) {
        let [owner, next, third] = places(&experiment, run % 2 == 1);
        experiment.publish_at(owner);
        let readers = experiment.readers_at(&[next, third]);
        experiment.begin(&readers);
        let killed = experiment.cluster.nodes[owner].kill();
        let who = experiment.reconnect_to(next);
        experiment.report.time("publisher taken", killed.elapsed());
        experiment.end(readers, &[who]);
        experiment.cluster.nodes[owner].start();
        experiment.cluster.wait_formed();
    }
    experiment.report.finish(MEDIAN_MAX);
}

fn stopped_with_a_standby(name: &str, leads: bool) {
    let _limit = limit();
    let mut experiment = Experiment::form(name);
    while experiment.next_run(RUNS, MEDIAN_MAX).is_some() {
        let [owner, waits, third] = places(&experiment, leads);
        let first = experiment.publish_at(owner);
        let next = experiment.stand_by_at(waits);
        let readers = experiment.readers_at(&[waits, third]);
        experiment.begin(&readers);
        experiment.cluster.nodes[owner].freeze();
        experiment.wait_for(&readers, &[next]);
        experiment.cluster.nodes[owner].thaw();
        // The first publisher is now the standby, and media still queued on its node reaches no reader.
        experiment.cluster.wait_standby(PATH, owner);
        experiment.wait_for(&readers, &[]);
        assert!(experiment.is_connected(first) && experiment.is_connected(next));
        experiment.end(readers, &[next]);
        experiment.hang_up(first);
        experiment.cluster.wait_formed();
        wait_without_gaps(&experiment, owner);
    }
    experiment.report.finish(MEDIAN_MAX);
}

#[test]
fn owner_frozen_and_thawed() {
    stopped_with_a_standby("owner stopped", false);
}

#[test]
fn leading_owner_frozen_and_thawed() {
    stopped_with_a_standby("owner stopped that leads", true);
}

/// Readers on the isolated node stay with its publisher, and switch to the majority's when the partition heals.
#[test]
fn owner_isolated_with_standby() {
    let _limit = limit();
    let mut experiment = Experiment::form("owner cut off");
    while let Some(run) = experiment.next_run(RUNS, MEDIAN_MAX) {
        let [owner, waits, third] = places(&experiment, run % 2 == 1);
        experiment.publish_at(owner);
        let next = experiment.stand_by_at(waits);
        let (readers, alone) = (experiment.readers_at(&[waits, third]), experiment.readers_cut_off_at(owner));
        experiment.begin(&readers);
        alone.iter().for_each(weft_tests::experiment::Reader::mark);
        experiment.cluster.nodes[owner].cut_off("*");
        experiment.wait_for(&readers, &[next]);
        experiment.wait_for(&alone, &[]);
        assert!(
            alone.iter().all(|reader| reader.verdict().changes.is_empty()),
            "the isolated node keeps its publisher"
        );
        let healed = Instant::now();
        experiment.cluster.nodes[owner].heal();
        experiment.wait_for(&alone, &[next]);
        experiment.report.time("healed: readers that were alone", healed.elapsed());
        experiment.end(readers, &[next]);
        experiment.end_alone(alone, &[next]);
        experiment.cluster.wait_formed();
        wait_without_gaps(&experiment, owner);
    }
    experiment.report.finish(MEDIAN_MAX);
}

/// Readers on other nodes wait for the owner, then resume with the same publisher.
#[test]
fn owner_isolated_temporarily() {
    let _limit = limit();
    let mut experiment = Experiment::form("owner cut off, no standby");
    while let Some(run) = experiment.next_run(RUNS, CUT_OFF_MAX) {
        let [owner, other, third] = places(&experiment, run % 2 == 1);
        let who = experiment.publish_at(owner);
        let mut readers = experiment.readers_cut_off_at(other);
        readers.extend(experiment.readers_cut_off_at(third));
        let alone = experiment.readers_cut_off_at(owner);
        experiment.begin(&readers);
        alone.iter().for_each(weft_tests::experiment::Reader::mark);
        experiment.cluster.nodes[owner].cut_off("*");
        experiment.cluster.wait("the owner to be down", |cluster| cluster.sees(other, owner, "down"));
        experiment.wait_for(&alone, &[]);
        let healed = Instant::now();
        experiment.cluster.nodes[owner].heal();
        experiment.wait_for(&readers, &[]);
        experiment.report.time("healed: the others", healed.elapsed());
        experiment.end(readers, &[]);
        experiment.end_alone(alone, &[]);
        assert!(experiment.is_connected(who));
        experiment.cluster.wait_formed();
    }
    experiment.report.finish(CUT_OFF_MAX);
}

/// `b` and `c` are in a different zone from `a`, so one of them relays the path to the other.
#[test]
fn relay_parent_killed() {
    let _limit = limit();
    let zones = [("a", "x"), ("b", "y"), ("c", "y")].map(|(name, zone)| Setup::new(name).in_zone(zone));
    let mut experiment = Experiment::with("relay's parent killed", &zones);
    while experiment.next_run(RUNS, MEDIAN_MAX).is_some() {
        experiment.publish_at(0);
        let both = experiment.readers_at(&[1, 2]);
        let [parent, child] = if relays(&experiment.cluster, "a", "b") { [1, 2] } else { [2, 1] };
        let [from, to] = [parent, child].map(|at| experiment.cluster.nodes[at].name.clone());
        experiment.cluster.wait("one to relay to the other", |cluster| relays(cluster, &from, &to));
        let (readers, lost): (Vec<_>, Vec<_>) = both.into_iter().partition(|reader| reader.node == to);
        let near = experiment.readers_at(&[0]);
        experiment.begin(&readers);
        near.iter().for_each(weft_tests::experiment::Reader::mark);
        experiment.cluster.nodes[parent].kill();
        drop(lost);
        experiment.wait_for(&readers, &[]);
        experiment.cluster.wait("the child to pull from the owner", |cluster| relays(cluster, "a", &to));
        experiment.wait_for(&readers, &[]);
        experiment.end(readers, &[]);
        experiment.end_alone(near, &[]);
        experiment.cluster.nodes[parent].start();
        experiment.cluster.wait_formed();
    }
    experiment.report.finish(MEDIAN_MAX);
}

fn relays(cluster: &Cluster, from: &str, to: &str) -> bool {
    let path = cluster.nodes[0].get(&format!("/v3/paths/get/{PATH}")).unwrap_or_default();
    path["relays"].as_array().into_iter().flatten().any(|relay| relay["from"] == from && relay["to"] == to)
}

#[test]
fn non_owning_leader_killed() {
    let _limit = limit();
    let mut experiment = Experiment::form("leader killed");
    while experiment.next_run(RUNS, MEDIAN_MAX).is_some() {
        let [leader, owner, third] = experiment.roles()[..] else { unreachable!("three nodes") };
        experiment.publish_at(owner);
        let readers = experiment.readers_at(&[owner, third]);
        experiment.begin(&readers);
        experiment.cluster.nodes[leader].kill();
        experiment.cluster.wait("a new leader", |cluster| {
            let status = cluster.nodes[third].status();
            status.is_some_and(|status| status["quorum"] == true && status["leader"] != *cluster.nodes[leader].name)
        });
        experiment.end(readers, &[]);
        experiment.cluster.nodes[leader].start();
        experiment.cluster.wait_formed();
    }
    experiment.report.finish(MEDIAN_MAX);
}

/// Three of five nodes are down for a while. Streams continue, new readers are served, and an encoder can reconnect to
/// the owner. Only operations that need consensus wait, and they resume soon after the quorum returns.
#[test]
fn quorum_lost_and_restored() {
    let _limit = limit();
    let mut experiment = Experiment::with("quorum lost", &["a", "b", "c", "d", "e"].map(Setup::new));
    while let Some(run) = experiment.next_run(RUNS, MEDIAN_MAX) {
        let [leader, owner, other, fourth, fifth] = experiment.roles()[..] else { unreachable!("five nodes") };
        let first = experiment.publish_at(owner);
        let kept = experiment.cluster.publish(owner, "kept");
        let name = experiment.cluster.nodes[owner].name.clone();
        experiment.cluster.wait_owner("kept", Some(&name));
        let readers = experiment.readers_at(&[owner, other]);
        experiment.begin(&readers);
        for gone in [leader, fourth, fifth] {
            experiment.cluster.nodes[gone].kill();
        }
        for at in [owner, other] {
            wait::until("a node to be not ready", 20, || {
                (experiment.cluster.nodes[at].ready() == Some(503)).then_some(())
            });
        }
        experiment.wait_for(&readers, &[]);
        // New readers join a path that their node already has, and one that it does not have yet.
        let late = experiment.readers_at(&[owner, other]);
        late.iter().for_each(weft_tests::experiment::Reader::mark);
        let uri = format!("rtsp://{}/kept", experiment.cluster.nodes[other].rtsp_address());
        let mut player = weft_tests::rtsp::Player::start(experiment.cluster.nodes[other].rtsp_address(), &uri);
        let unit = player.next(Instant::now() + Duration::from_secs(5)).expect("connected");
        assert!(unit.is_some(), "the node relays a path that is new to it");
        assert!(claim(experiment.cluster.nodes[other].rtsp_address(), &format!("new{run}")).is_err(), "nothing new");
        // An encoder comes back.
        experiment.hang_up(first);
        let again = experiment.reconnect_to(owner);
        experiment.wait_for(&readers, &[again]);
        let started = Instant::now();
        for gone in [leader, fourth, fifth] {
            experiment.cluster.nodes[gone].start();
        }
        for at in [other, leader] {
            let path = format!("back{run}-{at}");
            drop(experiment.cluster.publish(at, &path));
        }
        experiment.report.time("full service after the start of the majority", started.elapsed());
        experiment.cluster.wait_formed();
        experiment.end(readers, &[again]);
        experiment.end_alone(late, &[again]);
        assert!(experiment.is_connected(again) && kept.is_connected());
    }
    experiment.report.finish(MEDIAN_MAX);
}

/// The encoder reconnects to the same node before its failure is detected.
#[test]
fn owner_killed_and_restarted_immediately() {
    let _limit = limit();
    let mut experiment = Experiment::form("owner killed and started at once");
    while let Some(run) = experiment.next_run(RUNS, MEDIAN_MAX) {
        let [owner, other, third] = places(&experiment, run % 2 == 1);
        experiment.publish_at(owner);
        let readers = experiment.readers_at(&[other, third]);
        experiment.begin(&readers);
        let killed = experiment.cluster.nodes[owner].kill();
        experiment.cluster.nodes[owner].start();
        experiment.report.time("away", killed.elapsed());
        let who = experiment.reconnect_to(owner);
        experiment.report.time("publisher taken", killed.elapsed());
        experiment.end(readers, &[who]);
        experiment.cluster.wait_formed();
    }
    experiment.report.finish(MEDIAN_MAX);
}

/// Restarts each node in turn while it owns the path, which moves to the standby on the next node.
fn restarted_in_turn(name: &str, drained: bool) {
    let _limit = limit();
    let mut experiment = Experiment::form(name);
    while let Some(run) = experiment.next_run(3 * RUNS, MEDIAN_MAX) {
        let [owner, next, third] = [run, run + 1, run + 2].map(|at| at % 3);
        experiment.publish_at(owner);
        let who = experiment.stand_by_at(next);
        let readers = experiment.readers_at(&[next, third]);
        experiment.begin(&readers);
        if drained {
            let wish = format!("/cluster/nodes/{}/drain", experiment.cluster.nodes[owner].name);
            let answer = experiment.cluster.nodes[owner].send("POST", &wish, &json!({"deadlineSeconds": 1}));
            assert_eq!(answer.status, 200, "{}", answer.body);
            experiment.cluster.wait("it to be empty", |cluster| {
                let view = cluster.nodes[next].get(&wish).unwrap_or_default();
                view["agreed"] == true && view["publishers"] == 0 && view["readers"] == 0
            });
        }
        experiment.cluster.nodes[owner].terminate();
        experiment.wait_for(&readers, &[who]);
        experiment.cluster.nodes[owner].start();
        experiment.cluster.wait_formed();
        experiment.end(readers, &[who]);
    }
    experiment.report.finish(MEDIAN_MAX);
}

#[test]
fn rolling_restart_with_drain() {
    restarted_in_turn("drained and restarted", true);
}

#[test]
fn rolling_restart_without_drain() {
    restarted_in_turn("restarted", false);
}

/// All readers are disconnected, so this measures how soon new ones are served. HLS sequence numbers continue.
#[test]
fn all_nodes_killed_and_restarted() {
    let _limit = limit();
    let mut experiment = Experiment::form("all killed");
    while let Some(run) = experiment.next_run(RUNS, MEDIAN_MAX) {
        experiment.publish_at(run % 3);
        let before = experiment.readers_at(&[0, 1, 2]);
        before.into_iter().for_each(weft_tests::experiment::Reader::stop);
        let told = playlist(&experiment.cluster, run % 3);
        for node in &mut experiment.cluster.nodes {
            node.kill();
        }
        let started = Instant::now();
        experiment.cluster.nodes.iter_mut().for_each(weft_tests::cluster::Node::start);
        experiment.reconnect_to((run + 1) % 3);
        experiment.report.time("publisher taken", started.elapsed());
        experiment.cluster.wait_owner(PATH, Some(&experiment.cluster.nodes[(run + 1) % 3].name));
        let readers = experiment.readers_at(&[0, 1, 2]);
        experiment.report.time("all readers served", started.elapsed());
        experiment.begin(&readers);
        experiment.cluster.wait_formed();
        experiment.end(readers, &[]);
        // Existing viewers can continue because no sequence number is reused.
        let next = playlist(&experiment.cluster, run % 3);
        let end = told.sequence + told.segments.len() as u64;
        assert!(next.sequence >= end, "{next:?} after {told:?}");
        assert!((told.open.timeline + 1..10_000).contains(&next.open.timeline), "{next:?} after {told:?}");
    }
    experiment.report.finish(MEDIAN_MAX);
}

/// Waits until a node lists no gaps. After isolation, it marks its last segments as gaps if the majority's differ.
fn wait_without_gaps(experiment: &Experiment, at: usize) {
    wait::until("the gaps to leave the playlist", 30, || {
        playlist(&experiment.cluster, at).segments.iter().all(|segment| !segment.gap).then_some(())
    });
}

/// Fetches a node's media playlist.
fn playlist(cluster: &Cluster, at: usize) -> Playlist {
    let get = |name: &str| {
        http::fetch(cluster.nodes[at].hls_address(), "GET", &format!("/{PATH}/{name}"), "", 30)
            .expect("an answer")
            .text()
    };
    let multivariant = get("index.m3u8?cookieCheck=1");
    Playlist::parse(&get(multivariant.lines().find(|line| !line.starts_with('#')).expect("a URI")))
}
