//! How readers are affected when the publisher is killed, replaced or never returns.

use std::time::{Duration, Instant};

use weft_proto::rtsp::machine::ClientMachine;
use weft_proto::rtsp::{Channels, LowerTransport, Transport};
use weft_tests::deadline::Deadline;
use weft_tests::live::VideoReader;
use weft_tests::publisher::{claim, claim_with};
use weft_tests::rtsp::Connection;
use weft_tests::server::Server;
use weft_tests::sys::Signal;
use weft_tests::{ffmpeg, wait};

use super::protocols::{Protocol, Rtsp, for_each_protocol};

for_each_protocol!(
    readers_survive_publisher_restart,
    readers_survive_publisher_takeover,
    second_publisher_refused_without_override,
    readers_end_when_hold_expires
);

/// Reads until 25 frames have arrived after the change, and asserts that timestamps keep increasing.
fn read_across_change(player: &mut impl VideoReader, mut last: i64, changed: impl Fn() -> bool) {
    let mut after = 0;
    while after < 25 {
        let unit = player.picture(15);
        assert!(unit.micros > last, "timestamp went back from {last} to {}", unit.micros);
        last = unit.micros;
        if changed() {
            after += 1;
        }
    }
}

fn readers_survive_publisher_restart<P: Protocol>() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let mut first = P::publish(&server, 1);
    server.wait_ready(P::PATH);
    let mut player = P::play(&server, None);
    let last = (0..30).map(|_| player.picture(5).micros).last().unwrap();
    first.signal(Signal::Kill);
    first.wait(5);
    wait::until("the path to have no publisher", 10, || (server.path(P::PATH)?["source"].is_null()).then_some(()));
    let _second = P::publish(&server, 1);
    read_across_change(&mut player, last, || true);
    P::assert_alive(&mut player);
}

fn readers_survive_publisher_takeover<P: Protocol>() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let mut first = P::publish(&server, 1);
    server.wait_ready(P::PATH);
    let mut player = P::play(&server, None);
    let last = (0..30).map(|_| player.picture(5).micros).last().unwrap();
    let before = server.path(P::PATH).unwrap()["source"].clone();
    assert_eq!(before["type"], P::SOURCE_TYPE);
    // Always use RTSP, so that one case also changes the protocol.
    let _second = ffmpeg::publish(&server, P::PATH, 1);
    let changed = || {
        server
            .path(P::PATH)
            .is_some_and(|path| path["source"]["id"] != before["id"] && path["source"]["type"] == Rtsp::SOURCE_TYPE)
    };
    read_across_change(&mut player, last, changed);
    // The first publisher is disconnected.
    first.wait(15);
}

fn second_publisher_refused_without_override<P: Protocol>() {
    let _limit = Deadline::seconds(60);
    let server = Server::with("pathDefaults: {overridePublisher: no}");
    let mut first = P::publish(&server, 1);
    server.wait_ready(P::PATH);
    P::assert_publisher_is_refused(&server);
    first.assert_running();
}

fn readers_end_when_hold_expires<P: Protocol>() {
    let _limit = Deadline::seconds(60);
    let server = Server::with("pathDefaults: {readerHold: 2s}");
    let first = P::publish(&server, 1);
    server.wait_ready(P::PATH);
    let mut player = P::play(&server, None);
    player.picture(5);
    drop(first);
    let limit = Instant::now() + Duration::from_secs(20);
    let ended = loop {
        match P::next(&mut player, limit) {
            Ok(Some(_)) => {}
            Ok(None) => panic!("the connection was not closed"),
            Err(error) => break error.to_string(),
        }
    };
    assert!(P::END_OF_STREAM.is_none_or(|expected| ended == expected), "{ended}");
    wait::until("the path to be removed", 10, || server.path(P::PATH).is_none().then_some(()));
}

#[test]
fn reader_with_an_outdated_description_is_refused() {
    const OTHER_CODEC: &str =
        "v=0\r\no=- 0 0 IN IP4 127.0.0.1\r\ns=-\r\nt=0 0\r\nm=audio 0 RTP/AVP 8\r\na=control:trackID=0\r\n";
    let server = Server::start();
    let _first = claim(server.rtsp_address(), "cam").unwrap();
    let mut reader = Connection::open(server.rtsp_address(), &server.rtsp("cam"), None).unwrap();
    assert!(reader.ask(ClientMachine::describe).unwrap().status.is_success());

    let _second = claim_with(server.rtsp_address(), "cam", OTHER_CODEC).unwrap();
    let interleaved = Some(Channels { rtp: 0, rtcp: 1 });
    let offer = Transport { lower: LowerTransport::Tcp, interleaved, ..Transport::default() };
    assert!(reader.ask(|machine| machine.setup("trackID=0", &offer)).unwrap().status.is_success());
    assert_eq!(reader.ask(ClientMachine::play).unwrap().status.code(), 503);
}
