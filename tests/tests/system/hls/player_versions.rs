//! Old and new releases of hls.js, Shaka Player and video.js play with their defaults, directly and through a cache.

use serde_json::Value;
use weft_tests::assert_timing;
use weft_tests::browser::{Browser, number, screenshot};
use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::server::Server;

use super::caches::{CDN_SECRET, start_cache};
use super::plain_playlists::{get, publish};

/// Sixteen seconds, which is more than the first playlist holds.
const FRAMES: f64 = 160.0;

/// Two segments, in seconds. A stale playlist in the cache would last longer.
const FREEZE_MAX: f64 = 4.0;

/// A browser opens six connections to a host, and each player needs two. So a page has at most three players.
fn assert_all_play(names: &[&str]) {
    let _limit = Deadline::seconds(240);
    let server = Server::with(CDN_SECRET);
    let _publisher = publish(&server, "cam", 2);
    let (_nginx, cache) = start_cache(&server);
    get(cache, "index.m3u8");
    for (route, address) in [("directly", server.hls_address()), ("through the cache", cache)] {
        let players: Vec<_> = names.iter().map(|name| (*name, format!("http://{address}/cam/index.m3u8"))).collect();
        let browser = Browser::for_players(&players, &screenshot("player-versions"));
        browser.open_players();
        let has_played = |state: &Value| {
            assert_eq!(state["say"], "", "{route}");
            names.iter().all(|name| number(&state["players"][name], "frames") > FRAMES)
        };
        let state = browser.wait_for(&format!("all to play {route}"), 35, has_played);
        for name in names {
            let freezes = state["players"][name]["freezes"].as_array().expect("a list");
            let longest = freezes.iter().filter_map(Value::as_f64).fold(0.0, f64::max) / 1_000.0;
            print_figure(&format!("{name} {route}: longest freeze {longest:.1} s"));
            assert_timing!(longest < FREEZE_MAX + number(&state, "held"), "{name} {route}: {state}");
        }
    }
}

#[test]
fn hls_js_1_4_to_1_6() {
    assert_all_play(&["hls-js@1.4", "hls-js@1.5", "hls-js@1.6"]);
}

#[test]
fn hls_js_1_7_0_and_newest() {
    assert_all_play(&["hls-js@1.7.0", "hls-js"]);
}

#[test]
fn shaka_4_and_newest() {
    assert_all_play(&["shaka@4", "shaka"]);
}

#[test]
fn video_js_7_and_newest() {
    assert_all_play(&["video-js@7", "video-js"]);
}
