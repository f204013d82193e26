use bytes::Bytes;
use proptest::prelude::*;

use super::tables::crc32;
use super::*;
use crate::bitstream::aac::build_asc;
use crate::bitstream::latm::access_units;
use crate::media::{
    AacConfig, Codec, H264Config, Kind, OpaqueConfig, OpusConfig, Payload, Track, TrackId, Tracks, Unit,
};
use crate::time::ClockRate;

fn aac(object_type: u8) -> Codec {
    let asc = build_asc(object_type, 48_000, 2).unwrap();
    Codec::Aac(AacConfig { asc, sample_rate: 48_000, channels: 2 })
}

fn tracks(audio: Codec) -> Tracks {
    let video = Track { codec: Codec::H264(H264Config::default()), clock_rate: ClockRate::VIDEO };
    Tracks::new(vec![video, Track { codec: audio, clock_rate: ClockRate::new(48_000).unwrap() }]).unwrap()
}

fn unit(track: u8, time: i64, bytes: &[u8]) -> Unit {
    Unit {
        track: TrackId(track),
        pts: time,
        dts: time,
        captured: None,
        random_access: track == 1 || time == 0,
        discardable: false,
        marker: true,
        payload: Payload::single(Bytes::copy_from_slice(bytes)),
    }
}

/// A minimal demuxer that collects PES packets by PID and checks continuity counters.
#[derive(Default)]
struct DemuxResult {
    pes: Vec<(u16, Vec<u8>)>,
    counters: std::collections::BTreeMap<u16, u8>,
}

impl DemuxResult {
    fn read(&mut self, stream: &[u8]) {
        let mut open: std::collections::BTreeMap<u16, Vec<u8>> = Default::default();
        for packet in stream.chunks(PACKET_BYTES) {
            assert_eq!((packet.len(), packet[0]), (PACKET_BYTES, 0x47));
            let pid = u16::from_be_bytes([packet[1] & 0x1f, packet[2]]);
            let (field, flags) = match packet[3] & 0x20 {
                0 => (0, 0),
                _ => (1 + usize::from(packet[4]), if packet[4] > 0 { packet[5] } else { 0 }),
            };
            let counter = packet[3] & 0xf;
            if let Some(before) = self.counters.insert(pid, counter) {
                assert!(flags & 0x80 != 0 || counter == (before + 1) & 0xf, "pid {pid:#x}: {counter} after {before}");
            }
            let payload = &packet[4 + field..];
            assert!(!payload.is_empty());
            if packet[1] & 0x40 != 0
                && let Some(whole) = open.insert(pid, payload.to_vec())
            {
                self.pes.push((pid, whole));
            } else if packet[1] & 0x40 == 0 {
                open.get_mut(&pid).expect("a start came first").extend_from_slice(payload);
            }
        }
        self.pes.extend(open);
    }

    fn of(&self, pid: u16) -> Vec<&[u8]> {
        self.pes.iter().filter(|(own, _)| *own == pid).map(|(_, pes)| &pes[..]).collect()
    }
}

#[test]
fn pmt_lists_tracks() {
    let mut out = Vec::new();
    TsMuxer::new(&tracks(aac(2))).unwrap().tables(&mut out);
    assert_eq!(out.len(), 2 * PACKET_BYTES);
    let mut found = DemuxResult::default();
    found.read(&out);
    let (pat, pmt) = (found.of(0)[0], found.of(0x1000)[0]);
    for section in [pat, pmt] {
        assert_eq!(crc32(&section[1..]), 0, "the CRC of a valid section is zero");
    }
    // PCR on the video, then both streams.
    assert_eq!(pmt[9..13], [0xe1, 0x00, 0xf0, 0x00]);
    assert_eq!(pmt[13..23], [0x1b, 0xe1, 0x00, 0xf0, 0x00, 0x0f, 0xe1, 0x01, 0xf0, 0x00]);
}

#[test]
fn pes_packets_carry_units_and_timestamps() {
    let mut writer = TsMuxer::new(&tracks(aac(2))).unwrap();
    let mut out = Vec::new();
    let mut video = unit(0, 0, &[0x65; 500]);
    video.pts = 7_200;
    writer.unit(&video, &mut out);
    writer.unit(&unit(1, 1_024, &[7; 100]), &mut out);
    let mut found = DemuxResult::default();
    found.read(&out);
    let pes = found.of(0x100)[0];
    assert_eq!(pes[..9], [0, 0, 1, 0xe0, 0, 0, 0x84, 0xc0, 10]);
    // 10 s and 7,200 ticks, then 10 s.
    assert_eq!(pes[9..19], [0x31, 0x00, 0x37, 0xaf, 0x81, 0x11, 0x00, 0x37, 0x77, 0x41]);
    assert_eq!(pes[19..30], [0, 0, 0, 1, 9, 0xf0, 0, 0, 0, 1, 0x65]);
    assert_eq!(pes.len(), 19 + 6 + 4 + 500);
    let audio_pes = found.of(0x101)[0];
    assert_eq!(audio_pes[..9], [0, 0, 1, 0xc0, 0, 115, 0x84, 0x80, 5]);
    assert_eq!(crate::bitstream::aac::Adts::parse(&audio_pes[14..]).unwrap().frame_len, 107);
    // The first packet has a PCR 100 ms before the DTS, and the random access indicator.
    assert_eq!(out[4..6], [7, 0x50]);
    let base = u64::from_be_bytes([0, 0, out[6], out[7], out[8], out[9], out[10], out[11]]) >> 15;
    assert_eq!(base, 900_000 - 9_000);
}

#[test]
fn aac_unsupported_by_adts_uses_latm() {
    let mut writer = TsMuxer::new(&tracks(aac(23))).unwrap();
    let mut out = Vec::new();
    writer.tables(&mut out);
    writer.unit(&unit(1, 0, &[0xab; 300]), &mut out);
    let mut found = DemuxResult::default();
    found.read(&out);
    assert_eq!(found.of(0x1000)[0][18], 0x11);
    let audio_pes = &found.of(0x101)[0][14..];
    assert_eq!((audio_pes[0], audio_pes[1] & 0xe0), (0x56, 0xe0));
    assert_eq!(usize::from(u16::from_be_bytes([audio_pes[1] & 0x1f, audio_pes[2]])), audio_pes.len() - 3);
}

#[test]
fn latm_element_includes_config() {
    let (label, fmtp) = ("MPEG-4 Audio LATM", Some("cpresent=0;config=400024103fc0".to_owned()));
    let latm = OpaqueConfig { kind: Kind::Audio, label, payload_type: 97, rtpmap: None, fmtp, in_band: None };
    let mut writer = TsMuxer::new(&tracks(Codec::Opaque(latm.clone()))).unwrap();
    let mut out = Vec::new();
    writer.tables(&mut out);
    writer.unit(&unit(1, 0, &[3, 7, 8, 9]), &mut out);
    let mut found = DemuxResult::default();
    found.read(&out);
    assert_eq!(found.of(0x1000)[0][18], 0x11);
    let audio_pes = Bytes::copy_from_slice(&found.of(0x101)[0][14..]);
    assert_eq!((audio_pes[0], audio_pes[1] & 0xe0), (0x56, 0xe0));
    let mut config = None;
    assert_eq!(access_units(&mut config, true, &audio_pes.slice(3..)).unwrap(), [&[7, 8, 9][..]]);
    assert_eq!(config.unwrap().aac.sample_rate, 44_100);
    // Without a configuration, the track cannot be muxed.
    assert!(!carries(&Codec::Opaque(OpaqueConfig { fmtp: None, ..latm })));
}

#[test]
fn opus_and_klv_framing() {
    let mut writer = TsMuxer::new(&tracks(Codec::Opus(OpusConfig { channels: 2 }))).unwrap();
    let mut out = Vec::new();
    writer.unit(&unit(1, 0, &[9; 300]), &mut out);
    let mut found = DemuxResult::default();
    found.read(&out);
    assert_eq!(found.of(0x101)[0][14..19], [0x7f, 0xe0, 255, 45, 9]);
    let klv =
        OpaqueConfig { kind: Kind::Data, label: "KLV", payload_type: 96, rtpmap: None, fmtp: None, in_band: None };
    let mut writer = TsMuxer::new(&tracks(Codec::Opaque(klv))).unwrap();
    let (mut out, mut half) = (Vec::new(), unit(1, 0, b"half "));
    half.marker = false;
    writer.tables(&mut out);
    writer.unit(&half, &mut out);
    writer.unit(&unit(1, 0, b"whole"), &mut out);
    let mut found = DemuxResult::default();
    found.read(&out);
    assert!(found.of(0x1000)[0].windows(4).any(|four| four == b"KLVA"));
    assert!(found.of(0x101)[0].ends_with(b"half whole"));
}

#[test]
fn unsupported_codecs_are_left_out() {
    let vp9 = Codec::Vp9(Default::default());
    assert!(!carries(&vp9));
    let only = Tracks::new(vec![Track { codec: vp9, clock_rate: ClockRate::VIDEO }]).unwrap();
    assert!(TsMuxer::new(&only).is_none());
}

proptest! {
    /// Segments are deterministic, keep their continuity counters in sequence, and have one PES packet per unit.
    #[test]
    fn segments_continue_each_other(
        sizes in prop::collection::vec(prop::collection::vec((0u8..2, 1usize..3000), 1..12), 1..5)
    ) {
        let (mut found, mut time, mut sent) = (DemuxResult::default(), 0, 0);
        for segment_sizes in sizes {
            let units: Vec<Unit> = segment_sizes
                .iter()
                .map(|(track, size)| {
                    time += 3_600;
                    unit(*track, time, &vec![0x41; *size])
                })
                .collect();
            sent += units.len();
            let tracks = tracks(aac(2));
            let written = segment(TsMuxer::new(&tracks).unwrap(), &units);
            prop_assert_eq!(&written, &segment(TsMuxer::new(&tracks).unwrap(), &units));
            found.read(&written);
        }
        prop_assert_eq!(found.of(0x100).len() + found.of(0x101).len(), sent);
    }
}

#[test]
fn changed_program_gets_the_next_version() {
    let map_of = |muxer: &mut TsMuxer| {
        let mut out = Vec::new();
        muxer.tables(&mut out);
        let mut found = DemuxResult::default();
        found.read(&out);
        let section = found.of(0x1000)[0];
        assert_eq!(crc32(&section[1..]), 0);
        (out[PACKET_BYTES + 3] & 0xf, section[6] >> 1 & 0x1f)
    };
    let mut muxers = [2, 2, 1].map(|channels| TsMuxer::new(&tracks(Codec::Opus(OpusConfig { channels }))).unwrap());
    assert_eq!(map_of(&mut muxers[0]), (0, 0));
    for (index, expected) in [(1, (1, 0)), (2, (2, 1))] {
        let old = muxers[index - 1].clone();
        muxers[index].continue_from(&old);
        assert_eq!(map_of(&mut muxers[index]), expected);
    }
}
