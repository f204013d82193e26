//! WebRTC in Chromium: its camera published on one node and played on another, what other protocols publish, and nodes that die
//! under both pages.

use std::time::{Duration, Instant};

use serde_json::Value;
use weft_tests::assert_timing;
use weft_tests::browser::{Browser, Role, number, screenshot};
use weft_tests::clients::Client::Ffmpeg9;
use weft_tests::clients::Transport::Tcp;
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::figures::{least_of_three, tell};
use weft_tests::media::{Audio, Media, Video};
use weft_tests::server::Server;
use weft_tests::urls::Urls;
use weft_tests::{clients, decoded, ffmpeg, http, wait};

/// RTMP has an application and a stream in it.
const PATH: &str = "live/cam";

/// Within this a page is back whose node has died. Measured: 1.2 s (2.0 s where it is only silent); the rest is for a
/// machine that is busy with other tests.
const BACK: Duration = Duration::from_secs(3);

/// A browser on a busy machine may send pictures long before sound, which would be left out then for good.
const PATIENT: &str = "webrtcTrackGatherTimeout: 10s";

fn three() -> Cluster {
    Cluster::with(&["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols().with(PATIENT)))
}

/// The page that plays, with sound, and knows other nodes.
fn reader_page(of: &dyn Urls, others: &[&Node]) -> String {
    let others: Vec<String> = others.iter().map(|node| node.webrtc()).collect();
    format!("{}/{PATH}/?muted=false&nodes={}", of.webrtc(), others.join(","))
}

fn publisher_page(of: &dyn Urls, others: &[&Node]) -> String {
    let others: Vec<String> = others.iter().map(|node| node.webrtc()).collect();
    format!("{}/{PATH}/publish?nodes={}", of.webrtc(), others.join(","))
}

/// Pictures and sound come and nothing is said against it.
fn plays(state: &Value) -> bool {
    state["say"] == "" && state["state"] == "playing" && state["paused"] == false && number(state, "shown") > 25.0
}

fn wait_playing(reader: &Browser) -> Value {
    reader.wait_for("a playing stream with sound", 60, |state| plays(state) && number(state, "level") > 0.0)
}

fn wait_ready(cluster: &Cluster, at: usize) {
    cluster.wait("the path to be ready", |cluster| {
        cluster.nodes[at].get(&format!("/v3/paths/get/{PATH}")).is_some_and(|path| path["ready"] == true)
    });
}

#[test]
fn from_its_camera_on_one_node_to_everything_on_another() {
    let _limit = Deadline::seconds(240);
    let cluster = three();
    let (near, far) = (&cluster.nodes[0], &cluster.nodes[1]);
    let publisher = Browser::open_webrtc(Role::Publish, &publisher_page(near, &[]), &screenshot("webrtc-publisher"));
    publisher
        .wait_for("the camera to be published", 60, |state| state["say"] == "Live" && number(state, "frames") > 25.0);
    wait_ready(&cluster, 1);
    let reader = Browser::open_webrtc(Role::Read, &reader_page(far, &[]), &screenshot("webrtc-reader"));
    wait_playing(&reader);
    for url in [far.rtsp(PATH), far.rtmp(PATH), far.hls(PATH)] {
        decoded::wait(&url, 25, 25);
    }
    let before = number(&wait_playing(&reader), "shown");
    reader.wait_for("the page to go on", 20, |state| plays(state) && number(state, "shown") > before + 25.0);
    for page in [&publisher, &reader] {
        let picture = std::fs::read(page.screenshot()).expect("a screenshot");
        assert!(picture.len() > 5_000, "the picture is not one colour");
    }
}

#[test]
fn pictures_are_shown_soon_after_they_are_drawn() {
    let _limit = Deadline::seconds(150);
    let cluster = three();
    let (near, far) = (&cluster.nodes[0], &cluster.nodes[1]);
    let publisher = Browser::open_webrtc(Role::Clock, &publisher_page(near, &[]), &screenshot("webrtc-clock"));
    publisher.wait_for("the clock to be published", 60, |state| number(state, "frames") > 25.0);
    wait_ready(&cluster, 1);
    let reader = Browser::open_webrtc(Role::Read, &reader_page(far, &[]), &screenshot("webrtc-clock-reader"));
    // From the drawing in one browser to the showing in another, both encoding and decoding on this machine.
    let state = reader.wait_for("less than half a second of latency", 60, |state| {
        plays(state) && number(state, "level") > 0.0 && state["latency"].as_f64().is_some_and(|latency| latency < 500.0)
    });
    tell(&format!("from canvas to canvas over two nodes: {} ms (median of 100 pictures)", state["latency"]));
}

/// What ffmpeg publishes over another protocol, and what the page notes.
fn shows(note: &str, publish: impl FnOnce(&Server)) {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    publish(&server);
    server.wait_ready(PATH);
    let reader = Browser::open_webrtc(Role::Read, &reader_page(&server, &[]), &screenshot("webrtc-from-ffmpeg"));
    reader.wait_for("what is left out", 60, |state| state["state"] == "playing" && state["note"] == note);
    let state = reader.wait_for("a playing stream", 60, plays);
    assert_eq!((&state["video"], &state["width"]), (&"video/H264".into(), &320.into()), "{state}");
}

#[test]
fn what_is_published_over_rtsp() {
    let mut publisher = None;
    shows("", |server| publisher = Some(ffmpeg::publish_opus(server, PATH)));
}

/// Browsers have no AAC in WebRTC: the picture comes without sound, and the page says why.
#[test]
fn what_is_published_over_rtmp() {
    let mut publisher = None;
    shows("This browser cannot play the audio (AAC) here.", |server| {
        publisher = Some(ffmpeg::publish_rtmp(server, PATH, 1));
    });
}

/// A page that waits for a picture as well would say nothing. L16 and Opus of six channels are what browsers take and do not
/// offer.
#[test]
fn sound_alone_in_codecs_that_are_offered_and_in_those_that_are_not() {
    let _limit = Deadline::seconds(300);
    let server = Server::start();
    let of_ffmpeg = [
        ("live/opus", "libopus", 48_000, "audio/opus"),
        ("live/l16", "pcm_s16be", 48_000, "audio/L16"),
        ("live/pcmu", "pcm_mulaw", 8_000, "audio/PCMU"),
        ("live/pcma", "pcm_alaw", 8_000, "audio/PCMA"),
        ("live/g722", "g722", 16_000, "audio/G722"),
    ];
    let publish = |(path, codec, rate, name)| (path, ffmpeg::publish_sound(&server, path, codec, rate), name);
    let mut all: Vec<_> = of_ffmpeg.into_iter().map(publish).collect();
    all.push(("live/six", clients::publish_surround(&server, "live/six"), "audio/multiopus"));
    for (path, _publisher, name) in all {
        server.wait_ready(path);
        let page = format!("{}/{path}/?muted=false", server.webrtc());
        let reader = Browser::open_webrtc(Role::Read, &page, &screenshot("webrtc-sound"));
        reader.wait_for(&format!("sound in {name}"), 60, |state| {
            state["audio"] == name
                && state["view"] == "sound"
                && state["paused"] == false
                && number(state, "time") > 1.0
                && number(state, "level") > 0.0
        });
    }
}

/// Besides H.264. Chromium has no H.265 here.
#[test]
fn pictures_in_every_codec_that_the_browser_has() {
    let _limit = Deadline::seconds(150);
    let server = Server::start();
    for (video, name) in [(Video::Vp8, "video/VP8"), (Video::Vp9, "video/VP9"), (Video::Av1, "video/AV1")] {
        let path = format!("live/{video:?}").to_lowercase();
        let _publisher = Ffmpeg9.publish_for_ever(&server, Tcp, &path, Media::new(video, Audio::Opus));
        server.wait_ready(&path);
        let page = format!("{}/{path}/", server.webrtc());
        let reader = Browser::open_webrtc(Role::Read, &page, &screenshot("webrtc-codec"));
        let state = reader.wait_for(&format!("pictures in {name}"), 60, plays);
        assert_eq!((&state["video"], &state["width"]), (&name.into(), &320.into()), "{state}");
    }
}

/// Besides VP8, with which the other tests do.
#[test]
fn a_browser_publishes_in_every_codec_that_it_has() {
    let _limit = Deadline::seconds(300);
    let server = Server::with(PATIENT);
    for (codec, name) in [("h264", "H264"), ("vp9", "VP9"), ("av1", "AV1")] {
        let path = format!("live/{codec}");
        let page = format!("{}/{path}/publish", server.webrtc());
        let publisher = Browser::publish_clock(&page, codec, &screenshot("webrtc-publishes"));
        publisher.wait_sending();
        server.wait_ready(&path);
        let tracks = server.path(&path).expect("it lives")["tracks"].clone();
        let has = |codec: &str| tracks.as_array().is_some_and(|tracks| tracks.contains(&codec.into()));
        assert!(has(name) && has("Opus"), "{tracks}");
        decoded::wait(&server.rtsp(&path), 25, 25);
    }
}

#[test]
fn words_when_nobody_publishes_and_a_picture_when_somebody_does() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let reader = Browser::open_webrtc(Role::Read, &reader_page(&server, &[]), &screenshot("webrtc-waiting"));
    reader.wait_for("words", 30, |state| {
        state["say"].as_str().is_some_and(|say| say.starts_with("This stream is not live yet"))
    });
    reader.screenshot();
    let _publisher = ffmpeg::publish_opus(&server, PATH);
    wait_playing(&reader);
}

/// The server does not know what its addresses are called there, and the page has no slash behind it.
#[test]
fn a_page_behind_a_proxy_that_has_the_server_below_a_path() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let _publisher = ffmpeg::publish_opus(&server, PATH);
    server.wait_ready(PATH);
    let page = format!("{}/{PATH}?muted=false", server.webrtc());
    wait_playing(&Browser::open_behind_proxy(&page, &screenshot("webrtc-behind-proxy")));
}

#[test]
fn words_when_media_cannot_come_and_a_picture_when_it_can() {
    let _limit = Deadline::seconds(120);
    let server = Server::with("chaos: yes");
    let _publisher = ffmpeg::publish_opus(&server, PATH);
    server.wait_ready(PATH);
    let limit = Duration::from_secs(5);
    let fault = r#"{"peer": "*", "plane": "webrtc", "partition": true, "durationSeconds": 100}"#;
    let answer = http::send("POST", server.api_address(), "/cluster/faults", fault, limit).expect("an answer");
    assert_eq!(answer.status, 200, "{}", answer.body);
    let reader = Browser::open_webrtc(Role::Read, &reader_page(&server, &[]), &screenshot("webrtc-unreachable"));
    let words = format!("UDP port {} of 127.0.0.1 cannot be reached", server.ports().ice);
    reader.wait_for("words", 40, |state| state["say"].as_str().is_some_and(|say| say.starts_with(&words)));
    http::send("DELETE", server.api_address(), "/cluster/faults", "", limit).expect("an answer");
    wait_playing(&reader);
}

/// Publishes at the first node, plays at the second, and does something to the second: the page is back on the third. A browser
/// that gets no time shows nothing either: then it is done again.
fn moves(leave: impl Fn(&mut Node) -> Instant) {
    let _limit = Deadline::seconds(420);
    let least = least_of_three(BACK, || gap_of_a_move(&leave));
    assert_timing!(least < BACK, "{least:?} between two pictures");
}

/// The longest time between two pictures.
fn gap_of_a_move(leave: impl Fn(&mut Node) -> Instant) -> Duration {
    let mut cluster = three();
    let publisher =
        Browser::open_webrtc(Role::Clock, &publisher_page(&cluster.nodes[0], &[]), &screenshot("webrtc-moves"));
    publisher.wait_for("the clock to be published", 60, |state| number(state, "frames") > 25.0);
    wait_ready(&cluster, 1);
    let page = reader_page(&cluster.nodes[1], &[&cluster.nodes[2]]);
    let reader = Browser::open_webrtc(Role::Read, &page, &screenshot("webrtc-moved"));
    wait_playing(&reader);
    reader.forget_gap();
    leave(&mut cluster.nodes[1]);
    let third = cluster.nodes[2].webrtc();
    let state = reader.wait_for("the page to play from another node", 30, |state| {
        plays(state)
            && state["endpoint"].as_str().is_some_and(|endpoint| endpoint.starts_with(&third))
            && number(state, "frames") > 10.0
    });
    tell(&format!("between two pictures: {:.0} ms at most", number(&state, "gap")));
    Duration::from_millis(number(&state, "gap") as u64)
}

#[test]
fn a_page_whose_node_is_killed_is_back_on_another_one() {
    moves(Node::kill);
}

#[test]
fn a_page_whose_node_says_nothing_any_more_is_back_on_another_one() {
    moves(|node| node.freeze());
}

#[test]
fn a_publisher_whose_node_is_killed_goes_on_on_another_one() {
    let _limit = Deadline::seconds(180);
    let mut cluster = three();
    let page = publisher_page(&cluster.nodes[0], &[&cluster.nodes[1]]);
    let publisher = Browser::open_webrtc(Role::Clock, &page, &screenshot("webrtc-publisher-moves"));
    publisher.wait_for("the clock to be published", 60, |state| number(state, "frames") > 25.0);
    wait_ready(&cluster, 2);
    let reader = Browser::open_webrtc(Role::Read, &reader_page(&cluster.nodes[2], &[]), &screenshot("webrtc-stays"));
    let before = wait_playing(&reader);
    cluster.nodes[0].kill();
    let second = cluster.nodes[1].webrtc();
    publisher.wait_for("the publisher to be on another node", 30, |state| {
        state["state"] == "playing" && state["endpoint"].as_str().is_some_and(|endpoint| endpoint.starts_with(&second))
    });
    // The same session: its pictures are counted on.
    let state = reader.wait_for("the page to play on", 30, |state| {
        plays(state) && number(state, "frames") > number(&before, "frames") + 50.0 && number(state, "age") < 500.0
    });
    tell(&format!("between two pictures: {:.0} ms at most", number(&state, "gap")));
}

#[test]
fn layers_of_a_picture_are_tracks() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let page = format!("{}/{PATH}/publish", server.webrtc());
    let publisher = Browser::open_webrtc(Role::Layers, &page, &screenshot("webrtc-layers"));
    publisher.wait_sending();
    server.wait_ready(PATH);
    let widths = || -> Vec<u64> {
        let tracks = server.api(&format!("/v3/paths/get/{PATH}")).json()["tracks2"].clone();
        let known = tracks.as_array().into_iter().flatten();
        known.filter_map(|track| track["codecProps"]["width"].as_u64()).collect()
    };
    wait::until("three pictures of different sizes", 30, || (widths() == [1280, 640, 320]).then_some(()));
    // Who wants one picture gets the first.
    let reader = Browser::open_webrtc(Role::Read, &reader_page(&server, &[]), &screenshot("webrtc-layers-reader"));
    reader.wait_for("the largest picture", 60, |state| {
        state["width"] == 1280 && number(state, "shown") > 25.0 && state["state"] == "playing"
    });
}
