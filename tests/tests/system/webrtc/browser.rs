//! WebRTC in Chromium: publishing and playing across nodes, playing streams from other protocols, and failover of both
//! pages.

use std::time::{Duration, Instant};

use serde_json::Value;
use weft_tests::assert_timing;
use weft_tests::browser::{Browser, Role, number, screenshot};
use weft_tests::clients::Client::Ffmpeg9;
use weft_tests::clients::Transport::Tcp;
use weft_tests::cluster::{Cluster, Node, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::figures::{best_of_three, print_figure};
use weft_tests::media::{Audio, Media, Video};
use weft_tests::server::Server;
use weft_tests::urls::Urls;
use weft_tests::{clients, decoded, ffmpeg, http, wait};

/// RTMP needs both an application and a stream name.
const PATH: &str = "live/cam";

/// The time in which a page must recover after its node dies. Measured: 1.2 s, or 2.0 s if the node only hangs. The
/// rest is margin for a busy machine.
const FAILOVER_MAX: Duration = Duration::from_secs(3);

/// On a busy machine a browser may send audio long after video, and a late track is dropped permanently.
const LONG_GATHER_TIMEOUT: &str = "webrtcTrackGatherTimeout: 10s";

fn start_cluster(timers: Timers) -> Cluster {
    Cluster::timed(timers, &["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols().with(LONG_GATHER_TIMEOUT)))
}

/// Returns the URL of the player page, unmuted and with `others` as fallback nodes.
fn reader_page(of: &dyn Urls, others: &[&Node]) -> String {
    let others: Vec<String> = others.iter().map(|node| node.webrtc()).collect();
    format!("{}/{PATH}/?muted=false&nodes={}", of.webrtc(), others.join(","))
}

fn publisher_page(of: &dyn Urls, others: &[&Node]) -> String {
    let others: Vec<String> = others.iter().map(|node| node.webrtc()).collect();
    format!("{}/{PATH}/publish?nodes={}", of.webrtc(), others.join(","))
}

/// Whether the page is playing and shows no status message.
fn plays(state: &Value) -> bool {
    state["say"] == "" && state["state"] == "playing" && state["paused"] == false && number(state, "shown") > 25.0
}

fn wait_playing(reader: &Browser) -> Value {
    reader.wait_for("a playing stream with audio", 60, |state| plays(state) && number(state, "level") > 0.0)
}

fn wait_ready(cluster: &Cluster, at: usize) {
    cluster.wait("the path to be ready", |cluster| {
        cluster.nodes[at].get(&format!("/v3/paths/get/{PATH}")).is_some_and(|path| path["ready"] == true)
    });
}

#[test]
fn camera_on_one_node_to_everything() {
    let _limit = Deadline::seconds(240);
    let cluster = start_cluster(Timers::Patient);
    let (near, far) = (&cluster.nodes[0], &cluster.nodes[1]);
    let publisher = Browser::open_webrtc(Role::Publish, &publisher_page(near, &[]), &screenshot("webrtc-publisher"));
    publisher
        .wait_for("the camera to be published", 60, |state| state["say"] == "Live" && number(state, "frames") > 25.0);
    wait_ready(&cluster, 1);
    let reader = Browser::open_webrtc(Role::Read, &reader_page(far, &[]), &screenshot("webrtc-reader"));
    wait_playing(&reader);
    for url in [far.rtsp(PATH), far.rtmp(PATH), far.hls(PATH)] {
        decoded::wait(&url, 25, 25);
    }
    let before = number(&wait_playing(&reader), "shown");
    reader.wait_for("playback to continue", 20, |state| plays(state) && number(state, "shown") > before + 25.0);
    for page in [&publisher, &reader] {
        let picture = std::fs::read(page.screenshot()).expect("a screenshot");
        assert!(picture.len() > 5_000, "the screenshot is blank");
    }
}

#[test]
fn canvas_to_canvas_latency_is_low() {
    let _limit = Deadline::seconds(150);
    let cluster = start_cluster(Timers::Patient);
    let (near, far) = (&cluster.nodes[0], &cluster.nodes[1]);
    let publisher = Browser::open_webrtc(Role::Clock, &publisher_page(near, &[]), &screenshot("webrtc-clock"));
    publisher.wait_for("the clock to be published", 60, |state| number(state, "frames") > 25.0);
    wait_ready(&cluster, 1);
    let reader = Browser::open_webrtc(Role::Read, &reader_page(far, &[]), &screenshot("webrtc-clock-reader"));
    // Measured from drawing in one browser to display in the other, with encoding and decoding both on this machine.
    let state = reader.wait_for("less than half a second of latency", 60, |state| {
        plays(state) && number(state, "level") > 0.0 && state["latency"].as_f64().is_some_and(|latency| latency < 500.0)
    });
    print_figure(&format!("from canvas to canvas over two nodes: {} ms (median of 100 frames)", state["latency"]));
}

/// Plays a stream that ffmpeg publishes over another protocol, and checks the note on the page.
fn check_playback(note: &str, publish: impl FnOnce(&Server)) {
    let _limit = Deadline::seconds(120);
    let server = Server::with("pathDefaults: {convertAudio: no}\n");
    publish(&server);
    server.wait_ready(PATH);
    let reader = Browser::open_webrtc(Role::Read, &reader_page(&server, &[]), &screenshot("webrtc-from-ffmpeg"));
    reader.wait_for("the note about skipped tracks", 60, |state| state["state"] == "playing" && state["note"] == note);
    let state = reader.wait_for("a playing stream", 60, plays);
    assert_eq!((&state["video"], &state["width"]), (&"video/H264".into(), &320.into()), "{state}");
}

#[test]
fn plays_rtsp_stream() {
    let mut publisher = None;
    check_playback("", |server| publisher = Some(ffmpeg::publish_opus(server, PATH)));
}

/// Browsers do not support AAC in WebRTC. Without conversion, the video plays without audio and the page explains why.
#[test]
fn plays_rtmp_stream() {
    let mut publisher = None;
    check_playback("This browser cannot play the audio (AAC) here.", |server| {
        publisher = Some(ffmpeg::publish_rtmp(server, PATH, 1));
    });
}

/// The page must not wait for video. Browsers accept L16 and six-channel Opus even though they do not offer them.
#[test]
fn audio_only_in_every_codec() {
    let _limit = Deadline::seconds(300);
    let server = Server::start();
    let of_ffmpeg = [
        ("live/opus", "libopus", 48_000, "audio/opus"),
        ("live/l16", "pcm_s16be", 48_000, "audio/L16"),
        ("live/pcmu", "pcm_mulaw", 8_000, "audio/PCMU"),
        ("live/pcma", "pcm_alaw", 8_000, "audio/PCMA"),
        ("live/g722", "g722", 16_000, "audio/G722"),
    ];
    let publish = |(path, codec, rate, name)| (path, ffmpeg::publish_audio(&server, path, codec, rate), name);
    let mut all: Vec<_> = of_ffmpeg.into_iter().map(publish).collect();
    all.push(("live/six", clients::publish_surround(&server, "live/six"), "audio/multiopus"));
    for (path, _publisher, name) in all {
        server.wait_ready(path);
        let page = format!("{}/{path}/?muted=false", server.webrtc());
        let reader = Browser::open_webrtc(Role::Read, &page, &screenshot("webrtc-sound"));
        reader.wait_for(&format!("audio in {name}"), 60, |state| {
            state["audio"] == name
                && state["view"] == "sound"
                && state["paused"] == false
                && number(state, "time") > 1.0
                && number(state, "level") > 0.0
        });
    }
}

/// Other tests cover H.264. This Chromium build has no H.265.
#[test]
fn plays_every_video_codec() {
    let _limit = Deadline::seconds(150);
    let server = Server::start();
    for (video, name) in [(Video::Vp8, "video/VP8"), (Video::Vp9, "video/VP9"), (Video::Av1, "video/AV1")] {
        let path = format!("live/{video:?}").to_lowercase();
        let _publisher = Ffmpeg9.publish_looping(&server, Tcp, &path, Media::new(video, Audio::Opus));
        server.wait_ready(&path);
        let page = format!("{}/{path}/", server.webrtc());
        let reader = Browser::open_webrtc(Role::Read, &page, &screenshot("webrtc-codec"));
        let state = reader.wait_for(&format!("video in {name}"), 60, plays);
        assert_eq!((&state["video"], &state["width"]), (&name.into(), &320.into()), "{state}");
    }
}

/// Other tests cover VP8.
#[test]
fn publishes_every_video_codec() {
    let _limit = Deadline::seconds(300);
    let server = Server::with(LONG_GATHER_TIMEOUT);
    for (codec, name) in [("h264", "H264"), ("vp9", "VP9"), ("av1", "AV1")] {
        let path = format!("live/{codec}");
        let page = format!("{}/{path}/publish", server.webrtc());
        let publisher = Browser::publish_clock(&page, codec, &screenshot("webrtc-publishes"));
        publisher.wait_sending();
        server.wait_ready(&path);
        let tracks = server.path(&path).expect("the path exists")["tracks"].clone();
        let has = |codec: &str| tracks.as_array().is_some_and(|tracks| tracks.contains(&codec.into()));
        assert!(has(name) && has("Opus"), "{tracks}");
        decoded::wait(&server.rtsp(&path), 25, 25);
    }
}

#[test]
fn shows_message_until_stream_starts() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let reader = Browser::open_webrtc(Role::Read, &reader_page(&server, &[]), &screenshot("webrtc-waiting"));
    reader.wait_for("a status message", 30, |state| {
        state["say"].as_str().is_some_and(|say| say.starts_with("This stream is not live yet"))
    });
    reader.screenshot();
    let _publisher = ffmpeg::publish_opus(&server, PATH);
    wait_playing(&reader);
}

/// The server does not know its public URL, and the page URL has no trailing slash.
#[test]
fn page_behind_proxy_with_path_prefix() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let _publisher = ffmpeg::publish_opus(&server, PATH);
    server.wait_ready(PATH);
    let page = format!("{}/{PATH}?muted=false", server.webrtc());
    wait_playing(&Browser::open_behind_proxy(&page, &screenshot("webrtc-behind-proxy")));
}

#[test]
fn falls_back_while_udp_is_blocked() {
    let _limit = Deadline::seconds(120);
    let server = Server::with("chaos: yes");
    let _publisher = ffmpeg::publish_opus(&server, PATH);
    server.wait_ready(PATH);
    let limit = Duration::from_secs(5);
    let fault = r#"{"peer": "*", "plane": "webrtc", "partition": true, "durationSeconds": 100}"#;
    let answer = http::send("POST", server.api_address(), "/cluster/faults", fault, limit).expect("a response");
    assert_eq!(answer.status, 200, "{}", answer.body);
    let reader = Browser::open_webrtc(Role::Read, &reader_page(&server, &[]), &screenshot("webrtc-unreachable"));
    reader
        .wait_for("another transport", 40, |state| state["transport"] == "websocket" && number(state, "shown") > 25.0);
    http::send("DELETE", server.api_address(), "/cluster/faults", "", limit).expect("a response");
    wait_playing(&reader);
}

/// Publishes on the first node, plays on the second, and applies `leave` to the second. The page must resume on the
/// third. A stalled browser also causes a gap, so this takes the best of three runs.
fn check_failover(leave: impl Fn(&mut Node) -> Instant) {
    let _limit = Deadline::seconds(420);
    let least = best_of_three(FAILOVER_MAX, || failover_gap(&leave));
    assert_timing!(least < FAILOVER_MAX, "{least:?} between two frames");
}

/// Returns the longest gap between two frames during a failover.
fn failover_gap(leave: impl Fn(&mut Node) -> Instant) -> Duration {
    let mut cluster = start_cluster(Timers::Real);
    let publisher =
        Browser::open_webrtc(Role::Clock, &publisher_page(&cluster.nodes[0], &[]), &screenshot("webrtc-moves"));
    publisher.wait_for("the clock to be published", 60, |state| number(state, "frames") > 25.0);
    wait_ready(&cluster, 1);
    let page = reader_page(&cluster.nodes[1], &[&cluster.nodes[2]]);
    let reader = Browser::open_webrtc(Role::Read, &page, &screenshot("webrtc-moved"));
    wait_playing(&reader);
    reader.forget_gap();
    leave(&mut cluster.nodes[1]);
    let third = cluster.nodes[2].webrtc();
    let state = reader.wait_for("the page to play from another node", 30, |state| {
        plays(state)
            && state["endpoint"].as_str().is_some_and(|endpoint| endpoint.starts_with(&third))
            && number(state, "frames") > 10.0
    });
    print_figure(&format!("longest gap between frames: {:.0} ms", number(&state, "gap")));
    Duration::from_millis(number(&state, "gap") as u64)
}

#[test]
fn player_fails_over_when_node_dies() {
    check_failover(Node::kill);
}

#[test]
fn player_fails_over_when_node_hangs() {
    check_failover(|node| node.freeze());
}

#[test]
fn publisher_fails_over_when_node_dies() {
    let _limit = Deadline::seconds(180);
    let mut cluster = start_cluster(Timers::Real);
    let page = publisher_page(&cluster.nodes[0], &[&cluster.nodes[1]]);
    let publisher = Browser::open_webrtc(Role::Clock, &page, &screenshot("webrtc-publisher-moves"));
    publisher.wait_for("the clock to be published", 60, |state| number(state, "frames") > 25.0);
    wait_ready(&cluster, 2);
    let reader = Browser::open_webrtc(Role::Read, &reader_page(&cluster.nodes[2], &[]), &screenshot("webrtc-stays"));
    let before = wait_playing(&reader);
    cluster.nodes[0].kill();
    let second = cluster.nodes[1].webrtc();
    publisher.wait_for("the publisher to be on another node", 30, |state| {
        state["state"] == "playing" && state["endpoint"].as_str().is_some_and(|endpoint| endpoint.starts_with(&second))
    });
    // The reader keeps its session, so its frame count continues.
    let state = reader.wait_for("playback to continue", 30, |state| {
        plays(state) && number(state, "frames") > number(&before, "frames") + 50.0 && number(state, "age") < 500.0
    });
    print_figure(&format!("longest gap between frames: {:.0} ms", number(&state, "gap")));
}

#[test]
fn simulcast_layers_become_tracks() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let page = format!("{}/{PATH}/publish", server.webrtc());
    let publisher = Browser::open_webrtc(Role::Layers, &page, &screenshot("webrtc-layers"));
    publisher.wait_sending();
    server.wait_ready(PATH);
    let widths = || -> Vec<u64> {
        let tracks = server.api(&format!("/v3/paths/get/{PATH}")).json()["tracks2"].clone();
        let known = tracks.as_array().into_iter().flatten();
        known.filter_map(|track| track["codecProps"]["width"].as_u64()).collect()
    };
    wait::until("three layers of different sizes", 30, || (widths() == [1280, 640, 320]).then_some(()));
    // A reader that wants one video track gets the first.
    let reader = Browser::open_webrtc(Role::Read, &reader_page(&server, &[]), &screenshot("webrtc-layers-reader"));
    reader.wait_for("the largest layer", 60, |state| {
        state["width"] == 1280 && number(state, "shown") > 25.0 && state["state"] == "playing"
    });
}
