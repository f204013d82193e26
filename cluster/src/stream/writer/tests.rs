use weft_proto::media::{Codec, H264Config, TrackId};
use weft_proto::time::WallClock;

use super::super::testing::{at, tracks, unit};
use super::*;

fn origin() -> TimeOrigin {
    TimeOrigin::new(at(0), WallClock::default())
}

fn writer() -> Writer {
    let mut writer = Writer::new(Epoch(5), origin(), Cadence::default());
    writer.begin(tracks());
    writer
}

#[test]
fn lost_progress_resumes_with_higher_numbers() {
    let mut lost = Writer::new(Epoch(5), origin(), Cadence::default());
    lost.resume_without_progress(at(180));
    lost.begin(tracks());
    let first = lost.admit(unit(0, 0, true, 10), at(181)).unwrap();
    let segment = first.marks.and_then(|marks| marks.segment).unwrap();
    assert_eq!((segment.number, segment.discontinuities, segment.discontinuity), (72, 1, true));
    assert_eq!(first.dts_micros, 7_240_000, "timestamps follow the path's age");
    // Known numbers simply continue.
    lost.resume_without_progress(at(225));
    lost.begin(tracks());
    let next = lost.admit(unit(0, 0, true, 10), at(225)).unwrap();
    assert_eq!(next.marks.and_then(|marks| marks.segment).map(|segment| segment.number), Some(73));
}

#[test]
fn old_path_keeps_its_age() {
    let (hours, now) = (30 * 3_600_000_000_i64, at(0));
    let today = WallClock::from_unix_micros(1_800_000_000_000_000);
    let then = WallClock::from_unix_micros(today.unix_micros() - hours);
    let mut writer = Writer::new(Epoch(5), TimeOrigin::remembered(then, now, today), Cadence::default());
    writer.resume_without_progress(now);
    writer.begin(tracks());
    let first = writer.admit(unit(0, 0, true, 10), now).unwrap();
    assert_eq!(first.dts_micros, hours);
    let segment = first.marks.and_then(|marks| marks.segment).unwrap();
    assert!(segment.number >= 30 * 3_600 * 10, "above any earlier part number");
}

#[test]
fn recreated_path_uses_higher_numbers() {
    let today = |n| WallClock::from_unix_micros(1_800_000_000_000_000 + n * 40_000);
    let begun = |frame: i64| {
        let now = at(frame as u64);
        let mut writer = Writer::new(Epoch(5), TimeOrigin::new(now, today(frame)), Cadence::default());
        writer.begin_new(now);
        writer.begin(tracks());
        writer
    };
    let segments = |writer: &mut Writer, frames: std::ops::Range<i64>| -> Vec<_> {
        let admit = |n: i64| writer.admit(unit(0, n * 3600, n % 25 == 0, 10), at(n as u64)).unwrap().marks?.segment;
        frames.filter_map(admit).collect()
    };
    let before = segments(&mut begun(0), 0..3_000);
    assert!(!before[0].discontinuity, "a new path has no discontinuity");
    let after = segments(&mut begun(3_000), 3_000..3_100);
    assert!(after[0].number > before[before.len() - 1].number);
    assert_eq!([before[0].discontinuities, after[0].discontinuities], [0, 0]);
}

#[test]
fn new_epoch_starts_a_segment() {
    let mut writer = writer();
    let admit = |writer: &mut Writer, track: u8, n: i64| {
        let ticks = if track == 0 { n * 3600 } else { n * 1920 };
        writer.admit(unit(track, ticks, n == 0, 10), at(n as u64)).unwrap()
    };
    for n in 0..3 {
        admit(&mut writer, 0, n);
    }
    writer.set_epoch(Epoch(6));
    let audio = admit(&mut writer, 1, 3);
    assert_eq!(audio.position.epoch, Epoch(5), "audio stays in the open segment");
    let first = admit(&mut writer, 0, 3);
    assert_eq!((first.position.epoch, first.position.seq), (Epoch(6), 4));
    let segment = first.marks.and_then(|marks| marks.segment).unwrap();
    assert_eq!((segment.number, segment.independent, segment.discontinuity), (1, false, false));
    let next = writer.admit(unit(0, 4 * 3600, true, 10), at(4)).unwrap();
    assert_eq!(next.marks.and_then(|marks| marks.segment).map(|segment| segment.number), Some(2));
}

#[test]
fn timestamps_start_at_path_age() {
    let mut writer = writer();
    let first = writer.admit(unit(0, 77_000_000, true, 10), at(25)).unwrap();
    let second = writer.admit(unit(0, 77_003_600, false, 10), at(26)).unwrap();
    assert_eq!(first.dts_micros, 1_000_000);
    assert_eq!(second.unit.dts - first.unit.dts, 3600);
    let audio = writer.admit(unit(1, 41_066_667, true, 10), at(26)).unwrap();
    assert!((audio.dts_micros - first.dts_micros).abs() <= 21, "the tracks keep their offset");
}

#[test]
fn next_publisher_starts_with_discontinuity() {
    let mut writer = writer();
    writer.admit(unit(0, 0, true, 10), at(0)).unwrap();
    let last = writer.admit(unit(0, 90_000, false, 10), at(2)).unwrap();
    assert_eq!(writer.begin(tracks()), 2);
    let next = writer.admit(unit(0, 5, true, 10), at(3)).unwrap();
    assert!(next.dts_micros - last.dts_micros >= SPLICE_GAP_MICROS - 11);
    assert!(next.marks.unwrap().segment.unwrap().discontinuity);
    assert_eq!(next.marks.unwrap().segment.unwrap().number, 1);
    assert_eq!((next.generation, next.position), (2, Position { epoch: Epoch(5), seq: 2 }));
}

#[test]
fn only_video_waits_for_keyframe() {
    let mut writer = writer();
    assert!(writer.admit(unit(0, 0, false, 10), at(0)).is_none());
    assert!(writer.admit(unit(1, 0, true, 10), at(0)).is_some());
    assert!(writer.admit(unit(0, 3600, true, 10), at(1)).unwrap().group_start);
}

#[test]
fn backward_jump_stays_monotonic() {
    let mut writer = writer();
    writer.admit(unit(0, 900_000_000, true, 10), at(0)).unwrap();
    let before = writer.admit(unit(0, 900_003_600, false, 10), at(1)).unwrap();
    let after = writer.admit(unit(0, 0, true, 10), at(2)).unwrap();
    let later = writer.admit(unit(0, 3600, false, 10), at(3)).unwrap();
    assert_eq!((after.unit.dts - before.unit.dts, later.unit.dts - after.unit.dts), (3600, 3600));
    assert_eq!(after.marks.and_then(|marks| marks.segment), None, "nothing is missing, so no segment starts");
}

#[test]
fn audio_only_groups_last_one_second() {
    let mut writer = Writer::new(Epoch(1), origin(), Cadence::default());
    let audio = tracks().get(TrackId(1)).unwrap().clone();
    writer.begin(Tracks::new(vec![audio]).unwrap());
    let groups = (0..150).filter(|n| writer.admit(unit(0, n * 960, true, 10), at(*n as u64)).unwrap().group_start);
    assert_eq!(groups.collect::<Vec<_>>(), [0, 50, 100]);
}

#[test]
fn new_parameters_cause_discontinuity() {
    let mut writer = writer();
    writer.admit(unit(0, 0, true, 10), at(0)).unwrap();
    let changed = tracks().with_codec(TrackId(0), Codec::H264(H264Config { sps: vec![], pps: vec![b"x"[..].into()] }));
    writer.set_tracks(changed.clone());
    let next = writer.admit(unit(0, 3600, true, 10), at(1)).unwrap();
    assert!(next.marks.unwrap().segment.unwrap().discontinuity);
    writer.set_tracks(changed);
    assert_eq!(writer.admit(unit(0, 7200, true, 10), at(2)).unwrap().marks, None, "nothing changed");
}

#[test]
fn other_tracks_flow_through_a_change() {
    let mut writer = writer();
    let (video, stereo) = (tracks().get(TrackId(0)).unwrap().clone(), tracks().get(TrackId(1)).unwrap().clone());
    let first = writer.admit(unit(0, 90_000, true, 10), at(0)).unwrap();
    writer.admit(unit(1, 48_000, true, 10), at(0)).unwrap();
    let slower = Track { clock_rate: weft_proto::time::ClockRate::new(8_000).unwrap(), ..stereo };
    writer.set_tracks(Tracks::new(vec![slower, video]).unwrap());
    let frame = writer.admit(unit(1, 93_600, false, 10), at(1)).unwrap();
    let audio = writer.admit(unit(0, 8_320, true, 10), at(1)).unwrap();
    assert_eq!([frame.dts_micros, audio.dts_micros], [first.dts_micros + 40_000; 2]);
    assert_eq!(frame.generation, first.generation);
}

/// The first track starts at 2 s, is silent from 4 s, and returns at 6 s.
#[test]
fn marks_continue_while_the_first_rendition_is_silent() {
    let mut writer = Writer { lead_changes: true, ..Writer::new(Epoch(5), origin(), Cadence::default()) };
    writer.begin(Tracks::new(vec![tracks().get(TrackId(0)).unwrap().clone(); 2]).unwrap());
    let frames = (0..200).flat_map(|n| [(0, n), (1, n)]).filter(|(track, n)| *track == 1 || n / 50 % 2 == 1);
    let admit = |(track, n): (u8, i64)| writer.admit(unit(track, n * 3600, n % 25 == 0, 10), at(n as u64));
    let marked: Vec<Entry> = frames.filter_map(admit).filter(|entry| entry.marks.is_some()).collect();
    assert!(marked.windows(2).all(|pair| (1..=800_000).contains(&(pair[1].dts_micros - pair[0].dts_micros))));
    let groups = marked.iter().filter(|entry| entry.group_start).map(|it| (it.unit.dts / 90_000, it.unit.track.0));
    assert_eq!(groups.collect::<Vec<_>>(), [(1, 1), (2, 0), (3, 0), (5, 1), (6, 0), (7, 0)]);
}

#[test]
fn kept_timestamps_never_take_the_path_back() {
    let mut writer = Writer::new(Epoch(5), origin(), Cadence::default());
    let mut publish = |frames: &[i64]| {
        writer.begin(tracks());
        writer.keep_timestamps();
        let admit = |n: &i64| Some(writer.admit(unit(0, n * 3600, true, 10), at(0))?.unit.dts / 3600);
        frames.iter().map(admit).collect::<Vec<_>>()
    };
    assert_eq!(publish(&[9_000, 9_001]), [Some(9_000), Some(9_001)]);
    assert_eq!(publish(&[9_001, 9_002]), [None, Some(9_002)]);
    assert_eq!(publish(&[7]), [Some(9_007)], "the original has restarted");
    assert_eq!(publish(&[9_100, 9_400, 9_401]), [Some(9_100), Some(9_400), Some(9_401)], "a pause is kept");
}

#[test]
fn lost_units_leave_a_hole_in_positions() {
    let mut writer = writer();
    writer.admit(unit(0, 0, true, 10), at(0)).unwrap();
    writer.lose(3);
    assert_eq!(writer.admit(unit(0, 3600, false, 10), at(1)).unwrap().position.seq, 4);
}
