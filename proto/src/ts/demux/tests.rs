use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::bitstream::{aac, h264, testdata};
use crate::media::{AacConfig, Codec, H264Config, Kind, OpusConfig, Payload, Track, Tracks, Unit};
use crate::time::ClockRate;
use crate::ts::TsMuxer;

/// Loads an encoder's output and ffprobe's list of its packets: stream, PTS, DTS, size and flags.
macro_rules! golden {
    ($name:literal) => {
        (
            &include_bytes!(concat!("../testdata/", $name, ".ts"))[..],
            include_str!(concat!("../testdata/", $name, ".csv")),
        )
    };
}

fn demux(bytes: &[u8], portion: usize) -> (TsDemuxer, Vec<DemuxedUnit>) {
    let (mut demuxer, mut found) = (TsDemuxer::new(), Vec::new());
    for portion in bytes.chunks(portion) {
        demuxer.push(portion);
        found.extend(core::iter::from_fn(|| demuxer.take()));
    }
    demuxer.flush();
    found.extend(core::iter::from_fn(|| demuxer.take()));
    (demuxer, found)
}

fn labels(demuxer: &TsDemuxer) -> Vec<&'static str> {
    demuxer.tracks().map(|track| track.map_or("?", |track| track.codec.label())).collect()
}

/// Returns the PTS and DTS in 90 kHz ticks, and the random access flag, of each access unit in a track.
fn times(demuxer: &TsDemuxer, found: &[DemuxedUnit], track: u8) -> Vec<(i64, i64, bool)> {
    let rate = demuxer.tracks().nth(track.into()).flatten().expect("a known track").clock_rate;
    let is_opaque = |codec: &Codec| matches!(codec, Codec::Opaque(_));
    let opaque = demuxer.tracks().nth(track.into()).flatten().is_some_and(|track| is_opaque(&track.codec));
    let units = found.iter().map(|found| &found.taken.unit).filter(|unit| unit.track == TrackId(track));
    let whole = units.filter(|unit| !opaque || unit.marker);
    let to_90khz = |ticks| rate.convert(ticks, ClockRate::VIDEO);
    whole.map(|unit| (to_90khz(unit.pts), to_90khz(unit.dts), unit.random_access)).collect()
}

/// Returns the same values from ffprobe's list.
fn expected(listed: &str, track: u8) -> Vec<(i64, i64, bool)> {
    let fields = listed.lines().map(|line| line.split(',').collect::<Vec<_>>());
    let own = fields.filter(|fields| fields[0] == track.to_string());
    own.map(|fields| (fields[1].parse().unwrap(), fields[2].parse().unwrap(), fields[4].starts_with('K'))).collect()
}

/// Compares the demuxer's output with ffprobe's. Sample-accurate audio timestamps may differ by `within` ticks.
fn assert_matches_ffprobe((bytes, listed): (&[u8], &str), names: &[&str], within: i64) {
    for portion in [1, 100, 188, 1316, 65_536] {
        let (mut demuxer, found) = demux(bytes, portion);
        assert_eq!(labels(&demuxer), names);
        assert_eq!((demuxer.take_dropped(), demuxer.take_skipped(), demuxer.take_foreign()), (0, 0, None));
        for track in 0..names.len() as u8 {
            let (own, others) = (times(&demuxer, &found, track), expected(listed, track));
            assert_eq!(own.len(), others.len(), "{portion} {track}");
            for (own, other) in own.iter().zip(&others) {
                let (apart, decoded_apart) = ((own.0 - other.0).abs(), (own.1 - other.1).abs());
                assert!(apart <= within && decoded_apart <= within, "{portion} {track}: {own:?} {other:?}");
                let is_opaque = ["MPEG-4 Video", "MPEG-1/2 Video"].contains(&names[usize::from(track)]);
                assert!(own.2 == other.2 || is_opaque, "{portion} {track}: {own:?} {other:?}");
            }
        }
    }
}

#[test]
fn demuxed_streams_match_ffprobe() {
    assert_matches_ffprobe(golden!("ffmpeg5_h264_aac"), &["H264", "MPEG-4 Audio"], 1);
    assert_matches_ffprobe(golden!("ffmpeg9_hevc_opus"), &["H265", "Opus"], 1);
    assert_matches_ffprobe(golden!("ffmpeg5_mpeg2_mp2"), &["MPEG-1/2 Video", "MPEG-1/2 Audio"], 1);
    assert_matches_ffprobe(golden!("ffmpeg5_mpeg4_ac3"), &["MPEG-4 Video", "AC3"], 1);
    assert_matches_ffprobe(golden!("ffmpeg5_latm"), &["MPEG-4 Audio"], 1);
    assert_matches_ffprobe(golden!("ffmpeg5_mp3"), &["MPEG-1/2 Audio"], 1);
    // Its source file has millisecond timestamps, and its first frame precedes the tables.
    let (bytes, listed) = golden!("gstreamer_h264_aac");
    let (_, listed) = listed.split_once('\n').unwrap();
    assert_matches_ffprobe((bytes, listed), &["H264", "MPEG-4 Audio"], 100);
}

#[test]
fn opaque_video_can_be_reassembled() {
    let (bytes, listed) = golden!("ffmpeg5_mpeg2_mp2");
    let (demuxer, found) = demux(bytes, 1000);
    let track = demuxer.tracks().next().flatten().unwrap();
    let mut assembler = crate::opaque::OpaqueAssembler::new(&track).unwrap();
    let mut sizes = Vec::new();
    for found in found.iter().filter(|found| found.taken.unit.track == TrackId(0)) {
        assembler.push(&found.taken.unit, |unit| sizes.push(unit.payload.len().to_string()));
    }
    let listed: Vec<&str> =
        listed.lines().filter(|line| line.starts_with('0')).map(|line| line.split(',').nth(3).unwrap()).collect();
    assert_eq!(sizes, listed);
}

fn video() -> Track {
    let config = h264::parse_avcc(&testdata::hex(testdata::AVCC)).unwrap().config;
    Track { codec: Codec::H264(config), clock_rate: ClockRate::VIDEO }
}

fn audio_track(codec: Codec) -> Track {
    Track { codec, clock_rate: ClockRate::new(48_000).unwrap() }
}

fn aac() -> Track {
    let asc = aac::build_asc(2, 48_000, 2).unwrap();
    audio_track(Codec::Aac(AacConfig { asc, sample_rate: 48_000, channels: 2 }))
}

/// Builds a video frame with its parameter sets, or an audio frame.
fn unit(track: u8, at: i64, bytes: Vec<u8>) -> Unit {
    let random_access = track == 1 || at == 0;
    let mut frames = Vec::new();
    if let Codec::H264(H264Config { sps, pps }) = video().codec
        && track == 0
        && random_access
    {
        frames.extend(sps.into_iter().chain(pps));
    }
    frames.push(bytes.into());
    Unit {
        track: TrackId(track),
        pts: at,
        dts: at,
        captured: None,
        random_access,
        discardable: false,
        marker: false,
        payload: Payload::from_frames(frames),
    }
}

fn nal(random_access: bool, size: usize) -> Vec<u8> {
    let mut nal = vec![if random_access { 0x65 } else { 0x41 }, 0x88];
    nal.extend((0..size).map(|at| 0x11 + (at % 200) as u8));
    nal
}

fn written(tracks: &Tracks, units: &[Unit]) -> Vec<u8> {
    let (mut writer, mut out) = (TsMuxer::new(tracks.iter()).unwrap(), Vec::new());
    writer.tables(&mut out);
    units.iter().for_each(|unit| writer.unit(unit, &mut out));
    out
}

fn video_frames(count: i64) -> Vec<Unit> {
    (0..count).map(|n| unit(0, n * 3_600, nal(n == 0, 700))).collect()
}

/// Muxes frames with these PTS and DTS, in frames, and returns the demuxed ones in ticks.
fn reordered(times: &[(i64, i64)]) -> Vec<(i64, i64)> {
    let frame = |(pts, dts): &(i64, i64)| Unit { dts: dts * 3_600, ..unit(0, pts * 3_600, nal(*pts == 0, 9)) };
    let units: Vec<Unit> = times.iter().map(frame).collect();
    let (_, found) = demux(&written(&Tracks::new(vec![video()]).unwrap(), &units), 188);
    found.iter().map(|found| (found.taken.unit.pts - 900_000, found.taken.unit.dts - 900_000)).collect()
}

#[test]
fn pes_dts_is_kept() {
    // The depth of reordering changes in a way that no estimate could follow.
    let times = [(0, -4), (8, -3), (4, -2), (2, -1), (1, 1), (3, 2), (6, 3), (5, 5), (7, 6), (9, 9)];
    assert_eq!(reordered(&times), times.map(|(pts, dts)| (pts * 3_600, dts * 3_600)));
}

#[test]
fn missing_dts_is_estimated() {
    let order = [0, 3, 1, 2, 6, 4, 5, 9, 7, 8];
    let found = reordered(&order.map(|pts| (pts, pts)));
    assert_eq!(found.iter().map(|(pts, _)| pts / 3_600).collect::<Vec<_>>(), order);
    assert!(found[2..].is_sorted_by_key(|(_, dts)| *dts) && found.iter().all(|(pts, dts)| dts <= pts), "{found:?}");
}

#[test]
fn garbage_around_packets_is_skipped() {
    let tracks = Tracks::new(vec![video()]).unwrap();
    let clean = written(&tracks, &video_frames(6));
    let mut stream = vec![0x47; 100];
    stream.extend_from_slice(&clean[..188 * 7]);
    stream.extend_from_slice(&[8, 1, 0x47, 3, 0x47, 0, 0]);
    stream.extend_from_slice(&clean[188 * 7..]);
    stream.extend_from_slice(&[1, 2, 3]);
    for portion in [1, 50, 188, 10_000] {
        let (mut demuxer, found) = demux(&stream, portion);
        assert_eq!((found.len(), demuxer.take_skipped(), demuxer.take_dropped()), (6, 110, 0));
    }
}

#[test]
fn lost_packet_drops_only_its_unit() {
    let tracks = Tracks::new(vec![video()]).unwrap();
    let clean = written(&tracks, &video_frames(6));
    let starts: Vec<usize> = (0..clean.len()).step_by(188).filter(|at| clean[at + 1] & 0x41 == 0x41).collect();
    let lost = starts[2] + 188;
    let stream = [&clean[..lost], &clean[lost + 188..]].concat();
    let (mut demuxer, found) = demux(&stream, 188);
    assert_eq!((found.len(), demuxer.take_dropped()), (5, 1));
    assert!(found.iter().all(|found| found.taken.unit.payload.len() >= 702), "no unit is truncated");
    // A duplicate packet causes no loss.
    let twice = [&clean[..lost + 188], &clean[lost..]].concat();
    let (mut demuxer, found) = demux(&twice, 188);
    assert_eq!((found.len(), demuxer.take_dropped()), (6, 0));
}

#[test]
fn changed_pmt_starts_new_generation() {
    let first = written(&Tracks::new(vec![video()]).unwrap(), &video_frames(3));
    let both = Tracks::new(vec![video(), aac()]).unwrap();
    let second = written(&both, &[unit(0, 0, nal(true, 9)), unit(1, 0, vec![7; 20])]);
    let (mut demuxer, mut found) = demux(&first, 188);
    assert_eq!(demuxer.generation(), 1);
    demuxer.push(&second);
    demuxer.flush();
    found.extend(core::iter::from_fn(|| demuxer.take()));
    assert_eq!(found.iter().map(|found| found.generation).collect::<Vec<_>>(), [1, 1, 1, 2, 2]);
    assert_eq!(labels(&demuxer), ["H264", "MPEG-4 Audio"]);
    assert_eq!(found.len(), 5);
}

#[test]
fn sample_rate_change_starts_new_track() {
    let frame = |rate: u32| {
        let header = aac::Adts::build(2, rate, 2, 5).unwrap();
        [&header[..], &[1, 2, 3, 4, 5]].concat()
    };
    let mut parser = audio::AudioParser::new(audio::AudioFraming::Adts);
    let mut events = Vec::new();
    let mut take = |bytes: Vec<u8>, pts| {
        parser.take(TrackId(0), &bytes.into(), Some(pts), &mut |output| {
            events.push(matches!(output, ParserOutput::Renewed(_)));
        })
    };
    assert_eq!(take(frame(48_000), 0), 0);
    // Split inside a header and inside a frame.
    let two = [frame(48_000), frame(44_100)].concat();
    assert_eq!(take(two[..3].to_vec(), 1_920) + take(two[3..15].to_vec(), 3_840) + take(two[15..].to_vec(), 5_000), 0);
    assert_eq!(events, [false, false, true, false]);
}

#[test]
fn continued_pes_packets_form_one_unit() {
    let tracks = Tracks::new(vec![video()]).unwrap();
    let mut stream = written(&tracks, &video_frames(1));
    let pid = 0x100;
    let mut counter = (stream.chunks(188).filter(|packet| packet[1] & 0x1f == 1 && packet[2] == 0).count() & 0xf) as u8;
    let mut more = |time: Option<u8>, byte: u8| {
        let mut pes = vec![0, 0, 1, 0xe0, 0, 0, 0x80];
        match time {
            Some(time) => pes.extend([0x80, 5, 0x21, 0, 1, 0, time << 1 | 1, 0, 0, 1, 0x41, 0x9a]),
            None => pes.extend([0, 0]),
        }
        pes.resize(184, byte);
        let mut packet = vec![0x47, 0x40 | (pid >> 8) as u8, pid as u8, 0x10 | counter];
        counter = (counter + 1) & 0xf;
        packet.extend(pes);
        stream.extend(packet);
    };
    more(Some(50), 0x22);
    more(None, 0x33);
    more(None, 0x44);
    more(Some(90), 0x55);
    let (mut demuxer, found) = demux(&stream, 188);
    assert_eq!(demuxer.take_dropped(), 0);
    let sizes: Vec<usize> = found.iter().map(|found| found.taken.unit.payload.len()).collect();
    assert_eq!(sizes[1..], [184 - 17 + 2 * (184 - 9), 184 - 17]);
}

#[test]
fn unsupported_stream_is_reported_once() {
    let tracks = Tracks::new(vec![video()]).unwrap();
    let mut stream = written(&tracks, &[]);
    // Change the type of the PMT's only stream to E-AC-3.
    let map = 188 + 4 + stream[188 + 4] as usize + 1;
    let at = (map..376).find(|at| stream[*at] == 0x1b).unwrap();
    stream[at] = 0x87;
    let start = stream[map..].iter().position(|byte| *byte == 2).unwrap() + map;
    let length = 3 + usize::from(stream[start + 2]);
    let checksum = crate::ts::tables::crc32(&stream[start..start + length - 4]).to_be_bytes();
    stream[start + length - 4..start + length].copy_from_slice(&checksum);
    let (mut demuxer, _) = demux(&[&stream[..], &stream].concat(), 188);
    assert_eq!(demuxer.take_foreign(), Some("E-AC-3"));
    assert_eq!(demuxer.tracks().len(), 0);
    assert_eq!(demuxer.take_foreign(), None);
}

proptest! {
    /// Muxed units are demuxed unchanged, however the bytes are chunked.
    #[test]
    fn muxed_units_round_trip(
        sizes in prop::collection::vec((0usize..3_000, 1usize..900), 1..12),
        portions in prop::collection::vec(1usize..700, 1..20),
        opus: bool,
    ) {
        let second = if opus { audio_track(Codec::Opus(OpusConfig { channels: 2 })) } else { aac() };
        let tracks = Tracks::new(vec![video(), second]).unwrap();
        let mut units = Vec::new();
        for (n, (video_size, audio_size)) in (0..).zip(&sizes) {
            units.push(unit(0, n * 3_600, nal(n == 0, *video_size)));
            // In Opus, this TOC byte means one 20 ms frame.
            units.push(unit(1, n * 1_920, [&[0x78][..], &vec![0x55; *audio_size]].concat()));
        }
        let stream = written(&tracks, &units);
        let (mut demuxer, mut found) = (TsDemuxer::new(), Vec::new());
        let mut rest = &stream[..];
        for portion in portions.iter().cycle() {
            let (now, later) = rest.split_at((*portion).min(rest.len()));
            demuxer.push(now);
            found.extend(core::iter::from_fn(|| demuxer.take()));
            rest = later;
            if rest.is_empty() {
                break;
            }
        }
        demuxer.flush();
        found.extend(core::iter::from_fn(|| demuxer.take()));
        prop_assert_eq!(demuxer.take_dropped(), 0);
        let own: Vec<Option<Track>> = demuxer.tracks().collect();
        prop_assert_eq!(own, tracks.iter().map(|(_, track)| Some(track.clone())).collect::<Vec<_>>());
        for track in 0..2 {
            let read = found.iter().map(|found| found.taken.unit.clone()).filter(|unit| unit.track == TrackId(track));
            let rate = if track == 0 { 90_000 } else { 48_000 };
            // The muxer offsets timestamps by ten seconds.
            let read: Vec<Unit> =
                read.map(|unit| Unit { pts: unit.pts - 10 * rate, dts: unit.dts - 10 * rate, ..unit }).collect();
            let sent: Vec<Unit> = units.iter().filter(|unit| unit.track == TrackId(track)).cloned().collect();
            prop_assert_eq!(read, sent);
        }
    }

    #[test]
    fn damaged_stream_does_not_panic(
        flips in prop::collection::vec((0usize..16_000, 0u8..8), 1..40),
        cut in 0usize..16_000,
    ) {
        let (bytes, _) = golden!("ffmpeg5_h264_aac");
        let mut damaged = bytes.to_vec();
        flips.iter().for_each(|(at, bit)| damaged[*at] ^= 1 << bit);
        damaged.drain(..cut);
        demux(&damaged, 999);
    }
}

#[test]
fn klv_is_split_into_payloads() {
    let klv = Bytes::from(vec![9; 3_000]);
    let mut pieces = opaque::OpaquePacketizer::klv(false);
    let mut events = Vec::new();
    pieces.take(TrackId(2), &klv, (5, 5), &mut |output| {
        if let ParserOutput::Unit(taken) = output {
            events.push((taken.unit.payload.len(), taken.unit.marker));
        }
    });
    assert_eq!(events, [(1_400, false), (1_400, false), (200, true)]);
    assert_eq!(pieces.track().unwrap().kind(), Kind::Data);
}
