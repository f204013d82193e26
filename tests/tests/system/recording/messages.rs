//! Prepared recordings with timed data: `/data`, exports and replays agree, and long intervals are cheap.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::Value;
use weft_proto::recording::RecordingFormat;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::{http, wait};

use super::footage::{Footage, RECORD_PATH, date, serve};
use super::playlists::targets;
use super::s3::S3Service;
use super::{download, playback_address};

const HOUR_MESSAGES: usize = 36_000;

/// The data of the `emsg` boxes with this scheme.
pub(crate) fn event_boxes(mut file: &[u8], scheme: &str) -> Vec<Vec<u8>> {
    const FIXED_BYTES: usize = 32;
    let mut found = Vec::new();
    while let Some(size) = file.first_chunk() {
        let (whole, rest) = file.split_at(u32::from_be_bytes(*size) as usize);
        if &whole[4..8] == b"emsg"
            && let [own_scheme, _value, data] = Vec::from_iter(whole[FIXED_BYTES..].splitn(3, |byte| *byte == 0))[..]
            && own_scheme == scheme.as_bytes()
        {
            found.push(data.to_vec());
        }
        file = rest;
    }
    found
}

fn body(playback: SocketAddr, target: &str) -> Vec<u8> {
    let file = tempfile::NamedTempFile::new().unwrap();
    download(&format!("http://{playback}{target}"), file.path());
    std::fs::read(file.path()).unwrap()
}

/// The messages in a response of fragmented MP4.
pub(crate) fn messages_in(playback: SocketAddr, target: &str) -> Vec<Value> {
    let boxes = event_boxes(&body(playback, target), "urn:weft:data");
    boxes.iter().map(|json| serde_json::from_slice(json).unwrap()).collect()
}

/// The messages in each chunk of a replay.
pub(crate) fn replayed(playback: SocketAddr, query: &str) -> Vec<Vec<Value>> {
    let follow = |target: &str| targets(str::from_utf8(&body(playback, target)).unwrap());
    let chunks = follow(&follow(&format!("/get?path=cam&format=hls&{query}"))[0]);
    chunks.iter().map(|chunk| messages_in(playback, chunk)).collect()
}

fn listed(playback: SocketAddr, query: &str) -> Vec<Value> {
    serde_json::from_slice(&body(playback, &format!("/data?path=cam&{query}"))).unwrap()
}

fn sorted_numbers(messages: &[Value]) -> Vec<i64> {
    let mut numbers = Vec::from_iter(messages.iter().map(|message| message["data"].as_i64().unwrap()));
    numbers.sort_unstable();
    numbers
}

#[test]
fn messages_are_chosen_by_date() {
    // The path no longer has the key `data`.
    let (server, playback) = serve("");
    let delays = [0, 59, -5, 7];
    Footage::new(1).looped(80).with_messages(15, |number| delays[number as usize % 4]).record(server.folder());
    let expected = Vec::from_iter(60..120);
    assert_eq!(sorted_numbers(&listed(playback, &format!("start={}&end={}", date(6), date(12)))), expected);
    let interval = format!("start={}&duration=6", date(6));
    assert_eq!(sorted_numbers(&messages_in(playback, &format!("/get?path=cam&{interval}"))), expected);
    // The second time, the node knows which blocks it can skip.
    for _ in 0..2 {
        let chunks = Vec::from_iter(replayed(playback, &interval).iter().map(|chunk| sorted_numbers(chunk)));
        assert_eq!(chunks, [60..80, 80..90, 90..110, 110..120].map(Vec::from_iter));
    }
}

/// The bytes that a node has read from files so far.
fn bytes_read(cluster: &Cluster, node: usize) -> u64 {
    let counters = std::fs::read_to_string(format!("/proc/{}/io", cluster.nodes[node].running().pid())).unwrap();
    counters.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse().ok()).unwrap()
}

#[test]
#[expect(clippy::print_stdout, reason = "prints measurements")]
fn long_hour_of_data_needs_no_video() {
    let _limit = Deadline::seconds(300);
    let service = S3Service::start();
    let (playback, playback_keys) = playback_address();
    let keys = format!("recordPath: '{RECORD_PATH}', recordDeleteAfter: 0s");
    let setups = [S3Service::node(), Setup::new("b").with(&playback_keys)].map(|setup| setup.with_path("cam", &keys));
    let mut cluster = Cluster::with(&setups);
    let footage = Footage::new(1).looped(3600).with_messages(3600, |_| 0);
    let folder = cluster.nodes[0].data().parent().unwrap().to_owned();
    let hour = Duration::from_hours(1);
    let files = footage.record_in_parts(&folder, "cam", RecordingFormat::Fmp4, Duration::from_secs(1), hour);
    let file_bytes = files[0].metadata().unwrap().len();
    cluster
        .wait("the other node's footage", |_| http::get(playback, "/list?path=cam").is_ok_and(|it| it.status == 200));

    let read_before = bytes_read(&cluster, 0);
    let begun = Instant::now();
    assert_eq!(listed(playback, "").len(), HOUR_MESSAGES);
    let read = bytes_read(&cluster, 0) - read_before;
    println!("from another node: {:?}, which read {read} of {file_bytes} bytes", begun.elapsed());
    assert!(read < file_bytes / 10, "{read} of {file_bytes}");
    for node in &mut cluster.nodes {
        node.kill();
    }

    let keys = format!("recordPath: '{}/{RECORD_PATH}', recordDeleteAfter: 0s", folder.display());
    let keys = format!("{keys}, recordUploadPath: '{}'", service.location("video"));
    let (playback, playback_keys) = playback_address();
    let uploader = Cluster::with(&[S3Service::node().with(&playback_keys).with_path("cam", &keys)]);
    service.wait_segments("video/cam", 1);
    std::fs::remove_file(&files[0]).unwrap();
    wait::until("the stored footage", 30, || http::get(playback, "/list?path=cam").ok().filter(|it| it.status == 200));
    service.take_requests();
    let begun = Instant::now();
    assert_eq!(listed(playback, "").len(), HOUR_MESSAGES);
    let requests = service.take_requests();
    println!("from a bucket: {:?} and {} requests", begun.elapsed(), requests.len());
    let reads_video = requests.iter().any(|line| line.starts_with("GET") && line.contains(".mp4 "));
    assert!(requests.len() < 20 && !reads_video, "{requests:#?}");

    let target = format!("/v3/recordings/deletesegment?path=cam&start={}", date(0));
    assert_eq!(http::fetch(uploader.nodes[0].api_address(), "DELETE", &target, "", 20).unwrap().status, 200);
    assert_eq!(service.keys("video").iter().find(|key| key.starts_with("cam/")), None);
}
