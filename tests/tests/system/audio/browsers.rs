//! Converted audio in Chromium and Firefox, on another node than the publisher's.

use serde_json::Value;
use weft_tests::browser::{Browser, Role, number, screenshot};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::crowd;
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::signal::{self, H264, LEVEL, is_tone};
use weft_tests::urls::Urls;

use super::{RTSP, publish};

/// Firefox has no H.264 for WebRTC unless it has downloaded a plugin.
pub(super) const VP8: &str = "-c:v libvpx -threads 1 -deadline realtime -cpu-used 8 -lag-in-frames 0 -g 25";

/// AAC by RTMP and by RTSP, and G.711.
pub(super) const PATHS: [&str; 3] = ["live/rtmp", "live/rtsp", "live/g711"];

/// Starts two nodes. The second serves the browsers.
pub(super) fn two_nodes() -> Cluster {
    let mut cluster =
        Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_all_protocols().with("drainDelay: 0s")));
    cluster.nodes[1].offer_all_addresses();
    cluster.wait_formed();
    cluster
}

/// Publishes one of [`PATHS`] on the first node. Returns the page that plays it converted on the second.
pub(super) fn publish_path(cluster: &Cluster, path: &str) -> (Process, String) {
    let (owner, other) = (&cluster.nodes[0], &cluster.nodes[1]);
    let (publisher, server) = match path {
        "live/rtmp" => {
            (signal::publish(&format!("{H264} -c:a aac -ar 44100 -f flv"), 2, &owner.rtmp(path)), other.webrtc())
        }
        "live/rtsp" => {
            (signal::publish(&format!("{VP8} -c:a aac -ar 16000 {RTSP}"), 1, &owner.rtsp(path)), other.webrtc())
        }
        _ => (publish("-c:a pcm_mulaw -ar 8000", 1, &owner.rtsp(path)), format!("http://{}", other.hls_address())),
    };
    cluster.wait_owner(path, Some("a"));
    (publisher, format!("{server}/{path}/?muted=false"))
}

/// Waits until the page has played the right tone and some clicks.
fn hear(browser: &Browser) {
    let is_heard = |heard: &Value| {
        let tone = heard["pitch"].as_f64().zip(heard["level"].as_f64());
        heard["clicks"].as_u64() >= Some(3) && tone.is_some_and(|(pitch, level)| is_tone(pitch, level))
    };
    browser.wait_for("the tone and its clicks", 90, |state| is_heard(&state["heard"]));
}

/// Waits until the browser plays both tracks of the same moment. Over RTSP, ffmpeg's AAC is over half a second late.
fn wait_in_step(browser: &Browser) {
    browser.wait_for("lip sync", 90, |state| state["skew"].as_f64().is_some_and(|skew| skew.abs() <= 40.0));
}

#[test]
fn chromium_hears_aac_over_webrtc_and_g711_over_hls() {
    let _limit = Deadline::seconds(300);
    let cluster = two_nodes();
    for path in PATHS {
        let (_publisher, page) = publish_path(&cluster, path);
        let browser = Browser::open_webrtc(Role::Listen, &page, &screenshot("converted-audio"));
        hear(&browser);
        if path == "live/rtsp" {
            wait_in_step(&browser);
        }
    }
}

/// In a crowd, audio waits for the next frame.
#[test]
fn chromium_keeps_lip_sync_in_a_crowd() {
    let _limit = Deadline::seconds(200);
    let server = Server::with("capacityReaders: 1000");
    let _crowd = crowd::start(&server, 100);
    let _publisher = signal::publish(&format!("{H264} -c:a aac -ar 44100 -f flv"), 2, &server.rtmp("live/cam"));
    server.wait_ready("live/cam");
    let page = format!("{}/live/cam/?muted=false", server.webrtc());
    let browser = Browser::open_webrtc(Role::Listen, &page, &screenshot("crowded-audio"));
    hear(&browser);
    wait_in_step(&browser);
}

/// Firefox runs Web Audio only with a sound device, so this checks the level that its decoder reports.
#[test]
fn firefox_hears_aac_over_webrtc() {
    let _limit = Deadline::seconds(240);
    let cluster = two_nodes();
    let (_publisher, page) = publish_path(&cluster, "live/rtsp");
    let browser = Browser::open_firefox(Role::Read, &page, &screenshot("converted-audio-firefox"));
    browser.wait_for("the tone", 90, |state| {
        state["audio"] == "audio/opus" && (number(state, "level") - LEVEL).abs() < 0.015
    });
}
