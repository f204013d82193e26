//! Units are recorded into files in memory, which are then read and played.

use core::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::bitstream::testdata::*;
use crate::bitstream::{aac, h264};
use crate::media::{AacConfig, AudioLayout, Codec, G711Law, Kind, OpaqueConfig, Payload, Track, TrackId, Tracks, Unit};
use crate::mp4::{self, BoxHeader, Movie, Mp4Demuxer, Mp4Error, Sample};
use crate::time::{ClockRate, WallClock};
use crate::ts::TsDemuxer;

mod chunks;
mod messages;
mod timeline;
mod timing;
mod track_changes;

const ZERO: WallClock = WallClock::from_unix_micros(1_800_000_000_000_000);

const OPTIONS: RecordingOptions = RecordingOptions {
    format: RecordingFormat::Fmp4,
    part_duration: Duration::from_millis(400),
    part_bytes_max: 1 << 20,
    segment_duration: Duration::from_secs(2),
};

#[derive(Debug, Default)]
struct File {
    start_micros: i64,
    bytes: Vec<u8>,
    parts: usize,
    duration_micros: Option<i64>,
}

impl AsRef<SegmentSummary> for SegmentSummary {
    fn as_ref(&self) -> &Self {
        self
    }
}

fn tracks() -> Tracks {
    let video = Codec::H264(h264::parse_avcc(&hex(AVCC)).unwrap().config);
    let audio = Codec::Aac(AacConfig { asc: aac::build_asc(2, 48_000, 2).unwrap(), sample_rate: 48_000, channels: 2 });
    let audio = Track { codec: audio, clock_rate: ClockRate::new(48_000).unwrap() };
    Tracks::new(vec![Track { codec: video, clock_rate: ClockRate::VIDEO }, audio]).unwrap()
}

/// Returns 25 fps video with one keyframe per second, and audio that arrives `lag_micros` late.
fn units(seconds: i64, lag_micros: i64) -> Vec<Unit> {
    let unit = |track, dts, random_access, bytes: [u8; 3]| Unit {
        track: TrackId(track),
        pts: dts,
        dts,
        captured: None,
        random_access,
        discardable: false,
        marker: false,
        payload: Payload::single(Bytes::copy_from_slice(&bytes)),
    };
    let picture = |n: i64| unit(0, n * 3600, n % 25 == 0, [if n % 25 == 0 { 0x65 } else { 0x41 }, 0x88, n as u8 | 1]);
    let video_frames = (0..seconds * 25).map(|n| (n * 40_000, picture(n)));
    let audio = (0..seconds * 46).map(|n| (n * 21_333 + lag_micros, unit(1, n * 1024, true, [1, 2, n as u8])));
    let mut all: Vec<_> = video_frames.chain(audio).collect();
    all.sort_by_key(|(arrival, _)| *arrival);
    all.into_iter().map(|(_, unit)| unit).collect()
}

fn record(options: RecordingOptions, units: &[Unit], tracks_of: impl Fn(&Unit) -> Tracks) -> Vec<File> {
    let (mut segmenter, mut events) = (RecordingSegmenter::new(options, [1; 16]), Vec::new());
    units.iter().for_each(|unit| segmenter.push(unit, &tracks_of(unit), ZERO, &mut events));
    segmenter.finish(&mut events);
    files_of(events)
}

#[test]
fn aligned_recorders_cut_at_the_same_frames() {
    let starts_from = |skipped_micros: i64| {
        let (mut segmenter, mut events) = (RecordingSegmenter::new(OPTIONS, [1; 16]).aligned(), Vec::new());
        let (tracks, units) = (tracks(), units(7, 0));
        let is_first = |unit: &Unit| unit.track == TrackId(0) && ClockRate::VIDEO.to_micros(unit.dts) == skipped_micros;
        for unit in units.iter().skip_while(|unit| !is_first(unit)) {
            segmenter.push(unit, &tracks, ZERO, &mut events);
        }
        segmenter.finish(&mut events);
        files_of(events).iter().map(|file| file.start_micros / 1_000_000).collect::<Vec<_>>()
    };
    assert_eq!(starts_from(0), [0, 2, 4, 6]);
    assert_eq!(starts_from(1_000_000), [1, 2, 4, 6]);
}

fn files_of(events: Vec<RecordingEvent>) -> Vec<File> {
    let mut files: Vec<File> = Vec::new();
    for event in events {
        let mut open = files.iter_mut().filter(|file| file.duration_micros.is_none());
        let file = if let RecordingEvent::Part { .. } = event { open.last() } else { open.next() };
        match (event, file) {
            (RecordingEvent::Begin { start, header }, _) => {
                let start_micros = start.unix_micros() - ZERO.unix_micros();
                files.push(File { start_micros, bytes: header.into(), ..File::default() });
                assert!(files.iter().filter(|file| file.duration_micros.is_none()).count() <= 2);
            }
            (RecordingEvent::Part { bytes, .. } | RecordingEvent::LatePart { bytes, .. }, Some(file)) => {
                file.bytes.extend(bytes);
                file.parts += 1;
            }
            (RecordingEvent::End { duration_micros }, Some(file)) => file.duration_micros = Some(duration_micros),
            (event, None) => panic!("{event:?} without an open file"),
        }
    }
    files
}

/// The header, and the samples of each fragment.
fn index(bytes: &[u8]) -> Result<(Movie, Vec<Vec<Sample>>), Mp4Error> {
    let (mut movie, mut fragments, mut moof, mut at) = (None, Vec::new(), (0, &bytes[..0]), 0);
    while let Some(head) = BoxHeader::parse(&bytes[at..])? {
        let content = bytes[at..].get(head.bytes..head.length as usize).ok_or(Mp4Error::Cut(head.kind))?;
        let data = (at + head.bytes) as u64..at as u64 + head.length;
        match (&head.kind, &mut movie) {
            (b"moov", _) => movie = Some(Movie::parse(content)?),
            (b"moof", _) => moof = (at as u64, content),
            (b"mdat", Some(movie)) => fragments.push(movie.samples(moof.1, moof.0, &data)?),
            _ => {}
        }
        at = data.end as usize;
    }
    Ok((movie.ok_or(Mp4Error::NoInit)?, fragments))
}

fn counts(files: &[File]) -> [usize; 2] {
    let samples: Vec<Sample> = files.iter().flat_map(|file| index(&file.bytes).unwrap().1).flatten().collect();
    [0, 1].map(|track| samples.iter().filter(|sample| sample.track == track).count())
}

/// The batches of a clip that begins at `start_micros`.
fn select(mut clip: Clip, files: &[File], start_micros: i64) -> Vec<Vec<ClipSample>> {
    let mut batches = Vec::new();
    for (segment, file) in files.iter().enumerate() {
        for samples in index(&file.bytes).unwrap().1 {
            batches.push(clip.select(segment, file.start_micros - start_micros, samples));
        }
    }
    assert!(clip.is_complete());
    batches.push(clip.finish());
    batches.retain(|batch| !batch.is_empty());
    batches
}

fn media(files: &[File], samples: &[ClipSample]) -> Vec<u8> {
    let bytes = |range: FileRange| &files[range.segment].bytes[range.offset as usize..][..range.length as usize];
    file_ranges(samples).into_iter().flat_map(bytes).copied().collect()
}

fn video_frames(mut demuxer: Mp4Demuxer) -> Vec<Unit> {
    core::iter::from_fn(|| demuxer.take()).map(|taken| taken.unit).filter(|unit| unit.track == TrackId(0)).collect()
}

#[test]
fn segments_start_at_keyframes() {
    for lag_micros in [-300_000, 0, 700_000] {
        let files = record(OPTIONS, &units(5, lag_micros), |_| tracks());
        let times: Vec<_> = files.iter().map(|file| (file.start_micros, file.duration_micros.unwrap())).collect();
        assert_eq!(times, [(0, 2_000_000), (2_000_000, 2_000_000), (4_000_000, 1_000_000)], "{lag_micros}");
        assert_eq!(counts(&files), [125, 230], "{lag_micros}");
        for (number, file) in (0..).zip(&files) {
            let (movie, fragments) = index(&file.bytes).unwrap();
            let first = fragments.iter().flatten().find(|sample| sample.track == 0).unwrap();
            assert_eq!((first.dts, first.is_sync, movie.link.unwrap().number), (0, true, number));
        }
    }
}

#[test]
fn recording_waits_for_first_keyframe() {
    let files = record(OPTIONS, &units(2, 0)[10..], |_| tracks());
    assert_eq!(counts(&files)[0], 25);
}

#[test]
fn parts_are_limited_by_duration_and_size() {
    let parts = |options| record(options, &units(1, 0), |_| tracks())[0].parts;
    assert_eq!(parts(OPTIONS), 3);
    assert_eq!(parts(RecordingOptions { part_bytes_max: 30, ..OPTIONS }), 8);
    assert_eq!(parts(RecordingOptions { part_bytes_max: 0, ..OPTIONS }), 71);
}

#[test]
fn new_parameters_start_a_segment() {
    let Codec::H264(mut config) = tracks().get(TrackId(0)).unwrap().codec.clone() else { unreachable!() };
    config.sps = vec![hex(H264_SPS_BASELINE)];
    let changed = tracks().with_codec(TrackId(0), Codec::H264(config));
    let is_later = |unit: &Unit| tracks().get(unit.track).unwrap().clock_rate.to_micros(unit.dts) > 500_000;
    let files = record(OPTIONS, &units(2, 0), |unit| if is_later(unit) { changed.clone() } else { tracks() });
    assert_eq!(files.iter().map(|file| file.start_micros).collect::<Vec<_>>(), [0, 1_000_000]);
    assert_eq!(counts(&files), [50, 92]);
    let [first, second] = [0, 1].map(|file| index(&files[file].bytes).unwrap().0.tracks_checksum());
    assert_ne!(first, second);
}

#[test]
fn mpegts_omits_unsupported_tracks() {
    let g711 = Codec::G711(G711Law::A, AudioLayout { sample_rate: 48_000, channels: 1 });
    assert!(!RecordingFormat::Mpegts.carries(&g711) && RecordingFormat::Fmp4.carries(&g711));
    let tracks = tracks().with_codec(TrackId(1), g711);
    let files =
        record(RecordingOptions { format: RecordingFormat::Mpegts, ..OPTIONS }, &units(4, 0), |_| tracks.clone());
    assert_eq!(files.len(), 2);
    let mut demuxer = TsDemuxer::new();
    demuxer.push(&files[1].bytes);
    assert_eq!(demuxer.tracks().count(), 1);
}

#[test]
fn mpegts_counters_continue_across_segments() {
    let files = record(RecordingOptions { format: RecordingFormat::Mpegts, ..OPTIONS }, &units(7, 0), |_| tracks());
    let joined = Bytes::from_iter(files.iter().flat_map(|file| file.bytes.clone()));
    assert_eq!(files.len(), 4);
    assert!(crate::ts::TsRenumberer::default().pass(joined.clone()) == joined);
}

#[test]
fn mpeg4_in_mpegts_starts_with_headers() {
    const HEADERS: [u8; 5] = [0, 0, 1, 0xb0, 1];
    let (label, fmtp) = ("MPEG-4 Video", Some("config=000001B001".to_owned()));
    let config = OpaqueConfig { kind: Kind::Video, label, payload_type: 96, rtpmap: None, fmtp, in_band: None };
    let tracks = tracks().with_codec(TrackId(0), Codec::Opaque(config));
    let mut units = units(4, 0);
    for unit in units.iter_mut().filter(|unit| unit.track == TrackId(0)) {
        // ffmpeg puts a group header before each intra picture.
        let frame = hex(if unit.random_access { "000001b3001007000001b610" } else { "000001b650" });
        (unit.payload, unit.marker, unit.random_access) = (Payload::single(frame), true, true);
    }
    let segment_duration = Duration::from_millis(1500);
    let options = RecordingOptions { format: RecordingFormat::Mpegts, segment_duration, ..OPTIONS };
    let files = record(options, &units, |_| tracks.clone());
    assert_eq!(files.iter().map(|file| file.start_micros).collect::<Vec<_>>(), [0, 2_000_000]);
    assert!(files[1].bytes.windows(HEADERS.len()).any(|bytes| bytes == HEADERS));
}

#[test]
fn duration_field_is_overwritten() {
    let mut file = record(OPTIONS, &units(1, 0), |_| tracks()).remove(0);
    assert_eq!(index(&file.bytes).unwrap().0.duration_micros, 0);
    let (offset, bytes) = mp4::duration_field(1_234_000);
    file.bytes[offset as usize..][..4].copy_from_slice(&bytes);
    assert_eq!(index(&file.bytes).unwrap().0.duration_micros, 1_234_000);
}

#[test]
fn index_points_at_keyframes() {
    let file = record(OPTIONS, &units(2, 0), |_| tracks()).remove(0).bytes;
    let box_length = |at: usize| BoxHeader::parse(&file[at..]).unwrap().unwrap().length as usize;
    let after_pair = |at: usize| at + box_length(at) + box_length(at + box_length(at));
    let mut parts = vec![after_pair(0)];
    let mut fragments = mp4::FragmentIndex::of_header(&file[..parts[0]]).unwrap();
    while let Some(&at) = parts.last().filter(|at| **at < file.len()) {
        fragments.add_part(at as u64, &file[at..after_pair(at)]);
        parts.push(after_pair(at));
    }
    let mfra = fragments.to_bytes();
    let row = |pts: u64, part: usize, sample: u32| {
        [&pts.to_be_bytes()[..], &(parts[part] as u64).to_be_bytes(), &[1, 1], &sample.to_be_bytes()].concat()
    };
    // The second keyframe is the sixth frame of the third part.
    let video = [&b"tfra\x01\0\0\0\0\0\0\x01\0\0\0\x03\0\0\0\x02"[..], &row(0, 0, 1), &row(90_000, 2, 6)].concat();
    assert_eq!(mfra[12..][..video.len()], video);
    assert!(mfra.ends_with(&[&b"mfro\0\0\0\0"[..], &(mfra.len() as u32).to_be_bytes()].concat()));
    assert_eq!(index(&[&file[..], &mfra].concat()).unwrap().1.len(), parts.len() - 1);
}

#[test]
fn clip_hides_preroll_in_both_formats() {
    let files = record(OPTIONS, &units(5, 0), |_| tracks());
    let entries = index(&files[0].bytes).unwrap().0.tracks;

    let samples = select(Clip::plain(&entries, 1_000_000), &files, 1_400_000).concat();
    let plain = [mp4::file_head(&entries, &samples).to_vec(), media(&files, &samples)].concat();
    let shown = video_frames(Mp4Demuxer::of_file(&plain).unwrap());
    assert!(shown[0].random_access);
    assert!(shown.iter().map(|unit| unit.pts).eq((-10..25).map(|n| n * 3600)));

    let mut demuxer = Mp4Demuxer::new();
    demuxer.push(&mp4::init_of(&entries, None)).unwrap();
    for (sequence, batch) in (1..).zip(select(Clip::fragmented(&entries, 1_000_000), &files, 1_400_000)) {
        demuxer
            .push(&[mp4::fragment_head(sequence, &entries, &batch).to_vec(), media(&files, &batch)].concat())
            .unwrap();
    }
    let squeezed = video_frames(demuxer);
    assert!(squeezed.iter().map(|unit| unit.pts).eq((0..=10).chain((1..25).map(|n| n * 3600))));
    assert!(squeezed.iter().map(|unit| &unit.payload).eq(shown.iter().map(|unit| &unit.payload)));
}

proptest! {
    #[test]
    fn damaged_files_never_panic(damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6), shift: i64) {
        let mut bytes = record(OPTIONS, &units(1, 0), |_| tracks()).remove(0).bytes;
        for (at, value) in damage {
            *at.get_mut(&mut bytes) = value;
        }
        let Ok((movie, fragments)) = index(&bytes) else { return Ok(()) };
        for shift in [shift, -500_000] {
            let mut clips = [Clip::plain, Clip::fragmented].map(|new| new(&movie.tracks, i64::MAX));
            for samples in &fragments {
                let [plain, fragmented] = clips.each_mut().map(|clip| clip.select(0, shift, samples.clone()));
                prop_assert!(file_ranges(&plain).iter().all(|range| range.offset + range.length <= bytes.len() as u64));
                mp4::file_head(&movie.tracks, &plain);
                mp4::fragment_head(1, &movie.tracks, &fragmented);
            }
        }
    }
}
