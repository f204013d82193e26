//! A publisher that is killed, replaced or gone for good: what its readers see.

use std::time::{Duration, Instant};

use weft_tests::deadline::Deadline;
use weft_tests::live::VideoReader;
use weft_tests::server::Server;
use weft_tests::sys::Signal;
use weft_tests::{ffmpeg, wait};

use super::protocols::{Protocol, Rtsp, for_each_protocol};

for_each_protocol!(
    a_killed_publisher_comes_back_to_the_same_readers,
    a_second_publisher_takes_over_and_the_readers_stay,
    without_override_the_second_publisher_is_refused,
    readers_are_told_when_no_publisher_comes_back
);

/// Reads on until 25 frames came after the change; time must go forward throughout.
fn read_over_the_change(player: &mut impl VideoReader, mut last: i64, changed: impl Fn() -> bool) {
    let mut after = 0;
    while after < 25 {
        let unit = player.picture(15);
        assert!(unit.micros > last, "time went back from {last} to {}", unit.micros);
        last = unit.micros;
        if changed() {
            after += 1;
        }
    }
}

fn a_killed_publisher_comes_back_to_the_same_readers<P: Protocol>() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let mut first = P::publish(&server, 1);
    server.wait_ready(P::PATH);
    let mut player = P::play(&server, None);
    let last = (0..30).map(|_| player.picture(5).micros).last().unwrap();
    first.signal(Signal::Kill);
    first.wait(5);
    wait::until("the path to be without publisher", 10, || (server.path(P::PATH)?["source"].is_null()).then_some(()));
    let _second = P::publish(&server, 1);
    read_over_the_change(&mut player, last, || true);
    P::assert_alive(&mut player);
}

fn a_second_publisher_takes_over_and_the_readers_stay<P: Protocol>() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let mut first = P::publish(&server, 1);
    server.wait_ready(P::PATH);
    let mut player = P::play(&server, None);
    let last = (0..30).map(|_| player.picture(5).micros).last().unwrap();
    let before = server.path(P::PATH).unwrap()["source"].clone();
    assert_eq!(before["type"], P::SOURCE_TYPE);
    // Always over RTSP, so that a change of protocol is among the cases.
    let _second = ffmpeg::publish(&server, P::PATH, 1);
    let changed = || {
        server
            .path(P::PATH)
            .is_some_and(|path| path["source"]["id"] != before["id"] && path["source"]["type"] == Rtsp::SOURCE_TYPE)
    };
    read_over_the_change(&mut player, last, changed);
    // The first one is told: its connection ends.
    first.wait(15);
}

fn without_override_the_second_publisher_is_refused<P: Protocol>() {
    let _limit = Deadline::seconds(60);
    let server = Server::with("pathDefaults: {overridePublisher: no}");
    let mut first = P::publish(&server, 1);
    server.wait_ready(P::PATH);
    P::assert_publisher_is_refused(&server);
    first.assert_running();
}

fn readers_are_told_when_no_publisher_comes_back<P: Protocol>() {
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
            Ok(None) => panic!("the connection does not end"),
            Err(error) => break error.to_string(),
        }
    };
    assert!(P::END_OF_STREAM.is_none_or(|expected| ended == expected), "{ended}");
    wait::until("the path to be forgotten", 10, || server.path(P::PATH).is_none().then_some(()));
}
