//! Recordings are dated by when their frames arrived, whatever the publisher's clock does.

use std::ops::Range;
use std::time::{Duration, Instant, SystemTime};

use weft_proto::time::parse_iso8601;
use weft_tests::publisher::claim;
use weft_tests::rtsp::Connection;
use weft_tests::server::Server;

use super::{playback_address, wait_spans};

const PACKET_DURATION: Duration = Duration::from_millis(100);
const PACKET_SAMPLES: u16 = 800;

/// Sends these G.711 packets, each at `zero` plus its timestamp.
fn send(connection: &mut Connection, numbers: Range<u16>, zero: Instant) {
    for number in numbers {
        let due = zero + PACKET_DURATION * number.into();
        while Instant::now() < due {
            connection.frame(due).unwrap();
        }
        let mut packet = vec![0x24, 0];
        packet.extend([12 + PACKET_SAMPLES, 0x8000, number].into_iter().flat_map(u16::to_be_bytes));
        packet.extend([u32::from(number) * u32::from(PACKET_SAMPLES), 7].into_iter().flat_map(u32::to_be_bytes));
        packet.resize(packet.len() + usize::from(PACKET_SAMPLES), 0xff);
        connection.send_bytes(&packet).unwrap();
    }
}

#[test]
fn burst_and_pause_are_dated_correctly() {
    let (playback, keys) = playback_address();
    let server = Server::with(&format!("{keys}pathDefaults: {{record: yes}}"));
    let mut connection = claim(server.rtsp_address(), "cam").unwrap();
    let (burst, pause) = (Duration::from_secs(5), Duration::from_secs(4));
    let (zero, zero_date) = (Instant::now().checked_sub(burst).unwrap(), SystemTime::now() - burst);
    send(&mut connection, 0..60, zero);
    send(&mut connection, 60..105, zero + pause);
    let spans = wait_spans(playback, "cam", 2, 0.5);

    let zero_seconds = zero_date.duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs_f64();
    for (span, expected) in spans.iter().zip([0.0, 10.0]) {
        let start = parse_iso8601(span["start"].as_str().unwrap()).unwrap().unix_micros() as f64 / 1e6;
        assert!((start - zero_seconds - expected).abs() < 2.0, "timestamp zero was at {zero_seconds}: {spans:?}");
    }
}
