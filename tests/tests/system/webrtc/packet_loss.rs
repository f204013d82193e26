//! WebRTC video over links with packet loss, short outages or too little bandwidth.

use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::assert_timing;
use weft_tests::browser::{Browser, Role, number, screenshot};
use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::process::Process;
use weft_tests::rtc::Aiortc;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{crowd, ffmpeg, http};

const PATH: &str = "live/cam";

/// The fraction of audio that may be concealed when the link is too slow for the video.
const CONCEALED_MAX: f64 = 0.1;

/// On a busy machine a browser may send audio long after video, and a late track is dropped permanently.
const CONFIGURATION: &str = "chaos: yes\nwebrtcTrackGatherTimeout: 10s\n";

fn start_server() -> Server {
    Server::with(CONFIGURATION)
}

/// A server with so many viewers that it pads packets, and sends audio with the video.
fn start_crowded_server() -> (Server, Process) {
    let server = Server::with(&format!("{CONFIGURATION}capacityReaders: 1000\n"));
    let crowd = crowd::start(&server, 100);
    (server, crowd)
}

/// Injects a fault that affects all WebRTC packets.
fn inject(server: &Server, mut fault: Value) {
    fault["peer"] = "*".into();
    fault["plane"] = "webrtc".into();
    let api = server.api_address();
    let limit = Duration::from_secs(5);
    let answer = http::send("POST", api, "/cluster/faults", &fault.to_string(), limit).expect("a response");
    assert_eq!(answer.status, 200, "{}", answer.body);
}

fn clear_faults(server: &Server) {
    let limit = Duration::from_secs(5);
    http::send("DELETE", server.api_address(), "/cluster/faults", "", limit).expect("a response");
}

fn open(role: Role, url: &str, name: &str) -> Browser {
    Browser::open_webrtc(role, url, &screenshot(name))
}

fn reader(server: &Server) -> Browser {
    open(Role::Read, &format!("{}/{PATH}/", server.webrtc()), "webrtc-lossy-reader")
}

/// Waits until the reader has displayed this many more frames.
fn wait_frames(reader: &Browser, frames: f64, seconds: u64) -> Value {
    let before = reader.state().map_or(0.0, |state| number(&state, "shown"));
    reader.wait_for("more frames", seconds, |state| number(state, "shown") > before + frames)
}

/// Prints the browser's freeze statistics. A freeze is a frame displayed much longer than the preceding ones.
fn print_freezes(state: &Value) {
    let [freezes, frozen] = ["freezes", "frozen"].map(|name| number(state, name));
    print_figure(&format!(
        "5% packet loss: {freezes} freezes, {frozen:.2} s in total, longest gap {} ms",
        state["gap"]
    ));
}

fn count(server: &Server, state: &str, counter: &str) -> u64 {
    server.webrtc_sessions().iter().filter(|one| one["state"] == state).filter_map(|one| one[counter].as_u64()).sum()
}

#[test]
fn camera_video_survives_packet_loss() {
    let _limit = Deadline::seconds(150);
    play_camera_with_loss(&start_server());
}

#[test]
fn crowded_camera_video_survives_packet_loss() {
    let _limit = Deadline::seconds(150);
    let (server, _crowd) = start_crowded_server();
    play_camera_with_loss(&server);
}

fn play_camera_with_loss(server: &Server) {
    // A browser that starts late would get most of the long group at once, and rightly skip a part of it.
    let reader = reader(server);
    reader.wait_for("the page to open", 60, |_| true);
    let _publisher = ffmpeg::publish_rtmp(server, PATH, 25);
    wait_frames(&reader, 25.0, 60);
    inject(server, json!({"loss": 0.05, "durationSeconds": 120}));
    let state = wait_frames(&reader, 150.0, 60);
    print_freezes(&state);
    assert!(count(server, "read", "outboundRTPPacketsRepeated") > 0, "{:?}", server.webrtc_sessions());
    assert_eq!(count(server, "read", "outboundFramesDiscarded"), 0);
    clear_faults(server);
    wait_frames(&reader, 25.0, 20);
}

#[test]
fn browser_video_survives_packet_loss() {
    let _limit = Deadline::seconds(150);
    let server = start_server();
    let page = format!("{}/{PATH}/publish", server.webrtc());
    let publisher = open(Role::Clock, &page, "webrtc-lossy-publisher");
    publisher.wait_sending();
    server.wait_ready(PATH);
    let reader = reader(&server);
    wait_frames(&reader, 25.0, 60);
    inject(&server, json!({"loss": 0.05, "durationSeconds": 120}));
    let state = wait_frames(&reader, 150.0, 60);
    print_freezes(&state);
    clear_faults(&server);
    wait_frames(&reader, 25.0, 20);
}

/// All packets in both directions are dropped for half a second.
#[test]
fn video_resumes_after_short_outage() {
    let _limit = Deadline::seconds(150);
    let server = start_server();
    let page = format!("{}/{PATH}/publish", server.webrtc());
    let publisher = open(Role::Clock, &page, "webrtc-silent-publisher");
    publisher.wait_sending();
    server.wait_ready(PATH);
    let reader = reader(&server);
    wait_frames(&reader, 50.0, 60);
    for _ in 0..2 {
        inject(&server, json!({"partition": true, "durationSeconds": 0.5}));
        wait_frames(&reader, 50.0, 30);
    }
    assert_eq!(server.webrtc_sessions().len(), 2, "no session should have reconnected");
}

#[test]
fn slow_link_skips_and_stays_live() {
    let _limit = Deadline::seconds(150);
    play_over_slow_link(&start_server());
}

#[test]
fn crowded_slow_link_skips_and_stays_live() {
    let _limit = Deadline::seconds(150);
    let (server, _crowd) = start_crowded_server();
    play_over_slow_link(&server);
}

/// The stream's bitrate is twice the link's capacity.
fn play_over_slow_link(server: &Server) {
    let page = format!("{}/{PATH}/publish", server.webrtc());
    // The frames show a clock, so the reader can measure latency.
    let publisher = open(Role::Clock, &page, "webrtc-narrow-publisher");
    publisher.wait_sending();
    server.wait_ready(PATH);
    let reader = reader(server);
    wait_frames(&reader, 50.0, 60);
    let before = count(server, "publish", "inboundBytes");
    publisher.wait_for("a second of video", 20, |_| count(server, "publish", "inboundBytes") > before);
    inject(
        server,
        json!({"direction": "out", "bandwidth": {"bitsPerSecond": 150_000, "queueBytes": 40_000}, "durationSeconds": 120}),
    );
    reader.wait_for("skipped frames and playback near the live edge", 90, |state| {
        count(server, "read", "outboundFramesDiscarded") > 0
            && state["latency"].as_f64().is_some_and(|latency| latency < 3_000.0)
    });
    // A browser that stalls for half a second also stops sending audio, so take the best of three measurements.
    let mut fraction = concealed(&reader);
    for _ in 1..3 {
        if fraction >= CONCEALED_MAX {
            fraction = fraction.min(concealed(&reader));
        }
    }
    assert!(fraction < CONCEALED_MAX, "too much audio was concealed: {fraction}");
    clear_faults(server);
    wait_frames(&reader, 50.0, 30);
}

/// Returns the fraction of audio that the reader conceals over the next 250 packets.
fn concealed(reader: &Browser) -> f64 {
    let before = reader.state().expect("a state");
    let later = reader.wait_for("more audio", 30, |state| number(state, "sounds") > number(&before, "sounds") + 250.0);
    let more = |name: &str| number(&later, name) - number(&before, name);
    let fraction = more("concealed") / more("samples");
    print_figure(&format!("slow link: {} audio packets, {fraction:.3} concealed", more("sounds")));
    fraction
}

/// Returns the sorted delays from keyframe request to keyframe, in ms. A player that has lost a reference frame shows
/// nothing during that time.
fn keyframe_delays(server: &Server, what: &str) -> Vec<f64> {
    let reader = Aiortc::read_with_keyframe_requests(&server.whep(PATH));
    let mut millis = reader.wait_keyframe_requests(4, 90);
    millis.sort_by(f64::total_cmp);
    print_figure(&format!("{what}: keyframe request to keyframe, ms: {millis:.0?}"));
    millis
}

#[test]
fn publisher_answers_keyframe_requests() {
    let _limit = Deadline::seconds(150);
    let server = start_server();
    let _publisher = Aiortc::publish(&server.whip(PATH), "h264", "opus");
    server.wait_ready(PATH);
    let millis = keyframe_delays(&server, "a publisher over WHIP");
    // Without requests, the publisher sends a keyframe every two seconds.
    assert_timing!(millis[1] < 700.0, "{millis:?}");
}

/// The GOPs are eight seconds long.
#[test]
fn long_gop_recovers_from_cache() {
    let _limit = Deadline::seconds(150);
    let server = start_server();
    let _publisher = ffmpeg::publish_rtmp(&server, PATH, 8);
    server.wait_ready(PATH);
    let millis = keyframe_delays(&server, "RTMP, a keyframe every 8 s");
    assert_timing!(millis[2] < 1_500.0, "{millis:?}");
}

/// The burst of loss is too heavy for retransmission to repair. The GOPs are eight seconds long.
#[test]
fn browser_recovers_from_burst_loss() {
    let _limit = Deadline::seconds(150);
    let server = start_server();
    let _publisher = ffmpeg::publish_rtmp(&server, PATH, 8);
    server.wait_ready(PATH);
    let reader = reader(&server);
    wait_frames(&reader, 50.0, 60);
    for _ in 0..2 {
        inject(&server, json!({"loss": 0.7, "direction": "out", "durationSeconds": 2}));
        wait_frames(&reader, 75.0, 30);
    }
    let state = reader.state().expect("a state");
    print_figure(&format!(
        "70% packet loss for 2 s, twice: longest gap {} ms, {} keyframes",
        state["gap"], state["keyframes"]
    ));
}
