//! HLS players move between renditions, on another node than their owner.

use std::time::Instant;

use serde_json::Value;
use weft_tests::assert_timing;
use weft_tests::browser::number;
use weft_tests::deadline::Deadline;
use weft_tests::ffmpeg::{TINY_WIDTH, publish_tiny};
use weft_tests::figures::print_figure;
use weft_tests::throttled_proxy::ThrottledProxy;

use super::*;

/// Whole segments, from which hls.js and Shaka Player can judge a link.
const WHOLE_SEGMENTS: &str = "hlsVariant: fmp4";

const HLS_JS: Option<&str> = Some("hls-js-quick");
const SHAKA: Option<&str> = Some("shaka-quick");

/// A player behind its own link.
struct HlsViewer {
    /// A name from `players-page.js`, or `None` for the built-in player.
    player: Option<&'static str>,
    browser: Browser,
    link: ThrottledProxy,
}

impl HlsViewer {
    fn open(player: Option<&'static str>, node: &Node, bits_per_second: u64) -> Self {
        let link = ThrottledProxy::to(node.hls_address(), bits_per_second);
        let (page, picture) = (format!("http://{}/{PATH}/", link.address()), screenshot("renditions-hls"));
        let browser = match player {
            Some(name) => Browser::for_players(&[(name, page + "index.m3u8")], &picture),
            None => Browser::open(&page, &picture),
        };
        player.iter().for_each(|_| browser.open_players());
        Self { player, browser, link }
    }

    fn wait_for(&self, what: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
        let own = |state: &Value| self.player.map_or(state, |name| &state["players"][name]).clone();
        own(&self.browser.wait_for(what, 60, |state| is_wanted(&own(state))))
    }

    /// Waits for 100 frames after the width has become one that `is_wanted` accepts.
    fn wait_playing(&self, what: &str, is_wanted: impl Fn(u64) -> bool) {
        let freezes =
            |state: &Value| -> Vec<u64> { serde_json::from_value(state["freezes"].clone()).unwrap_or_default() };
        let has_width = |state: &Value| state["width"].as_u64().is_some_and(|width| width > 0 && is_wanted(width));
        let earlier = freezes(&self.wait_for("a state", |_| true)).len().saturating_sub(1);
        let since = Instant::now();
        let first = self.wait_for(what, has_width);
        let seconds = since.elapsed().as_secs_f64();
        // A player that restarts counts from zero.
        let last =
            self.wait_for(what, |it| has_width(it) && (number(it, "frames") - number(&first, "frames")).abs() > 100.0);
        let longest = freezes(&last).into_iter().skip(earlier).max().unwrap_or(0);
        let player = self.player.unwrap_or("built-in");
        print_figure(&format!("{player}: {what} after {seconds:.1} s, longest freeze {longest} ms"));
    }

    fn go_down_and_return(&self) {
        self.wait_playing("the best rendition", |width| width == HIGH);
        self.link.limit(SLOW_LINK);
        self.wait_playing("a lower rendition", |width| width < HIGH);
        self.link.limit(FAST_LINK);
        self.wait_playing("the best rendition again", |width| width == HIGH);
    }
}

fn follow_link_with_two_paths(player: Option<&'static str>, variant: &str) {
    let _limit = Deadline::seconds(300);
    let cluster = start_cluster(Timers::Patient, SUB_STREAM, variant);
    let _publishers = publish_two_paths(&cluster, [0, 0]);
    HlsViewer::open(player, &cluster.nodes[1], FAST_LINK).go_down_and_return();
}

fn follow_link_with_simulcast(player: Option<&'static str>, variant: &str) {
    let _limit = Deadline::seconds(300);
    let cluster = start_cluster(Timers::Patient, SIMULCAST, variant);
    let _publisher = publish_simulcast(&cluster.nodes[0]);
    // Only the built-in player learns of later layers.
    cluster.wait("all layers", |cluster| hls_group::variants(&cluster.nodes[1]).iter().any(|it| it.width == HIGH));
    HlsViewer::open(player, &cluster.nodes[1], FAST_LINK).go_down_and_return();
}

/// The short case.
#[test]
fn built_in_player_goes_down() {
    let _limit = Deadline::seconds(200);
    let cluster = Cluster::with(&[Setup::new("a").with_all_protocols().with_path(PATH, SUB_STREAM)]);
    let _publishers = publish_two_paths(&cluster, [0, 0]);
    let viewer = HlsViewer::open(None, &cluster.nodes[0], 4 * FAST_LINK);
    viewer.wait_for("the main stream", |state| state["width"] == HIGH);
    viewer.link.limit(2 * SLOW_LINK);
    viewer.wait_playing("the sub stream", |width| width == LOW);
}

#[test]
fn built_in_player_with_two_paths() {
    follow_link_with_two_paths(None, "");
}

#[test]
fn built_in_player_with_whole_segments() {
    follow_link_with_two_paths(None, WHOLE_SEGMENTS);
}

#[test]
fn hls_js_with_two_paths() {
    follow_link_with_two_paths(HLS_JS, WHOLE_SEGMENTS);
}

#[test]
fn shaka_with_two_paths() {
    follow_link_with_two_paths(SHAKA, WHOLE_SEGMENTS);
}

#[test]
fn built_in_player_with_simulcast() {
    follow_link_with_simulcast(None, "");
}

#[test]
fn hls_js_with_simulcast() {
    follow_link_with_simulcast(HLS_JS, WHOLE_SEGMENTS);
}

#[test]
fn shaka_with_simulcast() {
    follow_link_with_simulcast(SHAKA, WHOLE_SEGMENTS);
}

#[test]
fn hls_js_goes_down_with_default_settings() {
    let _limit = Deadline::seconds(200);
    let cluster = start_cluster(Timers::Patient, SUB_STREAM, "");
    let _publishers = publish_two_paths(&cluster, [0, 0]);
    let viewer = HlsViewer::open(Some("hls-js"), &cluster.nodes[1], 4 * FAST_LINK);
    viewer.wait_playing("the best rendition", |width| width == HIGH);
    viewer.link.limit(SLOW_LINK);
    viewer.wait_playing("the sub stream", |width| width == LOW);
}

#[test]
fn hls_js_plays_on_at_300_kilobits() {
    let _limit = Deadline::seconds(240);
    let cluster = Cluster::with(&[Setup::new("a").with_all_protocols().with_path(PATH, SUB_STREAM)]);
    let node = &cluster.nodes[0];
    let _publishers = [publish(&node.rtsp(PATH), &[HIGH_VIDEO, AUDIO]), publish_tiny(&node.rtsp(SUB_PATH), 20)];
    cluster.wait("both variants", |_| hls_group::variants(node).len() == 2);
    let viewer = HlsViewer::open(Some("hls-js"), node, 4 * FAST_LINK);
    viewer.wait_playing("the best rendition", |width| width == HIGH);
    viewer.link.limit(300_000);
    viewer.wait_playing("the sub stream", |width| width == TINY_WIDTH);

    let frames = number(&viewer.wait_for("a state", |_| true), "frames");
    let since = Instant::now();
    let state = viewer.wait_for("20 s of video", |state| {
        assert!(state["width"] == TINY_WIDTH && state["failed"] == "", "{state}");
        number(state, "frames") >= frames + 200.0
    });
    assert_timing!(since.elapsed().as_secs() < 23, "20 s of video took {:?}: {state}", since.elapsed());
}

/// By then, the main stream's muxer has stopped, and the files of the player's old playlist are gone.
#[test]
fn hls_js_returns_after_over_a_minute() {
    let _limit = Deadline::seconds(300);
    let cluster = Cluster::with(&[Setup::new("a").with_all_protocols().with_path(PATH, SUB_STREAM)]);
    let _publishers = publish_two_paths(&cluster, [0, 0]);
    let viewer = HlsViewer::open(HLS_JS, &cluster.nodes[0], 4 * FAST_LINK);
    viewer.wait_playing("the best rendition", |width| width == HIGH);
    viewer.link.limit(SLOW_LINK);
    viewer.wait_playing("the sub stream", |width| width == LOW);
    let start = number(&viewer.wait_for("a state", |_| true), "time");
    for seconds in [35.0, 70.0] {
        viewer.wait_for("the sub stream to play on", |state| number(state, "time") > start + seconds);
    }
    viewer.link.limit(4 * FAST_LINK);
    viewer.wait_playing("the best rendition again", |width| width == HIGH);
    let state = viewer.wait_for("a state", |_| true);
    assert!(state["noted"].get("fragLoadError 404").is_none(), "{state}");
}

/// The camera has no audio, and its main stream has a slightly lower frame rate.
#[test]
fn hls_js_returns_to_a_lower_frame_rate() {
    let _limit = Deadline::seconds(240);
    let cluster =
        Cluster::with(&[Setup::new("a").with_all_protocols().with(WHOLE_SEGMENTS).with_path(PATH, SUB_STREAM)]);
    let node = &cluster.nodes[0];
    let _main = publish_with(&node.rtsp(PATH), &[HIGH_VIDEO], &["-itsscale", "1.01"]);
    let _sub = publish(&node.rtsp(SUB_PATH), &[LOW_VIDEO]);
    cluster.wait("both variants", |_| hls_group::variants(node).len() == 2);
    HlsViewer::open(HLS_JS, node, FAST_LINK).go_down_and_return();
}

/// The sub stream's owner dies under a viewer on a slow link, and then the main stream's under one on a fast link.
fn outlive_both_owners(player: Option<&'static str>, variant: &str) {
    let _limit = Deadline::seconds(300);
    let mut cluster = start_cluster(Timers::Real, SUB_STREAM, variant);
    let _publishers = publish_two_paths(&cluster, [0, 2]);
    let viewer = HlsViewer::open(player, &cluster.nodes[1], 3 * SLOW_LINK);
    viewer.wait_playing("the sub stream", |width| width == LOW);
    cluster.nodes[2].kill();
    viewer.link.limit(FAST_LINK);
    viewer.wait_playing("the main stream, without the sub stream's owner", |width| width == HIGH);
    cluster.nodes[2].start();
    cluster.wait_formed();
    let _sub = publish(&cluster.nodes[2].rtsp(SUB_PATH), &[LOW_VIDEO_WITH_OWN_KEYFRAMES, AUDIO]);
    cluster.wait_owned(SUB_PATH);

    cluster.nodes[0].kill();
    if player.is_none() {
        viewer.wait_playing("the sub stream, without the main stream's owner", |width| width == LOW);
    }
    let _main = publish(&cluster.nodes[2].rtsp(PATH), &[HIGH_VIDEO, AUDIO]);
    cluster.wait_owner(PATH, Some("c"));
    viewer.wait_playing("the main stream from another node", |width| width == HIGH);
}

#[test]
fn built_in_player_outlives_both_owners() {
    outlive_both_owners(None, "");
}

#[test]
fn hls_js_outlives_both_owners() {
    outlive_both_owners(HLS_JS, WHOLE_SEGMENTS);
}

#[test]
fn shaka_outlives_both_owners() {
    outlive_both_owners(SHAKA, WHOLE_SEGMENTS);
}

/// For comparison.
#[test]
#[ignore = "a measurement"]
fn freezes_without_renditions() {
    let _limit = Deadline::seconds(300);
    for (player, variant) in [(None, ""), (HLS_JS, WHOLE_SEGMENTS), (SHAKA, WHOLE_SEGMENTS)] {
        let cluster = start_cluster(Timers::Patient, "", variant);
        let _publishers = publish_two_paths(&cluster, [0, 0]);
        let viewer = HlsViewer::open(player, &cluster.nodes[1], FAST_LINK);
        viewer.wait_playing("video", |width| width == HIGH);
        viewer.link.limit(SLOW_LINK);
        std::thread::sleep(SLOW_SPELL);
        viewer.link.limit(FAST_LINK);
        let state = viewer.wait_for("a state", |_| true);
        print_figure(&format!("freezes on the slow link, in ms: {}", state["freezes"]));
    }
}

#[test]
fn built_in_player_leaves_a_stopped_sub_stream_for_an_avoided_one() {
    let _limit = Deadline::seconds(200);
    let cluster = start_cluster(Timers::Patient, SUB_STREAM, "");
    let [_main, sub] = publish_two_paths(&cluster, [0, 0]);
    let viewer = HlsViewer::open(None, &cluster.nodes[1], FAST_LINK);
    // Each failure doubles the time for which the main stream is avoided, up to 16 s.
    for _ in 0..3 {
        viewer.link.limit(FAST_LINK);
        viewer.wait_for("the main stream", |state| state["width"] == HIGH);
        viewer.link.limit(SLOW_LINK);
        viewer.wait_for("the sub stream", |state| state["width"] == LOW);
    }
    viewer.link.limit(FAST_LINK);
    drop(sub);
    let state = viewer.wait_for("the main stream", |state| {
        assert_eq!(state["say"], "", "the player has stalled");
        state["width"] == HIGH
    });
    print_figure(&format!("freezes in ms: {}", state["freezes"]));
}
