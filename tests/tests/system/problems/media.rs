//! Problems with the media that a publisher sends.

use std::thread::{scope, sleep};
use std::time::{Duration, Instant, SystemTime};

use weft_base::clock::unix_micros;
use weft_proto::rtp::rtcp::{SenderInfo, write_sender_report};
use weft_proto::rtsp::write_interleaved_header;
use weft_proto::time::{NtpTime, WallClock};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::publisher::claim;
use weft_tests::rtsp::RtpHeader;
use weft_tests::server::Server;

/// Publishes a packet each 20 ms on a track that is declared as G.711, until `check` returns.
fn publish_during(server: &Server, payload_type: u8, ticks_per_packet: u32, check: impl FnOnce() + Send) {
    let connection = claim(server.rtsp_address(), "cam").expect("a claim");
    let begun = Instant::now();
    scope(|threads| {
        let checker = threads.spawn(check);
        for number in (0..).take_while(|_| !checker.is_finished()) {
            let (sequence, timestamp) = (number as u16, number * ticks_per_packet);
            let header = RtpHeader { payload_type, sequence, timestamp, ssrc: 7, ..RtpHeader::default() };
            connection.send_bytes(&header.interleaved(&[0xff; 160])).expect("a connection");
            if number % 50 == 0 {
                let ntp = NtpTime::from_wall(WallClock::from_unix_micros(unix_micros(SystemTime::now())));
                let info = SenderInfo { ssrc: 7, ntp, rtp_timestamp: timestamp, packets: number, octets: 0 };
                let mut report = Vec::new();
                write_sender_report(&mut report, &info, &[], "camera");
                let header = write_interleaved_header(1, report.len()).expect("a small report");
                connection.send_bytes(&[&header[..], &report].concat()).expect("a connection");
            }
            sleep((begun + Duration::from_millis(20) * (number + 1)).saturating_duration_since(Instant::now()));
        }
    });
}

#[test]
fn audio_of_another_codec_is_reported() {
    let server = Server::start();
    publish_during(&server, 9, 160, || drop(wait_start(server.api_address(), "audioDropped", &["payload type 9"])));
    wait_end(server.api_address(), "audioDropped");
}

#[test]
fn slow_clock_is_reported() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    publish_during(&server, 0, 128, || {
        wait_start(server.api_address(), "trackRescaled", &["audio clock", "% slow"]);
    });
    wait_end(server.api_address(), "trackRescaled");
}
