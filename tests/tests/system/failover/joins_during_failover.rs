//! HLS players join at a node that does not have the path yet, just as its owner dies. Everything in their first
//! playlist must be loadable.

use std::net::SocketAddr;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::figures::Figures;
use weft_tests::hls::{Contents, Viewer};
use weft_tests::{http, wait};

/// Kept low: `weft-chaos suite` does the many runs needed for statistics.
const RUNS: usize = 2;

/// The number of viewers that join in sequence. The owner dies partway through.
const VIEWERS: usize = 8;

/// The pause between two viewers.
const JOIN_INTERVAL: Duration = Duration::from_millis(40);

/// Segments that each viewer loads, spanning the old and the new publisher.
const SEGMENTS: usize = 12;

/// Joins as soon as a playlist exists, and loads everything that it lists.
fn join(server: SocketAddr, path: &str, contents: &Contents, knows_parts: bool) -> JoinHandle<Duration> {
    let (path, contents) = (path.to_owned(), contents.clone());
    std::thread::spawn(move || {
        let begun = Instant::now();
        let index = format!("/{path}/index.m3u8?cookieCheck=1");
        // The path briefly has no owner during the takeover.
        wait::until("a playlist", 30, || {
            http::fetch(server, "GET", &index, "", 30).is_ok_and(|answer| answer.status == 200).then_some(())
        });
        let took = begun.elapsed();
        let viewer = Viewer::join(server, &path, &contents);
        let mut viewer = if knows_parts { viewer } else { viewer.without_parts() };
        while viewer.segments < SEGMENTS {
            viewer.step();
        }
        took
    })
}

#[test]
fn first_playlist_is_fully_loadable() {
    let _limit = Deadline::seconds(60 + 40 * RUNS as u64);
    let mut cluster = Cluster::with_real_timers(
        &["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols().with("hlsVariant: lowLatency")),
    );
    let mut figures = Figures::new("a playlist at a node without the path while its owner dies");
    for run in 0..RUNS {
        let leader = cluster.leader();
        let [owner, waits, third] = [1, 2, 0].map(|step| (leader + step) % 3);
        let path = format!("live/join{run}");
        let _first = cluster.publish_numbered(owner, &path, 1);
        let name = cluster.nodes[owner].name.clone();
        cluster.wait_owner(&path, Some(&name));
        let _second = cluster.publish_numbered(waits, &format!("{path}?standby=1"), 2);
        cluster.wait_standby(&path, waits);
        // A viewer on the owner creates segments that no other node has.
        let contents = Contents::default();
        let mut near = Viewer::join(cluster.nodes[owner].hls_address(), &path, &contents);
        while near.segments < 8 {
            near.step();
        }
        let mut viewers = Vec::new();
        for number in 0..VIEWERS {
            if number == 1 + run % (VIEWERS - 1) {
                cluster.nodes[owner].kill();
            }
            viewers.push(join(cluster.nodes[third].hls_address(), &path, &contents, number % 2 == 0));
            std::thread::sleep(JOIN_INTERVAL);
        }
        let joined: Vec<_> = viewers.into_iter().map(JoinHandle::join).collect();
        if joined.iter().any(Result::is_err) {
            cluster.keep_logs(&format!("run{run}"));
        }
        assert!(joined.iter().all(Result::is_ok), "a viewer failed in run {run}; see the panic above");
        joined.into_iter().flatten().for_each(|took| figures.add(took));
        cluster.nodes[owner].start();
        cluster.wait_formed();
    }
    figures.print();
}
