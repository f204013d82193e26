//! Sources are pulled by one node of the cluster, and by another one when that dies.
//!
//! Who pulls what is counted at the cameras. What is asserted has room for a busy machine; the aims are in `BENCHMARKS.md`.

use std::time::{Duration, Instant};

use serde_json::json;
use weft_tests::assert_timing;
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::figures::{Figures, least_of_three};
use weft_tests::rtsp::Player;

/// `weft-chaos suite` makes the many runs that figures need.
const RUNS: usize = 1;

/// Cameras of the large test.
const MANY: usize = 20;

/// Runs that a median may need which is in doubt.
const RUNS_IN_DOUBT: usize = 5;

/// Two may read from a camera at once for so long, where the nodes can talk.
const OVERLAP_MAX: Duration = Duration::from_secs(1);

/// A reader on another node gets nothing for so long when the node that pulls dies.
const GAP_MAX: Duration = Duration::from_secs(5);

/// Three nodes that know these cameras.
fn cluster(cameras: &Cameras, names: &[String], keys: &str) -> Cluster {
    let setup = |name: &&str| {
        let with_path =
            |setup: Setup, path: &String| setup.with_path(path, &format!("source: '{}'{keys}", cameras.url(path)));
        names.iter().fold(Setup::new(name), with_path)
    };
    Cluster::with(&["a", "b", "c"].iter().map(setup).collect::<Vec<_>>())
}

fn names(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("cam/{number}")).collect()
}

/// Kills a node that pulls, again and again, says how long each of its cameras was without a reader, and that nobody else's
/// was. When it is back its cameras are moved to it again: always the same node dies, and the others have long been there.
fn kill_and_measure(count: usize, longest: Duration) {
    let cameras = Cameras::start();
    let names = names(count);
    let mut cluster = cluster(&cameras, &names, "");
    let mut back = Figures::new(&format!("one of {count} cameras back"));
    let mut all_back = Figures::new(&format!("all of a dead node's {count} cameras back"));
    let mut overlaps = Figures::new("two read at once, the longest of a run");
    cluster.wait_pulled(&cameras, &names);
    let dies = cluster.wait_owned(&names[0]);
    while all_back.next_run(RUNS, longest).or_else(|| overlaps.next_run(RUNS, OVERLAP_MAX)).is_some() {
        let (its, others): (Vec<&String>, Vec<&String>) =
            names.iter().partition(|name| cluster.owner_of(name) == Some(dies));
        let kept: Vec<usize> = others.iter().map(|name| cameras.accesses_of(name).len()).collect();
        let mut lives = cluster.incarnations();
        lives.remove(&cluster.nodes[dies].name);
        let killed = cluster.nodes[dies].kill();
        let new_reader = |name: &str| {
            let accesses = cameras.accesses_of(name);
            accesses
                .into_iter()
                .find(|access| access.from >= killed && access.until.is_none())
                .map(|access| access.from - killed)
        };
        cluster.wait("its cameras to be read again", |_| {
            its.iter().all(|name| new_reader(name).is_some() && cameras.readers(name) == 1)
        });
        let times: Vec<Duration> = its.iter().filter_map(|name| new_reader(name)).collect();
        all_back.add(times.iter().max().copied().unwrap_or_default());
        times.into_iter().for_each(|time| back.add(time));
        cluster.nodes[dies].start();
        cluster.wait_formed();
        its.iter().for_each(|path| cluster.move_to(dies, path));
        cluster.wait_pulled(&cameras, &names);
        let still: Vec<usize> = others.iter().map(|name| cameras.accesses_of(name).len()).collect();
        cluster.assert_unless_missed(&lives, still == kept, "no camera of another node is taken away from it");
        overlaps.add(cameras.longest_overlap_since(killed));
    }
    [&back, &all_back, &overlaps].iter().for_each(|figures| figures.print());
    all_back.assert_median(longest);
    overlaps.assert_median(OVERLAP_MAX);
}

#[test]
fn the_camera_of_a_killed_node_is_back() {
    let _limit = Deadline::seconds(90 + 20 * RUNS_IN_DOUBT as u64);
    kill_and_measure(1, Duration::from_secs(4));
}

#[test]
fn the_cameras_of_a_killed_node_are_back_and_those_of_others_stay() {
    let _limit = Deadline::seconds(120 + 30 * RUNS_IN_DOUBT as u64);
    kill_and_measure(MANY, Duration::from_secs(8));
}

#[test]
fn a_node_that_was_stopped_lets_go_of_what_another_one_pulls_by_now() {
    const TAKEN_MAX: Duration = Duration::from_secs(4);
    let _limit = Deadline::seconds(90 + 20 * RUNS_IN_DOUBT as u64);
    let (cameras, names) = (Cameras::start(), names(1));
    let cluster = cluster(&cameras, &names, "");
    let [mut taken, mut let_go] = ["camera of a stopped node taken", "let go when it goes on"].map(Figures::new);
    cluster.wait_pulled(&cameras, &names);
    let stops = cluster.wait_owned(&names[0]);
    while taken.next_run(RUNS, TAKEN_MAX).or_else(|| let_go.next_run(RUNS, OVERLAP_MAX)).is_some() {
        let stopped = cluster.nodes[stops].freeze();
        taken.add(cluster.measure("another one to read", stopped, |_| cameras.readers(&names[0]) == 2));
        let goes_on = cluster.nodes[stops].thaw();
        let_go.add(cluster.measure("one to let go", goes_on, |_| cameras.readers(&names[0]) == 1));
        cluster.wait("the node to be up again", |cluster| (0..3).all(|by| cluster.sees(by, stops, "up")));
        assert_eq!(cameras.readers(&names[0]), 1);
        cluster.move_to(stops, &names[0]);
        cluster.wait_pulled(&cameras, &names);
    }
    taken.print();
    let_go.print();
    taken.assert_median(TAKEN_MAX);
    let_go.assert_median(OVERLAP_MAX);
}

#[test]
fn readers_on_other_nodes_go_on_when_the_node_that_pulls_dies() {
    let _limit = Deadline::seconds(180);
    let (cameras, names) = (Cameras::start(), names(1));
    let mut cluster = cluster(&cameras, &names, "");
    let mut figures = Figures::new("reader's gap when the node that pulls dies");
    let least = least_of_three(GAP_MAX, || {
        let gap = gap_at_a_death(&mut cluster, &cameras, &names);
        figures.add(gap);
        gap
    });
    figures.print();
    assert_timing!(least < GAP_MAX, "{least:?}");
}

/// How long a reader gets nothing, while the node dies that pulls.
fn gap_at_a_death(cluster: &mut Cluster, cameras: &Cameras, names: &[String]) -> Duration {
    cluster.wait_pulled(cameras, names);
    let dies = cluster.wait_owned(&names[0]);
    let node = &cluster.nodes[(dies + 1) % 3];
    cluster.wait("the path to be known", |_| {
        node.get(&format!("/v3/paths/get/{}", names[0])).is_some_and(|path| path["ready"] == true)
    });
    let uri = format!("rtsp://{}/{}", node.rtsp_address(), names[0]);
    let mut player = Player::start(node.rtsp_address(), &uri);
    let limit = || Instant::now() + Duration::from_secs(10);
    player.next(limit()).expect("connected").expect("media");
    cluster.nodes[dies].kill();
    let (mut last, mut gap) = (Instant::now(), Duration::ZERO);
    let end = Instant::now() + Duration::from_secs(6);
    while Instant::now() < end {
        let unit = player.next(limit()).expect("the reader is not cut off").expect("media again");
        gap = gap.max(unit.at.saturating_duration_since(last));
        last = unit.at;
    }
    cluster.nodes[dies].start();
    cluster.wait_formed();
    gap
}

#[test]
fn a_source_on_demand_is_pulled_once_for_readers_of_all_nodes() {
    let _limit = Deadline::seconds(90);
    let (cameras, names) = (Cameras::start(), names(1));
    let cluster = cluster(&cameras, &names, ", sourceOnDemand: yes, sourceOnDemandCloseAfter: 500ms");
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
    cluster.wait("the camera to be let go", |_| cameras.readers(&names[0]) == 0);
    assert_eq!(cameras.accesses().len(), 1);
}

#[test]
fn sources_go_on_without_a_quorum_unless_they_are_exclusive() {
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
    let mut cluster = Cluster::with(&["a", "b", "c"].iter().map(setup).collect::<Vec<_>>());
    let all: Vec<String> = shared.iter().cloned().chain([exclusive.clone()]).collect();
    cluster.wait_pulled(&cameras, &all);
    let stays = cluster.wait_owned(&exclusive);
    let its: Vec<&String> = shared.iter().filter(|path| cluster.wait_owned(path) == stays).collect();
    let mut lives = cluster.incarnations();
    lives.retain(|name, _| *name == cluster.nodes[stays].name);
    for node in (0..3).filter(|node| *node != stays) {
        cluster.nodes[node].kill();
    }
    cluster.wait("the exclusive source to be let go", |_| cameras.readers(&exclusive) == 0);
    assert!(its.iter().all(|path| cameras.readers(path) == 1), "what is not exclusive goes on");
    (0..3).filter(|node| *node != stays).for_each(|node| cluster.nodes[node].start());
    cluster.wait_formed();
    cluster.wait_pulled(&cameras, &all);
    let is_kept = its.iter().all(|path| cameras.accesses_of(path).len() == 1);
    cluster.assert_unless_missed(&lives, is_kept, "nor is it taken anew");
}

#[test]
fn a_source_is_moved_by_command_without_a_gap() {
    move_by_command(", rtspClient: weft");
}

#[test]
fn a_retina_source_is_moved_without_a_gap() {
    move_by_command(", rtspClient: retina");
}

fn move_by_command(keys: &str) {
    let _limit = Deadline::seconds(90);
    let (cameras, names) = (Cameras::start(), names(1));
    let cluster = cluster(&cameras, &names, keys);
    cluster.wait_pulled(&cameras, &names);
    let mut at = cluster.wait_owned(&names[0]);
    let overlap = least_of_three(OVERLAP_MAX, || {
        let begun = Instant::now();
        at = (at + 1) % 3;
        move_and_see(&cluster, &cameras, &names, at);
        cameras.longest_overlap_since(begun)
    });
    assert_timing!(overlap < OVERLAP_MAX, "{overlap:?}");
    // A camera that goes away stays its node's.
    let (label, lives) = (cluster.nodes[at].name.clone(), cluster.incarnations());
    let epoch = cluster.wait_owner(&names[0], Some(&label));
    cameras.turn_off();
    cluster.wait("the camera to be off", |_| cameras.readers(&names[0]) == 0);
    cameras.turn_on();
    cluster.wait_pulled(&cameras, &names);
    let after = cluster.wait_owner(&names[0], Some(&label));
    cluster.assert_unless_missed(&lives, after == epoch, "a camera that was away is its node's as before");
}

/// The next node is made to read before the one before is broken off.
fn move_and_see(cluster: &Cluster, cameras: &Cameras, names: &[String], to: usize) {
    let (before, lives) = (cameras.accesses().len(), cluster.incarnations());
    cluster.move_to(to, &names[0]);
    cluster.wait_owner(&names[0], Some(&cluster.nodes[to].name));
    cluster.wait_pulled(cameras, names);
    let accesses = cameras.accesses();
    let is_one_more = accesses.len() == before + 1;
    cluster.assert_unless_missed(&lives, is_one_more, "a camera that is moved has one more reader");
    let until = accesses[before - 1].until.expect("the first one is over");
    let is_made_first = is_one_more && accesses[before].from < until;
    cluster.assert_unless_missed(&lives, is_made_first, "made before the other is broken");
}

#[test]
fn the_sources_of_a_drained_node_are_pulled_by_others_first() {
    let _limit = Deadline::seconds(120);
    let (cameras, names) = (Cameras::start(), names(6));
    let cluster = cluster(&cameras, &names, "");
    let overlap = least_of_three(OVERLAP_MAX, || drain_and_see(&cluster, &cameras, &names));
    assert_timing!(overlap < OVERLAP_MAX, "{overlap:?}");
}

/// Drains a node, and takes it back; says for how long two have read from a camera at once.
fn drain_and_see(cluster: &Cluster, cameras: &Cameras, names: &[String]) -> Duration {
    cluster.wait_pulled(cameras, names);
    let drained = cluster.wait_owned(&names[0]);
    let its: Vec<&String> = names.iter().filter(|name| cluster.wait_owned(name) == drained).collect();
    let before: Vec<usize> = its.iter().map(|name| cameras.accesses_of(name).len()).collect();
    let (begun, lives) = (Instant::now(), cluster.incarnations());
    let (other, label) = (&cluster.nodes[(drained + 1) % 3], &cluster.nodes[drained].name);
    let drain = format!("/cluster/nodes/{label}/drain");
    assert_eq!(other.send("POST", &drain, &json!({})).status, 200);
    cluster.wait("nobody to publish there", |_| other.get(&drain).is_some_and(|view| view["publishers"] == 0));
    cluster.wait_pulled(cameras, names);
    for (name, before) in its.into_iter().zip(before) {
        assert_ne!(cluster.wait_owned(name), drained, "{name}");
        let accesses = cameras.accesses_of(name);
        let is_made_first = accesses.len() == before + 1
            && accesses[before - 1].until.is_some_and(|until| accesses[before].from < until);
        cluster.assert_unless_missed(&lives, is_made_first, "made once, before the other is broken");
    }
    assert_eq!(other.send("POST", &format!("/cluster/nodes/{label}/undrain"), &json!({})).status, 200);
    cameras.longest_overlap_since(begun)
}
