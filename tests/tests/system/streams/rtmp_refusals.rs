//! The errors that refused RTMP readers receive, and how the API lists and kicks RTMP connections.

use std::time::{Duration, Instant};

use weft_proto::rtmp::ClientEvent;
use weft_tests::deadline::Deadline;
use weft_tests::rtmp::{Connection, Player};
use weft_tests::server::Server;
use weft_tests::{ffmpeg, http};

#[test]
fn missing_stream_is_refused_immediately() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    for (path, code) in
        [("live/nobody", "NetStream.Play.StreamNotFound"), ("live/../nobody", "NetStream.Play.StreamNotFound")]
    {
        let mut reader = Connection::open(server.rtmp_address(), path, false, None).unwrap();
        assert_eq!(reader.wait_accepted(), Err(code.into()));
    }
}

#[test]
fn too_many_readers_are_refused() {
    let _limit = Deadline::seconds(60);
    let server = Server::with("pathDefaults: {maxReaders: 1}");
    let _publisher = ffmpeg::publish_rtmp(&server, "live/cam", 1);
    server.wait_ready("live/cam");
    let _first = Player::start(server.rtmp_address(), "live/cam");
    let mut second = Connection::open(server.rtmp_address(), "live/cam", false, None).unwrap();
    assert_eq!(second.wait_accepted(), Err("NetStream.Play.InsufficientBW".into()));
}

#[test]
fn api_lists_and_kicks_connections() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let _publisher = ffmpeg::publish_rtmp(&server, "live/cam", 1);
    server.wait_ready("live/cam");
    let mut reader = Connection::open(server.rtmp_address(), "live/cam?user=joe", false, None).unwrap();
    reader.wait_accepted().unwrap();
    server.wait_readers("live/cam", 1);
    let list = server.api("/v3/rtmpconns/list").json();
    let conns = list["items"].as_array().unwrap();
    let states: Vec<&str> = conns.iter().map(|conn| conn["state"].as_str().unwrap()).collect();
    assert_eq!(states, ["publish", "read"]);
    assert_eq!((conns[1]["path"].as_str(), conns[1]["query"].as_str()), (Some("live/cam"), Some("user=joe")));
    let id = conns[1]["id"].as_str().unwrap();
    assert_eq!(http::post(server.api_address(), &format!("/v3/rtmpconns/kick/{id}")).unwrap().status, 200);
    let limit = Instant::now() + Duration::from_secs(10);
    let ended = loop {
        match reader.next(limit) {
            Ok(Some(ClientEvent::Ended { .. })) | Err(_) => break true,
            Ok(Some(_)) => {}
            Ok(None) => break false,
        }
    };
    assert!(ended, "the kicked reader was not disconnected");
    server.wait_readers("live/cam", 0);
}
