//! `none` as the value of `readerAudio`, `recordAudio` and `?audio=`.

use std::process::Command;

use serde_json::json;
use weft_tests::deadline::Deadline;
use weft_tests::rtsp::Player;
use weft_tests::server::Server;
use weft_tests::{http, tools, wait};

use super::publish;
use crate::recording::support::change;

/// Whether ffprobe finds audio beside the video.
fn has_audio(url: &str) -> bool {
    let options = "-v error -analyzeduration 200000 -show_entries stream=codec_type -of csv=p=0";
    let kinds = tools::run(Command::new(tools::ffprobe()).args(options.split(' ')).arg(url));
    assert!(kinds.contains("video"), "{url}: {kinds}");
    kinds.contains("audio")
}

fn assert_no_audio(server: &Server, path: &str, query: &str) {
    let files = ["index.m3u8", "stream.flv", "stream.ts", "stream.mp4"];
    let over_http = files.map(|file| format!("http://{}/{path}/{file}", server.hls_address()));
    for url in over_http.into_iter().chain([server.rtsp(path), server.rtmp(path)]) {
        assert!(!has_audio(&format!("{url}?{query}")), "{url}?{query}");
    }
    assert!(!has_audio(&format!("srt://127.0.0.1:{}?streamid=read:{path}:{query}", server.ports().srt)));
}

#[test]
fn reader_cannot_override_the_path() {
    let _limit = Deadline::seconds(120);
    let paths = "  cam: {readerAudio: none, convertAudio: no, renditions: [sub]}\n  sub:\n";
    let server = Server::with_paths("hlsCDNSecret: testsecret", paths);
    let _publishers = ["cam", "sub"].map(|path| publish("-c:a aac", 1, &server.rtsp(path)));
    ["cam", "sub"].iter().for_each(|path| server.wait_ready(path));
    assert!(has_audio(&server.rtsp("sub")));
    assert_no_audio(&server, "cam", "audio=original");
    assert_no_audio(&server, "cam", "rendition=sub");

    let get = |file: &str| {
        let secret = "Authorization: Bearer testsecret\r\n";
        http::fetch(server.hls_address(), "GET", &format!("/cam/{file}"), secret, 30).unwrap()
    };
    let variants = get("index.m3u8").text();
    assert!(variants.contains("avc1") && !variants.contains("mp4a") && !variants.contains("AUDIO"), "{variants}");
    for name in ["main", "aac", "audio1", "shared1", "sharedaac"] {
        for query in ["", "?rendition=sub"] {
            assert_eq!(get(&format!("{name}_stream.m3u8{query}")).status, 404, "{name}{query}");
        }
    }
}

#[test]
fn reader_can_ask_for_none() {
    let _limit = Deadline::seconds(120);
    let server = Server::with("hlsVariant: mpegts");
    let _publisher = publish("-c:a aac", 1, &server.rtsp("cam"));
    server.wait_ready("cam");
    assert_no_audio(&server, "cam", "audio=none");
}

#[test]
fn change_reaches_readers_forwards_and_recordings() {
    let _limit = Deadline::seconds(120);
    let server = Server::with_paths("apiPrivilegedIPs: [127.0.0.1]", "  cam: {record: yes}\n  copy:\n");
    let patch = |keys| change(server.api_address(), "PATCH", "paths/patch/cam", &keys);
    patch(json!({"forward": [{"dest": server.rtsp("copy")}]}));
    let _publisher = publish("-c:a aac", 1, &server.rtsp("cam"));
    let wait_state = |tracks: usize, files: usize| {
        wait::until("the forward", 30, || (server.path("copy")?["tracks"].as_array()?.len() == tracks).then_some(()));
        let newest = wait::until("a new file", 30, || {
            let folder = std::fs::read_dir(server.folder().join("recordings/cam")).ok()?;
            let written = folder.flatten().filter(|file| file.metadata().is_ok_and(|it| it.len() > 1500));
            let written: Vec<_> = written.map(|file| file.path()).collect();
            if written.len() == files { written.into_iter().max() } else { None }
        });
        assert_eq!(has_audio(newest.to_str().unwrap()), tracks == 2);
    };
    wait_state(2, 1);
    let _player = Player::start(server.rtsp_address(), &server.rtsp("cam"));
    server.wait_readers("cam", 1);
    patch(json!({"readerAudio": "none", "recordAudio": "none"}));
    server.wait_readers("cam", 0);
    wait_state(1, 2);
    patch(json!({"readerAudio": "automatic", "recordAudio": "original"}));
    wait_state(2, 3);
}
