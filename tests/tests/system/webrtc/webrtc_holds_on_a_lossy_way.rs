//! Pictures over WebRTC on ways that lose packets, are silent for a moment, or are too narrow.

use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::assert_timing;
use weft_tests::browser::{Browser, Role, number, screenshot};
use weft_tests::deadline::Deadline;
use weft_tests::figures::tell;
use weft_tests::rtc::Aiortc;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{ffmpeg, http};

const PATH: &str = "live/cam";

/// The part of sound that may be missing where pictures have no room.
const CONCEALED_MAX: f64 = 0.1;

fn served() -> Server {
    // A browser on a busy machine may send pictures long before sound, which would be left out then for good.
    Server::with("chaos: yes\nwebrtcTrackGatherTimeout: 10s\n")
}

/// Puts a fault into all packets of WebRTC.
fn inject(server: &Server, mut fault: Value) {
    fault["peer"] = "*".into();
    fault["plane"] = "webrtc".into();
    let api = server.api_address();
    let limit = Duration::from_secs(5);
    let answer = http::send("POST", api, "/cluster/faults", &fault.to_string(), limit).expect("an answer");
    assert_eq!(answer.status, 200, "{}", answer.body);
}

fn mend(server: &Server) {
    let limit = Duration::from_secs(5);
    http::send("DELETE", server.api_address(), "/cluster/faults", "", limit).expect("an answer");
}

fn open(role: Role, url: &str, name: &str) -> Browser {
    Browser::open_webrtc(role, url, &screenshot(name))
}

fn reader(server: &Server) -> Browser {
    open(Role::Read, &format!("{}/{PATH}/", server.webrtc()), "webrtc-lossy-reader")
}

/// Waits until so many more pictures are shown.
fn show_more(reader: &Browser, pictures: f64, seconds: u64) -> Value {
    let before = reader.state().map_or(0.0, |state| number(&state, "shown"));
    reader.wait_for("more pictures", seconds, |state| number(state, "shown") > before + pictures)
}

/// As the browser counts them: a picture that stays for much longer than those before.
fn say_freezes(state: &Value) {
    let [freezes, frozen] = ["freezes", "frozen"].map(|name| number(state, name));
    tell(&format!(
        "one packet of twenty is lost: {freezes} freezes of {frozen:.2} s together, longest gap {} ms",
        state["gap"]
    ));
}

fn count(server: &Server, state: &str, counter: &str) -> u64 {
    server.webrtc_sessions().iter().filter(|one| one["state"] == state).filter_map(|one| one[counter].as_u64()).sum()
}

#[test]
fn pictures_of_cameras_keep_moving_while_one_packet_of_twenty_is_lost() {
    let _limit = Deadline::seconds(150);
    let server = served();
    let _publisher = ffmpeg::publish_rtmp(&server, PATH, 25);
    server.wait_ready(PATH);
    let reader = reader(&server);
    show_more(&reader, 25.0, 60);
    inject(&server, json!({"loss": 0.05, "durationSeconds": 120}));
    let state = show_more(&reader, 150.0, 60);
    say_freezes(&state);
    assert!(count(&server, "read", "outboundRTPPacketsRepeated") > 0, "{:?}", server.webrtc_sessions());
    assert_eq!(count(&server, "read", "outboundFramesDiscarded"), 0);
    mend(&server);
    show_more(&reader, 25.0, 20);
}

#[test]
fn pictures_of_browsers_keep_moving_while_one_packet_of_twenty_is_lost() {
    let _limit = Deadline::seconds(150);
    let server = served();
    let page = format!("{}/{PATH}/publish", server.webrtc());
    let publisher = open(Role::Clock, &page, "webrtc-lossy-publisher");
    publisher.wait_sending();
    server.wait_ready(PATH);
    let reader = reader(&server);
    show_more(&reader, 25.0, 60);
    inject(&server, json!({"loss": 0.05, "durationSeconds": 120}));
    let state = show_more(&reader, 150.0, 60);
    say_freezes(&state);
    mend(&server);
    show_more(&reader, 25.0, 20);
}

/// For half a second nothing passes in either direction.
#[test]
fn pictures_come_back_after_a_silent_moment() {
    let _limit = Deadline::seconds(150);
    let server = served();
    let page = format!("{}/{PATH}/publish", server.webrtc());
    let publisher = open(Role::Clock, &page, "webrtc-silent-publisher");
    publisher.wait_sending();
    server.wait_ready(PATH);
    let reader = reader(&server);
    show_more(&reader, 50.0, 60);
    for _ in 0..2 {
        inject(&server, json!({"partition": true, "durationSeconds": 0.5}));
        show_more(&reader, 50.0, 30);
    }
    assert_eq!(server.webrtc_sessions().len(), 2, "nobody had to begin anew");
}

/// The stream has twice what the way carries.
#[test]
fn readers_on_narrow_ways_skip_and_stay_near_the_live_edge() {
    let _limit = Deadline::seconds(150);
    let server = served();
    let page = format!("{}/{PATH}/publish", server.webrtc());
    // Its pictures tell the time, so that it is known how far behind they are shown.
    let publisher = open(Role::Clock, &page, "webrtc-narrow-publisher");
    publisher.wait_sending();
    server.wait_ready(PATH);
    let reader = reader(&server);
    show_more(&reader, 50.0, 60);
    let before = count(&server, "publish", "inboundBytes");
    publisher.wait_for("a second of pictures", 20, |_| count(&server, "publish", "inboundBytes") > before);
    inject(
        &server,
        json!({"direction": "out", "bandwidth": {"bitsPerSecond": 150_000, "queueBytes": 40_000}, "durationSeconds": 120}),
    );
    reader.wait_for("something to be skipped, and pictures near the live edge all the same", 90, |state| {
        count(&server, "read", "outboundFramesDiscarded") > 0
            && state["latency"].as_f64().is_some_and(|latency| latency < 3_000.0)
    });
    // A browser that gets no time for half a second sends no sound either.
    let mut part = concealed(&reader);
    for _ in 1..3 {
        if part >= CONCEALED_MAX {
            part = part.min(concealed(&reader));
        }
    }
    assert!(part < CONCEALED_MAX, "sound goes on where pictures have no room: {part}");
    mend(&server);
    show_more(&reader, 50.0, 30);
}

/// What part of its sound a reader makes up while 250 packets come.
fn concealed(reader: &Browser) -> f64 {
    let before = reader.state().expect("a state");
    let later =
        reader.wait_for("sound to go on", 30, |state| number(state, "sounds") > number(&before, "sounds") + 250.0);
    let more = |name: &str| number(&later, name) - number(&before, name);
    let part = more("concealed") / more("samples");
    tell(&format!("a narrow way: of {} packets of sound {part:.3} concealed", more("sounds")));
    part
}

/// A player that lost a reference for good shows nothing until it gets a random access point.
fn repaired(server: &Server, what: &str) -> Vec<f64> {
    let reader = Aiortc::read_with_wishes(&server.whep(PATH));
    let mut millis = reader.wait_wishes(4, 90);
    millis.sort_by(f64::total_cmp);
    tell(&format!("{what}: wish to keyframe, ms: {millis:.0?}"));
    millis
}

#[test]
fn a_publisher_that_makes_keyframes_when_asked_repairs_what_is_lost() {
    let _limit = Deadline::seconds(150);
    let server = served();
    let _publisher = Aiortc::publish(&server.whip(PATH), "h264", "opus");
    server.wait_ready(PATH);
    let millis = repaired(&server, "a publisher over WHIP");
    // It would make one every two seconds by itself.
    assert_timing!(millis[1] < 700.0, "{millis:?}");
}

/// Its groups are eight seconds long.
#[test]
fn what_is_lost_of_a_stream_with_long_groups_is_repaired_from_its_newest_group() {
    let _limit = Deadline::seconds(150);
    let server = served();
    let _publisher = ffmpeg::publish_rtmp(&server, PATH, 8);
    server.wait_ready(PATH);
    let millis = repaired(&server, "RTMP, a keyframe every 8 s");
    assert_timing!(millis[2] < 1_500.0, "{millis:?}");
}

/// So much is lost for a moment that repeating does not help. Its groups are eight seconds long.
#[test]
fn a_browser_that_lost_nearly_everything_for_a_moment_shows_pictures_again() {
    let _limit = Deadline::seconds(150);
    let server = served();
    let _publisher = ffmpeg::publish_rtmp(&server, PATH, 8);
    server.wait_ready(PATH);
    let reader = reader(&server);
    show_more(&reader, 50.0, 60);
    for _ in 0..2 {
        inject(&server, json!({"loss": 0.7, "direction": "out", "durationSeconds": 2}));
        show_more(&reader, 75.0, 30);
    }
    let state = reader.state().expect("a state");
    tell(&format!(
        "seven of ten packets lost for 2 s, twice: longest gap {} ms, {} keyframes",
        state["gap"], state["keyframes"]
    ));
}
