//! Spans across recorders, and the samples at their joins and starts.

use core::ops::Range;

use super::*;

const SECOND: i64 = 1_000_000;

/// A segment of the recorder `stream` whose dates agree with its timestamps.
fn segment(stream: u8, number: u64, seconds: Range<i64>) -> SegmentSummary {
    let start_micros = seconds.start * SECOND;
    SegmentSummary {
        file: String::new(),
        start_micros,
        duration_micros: seconds.end * SECOND - start_micros,
        link: Some(mp4::SegmentLink { stream: [stream; 16], number, dts_micros: start_micros, wall_micros: 0 }),
        tracks_checksum: 0,
    }
}

/// The same segment from another recorder of its publisher.
fn twin(recorder: u8, mut segment: SegmentSummary) -> SegmentSummary {
    segment.link.as_mut().unwrap().stream[15] = recorder;
    segment
}

fn spans_of(segments: &[SegmentSummary], seconds: Range<i64>, policy: GapPolicy) -> Vec<Span<'_, SegmentSummary>> {
    let interval = seconds.start * SECOND..seconds.end * SECOND;
    spans(segments, &interval, policy, |one, other| one.tracks_checksum == other.tracks_checksum)
}

fn seconds(intervals: impl Iterator<Item = Range<i64>>) -> Vec<(i64, i64)> {
    intervals.map(|micros| (micros.start / SECOND, micros.end / SECOND)).collect()
}

fn listed(segments: &[SegmentSummary], interval: Range<i64>, policy: GapPolicy) -> Vec<(i64, i64)> {
    seconds(spans_of(segments, interval, policy).iter().map(Span::interval))
}

fn sample(track: usize, dts: i64, delay: i64, is_sync: bool) -> Sample {
    Sample { track, offset: 0, size: 1, dts, pts: dts + delay, duration: 3600, is_sync }
}

fn entries() -> Vec<mp4::TrackEntry> {
    tracks().iter().filter_map(|(_, track)| mp4::TrackEntry::of(track)).collect()
}

fn video_times(samples: &[ClipSample]) -> Vec<i64> {
    samples.iter().filter(|it| it.sample.track == 0).map(|it| it.sample.pts).collect()
}

#[test]
fn short_gaps_are_bridged() {
    let segments = [segment(1, 0, 0..10), segment(1, 1, 10..20), segment(2, 0, 23..30), segment(3, 0, 34..40)];
    assert_eq!(listed(&segments, 0..99, GapPolicy::Stop), [(0, 30), (34, 40)]);
    assert_eq!(listed(&segments, 12..35, GapPolicy::Stop), [(12, 30), (34, 35)]);
    assert_eq!(listed(&segments, 21..22, GapPolicy::Stop), []);
    assert_eq!(seconds(spans_of(&segments, 0..99, GapPolicy::Stop)[0].gaps()), [(20, 23)]);
    assert_eq!(seconds(spans_of(&segments, 0..99, GapPolicy::Skip)[0].gaps()), [(20, 23), (30, 34)]);
}

#[test]
fn lost_segment_ends_the_span() {
    let segments = [segment(1, 0, 0..10), segment(1, 2, 11..20)];
    assert_eq!(listed(&segments, 0..99, GapPolicy::Stop), [(0, 10), (11, 20)]);
    assert_eq!(listed(&segments, 0..99, GapPolicy::Skip), [(0, 20)]);
}

#[test]
fn lost_end_of_a_segment_is_a_gap() {
    let segments = [segment(1, 0, 0..8), segment(1, 1, 10..16), segment(1, 2, 20..30)];
    assert_eq!(listed(&segments, 0..99, GapPolicy::Stop), [(0, 16), (20, 30)]);
    assert_eq!(seconds(spans_of(&segments, 0..99, GapPolicy::Stop)[0].gaps()), [(8, 10)]);
}

#[test]
fn other_codec_ends_the_span() {
    let segments = [segment(1, 0, 0..10), SegmentSummary { tracks_checksum: 1, ..segment(2, 0, 9..20) }];
    for policy in [GapPolicy::Stop, GapPolicy::Skip] {
        assert_eq!(listed(&segments, 0..99, policy), [(0, 9), (9, 20)]);
    }
}

#[test]
fn layout_removes_overlaps_and_skipped_gaps() {
    let segments = [
        segment(1, 0, 0..10),
        segment(1, 1, 10..12),
        twin(2, segment(1, 0, 9..20)),
        twin(3, segment(1, 0, 12..15)),
        segment(4, 0, 22..30),
    ];
    let layout = |policy| {
        let (placed, duration) = spans_of(&segments, 2..25, policy)[0].layout();
        let shifts = placed.iter().map(|it| (it.segment.start_micros / SECOND, it.shift_micros / SECOND));
        (shifts.collect::<Vec<_>>(), duration / SECOND)
    };
    assert_eq!(layout(GapPolicy::Stop), (vec![(0, -2), (9, 7), (22, 20)], 23));
    assert_eq!(layout(GapPolicy::Skip), (vec![(0, -2), (9, 7), (22, 18)], 21));
}

#[test]
fn slow_clock_hides_no_footage() {
    // The node has restarted with its clock 12 s behind. In the second case the clock is soon corrected.
    for (restarted, end, overlap) in [(88..130, 130, 12), (88..95, 100, 7)] {
        let segments = [segment(1, 0, 0..100), segment(2, 0, restarted.clone())];
        assert_eq!(listed(&segments, 0..200, GapPolicy::Stop), [(0, 100), (restarted.start, restarted.end)]);
        let [span] = &spans_of(&segments, 0..200, GapPolicy::Skip)[..] else { panic!("an export is one span") };
        assert_eq!((span.interval(), span.gaps().count()), (0..end * SECOND, 0));
        assert_eq!((span.layout().1, span.overlap_micros()), ((end + overlap) * SECOND, overlap * SECOND));
    }
}

#[test]
fn seek_finds_the_same_samples_as_a_scan() {
    for lag in [0, 3 * SECOND, -3 * SECOND] {
        let options = RecordingOptions { segment_duration: Duration::MAX, ..OPTIONS };
        let file = record(options, &units(40, lag), |_| tracks()).remove(0);
        let (movie, fragments) = index(&file.bytes).unwrap();
        let offset_of = |samples: &[Sample]| samples.iter().map(|sample| sample.offset).min().unwrap();
        let mut points = mp4::FragmentIndex::new(index(&file.bytes).unwrap().0);
        let mut chunks = ChunkIndex::default();
        for samples in &fragments {
            points.add(offset_of(samples), samples);
            chunks.add_fragment(offset_of(samples)..offset_of(samples), samples, &movie.tracks);
        }
        for micros in (0..36 * SECOND).step_by(730_000) {
            let select_from = |offset: u64| {
                let mut clip = Clip::plain(&movie.tracks, 3 * SECOND);
                let later = fragments.iter().filter(|samples| offset_of(samples) >= offset);
                later.flat_map(|samples| clip.select(0, -micros, samples.clone())).collect::<Vec<_>>()
            };
            let indexed = movie.seek_offset(&points.to_bytes()[8..], micros).unwrap();
            assert!(micros < 10 * SECOND || indexed > offset_of(&fragments[2]));
            assert_eq!(select_from(indexed), select_from(0), "{micros}");
            assert_eq!(select_from(chunks.seek_offset(micros)), select_from(0), "{micros}");
        }
    }
}

#[test]
fn each_track_ends_where_the_next_run_continues_it() {
    let frames = |range: Range<i64>, delay| range.map(move |n| sample(0, n * 3600, delay, n % 5 == 0));
    // The next run starts with audio, and has its first keyframe five frames later.
    let next: Vec<Sample> = frames(5..7, 0).chain([sample(1, 0, 0, true)]).collect();
    let mut clip = Clip::plain(&entries(), 10 * SECOND);
    clip.begin_run(Some((&next, SECOND)));
    let audio = [47_000, 48_000].map(|dts| sample(1, dts, 0, true));
    let mut selected = clip.select(0, 0, frames(0..50, 3600).chain(audio).collect());
    clip.begin_run(None);
    selected.extend(clip.select(1, SECOND, next));
    assert!(video_times(&selected).into_iter().eq((1..=30).map(|n| n * 3600).chain([30 * 3600 + 1, 31 * 3600])));
    assert!(selected.iter().filter(|it| it.sample.track == 1).map(|it| it.segment).eq([0, 1]));
}

#[test]
fn rounding_repeats_no_frame_where_two_runs_meet() {
    let frames = |count| (0..count).map(|n| sample(0, n * 3600, 0, n % 25 == 0)).collect::<Vec<_>>();
    let one_tick_late = SECOND + 12;
    let mut clip = Clip::plain(&entries(), 10 * SECOND);
    clip.begin_run(Some((&frames(1), one_tick_late)));
    assert_eq!(clip.select(0, 0, frames(30)).len(), 25);
}

#[test]
fn still_frame_is_shown_from_the_start() {
    let mut units = units(30, 0);
    units.retain(|unit| unit.track == TrackId(1) || !(28 * 3600..25 * 90_000).contains(&unit.dts));
    let files = record(OPTIONS, &units, |_| tracks());
    let times = |clip, start| video_times(&select(clip, &files, start * SECOND).concat());
    assert_eq!(times(Clip::plain(&entries(), 2 * SECOND), 3), [-7200, -3600, 0]);
    assert_eq!(times(Clip::fragmented(&entries(), 2 * SECOND), 3), [0, 1, 2]);
    assert_eq!(times(Clip::plain(&entries(), 2 * SECOND), 24)[..4], [-7200, -3600, 0, 90_000]);
    assert_eq!(times(Clip::plain(&entries(), 24 * SECOND), 3)[..4], [-7200, -3600, 0, 22 * 90_000]);
}

#[test]
fn entry_describes_other_video_parameters() {
    let Codec::H264(mut config) = tracks().get(TrackId(0)).unwrap().codec.clone() else { unreachable!() };
    config.sps = vec![hex(H264_SPS_BASELINE)];
    let resized = mp4::TrackEntry::of(&Track { codec: Codec::H264(config), clock_rate: ClockRate::VIDEO }).unwrap();
    let mono = AacConfig { asc: aac::build_asc(2, 48_000, 1).unwrap(), sample_rate: 48_000, channels: 1 };
    let mono = mp4::TrackEntry::of(&Track { codec: Codec::Aac(mono), clock_rate: entries()[1].rate }).unwrap();
    let [video, audio] = &entries()[..] else { unreachable!() };
    assert!(*video != resized && video.describes(&resized) && audio.describes(audio));
    assert!(!audio.describes(&mono) && !video.describes(audio));
}

#[test]
fn entry_describes_another_spelling_of_its_aac_config() {
    let entry = |asc: &str| {
        let codec = Codec::Aac(AacConfig { asc: hex(asc), sample_rate: 48_000, channels: 2 });
        mp4::TrackEntry::of(&Track { codec, clock_rate: entries()[1].rate }).unwrap()
    };
    let [plain, without_sbr, short_frames] = ["1190", "119056e500", "1194"].map(entry);
    assert!(plain != without_sbr && plain.describes(&without_sbr) && without_sbr.describes(&plain));
    assert!(!plain.describes(&short_frames));
}

#[test]
fn clip_has_the_frame_whose_date_was_rounded_up() {
    let frames = (0..10).map(|n| sample(0, n * 3600, 0, n == 0));
    let selected = Clip::plain(&entries(), SECOND).select(0, -200_011, frames.collect());
    assert_eq!(video_times(&selected)[5], 0);
}
