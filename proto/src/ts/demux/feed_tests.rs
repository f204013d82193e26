//! Legal streams that ffmpeg does not write: other framing, time bases, languages and surround layouts.

use bytes::Bytes;

use super::*;
use crate::bits::BitWriter;
use crate::bitstream::aac::Adts;
use crate::bitstream::{h264, testdata};
use crate::media::{AudioRole, Codec, Language, Tracks, Unit};
use crate::ts::TsMuxer;
use crate::ts::packet::{AdaptationField, PidWriter};
use crate::ts::tables::{PmtStream, PsiTables};

const H264: u8 = 0x1b;
const AAC: u8 = 0x0f;

/// A program whose first stream carries the PCR.
struct Feed {
    writers: Vec<PidWriter>,
    bytes: Vec<u8>,
    has_jumped: bool,
}

impl Feed {
    fn new(streams: &[(u8, &[u8])]) -> Self {
        let writers = (0x100..).take(streams.len()).map(PidWriter::new).collect();
        let mut feed = Self { writers, bytes: Vec::new(), has_jumped: false };
        feed.tables(streams, 0);
        feed
    }

    fn tables(&mut self, streams: &[(u8, &[u8])], counter: u8) {
        let entry = |(pid, &(stream_type, descriptors)): (u16, &(u8, &[u8]))| PmtStream {
            pid,
            stream_type,
            descriptors: descriptors.to_vec(),
        };
        let mut tables = PsiTables::new(&(0x100..).zip(streams).map(entry).collect::<Vec<_>>(), 0x100, &[]);
        tables.set_state([counter; 3]);
        tables.write(false, &mut self.bytes);
    }

    fn pes(&mut self, stream: usize, pts: Option<i64>, body: &[u8]) {
        let time = |pts: i64| {
            [0x80, 5, 0x21, (pts >> 22) as u8, (pts >> 14) as u8 | 1, (pts >> 7) as u8, (pts << 1) as u8 | 1]
        };
        let fields = pts.map_or(vec![0, 0], |pts| time(pts).to_vec());
        let length = (1 + fields.len() + body.len()) as u16;
        let packet = [&[0, 0, 1, 0xe0][..], &length.to_be_bytes(), &[0x80], &fields, body].concat();
        let adaptation = AdaptationField { discontinuity: core::mem::take(&mut self.has_jumped), ..Default::default() };
        self.writers[stream].write(&packet, adaptation, false, &mut self.bytes);
    }

    fn demux(&self) -> Vec<DemuxedUnit> {
        let mut demuxer = TsDemuxer::new().splicing();
        demuxer.push(&self.bytes);
        demuxer.flush();
        assert_eq!(demuxer.take_dropped(), 0);
        core::iter::from_fn(|| demuxer.take()).collect()
    }

    fn units(&self) -> Vec<Unit> {
        self.demux().into_iter().map(|found| found.taken.unit).collect()
    }

    /// Demuxes this stream, and muxes its tracks again.
    fn remuxed(&self) -> Self {
        let (tracks, mut bytes) = (last_tracks(&self.demux()), Vec::new());
        let mut muxer = TsMuxer::tagged(&tracks, |id| tracks.tags(id)).unwrap();
        muxer.tables(&mut bytes);
        self.units().iter().for_each(|unit| muxer.unit(unit, &mut bytes));
        Self { writers: Vec::new(), bytes, has_jumped: false }
    }
}

fn last_tracks(found: &[DemuxedUnit]) -> Tracks {
    let listed = found.iter().rev().find_map(|found| found.listed.clone()).unwrap();
    Tracks::tagged(listed.into_iter().map(|stream| (stream.track.unwrap(), stream.tags))).unwrap()
}

fn annex_b(nals: &[&[u8]]) -> Vec<u8> {
    nals.iter().flat_map(|nal| [&[0, 0, 0, 1], *nal].concat()).collect()
}

/// A frame of two slices. The first has the parameter sets and this NAL header.
fn frame(number: usize, first_header: u8, is_delimited: bool) -> Vec<u8> {
    let sets = h264::parse_avcc(&testdata::hex(testdata::AVCC)).unwrap().config;
    let (header, slice_type) = if number == 0 { (first_header, 0x88) } else { (0x41, 0x9a) };
    let slice = |start: u8| [vec![header, start], vec![number as u8 + 2; 90]].concat();
    let (first, second) = (slice(slice_type), slice(0x22));
    let nals = [
        (is_delimited, &[9, 0xf0][..]),
        (number == 0, &sets.sps[0]),
        (number == 0, &sets.pps[0]),
        (true, &first),
        (true, &second),
    ];
    annex_b(&nals.iter().filter(|(is_there, _)| *is_there).map(|(_, nal)| *nal).collect::<Vec<_>>())
}

fn adts(channels: u8, payload: &[u8]) -> Vec<u8> {
    [&Adts::build(2, 48_000, channels, payload.len()).unwrap(), payload].concat()
}

#[test]
fn frames_are_found_in_any_packets() {
    for is_delimited in [true, false] {
        let frames: Vec<Vec<u8>> = (0..12).map(|number| frame(number, 0x65, is_delimited)).collect();
        let mut aligned = Feed::new(&[(H264, &[])]);
        (0..).zip(&frames).for_each(|(number, frame)| aligned.pes(0, Some(number * 3_600), frame));
        assert_eq!(aligned.units().len(), 12);
        // The start code of a frame follows its zero byte.
        let starts: Vec<usize> = (0..12).map(|count| frames[..count].concat().len() + 1).collect();
        for size in (2..260).chain([1_000, 5_000]) {
            let mut feed = Feed::new(&[(H264, &[])]);
            for (index, piece) in frames.concat().chunks(size).enumerate() {
                let first = starts.iter().position(|start| start / size == index);
                feed.pes(0, first.map(|number| number as i64 * 3_600), piece);
            }
            assert_eq!(feed.units(), aligned.units(), "{size} {is_delimited}");
        }
    }
}

#[test]
fn frames_without_pts_are_timed() {
    let mut feed = Feed::new(&[(H264, &[])]);
    (0..20).for_each(|n| feed.pes(0, (n % 5 == 0).then_some(n * 3_600), &frame(n as usize, 0x65, true)));
    assert!(feed.units().iter().map(|unit| unit.pts).eq((0..20).map(|n| n * 3_600)));
}

#[test]
fn intra_frame_with_parameters_is_a_keyframe() {
    let keyframes = |headers: [u8; 2]| {
        let mut feed = Feed::new(&[(H264, &[])]);
        (0..4).for_each(|n| feed.pes(0, Some(n as i64 * 3_600), &frame(n % 2, headers[n / 2], true)));
        feed.units().iter().map(|unit| unit.random_access).collect::<Vec<_>>()
    };
    assert_eq!(keyframes([0x41, 0x41]), [true, false, true, false]);
    assert_eq!(keyframes([0x65, 0x41]), [true, false, false, false], "this stream marks its own");
}

#[test]
fn fields_of_a_frame_stay_together() {
    // Main profile, 4 bits of `frame_num`, 16 by 32 pixels, interlaced.
    let sps = [0x67, 77, 0, 30, 0b1111_0100, 0b1100_1001];
    assert_eq!(h264::Sps::parse(&sps).unwrap().field_flag_offset, Some(4));
    // The first macroblock, a P slice, PPS 0, frame 1, and a field.
    let field = [&[0x41, 0b1110_0011][..], &[0x55; 30]].concat();
    let mut feed = Feed::new(&[(H264, &[])]);
    for pts in [0, 3_600, 7_200] {
        feed.pes(0, Some(pts), &annex_b(&[&[9, 0xf0], &sps, &[0x68, 0xce], &field, &[9, 0xf0], &field]));
    }
    assert!(feed.units().iter().map(|unit| unit.pts).eq([0, 3_600, 7_200]));
}

#[test]
fn signalled_jumps_are_spliced() {
    for jump in [540_000, -72_000, 900, 90_000_000] {
        let mut feed = Feed::new(&[(H264, &[]), (AAC, &[])]);
        for n in 0..20 {
            let pts = 900_000 + n * 1_920 + if n < 10 { 0 } else { jump };
            feed.has_jumped = n == 10;
            feed.pes(0, Some(pts), &frame(n as usize, 0x65, true));
            feed.pes(1, Some(pts), &adts(2, &[1]));
        }
        let times =
            |track| feed.units().iter().filter(|unit| unit.track.0 == track).map(|unit| unit.dts).collect::<Vec<_>>();
        assert!(times(0).into_iter().eq((0..20).map(|n| 900_000 + n * 1_920)), "{jump}");
        assert!(times(1).into_iter().eq((0..20).map(|n| 480_000 + n * 1_024)), "{jump}");
    }
}

#[test]
fn languages_and_roles_survive() {
    let dvb = [0x0a, 4, b'd', b'e', b'u', 0, 0x7f, 2, 6, 0x86];
    let mut feed = Feed::new(&[(AAC, b"\x0a\x04ENG\0"), (AAC, b"\x0a\x04fra\x03"), (AAC, &dvb), (AAC, &[])]);
    (0..4).for_each(|stream| feed.pes(stream, Some(0), &adts(2, &[1])));
    let tracks = last_tracks(&feed.remuxed().demux());
    let expected = [
        ("eng", AudioRole::Main),
        ("fra", AudioRole::Description),
        ("deu", AudioRole::Description),
        ("", AudioRole::Main),
    ];
    let found = tracks.iter().map(|(id, _)| (tracks.tags(id).language, tracks.tags(id).role));
    assert!(found.eq(expected.map(|(language, role)| (Language::named(language), role))), "{tracks:?}");
}

#[test]
fn new_language_keeps_the_stream() {
    let mut feed = Feed::new(&[(AAC, b"\x0a\x04eng\0")]);
    let frames = adts(2, &[1; 20]).repeat(2);
    feed.pes(0, Some(0), &frames[..40]);
    feed.tables(&[(AAC, b"\x0a\x04fra\0")], 1);
    feed.pes(0, None, &frames[40..]);
    let found = feed.demux();
    assert_eq!(found.iter().map(|found| found.generation).collect::<Vec<_>>(), [1, 1]);
    assert_eq!(last_tracks(&found).tags(TrackId(0)).language, Language::named("fra"));
}

#[test]
fn surround_layout_is_read_and_repeated() {
    // Front: a centre and a pair. Side: a pair. One LFE channel, and no comment.
    let mut element = BitWriter::default();
    let fields =
        [(5, 3), (0, 4), (1, 2), (3, 4), (2, 4), (1, 4), (0, 4), (1, 2), (0, 10), (0, 5), (16, 5), (17, 5), (0, 4)];
    fields.into_iter().for_each(|(value, bits)| element.put(value, bits));
    element.align();
    element.put(0, 8);
    let mut feed = Feed::new(&[(AAC, &[])]);
    feed.pes(0, Some(0), &[adts(0, &[&element.bytes[..], &[1, 2]].concat()), adts(0, &[3, 4])].concat());
    let tracks = last_tracks(&feed.demux());
    assert!(matches!(&tracks.get(TrackId(0)).unwrap().codec, Codec::Aac(aac) if aac.channels == 6), "{tracks:?}");
    // A reader that joins at the second frame gets the layout too.
    let mut late = feed.remuxed();
    late.bytes.drain(2 * PACKET_BYTES..3 * PACKET_BYTES);
    assert_eq!(last_tracks(&late.demux()), tracks);
    assert_eq!(late.units()[0].payload, feed.units()[1].payload);
    assert_eq!(feed.units()[0].payload.len(), 2);
}

#[test]
fn synchronous_metadata_keeps_all_cells() {
    let mut feed = Feed::new(&[(0x15, &[&[0x26, 9, 1, 0, 0xff][..], b"KLVA", &[0, 0x0f]].concat())]);
    feed.pes(0, Some(0), &[0, 0, 0xdf, 0, 2, 1, 2, 0, 1, 0xdf, 0, 1, 3]);
    let found = feed.remuxed().demux();
    assert!(last_tracks(&found).tags(TrackId(0)).is_synchronous);
    assert_eq!(found[0].taken.unit.payload.frames().next().unwrap().to_bytes(), Bytes::from_static(&[1, 2, 3]));
}

#[test]
fn remaining_tracks_keep_their_pids() {
    let mut feed = Feed::new(&[(AAC, b"\x0a\x04eng\0"), (AAC, b"\x0a\x04fra\0")]);
    (0..2).for_each(|stream| feed.pes(stream, Some(0), &adts(2, &[1])));
    let tracks = last_tracks(&feed.demux());
    let mut muxer = TsMuxer::tagged(tracks.iter().skip(1), |id| tracks.tags(id)).unwrap();
    muxer.continue_from(&TsMuxer::tagged(&tracks, |id| tracks.tags(id)).unwrap());
    let mut bytes = Vec::new();
    muxer.unit(&feed.units()[1], &mut bytes);
    assert_eq!(bytes[1..3], [0x41, 0x01]);
}

#[test]
fn aac_listed_as_mpeg_audio_is_recognised() {
    let mut feed = Feed::new(&[(0x04, &[])]);
    (0..3).for_each(|n| feed.pes(0, Some(n * 3_840), &adts(2, &[1; 20]).repeat(2)));
    assert!(matches!(last_tracks(&feed.demux()).get(TrackId(0)).unwrap().codec, Codec::Aac(_)));
    assert_eq!(feed.units().len(), 6);
}

#[test]
fn false_sync_word_is_no_track() {
    let mut feed = Feed::new(&[(AAC, &[])]);
    // The stream is joined in the middle of a frame, whose data looks like a frame of mono audio.
    feed.pes(0, Some(0), &[vec![7; 9], adts(1, &[7; 9]), vec![7; 9], adts(2, &[1]).repeat(3)].concat());
    assert!(feed.demux().iter().map(|found| (found.generation, found.taken.unit.dts)).eq([
        (1, 0),
        (1, 1_024),
        (1, 2_048)
    ]));
}
