//! Each player starts as the first viewer of a path, which has only the segments of its stream's log.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use serde_json::Value;
use weft_tests::browser::{Browser, number, screenshot};
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::srt::ffmpeg;
use weft_tests::tools;

const VIDEO: &str = "-f lavfi -i testsrc2=size=96x54:rate=15";
const H264: &str = "-c:v libx264 -threads 1 -preset ultrafast -tune zerolatency -g 30 -sc_threshold 0";

/// Each player gets a new path for each age of the stream. A page has at most three, because each needs two connections.
fn assert_all_start(players: &[(&str, &str)]) {
    let _limit = Deadline::seconds(240);
    let server = Server::start();
    for age in [0, 4, 8] {
        let paths = Vec::from_iter((0..players.len()).map(|index| format!("cam{index}-{age}")));
        let url = |path: &str, file: &str| format!("http://{}/{path}/{file}", server.hls_address());
        let urls = Vec::from_iter(players.iter().zip(&paths).map(|((name, file), path)| (*name, url(path, file))));
        let browser = Browser::for_players(&urls, &screenshot("first-viewers"));
        let publish = |path: &String| {
            let inputs = format!("-re {VIDEO} -re -f lavfi -i sine=sample_rate=24000");
            Process::start("ffmpeg", ffmpeg(&format!("{inputs} {H264} -c:a aac -f flv {}", server.rtmp(path))))
        };
        let _publishers = Vec::from_iter(paths.iter().map(publish));
        paths.iter().for_each(|path| server.wait_ready(path));
        sleep(Duration::from_secs(age));
        browser.open_players();
        browser.wait_for(&format!("all to play a stream of {age} s"), 35, |state: &Value| {
            assert_eq!(state["say"], "", "after {age} s");
            players.iter().all(|(name, _)| number(&state["players"][name], "frames") > 60.0)
        });
    }
}

fn assert_all_start_hls(names: &[&str]) {
    assert_all_start(&Vec::from_iter(names.iter().map(|name| (*name, "index.m3u8"))));
}

#[test]
fn old_hls_js() {
    assert_all_start_hls(&["hls-js@1.4", "hls-js@1.5", "hls-js@1.6"]);
}

#[test]
fn new_hls_js() {
    assert_all_start_hls(&["hls-js@1.7.0", "hls-js", "hls-js-whole"]);
}

#[test]
fn shaka() {
    assert_all_start_hls(&["shaka@4", "shaka"]);
}

#[test]
fn video_js() {
    assert_all_start_hls(&["video-js@7", "video-js"]);
}

#[test]
fn players_of_http_streams() {
    assert_all_start(&[("flv-js", "stream.flv"), ("mpegts-js", "stream.ts"), ("video-element", "stream.mp4")]);
}

/// An SEI message with two bytes of line 21 captions, each with odd parity.
fn caption(bytes: [u8; 2]) -> Vec<u8> {
    let bytes = bytes.map(|byte| if byte.count_ones() % 2 == 0 { byte | 0x80 } else { byte });
    [&b"\0\0\x01\x06\x04\x0e\xb5\x00\x31GA94\x03\x41\xff\xfc"[..], &bytes, &[0xff, 0x80]].concat()
}

#[test]
fn hls_js_shows_captions_that_begin_later() {
    const DELIMITER: &[u8] = &[0, 0, 0, 1, 9];
    const ROLL_UP: [u8; 2] = [0x14, 0x25];
    const NEW_LINE: [u8; 2] = [0x14, 0x2d];
    let (_limit, folder) = (Deadline::seconds(120), tempfile::tempdir().unwrap());
    let file = folder.path().join("video.h264");
    tools::run(&mut ffmpeg(&format!("{VIDEO} -t 60 {H264} -x264-params aud=1 {}", file.display())));
    let mut video = fs::read(&file).unwrap();
    let frames = Vec::from_iter((0..video.len()).filter(|at| video[*at..].starts_with(DELIMITER)));
    // From the tenth second on, and backwards, so that the offsets stay true.
    for (number, at) in frames.into_iter().enumerate().skip(150).rev() {
        let after = at + DELIMITER.len() + 1;
        video.splice(after..after, caption([ROLL_UP, *b"LA", *b"TE", NEW_LINE][number % 4]));
    }
    fs::write(&file, video).unwrap();

    let server = Server::start();
    let browser = Browser::for_players(&[("hls-js", server.hls("cam"))], &screenshot("late-captions"));
    let publisher = ffmpeg(&format!("-re -r 15 -i {} -c copy -f flv {}", file.display(), server.rtmp("cam")));
    let _publisher = Process::start("ffmpeg", publisher);
    server.wait_ready("cam");
    browser.open_players();
    let has_captions =
        |state: &Value| state["players"]["hls-js"]["captions"].as_str().is_some_and(|it| it.contains("LATE"));
    assert!(!has_captions(&browser.wait_for("video", 30, |state| number(&state["players"]["hls-js"], "frames") > 0.0)));
    browser.wait_for("captions", 40, has_captions);
}
