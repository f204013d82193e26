//! Recordings are dated by when their frames arrived, whatever the publisher's clock does, unless they are
//! to follow it.

use std::ops::Range;
use std::time::{Duration, Instant, SystemTime};

use weft_proto::time::parse_iso8601;
use weft_tests::publisher::{claim, claim_with};
use weft_tests::rtsp::Connection;
use weft_tests::server::Server;
use weft_tests::wait;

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

#[test]
fn publisher_clock_dates_recordings_and_hls() {
    const OPUS: &str = "v=0\r\no=- 0 0 IN IP4 0.0.0.0\r\ns=-\r\nt=0 0\r\nm=audio 0 RTP/AVP 96\r\n\
                        a=rtpmap:96 opus/48000/2\r\na=control:trackID=0\r\n";
    /// 1 January 2010 in NTP's seconds.
    const SECONDS: u32 = 2_208_988_800 + 1_262_304_000;
    let (playback, keys) = playback_address();
    let more = format!("{keys}hlsAlwaysRemux: yes\nhlsDirectory: hls\npathDefaults: {{record: yes}}");
    let server = Server::with_paths(&more, "  own: {useAbsoluteTimestamp: yes}\n");
    let mut publishers = ["own", "node"].map(|path| claim_with(server.rtsp_address(), path, OPUS).unwrap().0);
    let zero = Instant::now();
    for number in 0..200u16 {
        let mut bytes = Vec::new();
        if number == 0 {
            bytes.extend([0x2401_001c, 0x80c8_0006, 7, SECONDS, 0, 0, 0, 0].into_iter().flat_map(u32::to_be_bytes));
        }
        // One frame of 20 ms.
        let words = [0x2400_0010, 0x8060_0000 | u32::from(number), u32::from(number) * 960, 7, 0x7801_0203];
        bytes.extend(words.into_iter().flat_map(u32::to_be_bytes));
        let due = zero + Duration::from_millis(20) * number.into();
        while Instant::now() < due {
            publishers[0].frame(due).unwrap();
        }
        publishers.iter().for_each(|publisher| publisher.send_bytes(&bytes).unwrap());
    }
    for (path, is_own) in [("own", true), ("node", false)] {
        let start = wait_spans(playback, path, 1, 0.5)[0]["start"].as_str().unwrap().to_owned();
        assert_eq!(parse_iso8601(&start).unwrap().unix_micros() / 1_000_000 == 1_262_304_000, is_own, "{start}");
        let file = server.folder().join(format!("hls/{path}/main_stream.m3u8"));
        let playlist = wait::until("a playlist", 10, || std::fs::read_to_string(&file).ok());
        assert_eq!(playlist.contains("DATE-TIME:2010-01-01T00:00:01.0"), is_own, "{playlist}");
    }
}
