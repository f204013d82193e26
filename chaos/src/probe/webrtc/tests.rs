//! Tests readers and publishers against a [`MockServer`] over real sockets.

use std::time::Duration;

use super::mock_server::{Faults, MockServer};
use super::*;
use crate::probe::ProbeError;
use crate::probe::h264::H264Generator;
use crate::probe::protocol::{self, RtcpMode, StreamParams, Transport, Url};
use crate::probe::reader::{ReaderId, ReaderStats, ReaderThread};

#[test]
fn demultiplexes_datagrams() {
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

/// Reads until `units` units have arrived and reports were sent, then disconnects. `turn` 0 decrypts every packet.
fn read(server: &MockServer, turn: usize, units: u64) -> ReaderStats {
    read_as(server, turn, units, RtcpMode::Browser)
}

fn read_as(server: &MockServer, turn: usize, units: u64, rtcp: RtcpMode) -> ReaderStats {
    let session = protocol::read(&url(server), Transport::Tcp, rtcp).unwrap();
    assert!(session.joined_ns > session.requested_ns);
    let thread = ReaderThread::start(Duration::from_secs(9), 1).unwrap();
    thread.handle().add(session, ReaderId { turn, ..ReaderId::default() });
    server.wait("units and reports", |seen| thread.counts().units >= units && seen.reports.len() > 1);
    thread.stop().unwrap().reader_stats.pop().unwrap()
}

#[test]
fn partial_decryption_counts_all_units() {
    for turn in [0, 1] {
        let server = MockServer::start(Faults::default());
        let stats = read(&server, turn, 90);
        assert_eq!((stats.units_lost(), stats.corrupt, stats.video.missing), (0, 0, 0), "turn {turn}");
        assert!(stats.video.highest() > Some(65_536 + 100), "sequence numbers are extended across the wrap");
        assert!(stats.first_frame_ns.is_some() && !stats.ended);
        let seen = server.finish();
        assert_eq!(seen.requests, ["POST /load/whep HTTP/1.1", "DELETE /load/whep/secret HTTP/1.1"]);
        let last = seen.reports.last().unwrap();
        assert_eq!((last.ssrc, last.lost, last.last_report), (7, 0, 5 << 16));
        // The first reports take just over a second, so several feedback packets have been sent by now.
        assert!(seen.feedbacks.0 > 5 && seen.feedbacks.1 > 300, "{:?}", seen.feedbacks);
        assert_eq!(seen.nacked.len(), 0);
    }
}

#[test]
fn counts_lost_and_forged_packets() {
    let server = MockServer::start(Faults { lost: Some(20), forged: Some(40), ..Faults::default() });
    let stats = read(&server, 1, 90);
    assert_eq!((stats.video.missing, stats.incomplete, stats.corrupt), (2, 1, 1));
    assert_eq!(stats.units.missing, 1, "the unit whose stamp was forged");
    assert!(server.finish().reports.last().unwrap().lost > 0);
}

#[test]
fn retransmission_repairs_unit() {
    for turn in [0, 1] {
        let server = MockServer::start(Faults { lost: Some(20), repairs: true, ..Faults::default() });
        let stats = read(&server, turn, 90);
        assert_eq!(
            (stats.repaired, stats.units_lost(), stats.video.missing, stats.corrupt),
            (1, 0, 0, 0),
            "turn {turn}"
        );
        assert_eq!((stats.video.reordered, stats.units.reordered), (0, 0), "later packets waited for the repair");
        let seen = server.finish();
        assert_eq!(seen.nacked.len(), 1);
        assert_eq!(seen.reports.last().unwrap().lost, 1, "reports still count the original loss");
    }
}

#[test]
fn plain_reader_sends_only_reports() {
    let server = MockServer::start(Faults { lost: Some(20), ..Faults::default() });
    let stats = read_as(&server, 1, 90, RtcpMode::Plain);
    assert_eq!((stats.repaired, stats.video.missing, stats.incomplete), (0, 1, 1));
    let seen = server.finish();
    assert_eq!((seen.feedbacks, seen.nacked.len()), ((0, 0), 0));
}

#[test]
fn publisher_handles_nack_and_pli() {
    let server = MockServer::start(Faults::default());
    let mut generator = H264Generator::new(0, 2_000_000, 30, 30);
    let (sps, pps) = generator.parameter_sets();
    let mut sink = protocol::publish(&url(&server), Transport::Tcp, StreamParams { sps, pps, audio: true }).unwrap();
    assert_eq!((sink.silence().frame, sink.silence().samples), (&OPUS_SILENCE[..], OPUS_SAMPLES));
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
    // Wait for each frame to be received before sending the next, so that the server's socket never overflows.
    loop {
        let sent = send(&mut sink);
        server.wait("the last frame", |seen| u64::from(seen.audio_packets) == sent);
        if server.seen.lock().unwrap().repeated {
            break;
        }
        assert!(sent < 1_000, "the packet was never retransmitted");
    }
    drop(sink);
    let seen = server.finish();
    assert!(was_wanted && seen.sender_reports == 2);
    assert_eq!((seen.stats.units_lost(), seen.stats.corrupt), (0, 0));
    assert_eq!(seen.requests[0], "POST /load/whip HTTP/1.1");
}

#[test]
fn missing_stream_returns_404() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url: Url = format!("whep://{}/load", listener.local_addr().unwrap()).parse().unwrap();
    let server = std::thread::spawn(move || {
        use std::io::{Read, Write};
        let (mut stream, _) = listener.accept().unwrap();
        let _ = stream.read(&mut [0; 8192]);
        stream.write_all(b"HTTP/1.1 404 Not Found\r\nContent-Length: 9\r\n\r\nno stream").unwrap();
    });
    let refused = protocol::read(&url, Transport::Tcp, RtcpMode::Browser);
    assert!(matches!(refused, Err(ProbeError::Refused { status: 404, .. })));
    server.join().unwrap();
}
