//! Talk to GStreamer's ONVIF server, with ffmpeg as the talker. `site` does it with Chromium.

use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::onvif::{LOGIN, OnvifCamera};
use weft_tests::server::Server;
use weft_tests::tools;
use weft_tests::urls::Urls as _;

use super::{USERS, pulled_by_first, talk};
use crate::auth::audit::summaries;

const TALK: &str = "door/.talk?user=guard&pass=secret";

#[test]
fn one_talker_at_a_time_reaches_a_plain_source() {
    let _limit = Deadline::seconds(120);
    let camera = OnvifCamera::start(&[]);
    let cluster = pulled_by_first(&format!("rtsp://{LOGIN}@{}/main", camera.rtsp));
    let [owner, other] = [0, 1].map(|node| &cluster.nodes[node]);
    assert!(camera.reports("speaker opened").is_empty());

    let first = talk(&other.rtsp(TALK), 440);
    camera.wait_tone(440.0, 0.125);
    assert!(!talk(&owner.rtsp(TALK), 700).wait(30).success());
    assert!(owner.log().contains("somebody else is talking"));
    assert_eq!(other.ask("/v3/paths/list")["itemCount"], 1);
    drop(first);
    camera.wait("speaker closed", 1);

    // A talker that hangs keeps its connection, but not the speaker.
    let second = talk(&owner.rtsp(TALK), 1000);
    camera.wait_tone(1000.0, 0.125);
    second.signal(weft_tests::sys::Signal::Stop);
    camera.wait("speaker closed", 2);
    cluster.wait("the talker's end", |_| owner.ask("/v3/rtspsessions/list")["itemCount"] == 0);
    assert_eq!([camera.reports("speaker opened").len(), camera.reports("main opened").len()], [2, 1]);
}

#[test]
fn message_is_played_from_its_start() {
    let _limit = Deadline::seconds(90);
    let camera = OnvifCamera::start(&[]);
    let server = Server::with_paths(USERS, &format!("  door: {{source: '{}'}}\n", camera.source()));
    server.wait_ready("door");
    for count in 1..=2 {
        let mut ffmpeg = Command::new(tools::ffmpeg());
        tools::run(
            ffmpeg.args("-v error -re -f lavfi -i sine=d=3:r=48000 -c:a aac -f flv".split(' ')).arg(server.rtmp(TALK)),
        );
        camera.wait("speaker closed", count);
        let samples: u64 = camera.reports("played").iter().filter_map(|packet| packet["samples"].as_u64()).sum();
        assert!((23_900..24_400).contains(&(samples / count as u64)), "{samples} samples in {count} messages");
    }
    assert_eq!(summaries(&server.api("/cluster/audit").json(), &["act", "user", "object"]), ["talk guard door"; 2]);
    assert!(camera.reports("incomplete").is_empty());
}

#[test]
fn refused_back_channel_leaves_the_video_alone() {
    let _limit = Deadline::seconds(90);
    let camera = OnvifCamera::start(&["mute"]);
    let server = Server::with_paths(USERS, &format!("  door: {{source: '{}'}}\n", camera.source()));
    server.wait_ready("door");
    let headers = "Authorization: Bearer guard:secret\r\nContent-Type: application/sdp\r\n";
    let refusal = weft_tests::http::fetch(server.webrtc_address(), "POST", "/door/.talk/whip", headers, 20).unwrap();
    assert!(
        refusal.text().contains("the camera does not take audio: the server answered DESCRIBE with 551"),
        "{}",
        refusal.text()
    );
    assert!(server.is_alive("door") && camera.reports("main closed").is_empty());
}
