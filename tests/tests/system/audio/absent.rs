//! A publisher announces audio, and sends none or stops.

use weft_tests::browser::{Browser, number, screenshot};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::decoded;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;

use super::*;

/// Publishes without the audio frames for which an expression of their number `n` is not zero.
fn publish_without(codec: &str, dropped: &str, url: &str) -> Process {
    publish(&format!("-c:a {codec} -max_interleave_delta 100000 -bsf:a noise=amount=0:drop={dropped}"), 1, url)
}

#[test]
fn every_container_gets_silence() {
    let _limit = Deadline::seconds(150);
    let cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_all_protocols()));
    let codecs = ["aac", "pcm_alaw", "libopus"];
    let _publishers = codecs.map(|codec| publish_without(codec, "1", &cluster.nodes[0].rtsp(codec)));
    for path in codecs {
        cluster.wait_readable(path);
        for file in ["stream.flv", "stream.ts", "stream.mp4", "index.m3u8"] {
            decoded::wait(&format!("http://{}/{path}/{file}", cluster.nodes[1].hls_address()), 10, 10);
        }
    }
}

#[test]
fn browsers_play_through_gaps() {
    let _limit = Deadline::seconds(180);
    let server = Server::start();
    // The audio is off and on for six seconds each.
    let _publisher = publish_without("aac", r"lt(mod(n\,188)\,94)", &server.rtsp("cam"));
    server.wait_ready("cam");
    let url = |file| format!("http://{}/cam/{file}", server.hls_address());
    let players = [
        ("mpegts-js-flv", url("stream.flv")),
        ("mpegts-js", url("stream.ts")),
        ("video-element", url("stream.mp4")),
        ("hls-js", url("index.m3u8")),
    ];
    let browser = Browser::for_players(&players, &screenshot("absent-audio"));
    browser.open_players();
    for (name, _) in players {
        let state = browser.wait_for(name, 60, |state| number(&state["players"][name], "frames") > 500.0);
        assert_eq!(state["players"][name]["failed"], "", "{name}");
    }
    drop(browser);
    let page = Browser::open(&url(""), &screenshot("absent-audio-page"));
    page.wait_for("the built-in player", 60, |state| number(state, "frames") > 400.0);
}
