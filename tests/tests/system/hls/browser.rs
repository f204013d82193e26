//! The player page in Chromium plays low-latency HLS with parts, and keeps playing when the stream changes.

use serde_json::Value;
use weft_tests::browser::{Browser, Role, screenshot};
use weft_tests::clients::Client::{Ffmpeg, Ffmpeg9};
use weft_tests::clients::Transport::{Rtmp, Tcp};
use weft_tests::deadline::Deadline;
use weft_tests::ffmpeg;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::server::Server;

fn page(server: &Server) -> String {
    server.hls("cam").replace("index.m3u8", "")
}

fn plays(state: &Value) -> bool {
    state["say"] == "" && state["paused"] == false && state["frames"].as_u64() > Some(10)
}

#[test]
fn low_latency_across_publisher_changes() {
    let _limit = Deadline::seconds(150);
    let server = Server::start();
    let first = ffmpeg::publish(&server, "cam", 1);
    server.wait_ready("cam");
    let browser = Browser::open(&page(&server), &screenshot("hls"));
    browser.wait_for("a playing stream", 40, plays);
    let state = browser.wait_for("15 parts and less than 2 s of latency", 20, |state| {
        state["parts"].as_u64() > Some(15) && state["latency"].as_f64().is_some_and(|latency| latency < 2.0)
    });
    assert_eq!(state["width"], 320);
    assert!(state["sound"].as_u64() > Some(0), "audio is decoded: {state}");
    let picture = std::fs::read(browser.screenshot()).expect("a screenshot");
    assert!(picture.len() > 10_000, "the screenshot is not blank");

    // Same codecs at another resolution: playback continues.
    let media = Media::new(Video::H264, Audio::Aac).with_kilobits(2_000);
    // Encoded while the path still has a publisher.
    media.nut();
    drop(first);
    let before = browser.frames();
    let second = Ffmpeg.publish_looping(&server, Tcp, "cam", media);
    browser.wait_for("the second publisher's video", 30, |state| {
        plays(state) && state["width"] == 640 && state["frames"].as_u64() > Some(before + 20)
    });

    // Different codecs: the page restarts playback by itself.
    drop(second);
    let _third = Ffmpeg9.publish_looping(&server, Tcp, "cam", Media::new(Video::Vp9, Audio::Opus));
    browser.wait_for("the third publisher's video", 30, |state| {
        plays(state) && state["width"] == 320 && state["latency"].as_f64().is_some_and(|latency| latency < 2.0)
    });
}

#[test]
fn shows_status_while_not_live() {
    let _limit = Deadline::seconds(120);
    let server = Server::with("hlsVariant: fmp4");
    let browser = Browser::open(&page(&server), &screenshot("hls-waiting"));
    browser.wait_for("the not-live message", 30, |state| state["say"] == "This stream is not live yet");
    let publisher = ffmpeg::publish(&server, "cam", 1);
    browser.wait_for("a playing stream", 30, plays);
    drop(publisher);
    browser.wait_for("the offline message", 40, |state| state["say"] == "This stream is offline");
    let picture = std::fs::read(browser.screenshot()).expect("a screenshot");
    assert!(picture.len() > 10_000, "the last frame is still shown");
}

#[test]
fn shows_viewer_limit_then_plays() {
    let _limit = Deadline::seconds(150);
    let server = Server::with_paths("", "  cam: {maxReaders: 1}\n");
    let _publisher = ffmpeg::publish(&server, "cam", 1);
    server.wait_ready("cam");
    let first =
        Browser::open_webrtc(Role::Read, &format!("{}/cam/", server.webrtc()), &screenshot("webrtc-only-place"));
    first.wait_for("a playing stream", 40, |state| state["state"] == "playing");
    let second = Browser::open(&page(&server), &screenshot("hls-full"));
    second.wait_for("the viewer limit message", 30, |state| state["say"] == "This stream has reached its viewer limit");
    drop(first);
    second.wait_for("a playing stream", 60, plays);
}

#[test]
fn unsupported_audio_reported_and_video_plays() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let path = "live/cam";
    let _publisher = Ffmpeg9.publish_looping(&server, Rtmp, path, Media::new(Video::Vp9, Audio::Ac3));
    server.wait_ready(path);
    let page = server.hls(path).replace("index.m3u8", "");
    let browser = Browser::open(&page, &screenshot("hls-without-sound"));
    browser.wait_for("video and a note about the audio", 40, |state| {
        plays(state) && state["note"] == "This browser cannot play the audio (AC-3) here."
    });
}

#[test]
fn keeps_playing_when_gop_grows() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let _publisher = ffmpeg::publish_growing(&server, "cam", 8);
    server.wait_ready("cam");
    let browser = Browser::open(&page(&server), &screenshot("hls-growing"));
    let frames = |state: &Value| state["frames"].as_u64().unwrap_or_default();
    let before = frames(&browser.wait_for("a playing stream", 40, plays));
    // The stream has 8 s of short GOPs, then two of 12 s. Play well into the long ones.
    let live = |state: &Value| plays(state) && state["latency"].as_f64().is_some_and(|latency| latency < 2.5);
    browser.wait_for("25 s of video near the live edge", 60, |state| live(state) && frames(state) > before + 550);
    // A viewer that opens the page now starts inside a long GOP.
    let late = Browser::open(&page(&server), &screenshot("hls-in-a-long-group"));
    late.wait_for("a playing stream", 40, live);
}
