//! Publishing and playing with non-browser WebRTC clients: aiortc and the WHIP muxer of ffmpeg 9.

use weft_tests::clients::Client::Ffmpeg9;
use weft_tests::clients::Transport::Tcp;
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::rtc::{Aiortc, ffmpeg_whip};
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{decoded, ffmpeg, wait};

/// Starts a server that waits long enough for the audio of a slow client, because a late track is dropped permanently.
fn start_server() -> Server {
    Server::with("webrtcTrackGatherTimeout: 10s")
}

/// Returns the sorted codec names that the API reports for a path.
fn codecs(server: &Server, path: &str) -> Vec<String> {
    let tracks = server.path(path).expect("the path exists")["tracks"].clone();
    let mut names: Vec<String> =
        tracks.as_array().expect("tracks").iter().map(|name| name.as_str().expect("a name").to_owned()).collect();
    names.sort();
    names
}

/// Publishes with aiortc, then plays with aiortc and with ffmpeg over RTSP.
fn check_codecs(video: &str, audio: &str, names: [&str; 2]) {
    let _limit = Deadline::seconds(120);
    let server = start_server();
    let mut publisher = Aiortc::publish(&server.whip("cam"), video, audio);
    server.wait_ready("cam");
    assert_eq!(codecs(&server, "cam"), names);
    let reader = Aiortc::read(&server.whep("cam"));
    let seen = reader.wait_played(50, 30);
    assert_eq!(seen["width"], 320, "{seen}");
    decoded::wait(&server.rtsp("cam"), 25, 25);
    reader.leave();
    server.wait_readers("cam", 0);
    publisher.process.assert_running();
    publisher.leave();
    wait::until("the path to have no publisher", 10, || {
        server.path("cam").is_none_or(|path| path["ready"] == false || path["source"].is_null()).then_some(())
    });
}

#[test]
fn h264_and_opus_from_aiortc() {
    check_codecs("h264", "opus", ["H264", "Opus"]);
}

#[test]
fn vp8_and_g711_from_aiortc() {
    check_codecs("vp8", "pcmu", ["G711", "VP8"]);
}

#[test]
fn ffmpeg_whip_to_whep_and_rtsp() {
    let _limit = Deadline::seconds(120);
    let server = start_server();
    let mut publisher = ffmpeg_whip(&server.whip("cam"));
    server.wait_ready("cam");
    assert_eq!(codecs(&server, "cam"), ["H264", "Opus"]);
    let reader = Aiortc::read(&server.whep("cam"));
    reader.wait_played(50, 30);
    decoded::wait(&server.rtsp("cam"), 25, 25);
    publisher.assert_running();
}

#[test]
fn ffmpeg_rtsp_to_aiortc() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let media = Media::new(Video::Vp8, Audio::Opus);
    let _publisher = Ffmpeg9.publish_looping(&server, Tcp, "cam", media);
    server.wait_ready("cam");
    let reader = Aiortc::read(&server.whep("cam"));
    reader.wait_played(50, 30);
}

/// Otherwise players would wait forever for the track.
#[test]
fn track_without_media_is_dropped() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let _publisher = Aiortc::publish_silent(&server.whip("cam"));
    server.wait_ready("cam");
    assert_eq!(codecs(&server, "cam"), ["H264"]);
    server.wait_log(&["skipping tracks that sent no media", "tracks=Opus"]);
    decoded::wait(&server.rtsp("cam"), 25, 0);
}

#[test]
fn aiortc_plays_aac_as_opus() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let _publisher = ffmpeg::publish_rtmp(&server, "cam", 25);
    server.wait_ready("cam");
    let reader = Aiortc::read(&server.whep("cam"));
    reader.wait_played(50, 30);
}

#[test]
fn readers_survive_republishing() {
    let _limit = Deadline::seconds(120);
    let server = start_server();
    let first = Aiortc::publish(&server.whip("cam"), "h264", "opus");
    server.wait_ready("cam");
    let mut reader = Aiortc::read(&server.whep("cam"));
    let before = reader.wait_played(25, 30)["frames"].as_u64().unwrap_or_default();
    first.leave();
    let _second = Aiortc::publish(&server.whip("cam"), "h264", "opus");
    reader.wait_played(before + 100, 30);
    reader.process.assert_running();
}
