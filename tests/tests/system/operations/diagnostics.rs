//! API responses, health checks, port conflicts, SIGTERM and configuration checks.

use std::net::SocketAddr;
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;
use weft_tests::assert_timing;
use weft_tests::clients::{Client, Transport};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::process::code;
use weft_tests::server::{Ports, Server, certificate, launch};
use weft_tests::{ffmpeg, http, tools};

#[test]
fn health_ready_and_info_endpoints() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let health = server.api("/health").json();
    assert_eq!((&health["status"], health["uptime"].is_u64()), (&json!("up"), true), "{health}");
    assert!(health["version"].is_string());
    assert_eq!(server.api("/ready").status, 200);
    let info = server.api("/v3/info").json();
    assert!(info["version"].is_string() && info["started"].as_str().unwrap().ends_with('Z'), "{info}");
    let empty = server.api("/v3/paths/list").json();
    assert_eq!(empty, json!({"itemCount": 0, "pageCount": 0, "items": []}));
    let unknown = server.api("/v3/paths/get/nobody");
    assert_eq!((unknown.status, &unknown.json()["status"]), (404, &json!("error")));
}

/// Runs `weft health` and returns its exit code and output.
fn health(api: SocketAddr, more: &[&str]) -> (Option<i32>, String) {
    let mut weft = Command::new(tools::weft());
    let output = weft.args(["health", "--api", &format!("http://{api}")]).args(more).output().unwrap();
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned())
}

#[test]
fn health_exit_code_reflects_liveness() {
    let _limit = Deadline::seconds(60);
    let mut server = Server::start();
    let api = server.api_address();
    assert_eq!(health(api, &[]), (Some(0), "up".into()));
    assert_eq!(health(api, &["--ready"]), (Some(0), "ready".into()));
    server.terminate();
    let (code, printed) = health(api, &[]);
    assert!(code == Some(1) && printed.contains("cannot reach a node"), "{printed}");
}

#[test]
fn isolated_node_is_live_but_unready() {
    let _limit = Deadline::seconds(90);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let api = cluster.nodes[0].api_address();
    assert_eq!(health(api, &["--ready"]), (Some(0), "ready".into()));
    for other in [1, 2] {
        cluster.nodes[other].kill();
    }
    cluster.wait("a node that is not ready", |cluster| cluster.nodes[0].ready() == Some(503));
    let (code, printed) = health(api, &["--ready"]);
    assert!(code == Some(1) && printed.contains("no quorum"), "{printed}");
    assert_eq!(health(api, &[]), (Some(0), "up".into()));
}

#[test]
fn live_path_lists_tracks_and_sessions() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let _publisher = ffmpeg::publish(&server, "cam", 1);
    server.wait_ready("cam");
    let path = server.path("cam").unwrap();
    assert_eq!(path["confName"], "all_others");
    assert_eq!(path["source"]["type"], "rtspSession");
    assert_eq!(path["tracks"], json!(["H264", "MPEG-4 Audio"]));
    assert_eq!(path["tracks2"][0]["codecProps"]["width"], 320);
    assert_eq!(path["readers"], json!([]));
    for key in
        ["name", "ready", "readyTime", "available", "online", "inboundBytes", "outboundBytes", "bytesSent", "node"]
    {
        assert!(!path[key].is_null(), "{key} in {path}");
    }
    let listed = server.api("/v3/paths/list").json();
    assert_eq!((&listed["itemCount"], &listed["items"][0]["name"]), (&json!(1), &json!("cam")));
    let sessions = server.api("/v3/rtspsessions/list").json();
    assert_eq!(sessions["items"][0]["id"], path["source"]["id"]);
    assert_eq!(sessions["items"][0]["state"], "publish");
}

#[test]
fn port_conflict_names_the_process() {
    let _limit = Deadline::seconds(60);
    let first = Server::start();
    let folder = TempDir::new().unwrap();
    certificate(folder.path());
    let ports = Ports { rtsp: first.ports().rtsp, ..Ports::free() };
    let mut second = launch(folder.path(), &ports.configuration(""));
    assert_eq!(code(second.wait(20)), Ok(3), "{}", second.log());
    let holder = format!("pid {}", first.process.pid());
    assert!(second.log().contains(&holder), "{}", second.log());
}

#[test]
fn sigterm_shuts_down_promptly() {
    let _limit = Deadline::seconds(60);
    let mut server = Server::start();
    let mut publisher = ffmpeg::publish(&server, "cam", 1);
    server.wait_ready("cam");
    let (status, took) = server.terminate();
    assert_eq!(code(status), Ok(0));
    assert_timing!(took.as_secs() < 5, "{took:?}");
    publisher.wait(10);
}

#[test]
fn shutdown_does_not_wait_for_relays() {
    let _limit = Deadline::seconds(90);
    let mut cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_all_protocols()));
    let media = Media::new(Video::H264Reordered, Audio::Aac);
    let _publisher = Client::Ffmpeg.publish_looping(&cluster.nodes[0], Transport::Tcp, "cam", media);
    cluster.wait("an HLS viewer on the other node", |it| {
        let playlist = http::fetch(it.nodes[1].hls_address(), "GET", "/cam/index.m3u8?cookieCheck=1", "", 20);
        playlist.is_ok_and(|playlist| playlist.text().contains("#EXTM3U"))
    });
    cluster.nodes[1].terminate();
    let log = cluster.nodes[1].log();
    let (_, stop) = log.split_once("INF stopping").expect("the node stops");
    assert!(stop.contains("INF stopped") && stop.contains("reader left"), "{stop}");
    assert!(
        !stop.contains("did not end in time") && !stop.contains("cluster connection refused: the peer is not"),
        "{stop}"
    );
}

#[test]
fn config_check_reports_line_numbers() {
    let _limit = Deadline::seconds(60);
    let folder = TempDir::new().unwrap();
    let check = |text: &str| {
        std::fs::write(folder.path().join("weft.yml"), text).unwrap();
        let mut weft = Command::new(tools::weft());
        let output = weft.args(["config", "check", "weft.yml"]).current_dir(folder.path()).output().unwrap();
        let printed = [output.stdout, output.stderr].concat();
        (output.status.code(), String::from_utf8_lossy(&printed).into_owned())
    };
    assert_eq!(check("rtspAddress: :8554\n").0, Some(0));
    let (code, printed) = check("rtspAdress: :8554\nreadTimeout: soon\n");
    assert_eq!(code, Some(2));
    assert!(printed.contains("weft.yml:1:1") && printed.contains("rtspAddress"), "{printed}");
    assert!(printed.contains("weft.yml:2:"), "{printed}");
}

#[test]
fn config_check_corrects_youtube_host() {
    let _limit = Deadline::seconds(60);
    let folder = TempDir::new().unwrap();
    for (url, has_hint) in [
        ("rtmps://a.rtmp.youtube.com/live2", true),
        ("rtmps://B.RTMP.youtube.com:443/live2?backup=1", true),
        ("rtmps://a.rtmps.youtube.com/live2", false),
        ("rtmp://a.rtmp.youtube.com/live2", false),
        ("rtmps://relay.example/a.rtmp.youtube.com", false),
    ] {
        let configuration = format!("paths: {{cam: {{forward: [{{dest: '{url}#hidden'}}]}}}}");
        std::fs::write(folder.path().join("weft.yml"), configuration).unwrap();
        let mut weft = Command::new(tools::weft());
        let output = weft.args(["config", "check", "weft.yml"]).current_dir(folder.path()).output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.success() && !printed.contains("hidden"), "{url}: {printed}");
        assert_eq!(printed.contains("`rtmps://a.rtmps.youtube.com/live2`"), has_hint, "{url}: {printed}");
    }
}
