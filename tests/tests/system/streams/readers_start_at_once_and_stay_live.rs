//! The start rule and the skip rule, seen by players over TCP with ten seconds between keyframes.

use std::time::{Duration, Instant};

use weft_proto::media::Kind;
use weft_proto::rtsp::Method;
use weft_tests::deadline::Deadline;
use weft_tests::ffmpeg;
use weft_tests::figures::least_of_three;
use weft_tests::live::{join, read_on, read_without_holes};
use weft_tests::raw::Raw;
use weft_tests::rtsp::{Player, request};
use weft_tests::server::Server;

const FIRST_MAX: Duration = Duration::from_millis(50);

const BEHIND_MAX: Duration = Duration::from_millis(300);

#[test]
fn the_first_frame_comes_at_once_and_stands_near_the_live_edge() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let _publisher = ffmpeg::publish(&server, "slow", 10);
    server.wait_ready("slow");
    // Somewhere in the middle of a group, some of which a player must be given.
    let mut watcher = Player::start(server.rtsp_address(), &server.rtsp("slow"));
    (0..75).for_each(|_| drop(watcher.video(5)));
    let joined = join(|| Player::start(server.rtsp_address(), &server.rtsp("slow")));
    assert!(joined.waited < FIRST_MAX && joined.behind < BEHIND_MAX, "{joined:?}");
}

#[test]
fn who_stops_reading_harms_nobody_and_goes_on_live() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let _publisher = ffmpeg::publish(&server, "cam", 2);
    server.wait_ready("cam");
    let mut stopped = Player::start_with(server.rtsp_address(), &server.rtsp("cam"), Some(8 << 10));
    stopped.video(5);
    let memory = server.process.memory();
    let behind = least_of_three(BEHIND_MAX, || {
        // One reader takes nothing and the other everything.
        read_without_holes(&mut Player::start(server.rtsp_address(), &server.rtsp("cam")));
        assert!(server.process.memory() < memory + (32 << 20));
        read_on(&mut stopped)
    });
    assert!(behind < BEHIND_MAX, "{behind:?} behind live");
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
