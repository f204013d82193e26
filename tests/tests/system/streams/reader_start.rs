//! Fast start and frame skipping, as seen by TCP players of streams with long GOPs.

use std::time::{Duration, Instant};

use weft_proto::media::Kind;
use weft_proto::rtsp::Method;
use weft_tests::assert_timing;
use weft_tests::deadline::Deadline;
use weft_tests::ffmpeg;
use weft_tests::figures::best_of_three;
use weft_tests::live::{VideoReader, join, read_on, read_without_holes};
use weft_tests::raw::Raw;
use weft_tests::rtsp::{Player, request};
use weft_tests::server::Server;

use super::protocols::{Protocol, for_each_protocol};

for_each_protocol!(first_frame_is_immediate_and_live, stalled_reader_is_isolated_and_catches_up);

const BEHIND_MAX: Duration = Duration::from_millis(300);

fn first_frame_is_immediate_and_live<P: Protocol>() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let _publisher = P::publish(&server, 10);
    server.wait_ready(P::PATH);
    // Advance to the middle of a GOP, so that a new player needs cached frames.
    let mut watcher = P::play(&server, None);
    (0..75).for_each(|_| drop(watcher.picture(5)));
    let joined = join(|| P::play(&server, None));
    assert_timing!(joined.waited < P::FIRST_FRAME_MAX && joined.behind < BEHIND_MAX, "{joined:?}");
}

fn stalled_reader_is_isolated_and_catches_up<P: Protocol>() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let _publisher = P::publish(&server, 2);
    server.wait_ready(P::PATH);
    let mut stopped = P::play(&server, Some(8 << 10));
    stopped.picture(5);
    let memory = server.process.memory();
    let behind = best_of_three(BEHIND_MAX, || {
        // One reader is stalled while the other must receive every frame.
        read_without_holes(&mut P::play(&server, None));
        assert!(server.process.memory() < memory + (32 << 20));
        read_on(&mut stopped)
    });
    assert_timing!(behind < BEHIND_MAX, "{behind:?} behind live");
}

#[test]
fn audio_and_video_both_arrive() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let _publisher = ffmpeg::publish(&server, "cam", 1);
    server.wait_ready("cam");
    let mut player = Player::start(server.rtsp_address(), &server.rtsp("cam"));
    let end = Instant::now() + Duration::from_secs(10);
    let (mut video, mut audio) = (0, 0);
    while video < 25 || audio < 25 {
        let unit = player.next(end).expect("connected").expect("media before the deadline");
        if unit.kind == Kind::Video { video += 1 } else { audio += 1 }
    }
}

#[test]
fn rtp_info_covers_every_track() {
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
    let rtp_info =
        text.lines().find(|line| line.starts_with("RTP-Info: ")).unwrap_or_else(|| panic!("{status}: {text}"));
    assert_eq!((rtp_info.matches("url=rtsp://").count(), rtp_info.matches("rtptime=").count()), (2, 2), "{rtp_info}");
}
