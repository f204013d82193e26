//! One node pulls each HLS source, and another takes over when that node dies or releases it. The origin counts each
//! connection as one puller.

use std::time::{Duration, Instant};

use serde_json::json;
use weft_tests::assert_timing;
use weft_tests::cluster::{Cluster, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::figures::Figures;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::origin::Origin;
use weft_tests::process::Process;
use weft_tests::rtsp::Player;
use weft_tests::wait;

/// How long two nodes may pull at once while they can reach each other.
const OVERLAP_MAX: Duration = Duration::from_secs(1);

/// In a move, the old node goes on until the new one has caught up with it, which may take another segment.
const MOVE_OVERLAP_MAX: Duration = Duration::from_secs(3);

/// The longest allowed gap when another node takes over. Segments are one second long.
const GAP_MAX: Duration = Duration::from_secs(6);

const RUNS: usize = 1;

/// Live playlists of an origin.
struct Sources {
    origin: Origin,
    _muxer: Process,
    /// The URL that each path requests first, in path order.
    playlists: Vec<String>,
}

/// The path of a source.
fn path(number: usize) -> String {
    format!("tv/{number}")
}

impl Sources {
    /// Starts `count` playlists with the same content.
    fn start(count: usize) -> Self {
        let origin = Origin::start();
        std::fs::create_dir(origin.file("0")).expect("create a folder");
        let options = "-hls_flags delete_segments -hls_segment_filename 0/%d.ts 0/index.m3u8";
        let muxer = origin.mux(Media::new(Video::H264, Audio::Aac), options);
        let other =
            |number: usize| weft_tests::sys::link_folder("0", origin.file(&number.to_string())).expect("a link");
        (1..count).for_each(other);
        let playlist = origin.file("0/index.m3u8");
        wait::until("a playlist", 30, || playlist.is_file().then_some(()));
        let playlists = (0..count).map(|number| format!("{number}/index.m3u8")).collect();
        Self { origin, _muxer: muxer, playlists }
    }

    /// Starts three nodes that are configured with these sources.
    fn cluster(&self, timers: Timers, keys: &str) -> Cluster {
        let setup = |name: &&str| {
            let with_path = |setup: Setup, (number, playlist): (usize, &String)| {
                setup.with_path(&path(number), &format!("source: '{}'{keys}", self.origin.url(playlist)))
            };
            self.playlists.iter().enumerate().fold(Setup::new(name), with_path)
        };
        Cluster::timed(timers, &["a", "b", "c"].iter().map(setup).collect::<Vec<_>>())
    }

    fn assert_overlap(&self, limit: Duration) {
        let overlap = self.origin.longest_overlap();
        assert_timing!(overlap < limit, "two nodes pulled at once for {overlap:?}");
    }
}

/// Reads a path on a node and asserts that timestamps increase.
struct Reader {
    player: Player,
    last: Option<i64>,
    at: Instant,
    gap: Duration,
}

impl Reader {
    fn start(cluster: &Cluster, node: usize, path: &str) -> Self {
        let server = cluster.nodes[node].rtsp_address();
        let player = Player::start(server, &format!("rtsp://{server}/{path}"));
        let mut reader = Self { player, last: None, at: Instant::now(), gap: Duration::ZERO };
        reader.next();
        reader.gap = Duration::ZERO;
        reader
    }

    fn next(&mut self) {
        let unit = self.player.video(15);
        assert!(self.last.is_none_or(|last| unit.micros > last), "{} after {:?}", unit.micros, self.last);
        self.gap = self.gap.max(unit.at.saturating_duration_since(self.at));
        (self.last, self.at) = (Some(unit.micros), unit.at);
    }

    /// Reads for the given duration and returns the longest gap.
    fn read(&mut self, duration: Duration) -> Duration {
        let end = Instant::now() + duration;
        while Instant::now() < end {
            self.next();
        }
        core::mem::take(&mut self.gap)
    }
}

#[test]
fn pulled_once_and_served_everywhere() {
    let _limit = Deadline::seconds(90);
    let sources = Sources::start(6);
    let cluster = sources.cluster(Timers::Patient, "");
    cluster.wait_pulled(&sources.origin, &sources.playlists);
    for node in 0..3 {
        for number in 0..6 {
            cluster.wait("the path to be shown", |cluster| {
                let found = cluster.nodes[node].get(&format!("/v3/paths/get/{}", path(number)));
                found.is_some_and(|found| found["ready"] == true && found["source"]["type"] == "hlsSource")
            });
        }
        Reader::start(&cluster, node, &path(node));
    }
    let owners: Vec<_> = (0..6).filter_map(|number| cluster.owner_of(&path(number))).collect();
    assert_eq!(owners.len(), 6);
    assert!((0..3).any(|node| owners[0] != node && owners.contains(&node)), "one node pulls every source: {owners:?}");
    assert_eq!(sources.origin.accesses().len(), 6, "unexpected extra connections");
}

#[test]
fn readers_survive_manual_move() {
    let _limit = Deadline::seconds(90 + 20 * RUNS as u64);
    let sources = Sources::start(1);
    let cluster = sources.cluster(Timers::Patient, "");
    let (path, playlist) = (path(0), &sources.playlists[0]);
    cluster.wait_pulled(&sources.origin, &sources.playlists);
    let mut figures = Figures::new("reader's gap when an HLS source is moved");
    for run in 0..RUNS {
        let from = cluster.owner_of(&path).expect("the source has an owner");
        let to = (from + 1) % 3;
        let mut readers = [0, 1, 2].map(|node| Reader::start(&cluster, node, &path));
        let gaps = std::thread::scope(|scope| {
            let readers = readers.each_mut().map(|reader| scope.spawn(|| reader.read(Duration::from_secs(6))));
            cluster.move_to(to, &path);
            let label = cluster.nodes[to].name.clone();
            cluster.wait_owner(&path, Some(&label));
            cluster.wait_pulled(&sources.origin, &sources.playlists);
            readers.map(|reader| reader.join().expect("an uninterrupted reader"))
        });
        gaps.into_iter().for_each(|gap| figures.add(gap));
        let accesses = sources.origin.accesses_of(playlist);
        assert_eq!(accesses.len(), run + 2);
        assert!(
            accesses[run + 1].from < accesses[run].until.expect("the old connection has ended"),
            "the new connection must open before the old one closes"
        );
    }
    sources.assert_overlap(OVERLAP_MAX);
    figures.print();
    figures.assert_median(GAP_MAX);
}

#[test]
fn killed_node_sources_fail_over() {
    let _limit = Deadline::seconds(120 + 30 * RUNS as u64);
    let sources = Sources::start(6);
    let mut cluster = sources.cluster(Timers::Real, "");
    cluster.wait_pulled(&sources.origin, &sources.playlists);
    let (mut back, mut gaps) = (Figures::new("HLS source failover after a kill"), Figures::new("its reader's gap"));
    let victim = cluster.owner_of(&path(0)).expect("the source has an owner");
    for _ in 0..RUNS {
        let owned: Vec<usize> = (0..6).filter(|number| cluster.owner_of(&path(*number)) == Some(victim)).collect();
        let count = |number: &usize| sources.origin.accesses_of(&sources.playlists[*number]).len();
        let others: Vec<usize> = (0..6).filter(|number| !owned.contains(number)).collect();
        let kept: Vec<usize> = others.iter().map(count).collect();
        let mut reader = Reader::start(&cluster, (victim + 1) % 3, &path(0));
        let killed = cluster.nodes[victim].kill();
        gaps.add(reader.read(Duration::from_secs(8)));
        cluster.wait_pulled(&sources.origin, &sources.playlists);
        for number in &owned {
            let accesses = sources.origin.accesses_of(&sources.playlists[*number]);
            back.add(accesses.last().expect("a connection").from.saturating_duration_since(killed));
        }
        cluster.nodes[victim].start();
        cluster.wait_formed();
        owned.iter().for_each(|number| cluster.move_to(victim, &path(*number)));
        cluster.wait("the sources to move back", |cluster| {
            owned.iter().all(|number| cluster.owner_of(&path(*number)) == Some(victim))
        });
        cluster.wait_pulled(&sources.origin, &sources.playlists);
        assert_eq!(others.iter().map(count).collect::<Vec<_>>(), kept, "a source was moved off a healthy node");
    }
    sources.assert_overlap(MOVE_OVERLAP_MAX);
    back.print();
    gaps.print();
    back.assert_median(Duration::from_secs(4));
    gaps.assert_median(GAP_MAX);
}

#[test]
fn thawed_node_releases_reassigned_source() {
    let _limit = Deadline::seconds(90);
    let sources = Sources::start(1);
    let cluster = sources.cluster(Timers::Real, "");
    cluster.wait_pulled(&sources.origin, &sources.playlists);
    let frozen = cluster.owner_of(&path(0)).expect("the source has an owner");
    cluster.nodes[frozen].freeze();
    cluster.wait("another node to pull", |_| sources.origin.readers(&sources.playlists[0]) == 2);
    let thawed = cluster.nodes[frozen].thaw();
    let release_time =
        cluster.measure("one node to disconnect", thawed, |_| sources.origin.readers(&sources.playlists[0]) == 1);
    assert_timing!(release_time < OVERLAP_MAX, "{release_time:?}");
    cluster.wait("the node to be up again", |cluster| (0..3).all(|by| cluster.sees(by, frozen, "up")));
    assert_eq!(sources.origin.readers(&sources.playlists[0]), 1);
}

#[test]
fn drain_moves_sources_without_gap() {
    let _limit = Deadline::seconds(90);
    let sources = Sources::start(6);
    let cluster = sources.cluster(Timers::Patient, "");
    cluster.wait_pulled(&sources.origin, &sources.playlists);
    // A drain stops a source at once if it has not delivered anything yet.
    (0..6).for_each(|number| cluster.wait_readable(&path(number)));
    let drained = cluster.owner_of(&path(0)).expect("the source has an owner");
    let other = (drained + 1) % 3;
    let drain = format!("/cluster/nodes/{}/drain", cluster.nodes[drained].name);
    assert_eq!(cluster.nodes[other].send("POST", &drain, &json!({})).status, 200);
    cluster.wait("the drained node to have no publishers", |cluster| {
        cluster.nodes[other].get(&drain).is_some_and(|view| view["publishers"] == 0)
    });
    cluster.wait_pulled(&sources.origin, &sources.playlists);
    for accesses in sources.playlists.iter().map(|playlist| sources.origin.accesses_of(playlist)) {
        let moved = accesses.windows(2).all(|pair| pair[0].until.is_some_and(|until| pair[1].from < until));
        assert!(accesses.len() <= 2 && moved, "the new connection must open before the old one closes: {accesses:?}");
    }
    assert!((0..6).all(|number| cluster.owner_of(&path(number)).is_some_and(|owner| owner != drained)));
    sources.assert_overlap(MOVE_OVERLAP_MAX);
}

#[test]
fn on_demand_source_is_pulled_once() {
    let _limit = Deadline::seconds(90);
    let sources = Sources::start(1);
    let cluster = sources.cluster(Timers::Patient, ", sourceOnDemand: yes, sourceOnDemandCloseAfter: 500ms");
    assert_eq!(sources.origin.accesses().len(), 0);
    let mut readers = [0, 1, 2].map(|node| Reader::start(&cluster, node, &path(0)));
    readers.iter_mut().for_each(Reader::next);
    assert_eq!(sources.origin.accesses().len(), 1);
    drop(readers);
    // Relays stay for ten seconds after their last reader.
    cluster.wait("the origin to be disconnected", |_| sources.origin.readers(&sources.playlists[0]) == 0);
    assert_eq!(sources.origin.accesses().len(), 1);
}
