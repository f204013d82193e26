//! Real players rewind a show, from another node than its recorder. The browser's steps are in `tests/browser/rewind.mjs`.

use std::process::Command;

use weft_tests::browser::{finish_script, script};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::tools;
use weft_tests::urls::Urls as _;

use super::pages::{now_millis, publish_clock};
use super::playback_address;
use super::rewind::{RECORD, RewindSession, USERS};

/// The period of the clock in the video, in tenths of a second.
const CLOCK_PERIOD: i64 = 1 << 16;

/// Starts a show on `cam` and, a little later, on `yard`. Returns once the first has this many chunks.
fn start_shows(more: &str, rewind: &str, chunks: usize) -> (Cluster, [Process; 2]) {
    let keys = format!("{RECORD}, recordSegmentDuration: 10s, readerRewind: {rewind}");
    let [a, b] = ["a", "b"].map(|name| Setup::new(name).with(USERS).with_path("cam", &keys).with_path("yard", &keys));
    let cluster = Cluster::with_real_timers(&[a, b.with_all_protocols().with(more)]);
    let wait_chunks = |count| RewindSession::open(cluster.nodes[1].hls_address(), "user=reader&pass=secret", count);
    let cam = publish_clock(&cluster.nodes[0].rtsp("cam"));
    wait_chunks(0);
    let yard = publish_clock(&cluster.nodes[0].rtsp("yard"));
    wait_chunks(chunks);
    (cluster, [cam, yard])
}

fn run_browser(cluster: &Cluster, steps: &str) {
    let node = &cluster.nodes[1];
    let mut command = script("rewind.mjs");
    command.arg(steps).args([node.hls_address(), node.api_address()].map(|address| format!("http://{address}")));
    command.arg(tools::target().join("screenshots"));
    finish_script(command, 240);
}

#[test]
fn long_other_players_rewind() {
    let _limit = Deadline::seconds(360);
    // The window begins to slide while they play.
    let (cluster, _publishers) = start_shows("", "40s", 12);

    let folder = tempfile::tempdir().unwrap();
    let options = "--no-config --load-scripts=no --ytdl=no --no-audio --demuxer-lavf-o=live_start_index=0 \
                   --frames=50 --vf=format=gray --of=rawvideo --ovc=rawvideo --o=frames";
    let url = format!("http://reader:secret@{}/cam/index.m3u8?rewind=1", cluster.nodes[1].hls_address());
    let asked = now_millis();
    tools::run(Command::new("mpv").args(options.split_whitespace()).arg(url).current_dir(folder.path()));
    let frames = std::fs::read(folder.path().join("frames")).unwrap();
    assert_eq!(frames.len(), 50 * 160 * 120);
    let tenths: i64 = (0..16).filter(|bit| frames[5 * 160 + bit * 10 + 5] > 128).map(|bit| 1 << bit).sum();
    let behind = (asked / 100 - tenths).rem_euclid(CLOCK_PERIOD);
    assert!((200..=410).contains(&behind), "mpv began {behind} tenths of a second ago");

    run_browser(&cluster, "others");
}

#[test]
fn long_element_pauses_seeks_and_keeps_step() {
    let _limit = Deadline::seconds(360);
    let (cluster, _publishers) = start_shows(&playback_address().1, "1h", 8);
    run_browser(&cluster, "element");
}
