use core::time::Duration;

use super::super::UnpackReason;
use super::super::Unpacker;
use super::super::tests::UnpackerFixture;
use super::*;
use crate::media::{Codec, Kind};
use crate::rtp::golden::GoldenCapture;
use crate::rtp::{HEADER_BYTES, Header, ReceivedUnit, TrackReceiver};
use crate::sdp::track_of;
use crate::time::Now;

fn unpacker_at(asc: &'static [u8], sample_rate: u32, format: PayloadFormat) -> Unpacker {
    let codec = Codec::Aac(AacConfig { asc: Bytes::from_static(asc), sample_rate, channels: 2 });
    Unpacker::new(&codec, ClockRate::new(48_000).unwrap(), &format)
}

fn unpacker() -> Unpacker {
    unpacker_at(&[0x11, 0x90], 48_000, PayloadFormat::default())
}

/// Builds a payload from access units and their index deltas.
fn packet(units: &[(&[u8], u16)]) -> Vec<u8> {
    let mut bytes = (units.len() as u16 * 16).to_be_bytes().to_vec();
    units.iter().for_each(|(unit, delta)| bytes.extend(((unit.len() as u16) << 3 | delta).to_be_bytes()));
    units.iter().for_each(|(unit, _)| bytes.extend_from_slice(unit));
    bytes
}

#[test]
fn captures_match_source_units() {
    for text in [
        include_str!("../testdata/aac_ffmpeg.hex"),
        include_str!("../testdata/aac_gstreamer.hex"),
        include_str!("../testdata/aac_fragments_gstreamer.hex"),
    ] {
        let units = GoldenCapture::parse(text).check(&mut unpacker());
        assert!(units.windows(2).all(|pair| (1023..=1025).contains(&(pair[1].ticks - pair[0].ticks))));
        GoldenCapture::parse(text).check_each_loss(unpacker, |_| false);
    }
}

#[test]
fn timestamps_advance_by_unit_duration() {
    for (asc, rate, ticks) in [
        (&[0x11, 0x90][..], 48_000, 1024),
        (&[0x2b, 0x09, 0x88, 0x00], 24_000, 2048), // HE-AAC: the clock runs at the output rate
        (&[0x11, 0x94], 48_000, 960),
        (&[0xb9, 0x90], 48_000, 512),
    ] {
        let mut feed = UnpackerFixture::new(unpacker_at(asc, rate, PayloadFormat::default()));
        feed.push(1, 7, true, &packet(&[(b"a", 0), (b"b", 0), (b"c", 1)]));
        let times: Vec<i64> = feed.take().iter().map(|(ticks, _)| *ticks).collect();
        assert_eq!(times, [7, 7 + ticks, 7 + 3 * ticks]);
    }
}

#[test]
fn supports_other_header_field_lengths() {
    let format = PayloadFormat { size_length: 6, index_length: 2, index_delta_length: 2 };
    let mut feed = UnpackerFixture::new(unpacker_at(&[0x11, 0x90], 48_000, format));
    feed.push(1, 0, true, &[0, 16, 1 << 2, 2 << 2, b'a', b'b', b'c']);
    assert_eq!(feed.take(), [(0, vec![b"a".to_vec()]), (1024, vec![b"bc".to_vec()])]);
    let format = PayloadFormat { size_length: 0, index_length: 0, index_delta_length: 0 };
    let mut feed = UnpackerFixture::new(unpacker_at(&[0x11, 0x90], 48_000, format));
    feed.push(1, 0, true, b"abc");
    assert_eq!(feed.take(), [(0, vec![b"abc".to_vec()])]);
}

#[test]
fn adts_header_is_stripped() {
    let mut feed = UnpackerFixture::new(unpacker());
    let adts = [0xff, 0xf1, 0x4c, 0x80, 0x01, 0x3f, 0xfc, b'a', b'b'];
    feed.push(1, 0, true, &packet(&[(&adts, 0)]));
    let other = [0xff, 0xf1, 0x4c, 0x80, 0x02, 0x3f, 0xfc, b'a', b'b'];
    feed.push(2, 1024, true, &packet(&[(&other, 0)]));
    assert_eq!(feed.take(), [(0, vec![b"ab".to_vec()]), (1024, vec![other.to_vec()])], "only if the length matches");
}

#[test]
fn unit_requires_all_fragments() {
    let fragment = |data: &[u8]| [&[0, 16, 0, 6 << 3][..], data].concat();
    let mut feed = UnpackerFixture::new(unpacker());
    feed.push(1, 0, false, &fragment(b"ab"));
    feed.push(2, 0, false, &fragment(b"cd"));
    feed.push(3, 0, true, &fragment(b"ef"));
    assert_eq!(feed.take(), [(0, vec![b"abcdef".to_vec()])]);
    feed.push(5, 1024, false, &fragment(b"cd"));
    feed.push(6, 1024, true, &fragment(b"ef"));
    feed.push(7, 2048, false, &fragment(b"ab"));
    feed.push(9, 2048, true, &fragment(b"ef"));
    assert_eq!((feed.take(), feed.unpacker.take_dropped()), (vec![], 2));
    feed.push(10, 3072, false, &fragment(b"abcde"));
    feed.push(11, 3072, true, &fragment(b"fgh"));
    assert_eq!((feed.take(), feed.unpacker.take_dropped()), (vec![], 1));
    assert_eq!(feed.errors, [UnpackReason::FragmentMismatch]);
}

#[test]
fn sizes_beyond_the_packet_are_refused() {
    let mut feed = UnpackerFixture::new(unpacker());
    feed.push(1, 0, true, &[0]);
    feed.push(2, 1, true, &[0xff, 0xff, 1, 2]);
    feed.push(3, 2, true, &[0, 32, 0, 1 << 3, 0, 9 << 3, b'a', b'b']);
    feed.push(4, 3, true, &[0, 8, 1 << 3, b'a']);
    assert_eq!(feed.errors, [UnpackReason::Truncated; 4], "the last has half a header");
    assert_eq!(feed.take(), [(2, vec![b"a".to_vec()])]);
}

fn adts(sample_rate: u32, channels: u8, unit: &[u8]) -> Vec<u8> {
    [&Adts::build(LOW_COMPLEXITY, sample_rate, channels, unit.len()).unwrap()[..], unit].concat()
}

/// Receives payloads with their timestamps, on a track that declares mono AAC at this rate and a clock of 8 kHz.
fn receive(declared_rate: u32, packets: &[(u32, Vec<u8>)]) -> (Codec, Vec<ReceivedUnit>) {
    let config: String = build_asc(2, declared_rate, 1).unwrap().iter().map(|byte| format!("{byte:02x}")).collect();
    let fmtp = format!("mode=AAC-hbr;sizelength=13;indexlength=3;indexdeltalength=3;config={config}");
    let track = track_of(Kind::Audio, 96, "MPEG4-GENERIC/8000/1", Some(&fmtp));
    let mut receiver = TrackReceiver::new(&track, 96, &PayloadFormat::default(), Duration::ZERO);
    let mut units = Vec::new();
    for (sequence, (timestamp, payload)) in (0..).zip(packets) {
        let mut head = [0; HEADER_BYTES];
        Header { marker: true, payload_type: 96, sequence, timestamp: *timestamp, ssrc: 1 }.write(&mut head);
        receiver.rtp([&head[..], payload].concat().into(), Now::from_micros(0), &mut |unit| units.push(unit));
    }
    (receiver.codec().clone(), units)
}

fn steps(units: &[ReceivedUnit]) -> Vec<i64> {
    units.windows(2).map(|pair| pair[1].ticks - pair[0].ticks).collect()
}

#[test]
fn bare_adts_is_accepted() {
    let mut feed = UnpackerFixture::new(unpacker());
    feed.push(1, 0, true, &[adts(48_000, 2, b"ab"), adts(48_000, 2, b"c")].concat());
    let long = adts(48_000, 2, b"defgh");
    feed.push(2, 2048, false, &long[..9]);
    feed.push(3, 2048, true, &long[9..]);
    let units = [(0, &b"ab"[..]), (1024, b"c"), (2048, b"defgh")].map(|(ticks, unit)| (ticks, vec![unit.to_vec()]));
    assert_eq!((feed.take(), feed.errors), (units.to_vec(), vec![]));
}

#[test]
fn adts_header_corrects_the_config() {
    let frame = adts(16_000, 2, b"ab");
    for payload in [packet(&[(&frame, 0)]), frame] {
        for step in [512, 1024] {
            let (codec, units) = receive(8_000, &[0, 1, 2].map(|n| (n * step, payload.clone())));
            let asc = Bytes::from_static(&[0x14, 0x10]);
            assert_eq!(codec, Codec::Aac(AacConfig { asc, sample_rate: 16_000, channels: 2 }));
            assert_eq!(units.iter().map(|unit| unit.codec_changed).collect::<Vec<_>>(), [true, false, false]);
            assert_eq!(steps(&units), [512, 512]);
        }
    }
    assert!(!receive(8_000, &[(0, adts(8_000, 1, b"ab"))]).1[0].codec_changed);
}

#[test]
fn timestamps_that_count_samples_are_converted() {
    let steps_of = |timestamps: &[u32]| {
        let packets: Vec<_> = timestamps.iter().map(|timestamp| (*timestamp, packet(&[(b"a", 0)]))).collect();
        steps(&receive(16_000, &packets).1)
    };
    let with_pause = [0, 1, 2, 3, 4, 5, 6, 7, 8, 11].map(|n| 5000 + n * 1024);
    assert_eq!(steps_of(&with_pause), [512, 512, 512, 512, 512, 512, 512, 512, 1536]);
    assert_eq!(steps_of(&[0, 512, 1536, 2048]), [512, 1024, 512], "a true clock with a skipped frame");
    assert_eq!(steps_of(&[0, 1024, 1536, 2048]), [512, 1024, 512], "the same at the start");
}
