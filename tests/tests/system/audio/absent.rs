//! A publisher announces audio, and sends none or stops.

use std::process::Command;

use weft_tests::browser::{Browser, number, screenshot};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{decoded, tools, wait};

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
fn files_of_a_mute_camera_play() {
    let _limit = Deadline::seconds(120);
    let server = Server::with_paths("", "  fmp4: {record: yes}\n  mpegts: {record: yes, recordFormat: mpegts}\n");
    let _publishers = ["fmp4", "mpegts"].map(|path| publish_without("aac", "1", &server.rtsp(path)));
    for path in ["fmp4", "mpegts"] {
        let file = wait::until("a file", 40, || {
            let mut files = std::fs::read_dir(server.folder().join("recordings").join(path)).ok()?.flatten();
            files.find(|file| file.metadata().is_ok_and(|it| it.len() > 12_000))
        });
        // The recorder holds the silence back for 10 s, in case the audio is only late.
        wait::until(format!("video and audio in {path}"), 40, || {
            let options = "-v error -count_frames -show_entries stream=nb_read_frames -of csv=p=0".split(' ');
            let counts = tools::run(Command::new(tools::ffprobe()).args(options).arg(file.path()));
            let counts: Vec<&str> = counts.split_whitespace().collect();
            let has_frames = |count: &&str| count.trim_matches(',').parse().is_ok_and(|frames: u32| frames >= 10);
            (counts.len() >= 2 && counts.iter().all(has_frames)).then_some(())
        });
    }
}

#[test]
fn hls_js_plays_dtx_and_two_languages() {
    let _limit = Deadline::seconds(180);
    let server = Server::start();
    // In every other two seconds, there is one packet in 400 ms.
    let _dtx = publish_without("libopus", r"gte(mod(n\,200)\,100)*mod(n\,20)", &server.rtsp("dtx"));
    let srt = format!("srt://127.0.0.1:{}?streamid=publish:two&pkt_size=1316", server.ports().srt);
    let _two = signal::publish(&format!("-map 0:v -map 0:a -map 0:a {H264} -c:a aac -b:a 48k -f mpegts"), 1, &srt);
    for (path, query) in [("dtx", "?audio=original"), ("two", "")] {
        server.wait_ready(path);
        let url = format!("http://{}/{path}/index.m3u8{query}", server.hls_address());
        let browser = Browser::for_players(&[("hls-js", url)], &screenshot(&format!("uneven-audio-{path}")));
        browser.open_players();
        let state = browser.wait_for(path, 60, |state| number(&state["players"]["hls-js"], "frames") > 500.0);
        assert_eq!(state["players"]["hls-js"]["failed"], "", "{path}");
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
