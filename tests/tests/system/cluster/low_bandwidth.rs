//! Paths share a congested link between two nodes fairly, and all recover when the bandwidth returns.

use std::process::Command;

use serde_json::Value;
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::tools;
use weft_tests::urls::Urls as _;

const PATHS: usize = 8;

/// Half of the total bitrate, at 1 Mbit/s per path.
const HALF_BITRATE: u64 = 4_000_000;

/// Returns the bytes sent to each path's reader, indexed by path number, or `None` until all have received data.
fn sent(node: &Node) -> Option<[u64; PATHS]> {
    let sessions = node.get("/v3/rtspsessions/list?local=1&itemsPerPage=100")?;
    let mut sent = [None; PATHS];
    for session in sessions["items"].as_array()? {
        let number: usize = session["path"].as_str()?.strip_prefix("many-")?.parse().ok()?;
        *sent.get_mut(number)? = session["bytesSent"].as_u64();
    }
    let all: Vec<u64> = sent.into_iter().flatten().filter(|bytes| *bytes > 0).collect();
    all.try_into().ok()
}

/// Returns the relay connections between `node` and `other`, as `node` reports them.
fn links(node: &Node, other: &str, way: &str) -> Vec<Value> {
    let nodes = node.get("/cluster/nodes").unwrap_or_default();
    let of = nodes.as_array().into_iter().flatten().find(|one| one["name"] == other);
    let links = of.and_then(|of| of["relayLinks"].as_array()).into_iter().flatten();
    links.filter(|link| link["way"] == way).cloned().collect()
}

#[test]
fn no_path_starves_another() {
    let _limit = Deadline::seconds(150);
    let cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_workers(3)));
    let (near, far) = (&cluster.nodes[0], &cluster.nodes[1]);
    let mut chaos = Command::new(tools::chaos());
    chaos.args([
        "load",
        "--publish",
        &near.rtsp("many"),
        "--read",
        &far.rtsp("many"),
        "--bitrate",
        "1M",
        "--gop",
        "1s",
    ]);
    chaos.args(["--publishers", &PATHS.to_string(), "--readers", &PATHS.to_string(), "--no-audio", "--quiet"]);
    chaos.args(["--duration", "10m"]);
    let _chaos = Process::start("weft-chaos", chaos);
    cluster.wait("all paths to be read", |_| sent(far).is_some());
    cluster.wait("one connection to carry all", |_| {
        let links = links(far, "a", "from");
        links.len() == 1 && links[0]["receivedBitsPerSecond"].as_u64() > Some(HALF_BITRATE)
    });

    far.limit_bandwidth("a", HALF_BITRATE);
    cluster.wait("the link to be congested", |_| {
        links(near, "b", "to").iter().any(|link| link["waitingTracks"].as_u64() > Some(0))
    });
    let before = cluster.wait_for("all paths to be counted", |_| sent(far));
    let got = || sent(far).map(|now| std::array::from_fn::<u64, PATHS, _>(|path| now[path] - before[path]));
    // About eight GOPs per path, if they all got through.
    let got = cluster.wait_for("media to arrive", |_| got().filter(|got| got.iter().sum::<u64>() > HALF_BITRATE));
    let mean = got.iter().sum::<u64>() / PATHS as u64;
    assert!(got.iter().all(|bytes| *bytes > mean / 2), "of {mean} bytes the paths got {got:?}");

    far.heal();
    cluster.wait("the backlog to clear", |_| {
        let links = links(near, "b", "to");
        links.len() == 1
            && links[0]["waitingTracks"] == 0
            && links[0]["sentBitsPerSecond"].as_u64() > Some(HALF_BITRATE)
    });
}
