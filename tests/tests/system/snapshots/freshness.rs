//! The age of a snapshot, and keyframes that are old or incomplete.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use weft_proto::bitstream::nal::split_annex_b;
use weft_proto::rtmp::message::kind;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::http::BinaryAnswer;
use weft_tests::process::Process;
use weft_tests::rtmp::{Connection, media};
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::wait;

use super::{assert_refused, clip, ffmpeg, get, get_when_live, publish};

/// An SPS, a PPS and the four slices of a keyframe.
const SLICES: &[u8] = include_bytes!("../../../../node/media/src/snapshot/jpeg/testdata/slices.h264");

#[track_caller]
fn last_modified(answer: &BinaryAnswer) -> SystemTime {
    assert_eq!(answer.status, 200, "{}", answer.text());
    httpdate::parse_http_date(answer.header("last-modified").unwrap()).unwrap()
}

fn age(answer: &BinaryAnswer) -> Duration {
    last_modified(answer).elapsed().unwrap()
}

/// The width and height in a JPEG's frame header.
fn jpeg_size(jpeg: &[u8]) -> [u16; 2] {
    let at = jpeg.windows(5).position(|bytes| bytes == [0xff, 0xc0, 0, 17, 8]).unwrap();
    [at + 7, at + 5].map(|at| u16::from_be_bytes([jpeg[at], jpeg[at + 1]]))
}

#[test]
fn max_age_and_height_apply_on_every_node() {
    let _limit = Deadline::seconds(120);
    let folder = tempfile::tempdir().unwrap();
    let cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_all_protocols()));
    let moving = clip(folder.path(), "moving", "-f lavfi -i testsrc2=size=320x180:rate=5:duration=60 -g 15");
    let _publisher = publish(&moving, &cluster.nodes[0].rtsp("cam"));
    cluster.wait_owner("cam", Some("a"));
    for node in &cluster.nodes {
        let hls = node.hls_address();
        let target = "/cam/snapshot.jpg?height=90";
        let old = get_when_live(hls, target);
        assert_eq!(jpeg_size(&old.body), [160, 90]);
        let asked = SystemTime::now();
        let new = get(hls, &format!("{target}&maxAge=0"));
        // The header has whole seconds.
        assert!(last_modified(&new) + Duration::from_secs(1) > asked && new.body != old.body);
        assert!(last_modified(&get(hls, "/cam/snapshot.mp4?maxAge=3600")) >= last_modified(&old));
        assert_eq!(jpeg_size(&get(node.api_address(), "/cluster/snapshot/cam?height=18&maxAge=60").body), [32, 18]);
        assert_refused(&get(hls, "/cam/snapshot.jpg?height=tall"), 400, "`height` expects");
        assert_refused(&get(hls, "/cam/snapshot.mp4?maxAge=-1"), 400, "`maxAge` expects");
        assert_refused(&get(node.api_address(), "/cluster/snapshot/cam?maxAge=5s"), 400, "`maxAge` expects");
    }
}

#[test]
fn keyframe_older_than_the_log_is_served() {
    let _limit = Deadline::seconds(120);
    let folder = tempfile::tempdir().unwrap();
    let setups = ["a", "b"].map(|name| Setup::new(name).with_all_protocols().with("groupMaxAge: 1s"));
    let cluster = Cluster::with(&setups);
    let (a, b) = (&cluster.nodes[0], &cluster.nodes[1]);
    let one_group = clip(folder.path(), "long", "-f lavfi -i color=size=96x64:rate=5:duration=120 -g 999");
    let _publisher = publish(&one_group, &a.rtsp("cam"));
    cluster.wait_owner("cam", Some("a"));
    let target = "/cam/snapshot.jpg";
    let first = get_when_live(a.hls_address(), target);
    let is_trimmed = || (age(&get(a.hls_address(), target)) > Duration::from_secs(6)).then_some(());
    wait::until("the keyframe to leave the log", 30, is_trimmed);

    // The relay of this reader starts without a keyframe.
    let mut reader = ffmpeg();
    reader.args(["-rtsp_transport", "tcp", "-i", &b.rtsp("cam"), "-c", "copy", "-f", "null", "-"]);
    let _reader = Process::start("ffmpeg", reader);
    cluster.wait("a relay", |_| a.ask("/v3/paths/get/cam")["relays"].is_array());
    for node in [a, b] {
        let later = get(node.hls_address(), target);
        assert_eq!((last_modified(&later), &later.body), (last_modified(&first), &first.body));
    }
}

#[test]
fn incomplete_keyframe_waits_for_the_next() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let mut publisher = Connection::open(server.rtmp_address(), "live/cam", true, None).unwrap();
    let id = publisher.wait_accepted().unwrap();
    let send = |payload: Vec<u8>, millis| publisher.send(&media(kind::VIDEO, id, payload), millis).unwrap();
    let units: Vec<Bytes> = split_annex_b(&Bytes::from_static(SLICES)).collect();
    let (sps, pps) = (&units[0][..], &units[1][..]);
    send(
        [&[0x17, 0, 0, 0, 0, 1], &sps[1..4], &[0xff, 0xe1, 0, sps.len() as u8], sps, &[1, 0, pps.len() as u8], pps]
            .concat(),
        0,
    );
    let keyframe = |slices: &[usize]| {
        let with_length = |at: &usize| [&(units[*at].len() as u32).to_be_bytes()[..], &units[*at]].concat();
        [0x17, 1, 0, 0, 0].into_iter().chain(slices.iter().flat_map(with_length)).collect()
    };
    (0..100).for_each(|n| send(keyframe(&[2, 3, 5]), n * 40));
    server.wait_ready("live/cam");

    let hls = server.hls_address();
    let waiting = std::thread::spawn(move || get(hls, "/live/cam/snapshot.jpg"));
    server.wait_log(&["no snapshot", "it has no complete frame"]);
    send(keyframe(&[2, 3, 4, 5]), 4_000);
    let answer = waiting.join().unwrap();
    assert_eq!((answer.status, &answer.body), (200, &get(hls, "/live/cam/snapshot.jpg").body));
}
