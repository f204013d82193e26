//! Readers and publishers against a [`MockServer`], over sockets.

use std::time::Duration;

use super::mock_server::{Faults, MockServer};
use super::*;
use crate::probe::ProbeError;
use crate::probe::h264::H264Generator;
use crate::probe::protocol::{self, RtcpMode, StreamParams, Transport, Url};
use crate::probe::reader::{ReaderId, ReaderStats, ReaderThread};

#[test]
fn one_socket_carries_four_protocols() {
    let kinds = [&[0, 1][..], &[22, 254], &[0x80, 96], &[0x90, 0xe0], &[0x80, 200], &[0x81, 201], &[64], &[]];
    let found: Vec<DatagramKind> = kinds.iter().map(|bytes| DatagramKind::of(bytes)).collect();
    let (rtp, rtcp) = (DatagramKind::Rtp, DatagramKind::Rtcp);
    assert_eq!(
        found,
        [DatagramKind::Stun, DatagramKind::Dtls, rtp, rtp, rtcp, rtcp, DatagramKind::Other, DatagramKind::Other]
    );
}

fn url(server: &MockServer) -> Url {
    format!("whep://{}/load", server.authority).parse().unwrap()
}

/// Reads until `units` are there and a report has been sent, and leaves. `turn` 0 decrypts everything.
fn read(server: &MockServer, turn: usize, units: u64) -> ReaderStats {
    read_as(server, turn, units, RtcpMode::AsBrowsers)
}

fn read_as(server: &MockServer, turn: usize, units: u64, rtcp: RtcpMode) -> ReaderStats {
    let session = protocol::read(&url(server), Transport::Tcp, rtcp).unwrap();
    assert!(session.joined_ns > session.asked_ns);
    let thread = ReaderThread::start(Duration::from_secs(9), 1).unwrap();
    thread.handle().add(session, ReaderId { turn, ..ReaderId::default() });
    server.wait("units and reports", |seen| thread.counts().units >= units && seen.reports.len() > 1);
    thread.stop().unwrap().reader_stats.pop().unwrap()
}

#[test]
fn a_reader_counts_all_units_whether_it_decrypts_all_or_few() {
    for turn in [0, 1] {
        let server = MockServer::start(Faults::default());
        let stats = read(&server, turn, 90);
        assert_eq!((stats.units_lost(), stats.corrupt, stats.video.missing), (0, 0, 0), "turn {turn}");
        assert!(stats.video.highest() > Some(65_536 + 100), "the count of wraps is right");
        assert!(stats.first_frame_ns.is_some() && !stats.ended);
        let seen = server.finish();
        assert_eq!(seen.requests, ["POST /load/whep HTTP/1.1", "DELETE /load/whep/secret HTTP/1.1"]);
        let last = seen.reports.last().unwrap();
        assert_eq!((last.ssrc, last.lost, last.last_report), (7, 0, 5 << 16));
        // A report says little more than a second later than the last feedback.
        assert!(seen.feedbacks.0 > 5 && seen.feedbacks.1 > 300, "{:?}", seen.feedbacks);
        assert_eq!(seen.asked.len(), 0);
    }
}

#[test]
fn a_lost_packet_and_a_forged_one_are_counted() {
    let server = MockServer::start(Faults { lost: Some(20), forged: Some(40), ..Faults::default() });
    let stats = read(&server, 1, 90);
    assert_eq!((stats.video.missing, stats.incomplete, stats.corrupt), (2, 1, 1));
    assert_eq!(stats.units.missing, 1, "the unit whose stamp was forged");
    assert!(server.finish().reports.last().unwrap().lost > 0);
}

#[test]
fn a_lost_packet_is_asked_for_and_its_unit_is_whole_again() {
    for turn in [0, 1] {
        let server = MockServer::start(Faults { lost: Some(20), repairs: true, ..Faults::default() });
        let stats = read(&server, turn, 90);
        assert_eq!(
            (stats.repaired, stats.units_lost(), stats.video.missing, stats.corrupt),
            (1, 0, 0, 0),
            "turn {turn}"
        );
        assert_eq!((stats.video.reordered, stats.units.reordered), (0, 0), "what came behind it has waited");
        let seen = server.finish();
        assert_eq!(seen.asked.len(), 1);
        assert_eq!(seen.reports.last().unwrap().lost, 1, "it was lost on the way");
    }
}

#[test]
fn a_plain_reader_only_reports() {
    let server = MockServer::start(Faults { lost: Some(20), ..Faults::default() });
    let stats = read_as(&server, 1, 90, RtcpMode::Plain);
    assert_eq!((stats.repaired, stats.video.missing, stats.incomplete), (0, 1, 1));
    let seen = server.finish();
    assert_eq!((seen.feedbacks, seen.asked.len()), ((0, 0), 0));
}

#[test]
fn a_publisher_repeats_what_is_lost_and_makes_keys() {
    let server = MockServer::start(Faults::default());
    let mut generator = H264Generator::new(0, 2_000_000, 30, 30);
    let (sps, pps) = generator.parameter_sets();
    let mut sink = protocol::publish(&url(&server), Transport::Tcp, StreamParams { sps, pps, audio: true }).unwrap();
    assert_eq!((sink.sound().frame, sink.sound().samples), (&OPUS_SILENCE[..], OPUS_SAMPLES));
    sink.maintain(1).unwrap();
    let mut was_wanted = false;
    let mut frame = 0;
    let mut send = |sink: &mut Box<dyn protocol::Sink>| {
        sink.video(&generator.unit(1), frame * 3_000).unwrap();
        sink.audio(&OPUS_SILENCE, frame * 960).unwrap();
        was_wanted |= sink.wants_key();
        frame += 1;
        frame
    };
    // Each is taken before the next one is sent: the server's socket never overflows.
    loop {
        let sent = send(&mut sink);
        server.wait("the last frame", |seen| u64::from(seen.sounds) == sent);
        if server.seen.lock().unwrap().repeated {
            break;
        }
        assert!(sent < 1_000, "the packet was never repeated");
    }
    drop(sink);
    let seen = server.finish();
    assert!(was_wanted && seen.sender_reports == 2);
    assert_eq!((seen.stats.units_lost(), seen.stats.corrupt), (0, 0));
    assert_eq!(seen.requests[0], "POST /load/whip HTTP/1.1");
}

#[test]
fn who_has_no_stream_says_so() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url: Url = format!("whep://{}/load", listener.local_addr().unwrap()).parse().unwrap();
    let server = std::thread::spawn(move || {
        use std::io::{Read, Write};
        let (mut stream, _) = listener.accept().unwrap();
        let _ = stream.read(&mut [0; 8192]);
        stream.write_all(b"HTTP/1.1 404 Not Found\r\nContent-Length: 9\r\n\r\nno stream").unwrap();
    });
    let refused = protocol::read(&url, Transport::Tcp, RtcpMode::AsBrowsers);
    assert!(matches!(refused, Err(ProbeError::Refused { status: 404, .. })));
    server.join().unwrap();
}
