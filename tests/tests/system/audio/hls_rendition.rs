//! The HLS rendition with converted audio.

use weft_tests::balancer::Balancer;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::hls::{Contents, Viewer};
use weft_tests::http;
use weft_tests::server::Server;
use weft_tests::signal::{self, HeardSignal};
use weft_tests::urls::Urls;

use super::publish;

/// The strict viewer fails if a URI ever has other content.
#[test]
fn nodes_serve_the_same_bytes_through_a_failover() {
    let _limit = Deadline::seconds(180);
    let setup = |name| Setup::new(name).with_all_protocols().with("pathDefaults: {readerHold: 60s}");
    let mut cluster = Cluster::with_real_timers(&["a", "b", "c"].map(setup));
    let _first = publish("-c:a pcm_mulaw -ar 8000", 1, &cluster.nodes[0].rtsp("cam"));
    cluster.wait_owner("cam", Some("a"));
    let _standby = publish("-c:a pcm_s16be -ar 16000", 1, &cluster.nodes[1].rtsp("cam?standby=1"));
    cluster.wait_standby("cam", 1);

    let contents = Contents::default();
    let mut viewers = [1, 2].map(|node| Viewer::join(cluster.nodes[node].hls_address(), "cam", &contents));
    let mut watch = |segments: usize, discontinuities: usize| {
        let goal = viewers[0].segments + segments;
        while viewers.iter().any(|viewer| viewer.segments < goal || viewer.discontinuities < discontinuities) {
            viewers.iter_mut().for_each(Viewer::step);
        }
    };
    watch(5, 0);
    let conversions = cluster.nodes[2].ask("/v3/paths/get/cam")["conversions"].clone();
    let listed = conversions.as_array().expect("conversions").iter();
    let mut listed: Vec<_> =
        listed.map(|it| format!("{} {} {}", it["node"], it["converting"], it["readers"])).collect();
    listed.sort();
    assert_eq!(listed, [r#""a" true 0"#, r#""b" false 1"#, r#""c" false 1"#]);

    cluster.nodes[0].kill();
    watch(1, 1);
    watch(7, 1);
    let folder = tempfile::tempdir().unwrap();
    let (file, balancer) =
        (folder.path().join("cam.nut"), Balancer::before(&[1, 2].map(|node| cluster.nodes[node].hls_address())));
    assert!(signal::capture(&format!("http://{}/cam/index.m3u8", balancer.address()), &file).wait(60).success());
    HeardSignal::of(&file).assert_true("after the failover");
}

#[test]
fn aac_is_offered_beside_opus() {
    let _limit = Deadline::seconds(120);
    let server = Server::with("hlsVariant: fmp4\n");
    let _publisher = publish("-c:a libopus -ar 48000", 2, &server.rtsp("cam"));
    server.wait_ready("cam");
    let variants = |query: &str, headers: &str| {
        let index = format!("/cam/index.m3u8?cookieCheck=1{query}");
        let text = http::fetch(server.hls_address(), "GET", &index, headers, 30).expect("a playlist").text();
        let codecs = text.lines().filter_map(|line| line.split('"').nth(1)?.split(',').nth(1));
        let uris = text.lines().filter(|line| !line.starts_with('#')).filter_map(|uri| uri.split('?').next());
        codecs.zip(uris).map(|(codec, uri)| format!("{codec} {uri}")).collect::<Vec<_>>()
    };
    let (opus, aac) = ("opus main_stream.m3u8", "mp4a.40.2 aac_stream.m3u8");
    assert_eq!(variants("", ""), [opus, aac]);
    assert_eq!(variants("", "User-Agent: Lavf/59.27.100\r\n"), [opus]);
    assert_eq!(variants("&audio=original", ""), [opus]);
    assert!(!server.process.log().contains("audio conversion started"), "listing it converts nothing");
    assert_eq!(variants("&audio=aac", ""), [aac]);
    assert_eq!(server.api("/v3/hlsmuxers/list").json()["itemCount"], 1);
}

#[test]
fn audio_only_in_mpegts() {
    let _limit = Deadline::seconds(90);
    let server = Server::with("hlsVariant: mpegts\n");
    let _publisher = weft_tests::ffmpeg::publish_audio(&server, "radio", "pcm_alaw", 8_000);
    server.wait_ready("radio");
    let mut viewer = Viewer::join(server.hls_address(), "radio", &Contents::default());
    let file = server.folder().join("radio.nut");
    let mut capture = signal::capture(&server.hls("radio"), &file);
    while viewer.segments < 4 {
        viewer.step();
    }
    assert!(capture.wait(60).success(), "{}", capture.log());
    assert_eq!(signal::audio_codec(&file), "aac");
}
