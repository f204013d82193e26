//! The start rule and the skip rule, seen by players over TCP with ten seconds between keyframes.

use std::time::{Duration, Instant};

use weft_proto::media::Kind;
use weft_proto::rtsp::Method;
use weft_tests::assert_timing;
use weft_tests::deadline::Deadline;
use weft_tests::ffmpeg;
use weft_tests::figures::least_of_three;
use weft_tests::live::{VideoReader, join, read_on, read_without_holes};
use weft_tests::raw::Raw;
use weft_tests::rtsp::{Player, request};
use weft_tests::server::Server;

use super::protocols::{Protocol, for_each_protocol};

for_each_protocol!(
    the_first_frame_comes_at_once_and_stands_near_the_live_edge,
    who_stops_reading_harms_nobody_and_goes_on_live
);

const BEHIND_MAX: Duration = Duration::from_millis(300);

fn the_first_frame_comes_at_once_and_stands_near_the_live_edge<P: Protocol>() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let _publisher = P::publish(&server, 10);
    server.wait_ready(P::PATH);
    // Somewhere in the middle of a group, some of which a player must be given.
    let mut watcher = P::play(&server, None);
    (0..75).for_each(|_| drop(watcher.picture(5)));
    let joined = join(|| P::play(&server, None));
    assert_timing!(joined.waited < P::FIRST_PICTURE_MAX && joined.behind < BEHIND_MAX, "{joined:?}");
}

fn who_stops_reading_harms_nobody_and_goes_on_live<P: Protocol>() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let _publisher = P::publish(&server, 2);
    server.wait_ready(P::PATH);
    let mut stopped = P::play(&server, Some(8 << 10));
    stopped.picture(5);
    let memory = server.process.memory();
    let behind = least_of_three(BEHIND_MAX, || {
        // One reader takes nothing and the other everything.
        read_without_holes(&mut P::play(&server, None));
        assert!(server.process.memory() < memory + (32 << 20));
        read_on(&mut stopped)
    });
    assert_timing!(behind < BEHIND_MAX, "{behind:?} behind live");
}

#[test]
fn sound_and_picture_both_arrive() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let _publisher = ffmpeg::publish(&server, "cam", 1);
    server.wait_ready("cam");
    let mut player = Player::start(server.rtsp_address(), &server.rtsp("cam"));
    let end = Instant::now() + Duration::from_secs(10);
    let (mut video, mut audio) = (0, 0);
    while video < 25 || audio < 25 {
        let unit = player.next(end).expect("connected").expect("units in time");
        if unit.kind == Kind::Video { video += 1 } else { audio += 1 }
    }
}

#[test]
fn each_track_is_told_where_it_begins() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let _publisher = ffmpeg::publish(&server, "cam", 1);
    server.wait_ready("cam");
    let uri = server.rtsp("cam");
    let mut raw = Raw::connect(server.rtsp_address()).expect("connect");
    let mut session = String::new();
    for track in 0..2 {
        let channels = format!("{}-{}", 2 * track, 2 * track + 1);
        let headers = format!("Transport: RTP/AVP/TCP;unicast;interleaved={channels}\r\n{session}");
        let (status, text) = raw.ask(&request(&Method::Setup, &format!("{uri}/trackID={track}"), track + 1, &headers));
        assert_eq!(status, 200, "{text}");
        let line = text.lines().find(|line| line.starts_with("Session: ")).expect("a session");
        session = format!("{}\r\n", line.split(';').next().unwrap_or(line));
    }
    let (status, text) = raw.ask(&request(&Method::Play, &uri, 3, &session));
    let told = text.lines().find(|line| line.starts_with("RTP-Info: ")).unwrap_or_else(|| panic!("{status}: {text}"));
    assert_eq!((told.matches("url=rtsp://").count(), told.matches("rtptime=").count()), (2, 2), "{told}");
}
