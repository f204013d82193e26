//! Frames and messages between moq-rs and the other protocols.

use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::numbered::NumberedPublisher;
use weft_tests::sys::Signal;
use weft_tests::{decoded, ffmpeg, http, wait};

use super::{FRAGMENTED, MoqPorts, items, publish, read, wait_items, wait_session};

const USERS: &str =
    "authInternalUsers: [{user: any, permissions: [{action: api}, {action: publish}, {action: read}, {action: data}]}]";

fn micros(frames: &[Value]) -> Vec<i64> {
    frames.iter().map(|frame| frame["micros"].as_i64().unwrap()).collect()
}

/// The steps between the presentation times that are not one frame of 40 ms.
pub(super) fn gaps(frames: &[Value]) -> Vec<i64> {
    let mut times = micros(frames);
    times.sort_unstable();
    // Frames that are shown before the last ones may still be on their way.
    times.truncate(times.len() - 4);
    times.windows(2).map(|pair| pair[1] - pair[0]).filter(|step| (step - 40_000).abs() > 1500).collect()
}

#[test]
fn readers_get_every_frame_and_message() {
    let _limit = Deadline::seconds(120);
    let (server, moq) = MoqPorts::server(USERS, "  live/cam: {data: [boxes]}\n");
    let _publisher = ffmpeg::publish_rtmp(&server, "live/cam", 1);
    server.wait_ready("live/cam");
    let mut readers = [read(&moq.webtransport("live/cam"), ""), read(&moq.native("live/cam?rendition="), "")];
    for reader in &mut readers {
        wait_items(reader, "video0", 5);
    }
    for number in 0..20 {
        let message = json!({"name": "boxes", "data": number}).to_string();
        let posted = http::send("POST", server.hls_address(), "/live/cam/data.json", &message, Duration::from_secs(20));
        assert_eq!(posted.unwrap().status, 204);
    }

    for reader in &mut readers {
        let frames = wait_items(reader, "video0", 60);
        assert!(frames[0]["key"] == true && gaps(&frames).is_empty(), "{:?}", micros(&frames));
        wait_items(reader, "audio0", 10);
        let mut messages = items(&reader.log(), "data");
        messages.sort_by_key(|item| item["group"].as_u64());
        let numbers = Vec::from_iter(messages.iter().map(|item| item["message"]["data"].as_u64().unwrap()));
        assert_eq!(numbers, Vec::from_iter(0..20));
        let shown = micros(&frames);
        assert!((shown[0]..shown[shown.len() - 1]).contains(&messages[0]["timestamp"].as_i64().unwrap()));
    }
    for transport in ["webtransport", "quic"] {
        let session = wait_session(&server, transport, |it| {
            it["transport"] == transport && it["outboundBytes"].as_u64() > Some(9999)
        });
        assert_eq!([&session["state"], &session["path"]], ["read", "live/cam"]);
    }
    assert_eq!(server.path("live/cam").unwrap()["readers"][0]["type"], "moqSession");
}

#[test]
fn published_cmaf_plays_over_other_protocols() {
    let _limit = Deadline::seconds(120);
    let (server, moq) = MoqPorts::server("", "");
    let encoding = format!("-c:v libx264 -preset veryfast -bf 2 -c:a aac {FRAGMENTED}");
    let _publisher = publish("publish", &moq.webtransport("live/cam"), &encoding);
    server.wait_ready("live/cam");
    assert_eq!(server.path("live/cam").unwrap()["source"]["type"], "moqSession");
    decoded::wait(&server.rtsp("live/cam"), 30, 30);
    decoded::wait(&server.rtmp("live/cam"), 30, 30);
    let frames = wait_items(&mut read(&moq.native("live/cam"), ""), "video0", 60);
    assert_eq!(gaps(&frames), [0; 0]);
    assert!(!micros(&frames).is_sorted(), "there are no B-frames");
}

#[test]
fn publisher_of_start_codes_leaves_cleanly() {
    let _limit = Deadline::seconds(120);
    let (server, moq) = MoqPorts::server("", "");
    let _publisher = publish("annexb", &moq.native("cam"), "-t 8 -an -c:v libx264 -preset ultrafast -f h264");
    server.wait_ready("cam");
    decoded::wait(&server.rtsp("cam"), 20, 0);
    server.wait_log(&["publisher left: closed by the client", "MoQ"]);
}

#[test]
fn new_reader_gets_the_tracks_of_a_new_publisher() {
    let _limit = Deadline::seconds(120);
    let (server, moq) = MoqPorts::server("workers: 1", "");
    let _mute = NumberedPublisher::start(server.rtsp_address(), "cam", 1).unwrap();
    let mut earlier = read(&moq.native("cam"), "");
    wait_items(&mut earlier, "video0", 5);
    let _with_audio = ffmpeg::publish_tiny(&server.rtsp("cam"), 10);
    wait::until("the audio", 20, || (server.path("cam")?["tracks"].as_array()?.len() == 2).then_some(()));
    wait_items(&mut read(&moq.native("cam"), ""), "audio0", 5);
}

#[test]
fn long_stalled_reader_drops_groups_and_delays_nobody() {
    let _limit = Deadline::seconds(150);
    let (server, moq) = MoqPorts::server("readTimeout: 60s", "");
    let _publisher = NumberedPublisher::start(server.rtsp_address(), "cam", 1).unwrap();
    let mut steady = read(&moq.native("cam"), "");
    let mut stalled = read(&moq.native("cam"), "");
    wait_items(&mut stalled, "video0", 10);
    stalled.signal(Signal::Stop);
    let frames = wait_items(&mut steady, "video0", 200);
    assert_eq!(gaps(&frames), [0; 0]);

    stalled.signal(Signal::Continue);
    let live = *micros(&frames).last().unwrap();
    stalled.wait_output("the live edge", 30, |log| micros(&items(log, "video0")).last() > Some(&live));
    let frames = items(&stalled.log(), "video0");
    for pair in frames.windows(2).filter(|pair| pair[1]["key"] == false) {
        assert_eq!(micros(pair)[1] - micros(pair)[0], 40_000, "a frame lacks the one that it depends on");
    }
}

#[test]
fn reader_continues_when_the_owner_is_killed() {
    let _limit = Deadline::seconds(150);
    let moq = MoqPorts::free();
    let mut cluster = Cluster::with_real_timers(&[Setup::new("a"), Setup::new("b"), moq.enable(Setup::new("c"))]);
    let _first = cluster.publish_numbered(0, "cam", 1);
    cluster.wait_readable("cam");
    let mut reader = read(&moq.webtransport("cam"), "");
    wait_items(&mut reader, "video0", 30);

    cluster.nodes[0].kill();
    let _second = cluster.publish_numbered(1, "cam", 2);
    let frames = wait_items(&mut reader, "video0", 75);
    assert!(micros(&frames).is_sorted_by(|a, b| a < b), "{:?}", micros(&frames));
    assert!(gaps(&frames).len() <= 1, "{:?}", gaps(&frames));
}
