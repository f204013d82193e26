//! A node pulls WHEP sources unaltered, and starts, stops and reconnects them like any other source.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, channel};
use std::thread;

use weft_tests::clients::Client::Ffmpeg;
use weft_tests::clients::Transport::Tcp;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::pulled::{WITHIN, assert_unaltered};
use weft_tests::rtsp::Player;
use weft_tests::server::Server;
use weft_tests::{clients, decoded, ffmpeg, wait};

/// The URL of a path's WHEP endpoint, with `login` in it.
fn whep(server: &Server, login: &str, path: &str) -> String {
    format!("whep://{login}{}/{path}/whep", server.webrtc_address())
}

/// Pulls a stream from another node and compares what readers receive with the original.
fn check_unaltered(media: Media) {
    let _limit = Deadline::seconds(120);
    let origin = Server::start();
    let mut publisher = Ffmpeg.publish_looping(&origin, Tcp, "cam", media);
    origin.wait_ready("cam");
    origin.wait_log(&["tracks synchronized by RTCP sender reports"]);
    let node = Server::with_paths("", &format!("  cam: {{source: '{}'}}\n", whep(&origin, "", "cam")));
    assert_unaltered(&node, media, &[("cam", WITHIN)]);
    publisher.assert_running();
    let path = node.path("cam").expect("the path exists");
    assert_eq!((&path["source"]["type"], &path["source"]["id"]), (&"webRTCSource".into(), &"".into()));
    let session = &origin.api("/v3/webrtcsessions/list").json()["items"][0];
    assert_eq!(session["outboundRTPPacketsRepeated"], 0, "no retransmissions on a lossless link");
}

#[test]
fn h264_and_opus_are_unaltered() {
    check_unaltered(Media::new(Video::H264, Audio::Opus));
}

#[test]
fn h265_and_g711_are_unaltered() {
    check_unaltered(Media::new(Video::H265, Audio::Pcmu));
}

#[test]
fn vp8_and_g711_are_unaltered() {
    check_unaltered(Media::new(Video::Vp8, Audio::Pcma));
}

#[test]
fn vp9_and_opus_are_unaltered() {
    check_unaltered(Media::new(Video::Vp9, Audio::Opus));
}

/// Browsers cannot play reordered frames, but a node can forward them, so it tells the origin that it accepts them.
#[test]
fn reordered_frames_are_unaltered() {
    check_unaltered(Media::new(Video::H264Reordered, Audio::Opus));
}

#[test]
fn surround_and_lpcm_audio() {
    let _limit = Deadline::seconds(120);
    let origin = Server::start();
    let _publishers =
        [clients::publish_surround(&origin, "six"), ffmpeg::publish_audio(&origin, "l16", "pcm_s16be", 48_000)];
    for (path, codec) in [("six", "Opus"), ("l16", "LPCM")] {
        origin.wait_ready(path);
        let node = Server::with_paths("", &format!("  {path}: {{source: '{}'}}\n", whep(&origin, "", path)));
        node.wait_ready(path);
        let tracks = |server: &Server| server.path(path).expect("the path exists")["tracks2"].clone();
        assert_eq!(tracks(&node), tracks(&origin));
        assert_eq!(tracks(&node)[0]["codec"], codec);
        let before = node.path(path).expect("the path exists")["inboundBytes"].as_u64();
        wait::until("more audio", 20, || {
            (node.path(path)?["inboundBytes"].as_u64() > before.map(|bytes| bytes + 10_000)).then_some(())
        });
    }
}

#[test]
fn video_only_stream_is_decodable() {
    let _limit = Deadline::seconds(60);
    let origin = Server::with("pathDefaults: {convertAudio: no}\n");
    // WebRTC cannot carry AAC, so only the video is pulled.
    let _publisher = ffmpeg::publish(&origin, "cam", 1);
    origin.wait_ready("cam");
    let node = Server::with_paths("", &format!("  cam: {{source: '{}'}}\n", whep(&origin, "", "cam")));
    node.wait_ready("cam");
    assert_eq!(node.path("cam").expect("the path exists")["tracks"], serde_json::json!(["H264"]));
    decoded::wait(&node.rtsp("cam"), 50, 0);
}

#[test]
fn https_origin_is_verified_by_fingerprint() {
    let _limit = Deadline::seconds(60);
    let keys = "webrtcEncryption: yes\nwebrtcServerKey: server.key\nwebrtcServerCert: server.crt\n";
    let origin = Server::with(keys);
    let _publisher = ffmpeg::publish_opus(&origin, "cam");
    origin.wait_ready("cam");
    let url = whep(&origin, "", "cam").replace("whep://", "wheps://");
    let (right, wrong) = (origin.fingerprint(), "0".repeat(64));
    let node = Server::with_paths(
        "",
        &format!(
            "  right: {{source: '{url}', sourceFingerprint: {right}}}\n  wrong: {{source: '{url}', sourceFingerprint: {wrong}}}\n"
        ),
    );
    node.wait_ready("right");
    decoded::wait(&node.rtsp("right"), 50, 50);
    node.wait_log(&["source failed", "which does not match `sourceFingerprint`"]);
    assert_eq!(node.path("wrong").expect("the path is listed")["ready"], false);
}

#[test]
fn reconnects_after_origin_is_killed() {
    let _limit = Deadline::seconds(90);
    let mut origin = Server::start();
    let publisher = ffmpeg::publish_opus(&origin, "cam");
    origin.wait_ready("cam");
    let node = Server::with_paths("", &format!("  cam: {{source: '{}'}}\n", whep(&origin, "", "cam")));
    node.wait_ready("cam");
    Player::start(node.rtsp_address(), &node.rtsp("cam")).video(10);
    origin.kill_and_start();
    drop(publisher);
    wait::until("the path to go offline", 30, || {
        let path = node.path("cam")?;
        (path["online"] == false && path["source"]["type"] == "webRTCSource").then_some(())
    });
    node.wait_log(&["source failed", "no such stream"]);
    let _publisher = ffmpeg::publish_opus(&origin, "cam");
    wait::until("the path to be online again", 30, || (node.path("cam")?["online"] == true).then_some(()));
    Player::start(node.rtsp_address(), &node.rtsp("cam")).video(10);
}

/// The source is moved by command (make before break), and then fails over when the pulling node dies.
#[test]
fn one_node_of_a_cluster_pulls() {
    let _limit = Deadline::seconds(120);
    let origin = Server::start();
    let _publisher = ffmpeg::publish_opus(&origin, "cam");
    origin.wait_ready("cam");
    let source = format!("source: '{}'", whep(&origin, "", "cam"));
    let mut cluster =
        Cluster::with_real_timers(&["a", "b", "c"].map(|name| Setup::new(name).with_path("cam", &source)));
    let pulls = |count: usize| {
        let list = origin.api("/v3/webrtcsessions/list").json();
        list["items"].as_array().is_some_and(|items| items.iter().filter(|one| one["state"] == "read").count() == count)
    };
    cluster.wait("exactly one node to pull", |cluster| pulls(1) && cluster.owner_of("cam").is_some());
    let from = cluster.owner_of("cam").expect("the source has an owner");
    let (to, reader_node) = ((from + 1) % 3, (from + 2) % 3);
    let server = cluster.nodes[reader_node].rtsp_address();
    let mut player = Player::start(server, &format!("rtsp://{server}/cam"));
    let mut last = player.video(15).micros;
    let mut read_frames = |frames: usize| {
        for _ in 0..frames {
            let micros = player.video(15).micros;
            assert!(micros > last, "{micros} after {last}");
            last = micros;
        }
    };
    read_frames(25);
    cluster.move_to(to, "cam");
    let label = cluster.nodes[to].name.clone();
    cluster.wait_owner("cam", Some(&label));
    cluster.wait("exactly one node to pull", |_| pulls(1));
    read_frames(25);
    cluster.nodes[to].kill();
    cluster.wait("another node to pull", |cluster| {
        let owner = cluster.owner(reader_node, "cam").and_then(|(owner, _)| owner);
        owner.is_some_and(|owner| owner != label)
    });
    read_frames(50);
}

#[test]
fn on_demand_source_follows_readers() {
    let _limit = Deadline::seconds(60);
    let origin = Server::start();
    let _publisher = ffmpeg::publish_opus(&origin, "cam");
    origin.wait_ready("cam");
    let keys = "sourceOnDemand: yes, sourceOnDemandCloseAfter: 500ms, sourceOnDemandStartTimeout: 10s";
    let node = Server::with_paths("", &format!("  cam: {{source: '{}', {keys}}}\n", whep(&origin, "", "cam")));
    for _ in 0..2 {
        origin.wait_readers("cam", 0);
        let mut player = Player::start(node.rtsp_address(), &node.rtsp("cam"));
        player.video(15);
        origin.wait_readers("cam", 1);
        drop(player);
        wait::until("the path to be gone", 20, || (!node.is_alive("cam")).then_some(()));
    }
    // The node must close the session explicitly; a silent reader would linger for 30 s.
    origin.wait_readers("cam", 0);
    origin.wait_log(&["reader left: ", "by the client"]);
}

#[test]
fn credentials_are_sent_and_redirects_followed() {
    let _limit = Deadline::seconds(60);
    let origin = Server::start();
    let _publisher = ffmpeg::publish_opus(&origin, "cam");
    origin.wait_ready("cam");
    let target = format!("{}/cam/whep?from=a", origin.webrtc());
    let (address, heads) = start_redirector(target);
    let node = Server::with_paths(
        "",
        &format!(
            "  basic: {{source: 'whep://me:p%40ss@{address}/a/whep'}}\n  \
             token: {{source: 'whep://{address}/b/whep', whepBearerToken: abc}}\n"
        ),
    );
    node.wait_ready("basic");
    node.wait_ready("token");
    let heads: Vec<String> = heads.try_iter().collect();
    // `me:p@ss`.
    for (path, login) in [("/a/", "authorization: basic bwu6cebzcw=="), ("/b/", "authorization: bearer abc")] {
        let offer = heads.iter().find(|head| head.starts_with(&format!("post {path}"))).expect("an offer");
        assert!(offer.contains(login) && offer.contains("content-type: application/sdp"), "{offer}");
    }
    assert_eq!(origin.path("cam").expect("the path exists")["readers"].as_array().map(Vec::len), Some(2));
}

/// Starts an HTTP server that redirects every request to `target`. Returns its address and the lowercased request
/// heads.
fn start_redirector(target: String) -> (SocketAddr, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("bind");
    let address = listener.local_addr().expect("an address");
    let (sender, heads) = channel();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let head = answer(&stream.expect("a connection"), &target).expect("a request");
            let _ = sender.send(head);
        }
    });
    (address, heads)
}

/// Reads one request, responds with a redirect, and closes the connection.
fn answer(mut stream: &TcpStream, target: &str) -> std::io::Result<String> {
    let (mut reader, mut head) = (BufReader::new(stream), String::new());
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Ok(head);
        }
    }
    let head = head.to_ascii_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok()).unwrap_or(0);
    std::io::copy(&mut reader.take(length), &mut std::io::sink())?;
    let answer = format!(
        "HTTP/1.1 307 Temporary Redirect\r\nLocation: {target}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
    );
    stream.write_all(answer.as_bytes())?;
    Ok(head)
}
