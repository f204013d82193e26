//! Converted audio in Chromium and Firefox, on another node than the publisher's.

use std::path::Path;

use serde_json::Value;
use weft_tests::browser::{Browser, Role, screenshot};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::signal::{self, H264, is_tone};
use weft_tests::urls::Urls;

use super::{RTSP, publish};

/// Firefox has no H.264 for WebRTC unless it has downloaded a plugin.
pub(super) const VP8: &str = "-c:v libvpx -deadline realtime -cpu-used 8 -lag-in-frames 0 -g 25";

/// Starts two nodes. The second serves the browsers.
pub(super) fn two_nodes() -> Cluster {
    let mut cluster =
        Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_all_protocols().with("drainDelay: 0s")));
    cluster.nodes[1].offer_all_addresses();
    cluster.wait_formed();
    cluster
}

/// Publishes AAC by RTMP and by RTSP, and G.711. Returns the pages that play them converted.
pub(super) fn publish_all(cluster: &Cluster) -> ([Process; 3], [String; 3]) {
    let (owner, other) = (&cluster.nodes[0], &cluster.nodes[1]);
    let publishers = [
        signal::publish(&format!("{H264} -c:a aac -ar 44100 -f flv"), 2, &owner.rtmp("live/rtmp")),
        signal::publish(&format!("{VP8} -c:a aac -ar 16000 {RTSP}"), 1, &owner.rtsp("live/rtsp")),
        publish("-c:a pcm_mulaw -ar 8000", 1, &owner.rtsp("live/g711")),
    ];
    for path in ["live/rtmp", "live/rtsp", "live/g711"] {
        cluster.wait_owner(path, Some("a"));
    }
    let pages = [
        format!("{}/live/rtmp/?muted=false", other.webrtc()),
        format!("{}/live/rtsp/?muted=false", other.webrtc()),
        format!("http://{}/live/g711/?muted=false", other.hls_address()),
    ];
    (publishers, pages)
}

/// Waits until the page has played the right tone and some clicks, and returns the measurements.
pub(super) fn hear(browser: &Browser) -> Value {
    let is_heard = |heard: &Value| {
        let tone = heard["pitch"].as_f64().zip(heard["level"].as_f64());
        heard["clicks"].as_u64() >= Some(3) && tone.is_some_and(|(pitch, level)| is_tone(pitch, level))
    };
    browser.wait_for("the tone and its clicks", 90, |state| is_heard(&state["heard"]))["heard"].take()
}

fn check(open: fn(Role, &str, &Path) -> Browser, pages: usize) {
    let _limit = Deadline::seconds(300);
    let cluster = two_nodes();
    let (_publishers, all) = publish_all(&cluster);
    for page in &all[..pages] {
        hear(&open(Role::Listen, page, &screenshot("converted-audio")));
    }
}

#[test]
fn chromium_hears_aac_over_webrtc_and_g711_over_hls() {
    check(Browser::open_webrtc, 3);
}

#[test]
fn firefox_hears_aac_over_webrtc() {
    check(Browser::open_firefox, 2);
}
