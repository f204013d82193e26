//! When a publisher leaves, only the readers that were there are held.

use std::process::Command;

use weft_proto::rtsp::Method;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::raw::Raw;
use weft_tests::rtsp::{Player, request};
use weft_tests::server::Server;
use weft_tests::signal::{self, H264};
use weft_tests::sys::Signal;
use weft_tests::urls::Urls as _;
use weft_tests::{http, tools, wait};

#[test]
fn new_readers_get_nothing_on_any_node() {
    let _limit = Deadline::seconds(120);
    let setup = |name| Setup::new(name).with_all_protocols().with_path("cam", "readerHold: 2m");
    let cluster = Cluster::with(&["owner", "relay", "fresh"].map(setup));
    let publisher = cluster.publish_numbered(0, "cam", 1);
    cluster.wait_readable("cam");
    let play = |at: usize| Player::start(cluster.nodes[at].rtsp_address(), &cluster.nodes[at].rtsp("cam"));
    let mut held = play(1);
    held.video(10);
    drop(publisher);
    cluster.wait("the publisher's end", |cluster| cluster.nodes[0].log().contains("publisher left"));
    cluster.wait("the relay to learn of it", |cluster| cluster.nodes[1].log().contains("relayed publisher has left"));

    std::thread::scope(|scope| {
        for node in &cluster.nodes {
            let mut raw = Raw::connect(node.rtsp_address()).unwrap();
            let describe = request(&Method::Describe, &node.rtsp("cam"), 1, "");
            let name = &node.name;
            let address = node.hls_address();
            scope.spawn(move || {
                assert_eq!(raw.ask(&describe).0, 404, "{name}");
                for target in ["/cam/index.m3u8?cookieCheck=1", "/cam/stream.flv"] {
                    assert_eq!(http::fetch(address, "GET", target, "", 20).unwrap().status, 404, "{name} {target}");
                }
            });
        }
    });

    let _next = cluster.publish_numbered(0, "cam", 2);
    (0..3).for_each(|at| drop(play(at).video(10)));
    (0..100).for_each(|_| drop(held.video(10)));
}

#[test]
fn ffmpeg_of_a_hook_finishes_its_file() {
    let _limit = Deadline::seconds(90);
    let ffmpeg = format!("{} -v error -i rtsp://127.0.0.1:$RTSP_PORT/cam -c copy out.mp4", tools::ffmpeg().display());
    let keys = format!("readerHold: 2m, runOnReady: '{ffmpeg}', runOnNotReady: touch done");
    let server = Server::with_paths("", &format!("  cam: {{{keys}}}\n"));
    let publisher = signal::publish(&format!("{H264} -an -f rtsp -rtsp_transport tcp"), 1, &server.rtsp("cam"));
    let wait_file = |name| wait::until(name, 30, || Some(server.folder().join(name)).filter(|file| file.exists()));
    let file = wait_file("out.mp4");
    let mut viewer = Player::start(server.rtsp_address(), &server.rtsp("cam"));
    (0..50).for_each(|_| drop(viewer.video(10)));
    // ffmpeg is blocked in a read when the publisher leaves.
    publisher.signal(Signal::Stop);
    while viewer.next(std::time::Instant::now() + std::time::Duration::from_millis(500)).unwrap().is_some() {}
    drop(publisher);
    wait_file("done");
    tools::run(Command::new(tools::ffprobe()).args(["-v", "error"]).arg(file));
    assert_eq!(viewer.keep_alive(), 200, "other readers are still held");
}
