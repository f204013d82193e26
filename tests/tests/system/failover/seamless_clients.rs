//! Real encoders, decoders and players during the takeover of a killed node.

use std::process::Command;

use serde_json::Value;
use weft_tests::browser::{Browser, number, screenshot};
use weft_tests::clients::{Client, Transport, contents};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::compare::{Tolerance, compare};
use weft_tests::deadline::Deadline;
use weft_tests::ffmpeg::publish_tiny;
use weft_tests::media::{Audio, Media, QUIET, Video, cached};
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{assert_timing, decoded, tools, wait};

use super::seamless::{BYSTANDER, PATH, was_seamless};

/// Starts a cluster whose first two nodes pull a camera. Returns it with the owner and the standby.
fn pull_twice(camera: &Server) -> (Cluster, usize, usize) {
    camera.wait_ready(PATH);
    camera.wait_log(&["tracks synchronized by RTCP sender reports"]);
    let keys = format!("source: '{}?start=live', sourceNodes: [a, b], sourceStandby: yes", camera.rtsp(PATH));
    let setups = ["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols().with_path(PATH, &keys));
    let cluster = Cluster::with_real_timers(&setups);
    let owner = cluster.wait_owned(PATH);
    cluster.wait_standby(PATH, 1 - owner);
    (cluster, owner, 1 - owner)
}

fn assert_reader_gets_the_file(video: Video, audio: Audio) {
    let _limit = Deadline::seconds(180);
    let media = Media::new(video, audio).with_group_seconds(2);
    let original = contents(&media.nut());
    let camera = Server::start();
    let _publisher = Client::Ffmpeg9.publish(&camera, Transport::Tcp, PATH, media);
    let (mut cluster, owner, standby) = pull_twice(&camera);
    let capture = Client::Ffmpeg9.capture(&cluster.nodes[BYSTANDER], Transport::Tcp, PATH, media);
    // The comparison starts at the second keyframe.
    wait::until("the second group", 30, || (capture.recording().seconds() > 4.5).then_some(()));
    cluster.nodes[owner].kill();
    assert!(was_seamless(&cluster, standby));
    let seconds = capture.recording().seconds() as u32 + 5;
    compare(media, &original, &capture.finish(seconds), Tolerance { track: 1_000, offset: 1_500 }).unwrap();
}

#[test]
fn h264_with_b_frames_and_aac() {
    assert_reader_gets_the_file(Video::H264Reordered, Audio::Aac);
}

#[test]
fn h265_and_opus() {
    assert_reader_gets_the_file(Video::H265, Audio::Opus);
}

#[test]
fn vp8_and_mp3() {
    assert_reader_gets_the_file(Video::Vp8, Audio::Mp3);
}

#[test]
fn vp9_and_g711() {
    assert_reader_gets_the_file(Video::Vp9, Audio::Pcma);
}

#[test]
fn av1_and_opus() {
    assert_reader_gets_the_file(Video::Av1, Audio::Opus);
}

#[test]
fn hls_js_does_not_wait() {
    let _limit = Deadline::seconds(180);
    let camera = Server::start();
    let _publisher = publish_tiny(&camera.rtsp(PATH), 20);
    let (mut cluster, owner, standby) = pull_twice(&camera);
    let players = [("hls-js", cluster.nodes[BYSTANDER].hls(PATH))];
    let browser = Browser::for_players(&players, &screenshot("hls-js-through-a-kill"));
    browser.open_players();
    let count = |state: &Value, name| number(&state["players"]["hls-js"], name);
    let before = browser.wait_for("ten seconds", 60, |state| count(state, "frames") > 100.0);
    cluster.nodes[owner].kill();
    assert!(was_seamless(&cluster, standby));
    let after = browser.wait_for("ten more", 40, |state| count(state, "frames") > count(&before, "frames") + 100.0);
    assert_eq!(after["say"], "");
    assert_timing!(count(&after, "waits") == count(&before, "waits"), "{before} and then {after}");
}

/// Publishes three seconds of a test pattern in a loop. All hues have the same parameter sets and keyframe times.
fn publish_clip(url: &str, hue: u32) -> Process {
    let clip = cached(&format!("hue-{hue}.nut"), |file| {
        let arguments = format!(
            "-f lavfi -i testsrc2=size=160x120:rate=25:duration=3,hue=h={hue} -f lavfi -i sine=duration=3 \
             -c:v libx264 -preset veryfast -g 25 -sc_threshold 0 -c:a aac -f nut"
        );
        tools::run(Command::new(tools::ffmpeg()).args(QUIET).args(arguments.split(' ')).arg(file));
    });
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(QUIET).args(["-re", "-stream_loop", "-1", "-i"]).arg(clip);
    ffmpeg.args(["-c", "copy", "-f", "rtsp", "-rtsp_transport", "tcp", url]);
    Process::start(format!("ffmpeg publishing {url}"), ffmpeg)
}

/// Kills the owner of a clip whose standby has started later, and checks that a decoder finds no fault. Returns whether the
/// takeover was seamless.
fn take_over_with_clip(mut cluster: Cluster, standby_hue: u32) -> bool {
    let _first = publish_clip(&cluster.nodes[0].rtsp(PATH), 0);
    cluster.wait_readable(PATH);
    let mut decoder = decoded::start(&cluster.nodes[BYSTANDER].rtsp(PATH));
    let frames = |log: &str| decoded::frames(log, "video");
    decoder.wait_output("the first frames", 30, |log| frames(log) >= 35);
    let _second = publish_clip(&format!("{}?standby=1", cluster.nodes[1].rtsp(PATH)), standby_hue);
    cluster.wait_standby(PATH, 1);
    let mut decode = |more| {
        let wanted = frames(&decoder.log()) + more;
        decoder.wait_output("more frames", 30, |log| frames(log) >= wanted);
    };
    decode(90);
    cluster.nodes[0].kill();
    decode(100);
    // The decoder's messages begin with its name in brackets.
    assert_eq!(decoder.log().lines().find(|line| line.starts_with("[h264")), None);
    was_seamless(&cluster, 1)
}

#[test]
fn different_encoders_are_joined_at_a_keyframe() {
    let _limit = Deadline::seconds(120);
    assert!(!take_over_with_clip(Cluster::form_with_real_timers(&["a", "b", "c"]), 90));
}

/// The standby has sent the same frames, or will send them, so either kind of takeover is right.
#[test]
fn looped_clip_out_of_step_decodes() {
    let _limit = Deadline::seconds(120);
    take_over_with_clip(Cluster::form_with_real_timers(&["a", "b", "c"]), 0);
}
