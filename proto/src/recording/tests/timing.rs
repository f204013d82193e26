//! Late tracks and date jumps.

use super::*;

const SECOND: i64 = 1_000_000;

fn summaries(files: &[File]) -> Vec<SegmentSummary> {
    let summary = |file: &File| SegmentSummary {
        file: String::new(),
        start_micros: file.start_micros,
        duration_micros: file.duration_micros.unwrap(),
        link: index(&file.bytes).unwrap().0.link,
        tracks_checksum: 0,
    };
    files.iter().map(summary).collect()
}

fn span_times(segments: &[SegmentSummary]) -> Vec<(i64, i64)> {
    let spans = spans(segments, &(i64::MIN..i64::MAX), GapPolicy::Stop, |_, _| true);
    spans.iter().map(|span| (span.interval().start, span.interval().end)).collect()
}

/// Records 8 s. From 2.5 s on, the date is off by `step_micros`.
fn record_with_step(options: RecordingOptions, step_micros: i64) -> Vec<File> {
    record_with_shift(options, |micros| if micros >= 2_500_000 { step_micros } else { 0 })
}

/// `shift` gives the change of the date at each path time.
fn record_with_shift(options: RecordingOptions, shift: impl Fn(i64) -> i64) -> Vec<File> {
    let (mut segmenter, mut events, tracks) = (RecordingSegmenter::new(options, [1; 16]), Vec::new(), tracks());
    for unit in units(8, 0) {
        let micros = tracks.get(unit.track).unwrap().clock_rate.to_micros(unit.dts);
        let zero = WallClock::from_unix_micros(ZERO.unix_micros() + shift(micros));
        segmenter.push(&unit, &tracks, zero, &mut events);
    }
    segmenter.finish(&mut events);
    files_of(events)
}

#[test]
fn late_track_loses_no_frames() {
    for lag_micros in [-9 * SECOND, -2 * SECOND, 1_500_000, 2 * SECOND, 9 * SECOND] {
        for part_bytes_max in [30, 1 << 20] {
            let files = record(RecordingOptions { part_bytes_max, ..OPTIONS }, &units(30, lag_micros), |_| tracks());
            assert_eq!(counts(&files), [750, 1380], "{lag_micros}");
            assert!(files.len() >= 3, "{lag_micros}");
        }
    }
}

#[test]
fn silence_at_a_cut_loses_no_frames() {
    let (mut segmenter, mut events) = (RecordingSegmenter::new(OPTIONS, [1; 16]), Vec::new());
    for unit in units(10, 2 * SECOND) {
        segmenter.push(&unit, &tracks(), ZERO, &mut events);
        segmenter.flush(&mut events);
    }
    segmenter.finish(&mut events);
    assert_eq!(counts(&files_of(events)), [250, 460]);
}

#[test]
fn late_first_keyframe_is_kept() {
    let mut units = units(5, -2 * SECOND);
    units.retain(|unit| unit.track == TrackId(0) || unit.dts > 0);
    assert_eq!(counts(&record(OPTIONS, &units, |_| tracks())), [125, 229]);
}

#[test]
fn dropped_frames_are_counted() {
    let (mut segmenter, mut events) = (RecordingSegmenter::new(OPTIONS, [1; 16]), Vec::new());
    units(30, 15 * SECOND).iter().for_each(|unit| segmenter.push(unit, &tracks(), ZERO, &mut events));
    segmenter.finish(&mut events);
    let ([video, audio], dropped) = (counts(&files_of(events)), segmenter.take_dropped() as usize);
    assert!(dropped > 0);
    assert_eq!((video, audio + dropped), (750, 1380));
}

#[test]
fn lead_in_holds_early_audio() {
    let files = record(OPTIONS, &units(20, -2 * SECOND), |_| tracks());
    let (summaries, entries) = (summaries(&files), index(&files[0].bytes).unwrap().0.tracks);
    let start = files[7].start_micros;
    let run = runs(&summaries, &(start..start + 3 * SECOND), |_, _| true).remove(0);
    let read = &files[7 - run.lead_in.len()..7 + run.segments.len()];
    let samples = select(Clip::plain(&entries, 3 * SECOND), read, start).concat();
    let counts = [0, 1].map(|track| samples.iter().filter(|it| it.sample.track == track).count());
    assert!(counts[0] == 75 && (140..=141).contains(&counts[1]), "{counts:?}");
}

#[test]
fn date_jump_starts_a_span() {
    for segment_duration in [2, 3600].map(Duration::from_secs) {
        for step in [3 * SECOND, 172_800 * SECOND, -3 * SECOND + 1] {
            let files = record_with_step(RecordingOptions { segment_duration, ..OPTIONS }, step);
            assert_eq!(counts(&files), [200, 368]);
            assert_eq!(span_times(&summaries(&files)), [(0, 3 * SECOND), (3 * SECOND + step, 8 * SECOND + step)]);
        }
    }
}

#[test]
fn drift_keeps_the_span() {
    let files =
        record_with_step(RecordingOptions { segment_duration: Duration::from_secs(3600), ..OPTIONS }, 1_100_000);
    assert_eq!((files.len(), span_times(&summaries(&files))), (2, vec![(0, 9_100_000)]));
}

#[test]
fn fast_drift_within_a_group_keeps_the_span() {
    let files = record_with_shift(OPTIONS, |micros| (micros - 2_100_000).clamp(0, 800_000) * 3);
    assert_eq!(span_times(&summaries(&files)), [(0, 10_400_000)]);
}

#[test]
fn linked_segments_split_at_a_date_jump() {
    let mut segments = summaries(&record(OPTIONS, &units(4, 0), |_| tracks()));
    segments[1].start_micros += 100 * SECOND;
    assert_eq!(span_times(&segments), [(0, 2 * SECOND), (102 * SECOND, 104 * SECOND)]);
}

#[test]
fn overlapping_runs_stay_whole() {
    let mut segments = summaries(&record_with_step(OPTIONS, -2_900_000));
    segments.sort_by_key(|segment| segment.start_micros);
    segments.sort_by_key(SegmentSummary::sort_key);
    assert_eq!(span_times(&segments), [(0, 3 * SECOND), (100_000, 5_100_000)]);
}

/// The video and audio frames in the files, if the process is killed after these units.
fn counts_after_a_kill(options: RecordingOptions, absent_since: Option<i64>, units: &[Unit]) -> [usize; 2] {
    let mut segmenter = RecordingSegmenter::new(options, [1; 16]);
    segmenter.set_audio_absent_since(absent_since);
    let tracks = tracks();
    let mut events = Vec::new();
    units.iter().for_each(|unit| segmenter.push(unit, &tracks, ZERO, &mut events));
    counts(&files_of(events))
}

/// Units whose audio is filled silence from this second on.
fn units_with_silence(seconds: i64, from_second: i64) -> Vec<Unit> {
    let is_silence = |unit: &Unit| unit.track == TrackId(1) && unit.dts >= from_second * 48_000;
    units(seconds, 0).into_iter().map(|unit| Unit { discardable: is_silence(&unit), ..unit }).collect()
}

#[test]
fn new_run_of_a_mute_camera_is_written_promptly() {
    let options = RecordingOptions { segment_duration: Duration::MAX, ..OPTIONS };
    let audio_frames = |absent_since| counts_after_a_kill(options, absent_since, &units_with_silence(5, 0))[1];
    assert_eq!(audio_frames(None), 0, "the audio may only be late");
    assert!(audio_frames(Some(-60_000_000)) > 2 * 47);
}

#[test]
fn video_does_not_wait_for_stopped_audio() {
    for segment_duration in [2, 6, 3600].map(Duration::from_secs) {
        let options = RecordingOptions { segment_duration, ..OPTIONS };
        for seconds in 5..30 {
            let [video, _] = counts_after_a_kill(options, None, &units_with_silence(seconds, 4));
            assert!(video as i64 >= (seconds - 1) * 25, "{video} frames of {seconds} s, {segment_duration:?}");
        }
        assert_eq!(counts(&record(options, &units_with_silence(30, 4), |_| tracks())), [750, 1380]);
    }
}

#[test]
fn small_change_of_the_date_cuts_once_a_minute() {
    let options = RecordingOptions { segment_duration: Duration::from_secs(3_600), ..OPTIONS };
    let (mut segmenter, mut events) = (RecordingSegmenter::new(options, [1; 16]).with_exact_dates(), Vec::new());
    let tracks = tracks();
    for unit in units(100, 0) {
        let corrections = tracks.get(unit.track).unwrap().clock_rate.to_micros(unit.dts) / (10 * SECOND);
        let zero = WallClock::from_unix_micros(ZERO.unix_micros() + corrections * 80_000);
        segmenter.push(&unit, &tracks, zero, &mut events);
    }
    segmenter.finish(&mut events);
    let segments = summaries(&files_of(events));
    assert_eq!(Vec::from_iter(segments.iter().map(|segment| segment.start_micros)), [0, 10_080_000, 70_560_000]);
    assert_eq!(span_times(&segments).len(), 1);
}
