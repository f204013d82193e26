//! Playing and publishing WebRTC in Firefox, which has no H.264 unless it has downloaded a plugin.

use serde_json::Value;
use weft_tests::browser::{Browser, Role, number, screenshot};
use weft_tests::clients::Client::Ffmpeg9;
use weft_tests::clients::Transport::Tcp;
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::server::Server;
use weft_tests::{crowd, decoded};

const PATH: &str = "live/cam";

/// Starts a node that offers the machine's other addresses, because Firefox does not use loopback for media.
fn server(more: &str) -> Server {
    let loopback =
        ["webrtcLocalUDPAddress: 127.0.0.1:", "webrtcIPsFromInterfaces: no\nwebrtcAdditionalHosts: [127.0.0.1]\n"];
    Server::configured(|ports| {
        let all = ports.configuration(more);
        assert!(loopback.iter().all(|one| all.contains(one)), "{all}");
        all.replace(loopback[0], "webrtcLocalUDPAddress: :").replace(loopback[1], "")
    })
}

fn plays(state: &Value) -> bool {
    state["say"] == "" && state["state"] == "playing" && number(state, "frames") > 25.0
}

/// Firefox recreates its receivers after the key exchange and drops earlier packets. It must still show video without
/// waiting for the next keyframe, which is up to nine seconds away.
#[test]
fn video_starts_before_next_keyframe() {
    let _limit = Deadline::seconds(240);
    let server = server("");
    let media = Media::new(Video::Vp8, Audio::Opus).with_group_seconds(9);
    let _publisher = Ffmpeg9.publish_looping(&server, Tcp, PATH, media);
    server.wait_ready(PATH);
    for _ in 0..3 {
        let page = format!("{}/{PATH}/?muted=false", server.webrtc());
        let reader = Browser::open_firefox(Role::Read, &page, &screenshot("webrtc-firefox"));
        reader.wait_for("a connection", 60, |state| state["state"] == "connected" || state["state"] == "playing");
        reader.wait_for("the first frame", 4, |state| number(state, "frames") > 0.0);
        let state = reader.wait_for("video with audio", 20, |state| plays(state) && number(state, "level") > 0.0);
        assert_eq!((&state["video"], &state["audio"]), (&"video/VP8".into(), &"audio/opus".into()), "{state}");
    }
}

/// In a crowd, packets are padded.
#[test]
fn firefox_plays_in_a_crowd() {
    let _limit = Deadline::seconds(240);
    let server = server("capacityReaders: 1000");
    let _crowd = crowd::start(&server, 100);
    let _publisher = Ffmpeg9.publish_looping(&server, Tcp, PATH, Media::new(Video::Vp8, Audio::Opus));
    server.wait_ready(PATH);
    let page = format!("{}/{PATH}/?muted=false", server.webrtc());
    let reader = Browser::open_firefox(Role::Read, &page, &screenshot("webrtc-firefox-crowd"));
    reader.wait_for("video with audio", 90, |state| number(state, "frames") > 100.0 && number(state, "level") > 0.0);
}

#[test]
fn firefox_publishes_its_camera() {
    let _limit = Deadline::seconds(240);
    let server = server("webrtcTrackGatherTimeout: 10s\n");
    let page = format!("{}/{PATH}/publish", server.webrtc());
    let publisher = Browser::open_firefox(Role::Publish, &page, &screenshot("webrtc-firefox-publisher"));
    publisher
        .wait_for("the camera to be published", 90, |state| state["say"] == "Live" && number(state, "frames") > 25.0);
    server.wait_ready(PATH);
    decoded::wait(&server.rtsp(PATH), 25, 25);
}
