//! A node pulls a source unaltered over every transport, and starts and stops sources as configured.

use std::time::{Duration, Instant};

use weft_proto::rtsp::machine::ClientMachine;
use weft_tests::camera::{Cameras, DROPS_ON_OPTIONS, MOVED, ODD, UDP_ONLY, WRONG_TYPE, WRONG_TYPE_WITH_SSRC};
use weft_tests::clients::Client::Ffmpeg;
use weft_tests::clients::Transport::{Rtmp, Tcp};
use weft_tests::compare::Tolerance;
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::publisher::{Publisher, Refused};
use weft_tests::pulled::{WITHIN, assert_unaltered};
use weft_tests::rtsp::{Connection, Player};
use weft_tests::server::Server;
use weft_tests::{assert_timing, http, namespace, wait};

/// Runs each test once for each value of `rtspClient` that selects a client.
macro_rules! with_each_client {
    ($($test:ident),+) => {$(
        mod $test {
            #[test]
            fn weft() {
                super::$test("pathDefaults: {rtspClient: weft}");
            }

            #[test]
            fn retina() {
                super::$test("pathDefaults: {rtspClient: retina}");
            }
        }
    )+};
}

with_each_client!(
    reconnects_after_camera_outage,
    on_demand_source_follows_readers,
    url_credentials_are_used_but_not_logged,
    wrong_payload_type_is_accepted
);

#[test]
fn every_transport_is_unaltered() {
    let _limit = Deadline::seconds(150);
    let media = Media::new(Video::H264, Audio::Aac);
    let camera = Server::start();
    let mut publisher = Ffmpeg.publish_looping(&camera, Tcp, "live/cam", media);
    camera.wait_ready("live/cam");
    camera.wait_log(&["tracks synchronized by RTCP sender reports"]);
    let fingerprint = camera.fingerprint();
    let (rtsp, rtsps) = (camera.rtsp("live/cam"), camera.rtsps("live/cam"));
    let (rtmp, rtmps) = (camera.rtmp("live/cam"), camera.rtmps("live/cam"));
    let paths = ["live/tcp", "live/retina", "live/udp", "live/range", "live/tls", "live/rtmp", "live/rtmps"];
    let node = Server::with_paths(
        "",
        &format!(
            "  live/tcp: {{source: '{rtsp}'}}\n  live/udp: {{source: '{rtsp}', rtspTransport: udp}}\n\
             \x20 live/retina: {{source: '{rtsp}', rtspClient: retina}}\n\
             \x20 live/range: {{source: '{rtsp}', rtspRangeType: npt, rtspRangeStart: 0s}}\n\
             \x20 live/tls: {{source: '{rtsps}', sourceFingerprint: {fingerprint}}}\n  live/rtmp: {{source: '{rtmp}'}}\n\
             \x20 live/rtmps: {{source: '{rtmps}', sourceFingerprint: {fingerprint}}}\n\
             \x20 live/other: {{source: '{rtsps}', sourceFingerprint: {}}}\n",
            "0".repeat(64)
        ),
    );
    // RTMP rounds to milliseconds.
    let within = |path: &str| {
        let max = if path.contains("rtmp") { 1_500 } else { 1_000 };
        Tolerance { track: max, offset: max }
    };
    assert_unaltered(&node, media, &paths.map(|path| (path, within(path))));
    publisher.assert_running();
    assert_eq!(node.path("live/tcp").expect("the path exists")["source"]["type"], "rtspSource");
    assert_eq!(node.path("live/rtmps").expect("the path exists")["source"]["type"], "rtmpSource");
    assert_eq!(node.path("live/other").expect("the path is listed")["ready"], false, "the fingerprint does not match");
    assert!(node.process.log().contains("which does not match `sourceFingerprint`"));
}

#[test]
fn multicast_sources_share_a_group() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(120);
        let media = Media::new(Video::H264, Audio::Aac);
        let camera = Server::with("rtspTransports: [multicast, tcp]\n");
        let mut publisher = Ffmpeg.publish_looping(&camera, Tcp, "cam", media);
        camera.wait_ready("cam");
        camera.wait_log(&["tracks synchronized by RTCP sender reports"]);
        let keys = format!("source: '{}', rtspTransport: multicast", camera.rtsp("cam"));
        let node = || Server::with_paths("", &format!("  one: {{{keys}}}\n  two: {{{keys}}}\n"));
        // Both sources on both nodes join the same group.
        let (mut first, second) = (node(), node());
        camera.wait_readers("cam", 4);
        let reader =
            camera.path("cam").expect("the path exists")["readers"][0]["id"].as_str().expect("an id").to_owned();
        let session = camera.api(&format!("/v3/rtspsessions/get/{reader}")).json();
        assert_eq!(session["transport"], "UDP-multicast");
        assert_unaltered(&first, media, &[("one", WITHIN), ("two", WITHIN)]);
        assert_unaltered(&second, media, &[("one", WITHIN)]);
        first.terminate();
        camera.wait_readers("cam", 2);
        publisher.assert_running();
    });
}

#[test]
fn multicast_only_camera_is_pulled() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(60);
        // The camera only allows multicast over RTSP, so publish to it over RTMP.
        let camera = Server::with("rtspTransports: [multicast]\n");
        let media = Media::new(Video::H264, Audio::Aac);
        let _publisher = Ffmpeg.publish_looping(&camera, Rtmp, "cam", media);
        camera.wait_ready("cam");
        let url = camera.rtsp("cam");
        let node = Server::with_paths(
            "",
            &format!("  cam: {{source: '{url}'}}\n  udp: {{source: '{url}', rtspTransport: udp}}\n"),
        );
        node.wait_ready("cam");
        Player::start(node.rtsp_address(), &node.rtsp("cam")).video(10);
        node.wait_log(&["source failed", "461"]);
        assert_eq!(
            node.path("udp").expect("the path is listed")["ready"],
            false,
            "the requested transport is unavailable"
        );
    });
}

fn reconnects_after_camera_outage(client: &str) {
    let _limit = Deadline::seconds(60);
    let cameras = Cameras::start();
    let node = Server::with_paths(client, &format!("  cam: {{source: '{}'}}\n", cameras.url("a")));
    node.wait_ready("cam");
    let refused = Publisher::start(node.rtsp_address(), "cam");
    assert!(
        matches!(refused, Err(Refused::Status(403))),
        "publishing to a source path must be refused: {:?}",
        refused.err()
    );
    cameras.turn_off();
    wait::until("the path to go offline", 20, || {
        let path = node.path("cam")?;
        let has_error = path["sourceError"].is_string() && path["sourceErrorTime"].is_string();
        (path["online"] == false && path["source"]["type"] == "rtspSource" && has_error).then_some(())
    });
    cameras.turn_on();
    wait::until("the path to recover", 20, || {
        let path = node.path("cam")?;
        (path["online"] == true && path.get("sourceError").is_none()).then_some(())
    });
    assert_eq!(cameras.readers("a"), 1);
    assert!(node.process.log().contains("source failed"));
}

fn on_demand_source_follows_readers(client: &str) {
    let _limit = Deadline::seconds(60);
    let cameras = Cameras::start();
    let keys = "sourceOnDemand: yes, sourceOnDemandCloseAfter: 500ms, sourceOnDemandStartTimeout: 2s";
    let (url, expression) = (cameras.url("a"), format!("rtsp://{}/$G1", cameras.address()));
    let node = Server::with_paths(
        client,
        &format!("  cam: {{source: '{url}', {keys}}}\n  '~^proxied/(.+)$': {{source: '{expression}', {keys}}}\n"),
    );
    assert_eq!(cameras.accesses().len(), 0);
    for (path, camera) in [("cam", "a"), ("proxied/b/c", "b/c")] {
        let mut player = Player::start(node.rtsp_address(), &node.rtsp(path));
        player.next(Instant::now() + Duration::from_secs(5)).expect("a connection").expect("media");
        assert_eq!(cameras.readers(camera), 1);
        drop(player);
        wait::until("the camera to be disconnected", 20, || (cameras.readers(camera) == 0).then_some(()));
        wait::until("the path to be gone", 20, || (!node.is_alive(path)).then_some(()));
    }
    cameras.turn_off();
    let mut connection = Connection::open(node.rtsp_address(), &node.rtsp("cam"), None).expect("connect to RTSP");
    let described = connection.ask(ClientMachine::describe).expect("a response");
    assert_eq!(described.status.code(), 404, "the source cannot start within two seconds");
    wait::until("the path to be gone", 20, || (!node.is_alive("cam")).then_some(()));
    cameras.turn_on();
    drop(Player::start(node.rtsp_address(), &node.rtsp("cam")));
}

fn url_credentials_are_used_but_not_logged(client: &str) {
    let _limit = Deadline::seconds(60);
    let cameras = Cameras::with_login("me", "p@ss");
    let path =
        |login: &str, path: &str| format!("  {path}: {{source: 'rtsp://{login}{}/{path}'}}\n", cameras.address());
    let paths = [path("me:p%40ss@", "right"), path("me:guess@", "wrong"), path("", "none")];
    let node = Server::with_paths(client, &paths.concat());
    node.wait_ready("right");
    node.wait_log(&["401", "add a user and a password"]);
    node.wait_log(&["401", "wrong user or password"]);
    assert_eq!(cameras.readers("wrong"), 0);
    let wrong = node.path("wrong").expect("the path is listed")["sourceError"].to_string();
    assert!(wrong.contains("wrong user or password") && !wrong.contains("guess"), "{wrong}");
    assert!(node.path("right").expect("the path exists").get("sourceError").is_none());
    let log = node.process.log();
    assert!(!log.contains("p%40ss") && !log.contains("guess"), "passwords stay out of the log");
}

fn wrong_payload_type_is_accepted(client: &str) {
    let _limit = Deadline::seconds(60);
    let cameras = Cameras::start();
    // Without the SSRC, retina takes the packets for those of another stream.
    let camera = if client.contains("retina") { WRONG_TYPE_WITH_SSRC } else { WRONG_TYPE };
    let node = Server::with_paths(client, &format!("  cam: {{source: '{}'}}\n", cameras.url(camera)));
    node.wait_ready("cam");
    let mut player = Player::start(node.rtsp_address(), &node.rtsp("cam"));
    player.next(Instant::now() + Duration::from_secs(10)).expect("a connection").expect("media");
}

/// Only retina can pull the first camera, and only Weft's client the second.
#[test]
fn selected_client_has_no_fallback() {
    let _limit = Deadline::seconds(60);
    let cameras = Cameras::start();
    let path = |name: &str, url: &str, client: &str| format!("  {name}: {{source: '{url}', rtspClient: {client}}}\n");
    let (shy, udp) = (cameras.url(DROPS_ON_OPTIONS), cameras.url(UDP_ONLY));
    let paths = [
        path("shy-weft", &shy, "weft"),
        path("shy-retina", &shy, "retina"),
        path("udp-weft", &udp, "weft"),
        path("udp-retina", &udp, "retina"),
        path("tls-retina", &shy.replace("rtsp:", "rtsps:"), "retina"),
    ];
    let node = Server::with_paths("", &paths.concat());
    ["shy-retina", "udp-weft"].iter().for_each(|path| node.wait_ready(path));
    for (path, cause) in [("shy-weft", "closed by the server"), ("udp-retina", "400"), ("tls-retina", "rtsps://")] {
        let error = wait::until(path, 20, || Some(node.path(path)?["sourceError"].as_str()?.to_owned()));
        assert!(error.contains(cause), "{path}: {error}");
    }
}

#[test]
fn quirky_and_redirecting_cameras() {
    let _limit = Deadline::seconds(60);
    let cameras = Cameras::with_login("me", "p@ss");
    let url = |path: &str| format!("rtsp://me:p%40ss@{}/{path}", cameras.address());
    let moved = url(&format!("{MOVED}a"));
    let paths = [("odd", url(ODD)), ("shy", url(DROPS_ON_OPTIONS)), ("moved", moved), ("udp", url(UDP_ONLY))];
    let node = Server::with_paths(
        "",
        &paths.each_ref().map(|(path, url)| format!("  {path}: {{source: '{url}'}}\n")).concat(),
    );
    for (path, _) in &paths {
        wait::until("two seconds of audio", 20, || {
            (node.path(path)?["inboundBytes"].as_u64()? > 2 * 8_000).then_some(())
        });
    }
    assert_eq!(
        [ODD, DROPS_ON_OPTIONS, "a", UDP_ONLY].map(|camera| cameras.accesses_of(camera).len()),
        [1; 4],
        "a source reconnected"
    );
    node.wait_log(&["closed by the server", "with the fallback RTSP client"]);
}

#[test]
fn reload_restarts_only_changed_sources() {
    let _limit = Deadline::seconds(60);
    let cameras = Cameras::start();
    let path = |name: &str, more: &str| format!("  {name}: {{source: '{}'{more}}}\n", cameras.url(name));
    let node = Server::with_paths("", &[path("kept", ""), path("changed", ""), path("dropped", "")].concat());
    ["kept", "changed", "dropped"].iter().for_each(|path| node.wait_ready(path));
    let paths = [path("kept", ""), path("changed", ", rtspRangeType: npt, rtspRangeStart: 0s"), path("new", "")];
    node.rewrite(&(node.ports().configuration("") + &paths.concat()));
    wait::until("the new sources", 20, || {
        let has_restarted = cameras.accesses_of("changed").len() == 2 && cameras.readers("changed") == 1;
        (has_restarted && cameras.readers("new") == 1 && cameras.readers("dropped") == 0).then_some(())
    });
    assert_eq!(cameras.accesses_of("kept").len(), 1);
    assert_timing!(cameras.longest_overlap() < Duration::from_secs(1), "{:?}", cameras.longest_overlap());
}

/// The HLS muxer outlives its last viewer but does not count as a reader, so the source stops, and restarts for the
/// next reader.
#[test]
fn on_demand_source_restarts_after_hls_viewers() {
    let _limit = Deadline::seconds(90);
    let camera = Server::start();
    let _publisher = Ffmpeg.publish_looping(&camera, Tcp, "cam", Media::new(Video::H264, Audio::Aac));
    camera.wait_ready("cam");
    let keys = "sourceOnDemand: yes, sourceOnDemandCloseAfter: 500ms, readerHold: 60s";
    let node = Server::with_paths("", &format!("  cam: {{source: '{}', {keys}}}\n", camera.rtsp("cam")));
    let playlist = http::fetch(node.hls_address(), "GET", "/cam/index.m3u8?cookieCheck=1", "", 30).expect("a response");
    assert_eq!(playlist.status, 200, "{}", playlist.text());
    let api = node.api_address();
    let viewers = http::get(api, "/v3/hlssessions/list").expect("a response").json();
    let id = viewers["items"][0]["id"].as_str().expect("a viewer");
    http::post(api, &format!("/v3/hlssessions/kick/{id}")).expect("a response");
    camera.wait_readers("cam", 0);
    let _player = Player::start(node.rtsp_address(), &node.rtsp("cam")).in_background();
    camera.wait_readers("cam", 1);
}
