//! HLS behind a round-robin load balancer while the publisher moves between nodes. The strict viewer checks RFC
//! 8216bis: all nodes serve consistent playlists, and a URI always has the same content.
//!
//! By default each variant takes half a minute. To run longer:
//!
//! ```sh
//! WEFT_HLS_MINUTES=10 tests/run measure cluster_playlists
//! ```

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::Value;
use weft_tests::balancer::Balancer;
use weft_tests::browser::{Browser, screenshot};
use weft_tests::clients::Client::{Ffmpeg, Ffmpeg9};
use weft_tests::clients::Transport::{Rtmp, Tcp};
use weft_tests::clients::{Client, Transport};
use weft_tests::cluster::{Cluster, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::hls::{Contents, Playlist, Viewer};
use weft_tests::http;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::numbered::NumberedPublisher;
use weft_tests::process::Process;

/// RTMP needs an application name and a stream name.
const PATH: &str = "live/cam";

const NODES: [&str; 3] = ["a", "b", "c"];

/// How long each variant is watched.
fn length() -> Duration {
    let minutes = std::env::var("WEFT_HLS_MINUTES").ok().and_then(|minutes| minutes.parse::<f64>().ok());
    Duration::from_secs_f64(minutes.map_or(28.0, |minutes| minutes * 60.0))
}

fn three_nodes(timers: Timers, variant: &str) -> Cluster {
    // The next publisher may start late, and viewers must wait for it.
    let more = format!("hlsVariant: {variant}\npathDefaults: {{readerHold: 60s}}");
    Cluster::timed(timers, &NODES.map(|name| Setup::new(name).with_all_protocols().with(&more)))
}

fn hls_of(cluster: &Cluster, nodes: &[usize]) -> Vec<SocketAddr> {
    nodes.iter().map(|at| cluster.nodes[*at].hls_address()).collect()
}

/// Returns the client, transport and node that publish in the given turn.
fn publisher_of(turn: usize) -> (Client, Transport, usize) {
    [(Ffmpeg, Tcp, 0), (Ffmpeg9, Tcp, 2), (Ffmpeg, Rtmp, 1), (Ffmpeg, Tcp, 0)][turn % 4]
}

fn publish(cluster: &Cluster, turn: usize) -> Process {
    let (client, way, at) = publisher_of(turn);
    let files = [600, 900].map(|kilobits| Media::new(Video::H264, Audio::Aac).with_kilobits(kilobits));
    // Encode both files up front. Encoding later would stall the viewer and make it miss segments.
    files.iter().for_each(|media| drop(media.nut()));
    client.publish_looping(&cluster.nodes[at], way, PATH, files[turn % 2])
}

/// Watches over two nodes while the publisher moves three times.
#[expect(clippy::print_stdout, reason = "prints measurements")]
fn watch(variant: &str) {
    let _limit = Deadline::seconds(length().as_secs() + 120);
    let cluster = three_nodes(Timers::Patient, variant);
    let mut publisher = publish(&cluster, 0);
    cluster.wait("the path to be ready everywhere", |cluster| {
        (0..3).all(|at| {
            let path = cluster.nodes[at].get(&format!("/v3/paths/get/{PATH}"));
            path.is_some_and(|path| path["ready"] == true)
        })
    });
    let balancer = Balancer::before(&hls_of(&cluster, &[0, 1]));
    let contents = Contents::default();
    let mut viewer = Viewer::join(balancer.address(), PATH, &contents).over_several_nodes();
    let begun = Instant::now();
    let (mut turn, mut until) = (0, begun + length());
    // An encoder may take seconds to start. Wait for it before starting the next, or it could take the path back.
    let (mut is_awaited, mut before) = (false, None);
    while turn < 3 || is_awaited || Instant::now() < until {
        viewer.step();
        // The delta update comes from the other node.
        viewer.check_delta();
        let due = begun.elapsed().as_secs_f64() / length().as_secs_f64() * 4.0;
        if is_awaited && cluster.owner_of(PATH) == Some(publisher_of(turn).2) {
            until = until.max(Instant::now() + length() / 4);
            (is_awaited, before) = (false, None);
        } else if !is_awaited && due as usize > turn && turn < 3 {
            turn += 1;
            // The new publisher replaces a running one, except in turn 2, where the old one is killed first.
            let last = core::mem::replace(&mut publisher, publish(&cluster, turn));
            (is_awaited, before) = (true, (turn != 2).then_some(last));
        }
    }
    drop(before);
    // A third node that has had no requests so far serves the same playlists and segments.
    let third = Balancer::before(&hls_of(&cluster, &[0, 1, 2]));
    let mut late = Viewer::join(third.address(), PATH, &contents).over_several_nodes();
    for _ in 0..12 {
        late.step();
    }
    publisher.assert_running();
    let counts = balancer.counts();
    println!(
        "{variant}: {} segments, {} parts, {} discontinuities, {} requests to two nodes, {} behind by a hop",
        viewer.segments,
        viewer.parts,
        viewer.discontinuities,
        counts.iter().sum::<usize>(),
        viewer.behind
    );
    assert!(viewer.segments as u64 >= length().as_secs() / 2, "only {} segments", viewer.segments);
    assert!(viewer.discontinuities >= 3, "only {} changes of the publisher", viewer.discontinuities);
    assert!(counts[0].abs_diff(counts[1]) <= 1, "{counts:?}");
}

#[test]
fn low_latency() {
    watch("lowLatency");
}

#[test]
fn fmp4() {
    watch("fmp4");
}

#[test]
fn mpegts() {
    watch("mpegts");
}

/// Returns the name and content of each complete segment that a node lists, by sequence number.
fn listed(cluster: &Cluster, at: usize, path: &str) -> BTreeMap<u64, (String, Vec<u8>)> {
    let get = |name: &str| {
        let answer = http::fetch(cluster.nodes[at].hls_address(), "GET", &format!("/{path}/{name}"), "", 30);
        let answer = answer.expect("an answer");
        assert_eq!(answer.status, 200, "{name}: {}", answer.text());
        answer
    };
    let multivariant = get("index.m3u8?cookieCheck=1").text();
    let playlist = multivariant.lines().find(|line| !line.starts_with('#')).expect("a URI");
    let list = Playlist::parse(&get(playlist).text());
    let segments = list.segments.iter().filter(|segment| !segment.gap);
    let named =
        segments.map(|segment| (segment.uri.split('?').next().unwrap_or_default().to_owned(), get(&segment.uri).body));
    (list.sequence..).zip(named).collect()
}

/// The owner is killed and a standby takes over. The other two nodes serve the same segments before and after, with
/// consecutive sequence numbers.
#[test]
fn sequence_is_contiguous_across_failover() {
    let _limit = Deadline::seconds(120);
    let mut cluster = three_nodes(Timers::Real, "lowLatency");
    let server = |cluster: &Cluster, at: usize| cluster.nodes[at].rtsp_address();
    let _first = NumberedPublisher::start(server(&cluster, 0), PATH, 1).expect("published");
    cluster.wait_owner(PATH, Some("a"));
    let _second = NumberedPublisher::start(server(&cluster, 1), &format!("{PATH}?standby=1"), 2).expect("it stands by");
    cluster.wait_standby(PATH, 1);
    let both = |cluster: &Cluster| [1, 2].map(|at| listed(cluster, at, PATH));
    cluster.wait("four segments on both", |cluster| both(cluster).iter().all(|list| list.len() >= 4));
    let before = both(&cluster);
    cluster.nodes[0].kill();
    cluster.wait_owner(PATH, Some("b"));
    let newest = before.iter().filter_map(|list| list.keys().max()).max().copied().expect("segments");
    cluster.wait("three more segments on both", |cluster| {
        both(cluster).iter().all(|list| list.keys().max() >= Some(&(newest + 3)))
    });
    let mut all = BTreeMap::new();
    for (number, segment) in before.into_iter().chain(both(&cluster)).flatten() {
        let (name, content) = all.entry(number).or_insert_with(|| segment.clone());
        assert!(*name == segment.0 && *content == segment.1, "segment {number} is {name} and {}", segment.0);
        assert!(name.contains(&format!("_seg{number}.")), "segment {number} is {name}");
    }
    let numbers: Vec<u64> = all.into_keys().collect();
    assert!(numbers.windows(2).all(|pair| pair[1] == pair[0] + 1), "{numbers:?}");
}

/// A token is valid on every node until an operator kicks its viewer on any of them.
#[test]
fn kicked_viewer_refused_on_all_nodes() {
    let _limit = Deadline::seconds(90);
    let cluster = three_nodes(Timers::Patient, "fmp4");
    let _publisher = publish(&cluster, 0);
    cluster.wait("the path to be ready", |cluster| {
        let path = cluster.nodes[0].get(&format!("/v3/paths/get/{PATH}"));
        path.is_some_and(|path| path["ready"] == true)
    });
    let get = |at: usize, name: &str| {
        http::fetch(cluster.nodes[at].hls_address(), "GET", &format!("/{PATH}/{name}"), "", 30).expect("an answer")
    };
    let multivariant = get(0, "index.m3u8?cookieCheck=1").text();
    let playlist = multivariant.lines().find(|line| !line.starts_with('#')).expect("a URI").to_owned();
    let statuses = || [0, 1, 2].map(|at| get(at, &playlist).status);
    assert_eq!(statuses(), [200, 200, 200]);
    let sessions = |cluster: &Cluster| {
        let list = cluster.nodes[2].get("/v3/hlssessions/list").expect("a list");
        let items = list["items"].as_array().cloned().unwrap_or_default();
        items.iter().map(|item| item["id"].as_str().unwrap_or_default().to_owned()).collect::<Vec<_>>()
    };
    let ids = sessions(&cluster);
    assert_eq!(ids.len(), 1, "a viewer of three nodes is listed once: {ids:?}");
    let kicked = cluster.nodes[1].send("POST", &format!("/v3/hlssessions/kick/{}", ids[0]), &Value::Null);
    assert_eq!(kicked.status, 200, "{}", kicked.body);
    assert_eq!(statuses(), [401, 401, 401]);
    cluster.wait("the session list to be empty", |cluster| sessions(cluster).is_empty());
}

#[test]
fn page_keeps_playing_while_publisher_moves() {
    let _limit = Deadline::seconds(length().as_secs() + 150);
    let cluster = three_nodes(Timers::Patient, "lowLatency");
    let mut publisher = publish(&cluster, 0);
    cluster.wait("the path to be ready", |cluster| {
        let path = cluster.nodes[1].get(&format!("/v3/paths/get/{PATH}"));
        path.is_some_and(|path| path["ready"] == true)
    });
    let balancer = Balancer::before(&hls_of(&cluster, &[0, 1]));
    let url = format!("http://{}/{PATH}/", balancer.address());
    let browser = Browser::open(&url, &screenshot("hls-cluster"));
    // Frames to play per publisher, at 25 fps. This grows with the duration of the run.
    let frames = (length().as_secs() * 25 / 4).saturating_sub(125).max(50);
    for turn in 1..=4 {
        let before = browser.frames();
        browser.wait_for("a playing stream", length().as_secs() / 4 + 40, |state| {
            let is_live = state["latency"].as_f64().is_some_and(|latency| latency < 3.0);
            state["say"] == ""
                && state["paused"] == false
                && is_live
                && state["frames"].as_u64() > Some(before + frames)
        });
        if turn < 4 {
            publisher = publish(&cluster, turn);
        }
    }
    drop(publisher);
}
