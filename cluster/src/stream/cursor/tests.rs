use super::super::log::{ExpectedLiveEdge, LogLimits};
use super::super::testing::{at, entry, entry_on};
use weft_proto::id::{Epoch, Position};

use super::*;
use crate::metrics::skipped_on_this_thread;

const PLAYER: Join = Join { from: Start::NewestGroup, times: Times::Squeezed, pace: None };

/// Frames 40 ms apart, a keyframe every `gop`.
fn log(frames: u64, gop: u64) -> Log {
    let mut log = Log::new(LogLimits::default());
    (0..frames).for_each(|n| log.push(entry(n, n % gop == 0, 1000)));
    log
}

fn read(cursor: &mut Cursor, log: &Log, now: Now) -> Vec<u64> {
    let mut out = Vec::new();
    while cursor.read(log, now, None, &mut out).more {}
    out.iter().map(|delivery| delivery.entry.position.seq).collect()
}

#[test]
fn player_gets_compressed_newest_group() {
    let log = log(240, 100);
    let mut cursor = Cursor::new(PLAYER, StartLimits::default());
    let mut out = Vec::new();
    cursor.read(&log, at(239), None, &mut out);
    assert_eq!(out.first().unwrap().entry.position.seq, 200);
    assert_eq!(out.len(), 40);
    let pts: Vec<i64> = out.iter().map(|delivery| delivery.pts(ClockRate::VIDEO)).collect();
    assert!(pts.windows(2).all(|pair| pair[0] < pair[1]));
    assert_eq!(pts[39], 239 * 3600, "the live edge keeps its timestamp");
    assert!(pts[39] - pts[0] <= 9000, "the burst spans 100 ms at most");
}

#[test]
fn omitted_frames_count_as_skipped_only_after_the_first() {
    let mut log = Log::new(LogLimits::default());
    for n in 0..10 {
        let omitted_bytes = if n < 4 || n == 7 { 1000 } else { 0 };
        log.push(Arc::new(Entry { omitted_bytes, ..Entry::clone(&entry(n, n % 4 == 0, 1000)) }));
    }
    let mut cursor =
        Cursor::new(Join { from: Start::Everything, times: Times::True, pace: None }, StartLimits::default());
    assert_eq!(read(&mut cursor, &log, at(1000)), [4, 5, 6, 8, 9]);
    assert_eq!(cursor.take_skipped(), 1);
}

#[test]
fn relay_gets_original_timestamps() {
    let log = log(120, 100);
    let mut cursor = Cursor::new(Join { times: Times::True, ..PLAYER }, StartLimits::default());
    let mut out = Vec::new();
    cursor.read(&log, at(119), None, &mut out);
    assert_eq!(out[0].pts(ClockRate::VIDEO), 100 * 3600);
}

#[test]
fn oversized_group_requests_keyframe() {
    let mut log = log(260, 1000);
    let mut cursor = Cursor::new(PLAYER, StartLimits::default());
    let mut out = Vec::new();
    assert!(cursor.read(&log, at(259), None, &mut out).keyframe_wanted);
    assert!(out.is_empty());
    log.push(entry(260, false, 1000));
    log.push(entry(261, true, 1000));
    assert_eq!(read(&mut cursor, &log, at(261)), [261]);
}

#[test]
fn audio_starts_at_live_edge() {
    let mut log = Log::new(LogLimits::default());
    for n in 0..100 {
        log.push(entry_on(0, n, n == 0, 1000));
        log.push(entry_on(1, n, true, 100));
    }
    let mut cursor = Cursor::new(PLAYER, StartLimits::default());
    let mut out = Vec::new();
    cursor.read(&log, at(99), None, &mut out);
    let audio = out.iter().filter(|delivery| delivery.entry.unit.track.0 == 1).count();
    assert_eq!(out.len() - audio, 100);
    assert!((1..=3).contains(&audio), "{audio}");
}

#[test]
fn slow_reader_skips_to_newest_group() {
    let mut log = log(10, 50);
    let mut cursor = Cursor::new(PLAYER, StartLimits::default());
    read(&mut cursor, &log, at(9));
    (10..160).for_each(|n| log.push(entry(n, n % 50 == 0, 1000)));
    let seqs = read(&mut cursor, &log, at(160));
    assert_eq!(seqs.first(), Some(&150));
    assert_eq!((cursor.take_skipped(), skipped_on_this_thread("evicted")), (140, 140), "the log keeps 4 of the 6 s");
    assert_eq!(cursor.take_skipped(), 0);
}

#[test]
fn backlog_within_group_is_compressed() {
    let mut log = log(10, 1000);
    let mut cursor = Cursor::new(PLAYER, StartLimits::default());
    read(&mut cursor, &log, at(9));
    (10..110).for_each(|n| log.push(entry(n, false, 1000)));
    let mut out = Vec::new();
    cursor.read(&log, at(110), None, &mut out);
    assert_eq!(out.len(), 100);
    let span = out.last().unwrap().pts(ClockRate::VIDEO) - out[0].pts(ClockRate::VIDEO);
    assert!(span <= 9000, "{span}");
    assert_eq!(cursor.take_skipped(), 0);
}

#[test]
fn live_reader_gets_packets_at_once() {
    let mut log = Log::new(LogLimits::default());
    let push = |log: &mut Log, n: u64| {
        log.push(Arc::new(Entry { generation: 1, ..Arc::into_inner(entry(n, n == 0, 1000)).unwrap() }));
    };
    (0..4).for_each(|n| push(&mut log, n));
    let mut cursor = Cursor::new(Join { from: Start::Live, ..PLAYER }, StartLimits::default());
    read(&mut cursor, &log, at(3));
    (4..6).for_each(|n| push(&mut log, n));
    assert_eq!(read(&mut cursor, &log, at(5)), [4, 5]);
}

#[test]
fn new_publisher_whose_keyframe_was_lost_starts_at_the_next() {
    // The relay notices the gap at the first unit behind it, which may be audio.
    for first_track in [0, 1] {
        let mut log = log(2, 25);
        let mut cursor = Cursor::new(PLAYER, StartLimits::default());
        read(&mut cursor, &log, at(1));
        for (n, track, key) in [(3, first_track, first_track == 1), (4, 0, false), (5, 0, true), (6, 0, false)] {
            let entry = Arc::into_inner(entry_on(track, n, key, 1000)).unwrap();
            log.push(Arc::new(Entry { generation: 1, missed: n == 3, ..entry }));
        }
        let mut video = read(&mut cursor, &log, at(6));
        video.retain(|n| *n != 3 || first_track == 0);
        assert_eq!(video, [5, 6]);
    }
}

#[test]
fn evicted_reader_resumes_at_keyframe() {
    let limits = LogLimits { group_bytes_max: 20_000, keep: Duration::from_millis(200), ..LogLimits::default() };
    let mut log = Log::new(limits);
    (0..10).for_each(|n| log.push(entry(n, n == 0, 1000)));
    let mut cursor = Cursor::new(PLAYER, StartLimits::default());
    read(&mut cursor, &log, at(9));
    (10..200).for_each(|n| log.push(entry(n, false, 1000)));
    assert_eq!(read(&mut cursor, &log, at(200)), Vec::<u64>::new());
    log.push(entry(200, false, 1000));
    log.push(entry(201, true, 1000));
    log.push(entry(202, false, 1000));
    assert_eq!(read(&mut cursor, &log, at(202)), [201, 202]);
    assert_eq!((cursor.take_skipped(), skipped_on_this_thread("evicted")), (190, 190));
}

/// Pushes one video and one audio unit every 40 ms.
fn both(log: &mut Log, units: Range<u64>, gop: u64) {
    for n in units {
        log.push(entry_on(0, n, n % gop == 0, 1000));
        log.push(entry_on(1, n, true, 100));
    }
}

/// Returns a log with `units` units per track, and a player that has read all of them.
fn followed(units: u64, gop: u64) -> (Log, Cursor) {
    let mut log = Log::new(LogLimits::default());
    both(&mut log, 0..units, gop);
    let mut cursor = Cursor::new(PLAYER, StartLimits::default());
    read(&mut cursor, &log, at(units - 1));
    (log, cursor)
}

/// Returns the sequence numbers of the video units and of the audio units.
fn apart(out: &[Delivery]) -> (Vec<u64>, Vec<u64>) {
    let of = |track| {
        let units = out.iter().filter(|delivery| delivery.entry.unit.track.0 == track);
        units.map(|delivery| delivery.entry.position.seq).collect()
    };
    (of(0), of(1))
}

#[test]
fn audio_continues_while_video_waits() {
    let (mut log, mut cursor) = followed(10, 1000);
    both(&mut log, 10..20, 1000);
    let mut out = Vec::new();
    cursor.read_independent(&log, &mut out);
    assert_eq!(apart(&out), (vec![], (10..20).collect()));
    out.clear();
    both(&mut log, 20..22, 1000);
    cursor.read_independent(&log, &mut out);
    assert_eq!(apart(&out), (vec![], vec![20, 21]));
    out.clear();
    both(&mut log, 22..23, 1000);
    cursor.read(&log, at(22), None, &mut out);
    assert_eq!(apart(&out), ((10..23).collect(), vec![22]), "video is complete and audio is not repeated");
    assert_eq!(cursor.take_skipped(), 0);
}

#[test]
fn skip_count_excludes_delivered_audio() {
    let (mut log, mut cursor) = followed(10, 50);
    both(&mut log, 10..60, 50);
    let mut out = Vec::new();
    cursor.read_independent(&log, &mut out);
    assert_eq!(apart(&out).1, (10..60).collect::<Vec<_>>());
    out.clear();
    cursor.read(&log, at(59), None, &mut out);
    assert_eq!(apart(&out), ((50..60).collect(), vec![]));
    assert_eq!((cursor.take_skipped(), skipped_on_this_thread("slow_reader")), (40, 40));
}

#[test]
fn repair_resends_the_group() {
    let mut log = Log::new(LogLimits::default());
    both(&mut log, 0..30, 1000);
    let mut cursor = Cursor::new(PLAYER, StartLimits::default());
    let mut out = Vec::new();
    cursor.read(&log, at(29), None, &mut out);
    assert!(!cursor.repair(&log, at(29), true, 1 << 20), "no time before the live edge");
    let last = out.last().unwrap().entry.dts_micros;
    both(&mut log, 30..36, 1000);
    out.clear();
    cursor.read_independent(&log, &mut out);
    assert!(!cursor.repair(&log, at(35), false, 1 << 20), "nothing newer");
    assert!(!cursor.repair(&log, at(35), true, 1000), "too much");
    assert!(cursor.repair(&log, at(35), true, 1 << 20));
    out.clear();
    cursor.read(&log, at(35), None, &mut out);
    assert_eq!(apart(&out), ((0..36).collect(), vec![]), "audio is not repeated");
    let times: Vec<i64> = out.iter().map(|delivery| delivery.dts(ClockRate::VIDEO)).collect();
    assert!(times.windows(2).all(|pair| pair[0] < pair[1]), "{times:?}");
    assert!(ClockRate::VIDEO.to_micros(times[0]) > last, "no reader goes back in time");
    assert_eq!(cursor.take_skipped(), 0);
}

#[test]
fn repair_follows_compressed_timestamps() {
    let mut log = Log::new(LogLimits::default());
    both(&mut log, 0..200, 1000);
    let mut cursor = Cursor::new(Join { pace: Some(50_000), ..PLAYER }, StartLimits::default());
    let mut out = Vec::new();
    assert!(cursor.read(&log, at(199), None, &mut out).resume_at.is_some());
    let last = out.iter().map(|delivery| delivery.dts(ClockRate::VIDEO)).max().unwrap();
    out.clear();
    both(&mut log, 200..207, 1000);
    cursor.read_independent(&log, &mut out);
    assert!(cursor.repair(&log, at(206), true, 1 << 20));
    out.clear();
    cursor.read(&log, at(206), None, &mut out);
    let (video_frames, _) = apart(&out);
    assert_eq!(video_frames[0], 0);
    assert!(out[0].dts(ClockRate::VIDEO) > last, "no reader goes back in time");
}

#[test]
fn early_audio_keeps_its_timestamps() {
    let (mut log, mut cursor) = followed(200, 1000);
    both(&mut log, 200..206, 1000);
    let mut out = Vec::new();
    cursor.read_independent(&log, &mut out);
    // The newest audio is slightly behind the newest video.
    log.push(entry_on(0, 206, false, 1000));
    log.push(entry_on(0, 207, false, 1000));
    assert!(cursor.repair(&log, at(207), true, 1 << 20));
    log.push(entry_on(1, 206, true, 100));
    out.clear();
    cursor.read(&log, at(207), None, &mut out);
    let audio: Vec<_> = out.iter().filter(|delivery| delivery.entry.unit.track.0 == 1).collect();
    assert_eq!(audio.len(), 1);
    assert_eq!(audio[0].squeeze, None);
}

#[test]
fn repair_jumps_to_new_group() {
    let (mut log, mut cursor) = followed(30, 1000);
    both(&mut log, 30..33, 1000);
    log.push(entry_on(0, 33, true, 1000));
    assert!(cursor.repair(&log, at(33), false, 1 << 20));
    let mut out = Vec::new();
    cursor.read(&log, at(33), None, &mut out);
    assert_eq!(apart(&out).0, [33]);
    assert_eq!((cursor.take_skipped(), skipped_on_this_thread("repair")), (6, 6));
}

#[test]
fn late_reader_drops_discardable_frames() {
    let mut log = log(1, 1000);
    let mut cursor = Cursor::new(PLAYER, StartLimits::default());
    read(&mut cursor, &log, at(0));
    for n in 1..20 {
        let mut unit = entry(n, false, 1000);
        Arc::get_mut(&mut unit).unwrap().unit.discardable = n % 2 == 0;
        log.push(unit);
    }
    // 800 ms after the first frame, discardable frames older than 500 ms are dropped.
    assert_eq!(read(&mut cursor, &log, at(20)), [1, 3, 5, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19]);
    assert_eq!((cursor.take_skipped(), skipped_on_this_thread("discardable")), (3, 3));
}

#[test]
fn excused_wait_drops_nothing() {
    let mut log = log(1, 1000);
    let mut cursor = Cursor::new(PLAYER, StartLimits::default());
    read(&mut cursor, &log, at(0));
    for n in 1..20 {
        let mut unit = entry(n, n == 10, 1000);
        Arc::get_mut(&mut unit).unwrap().unit.discardable = n % 2 == 1;
        log.push(unit);
    }
    cursor.excuse_wait(Duration::from_millis(700));
    assert_eq!(read(&mut cursor, &log, at(28)), Vec::from_iter(1..20));
}

#[test]
fn paced_burst_waits_for_tokens() {
    let log = log(100, 100);
    let join = Join { pace: Some(1_000_000), ..PLAYER };
    let mut cursor = Cursor::new(join, StartLimits::default());
    let mut out = Vec::new();
    let state = cursor.read(&log, at(99), None, &mut out);
    assert_eq!(out.len(), 32);
    let resume = state.resume_at.unwrap();
    assert!(resume.since(at(99)) <= Duration::from_millis(2));
    out.clear();
    cursor.read(&log, at(99).after(Duration::from_millis(10)), None, &mut out);
    assert!((9..=11).contains(&out.len()), "{}", out.len());
}

#[test]
fn relay_resumes_at_known_position() {
    let log = log(100, 50);
    let known = log.get(60).unwrap().position;
    let mut cursor =
        Cursor::new(Join { from: Start::After(known), times: Times::True, pace: None }, StartLimits::default());
    assert_eq!(read(&mut cursor, &log, at(99)).first(), Some(&61));
}

/// Returns a relayed log that has received `frames` frames, while its parent has reached frame `newest`.
fn arriving(frames: u64, newest: u64) -> Log {
    let mut log = log(frames, 250);
    let position = Position { epoch: Epoch(1), seq: newest };
    log.expect(ExpectedLiveEdge { live_micros: newest as i64 * 40_000, at: at(newest), newest: position });
    log
}

#[test]
fn partial_group_compresses_to_live_edge() {
    let mut log = arriving(3, 100);
    let mut cursor = Cursor::new(PLAYER, StartLimits::default());
    let mut out = Vec::new();
    cursor.read(&log, at(101), None, &mut out);
    for n in 3..=120 {
        let mut late = Arc::into_inner(entry(n, false, 10)).unwrap();
        late.arrived = at(n.max(110));
        log.push(Arc::new(late));
    }
    cursor.read(&log, at(121), None, &mut out);
    let times: Vec<i64> = out.iter().map(|delivery| delivery.pts(ClockRate::VIDEO)).collect();
    // The live edge is frame 101, at 4,040 ms. Earlier frames are compressed into the preceding 100 ms.
    assert_eq!(times[0], 3_940 * 90);
    assert!(times.windows(2).all(|pair| pair[0] < pair[1]), "{times:?}");
    assert_eq!(times[110], 4_400 * 90, "timestamps after the edge are unchanged");
}

#[test]
fn player_waits_for_relayed_group() {
    let mut log = arriving(0, 100);
    let mut cursor = Cursor::new(PLAYER, StartLimits::default());
    assert_eq!(read(&mut cursor, &log, at(101)), [0; 0]);
    log.push(entry_on(1, 1, true, 10));
    assert_eq!(read(&mut cursor, &log, at(102)), [0; 0], "audio alone does not start a reader");
    log.push(entry(2, true, 10));
    log.push(entry(3, false, 10));
    assert_eq!(read(&mut cursor, &log, at(103)), [2, 3]);
}

#[test]
fn expected_live_edge_expires() {
    let log = arriving(3, 100);
    assert_eq!(log.live_micros(at(101)), Some(4_040_000));
    assert_eq!(log.live_micros(at(100 + 75)), Some(80_000), "three seconds later");
    let log = arriving(101, 100);
    assert_eq!(log.live_micros(at(110)), Some(4_000_000), "all entries have arrived");
}

/// Reads over a link that carries one video frame in `every`. Returns the frames and whether a keyframe was requested.
fn narrow(cursor: &mut Cursor, log: &mut Log, units: Range<u64>, gop: u64, every: u64) -> (Vec<u64>, bool) {
    let (mut out, mut requested) = (Vec::new(), false);
    for n in units {
        both(log, n..n + 1, gop);
        if n % every == 0 {
            requested |= cursor.read(log, at(n), Some(1), &mut out).keyframe_wanted;
        }
        cursor.read_independent(log, &mut out);
    }
    let (video_frames, audio) = apart(&out);
    assert!(audio.windows(2).all(|pair| pair[0] + 1 == pair[1]), "all audio, once: {audio:?}");
    (video_frames, requested)
}

#[test]
fn narrow_link_limits_video() {
    let mut log = Log::new(LogLimits::default());
    both(&mut log, 0..10, 1000);
    let mut cursor = Cursor::new(PLAYER, StartLimits::default());
    let mut out = Vec::new();
    assert!(cursor.read(&log, at(9), Some(2500), &mut out).more);
    assert_eq!(apart(&out).0, [0, 1, 2], "the third frame exceeds the capacity");
    out.clear();
    assert!(cursor.read(&log, at(9), Some(0), &mut out).more);
    assert_eq!(apart(&out).0, [0; 0]);
    assert!(!cursor.read(&log, at(9), Some(100_000), &mut out).more);
    assert_eq!(apart(&out).0, (3..10).collect::<Vec<_>>());
}

#[test]
fn congested_video_skips_to_keyframe() {
    let (mut log, mut cursor) = followed(1, 60);
    let (given, requested) = narrow(&mut cursor, &mut log, 1..120, 60, 2);
    // After 54 frames the reader is over a second behind, and there is no newer entry point yet.
    assert_eq!(
        given[..35],
        [&(1..30).collect::<Vec<_>>()[..], &(60..66).collect::<Vec<_>>()[..]].concat(),
        "{given:?}"
    );
    assert!(!requested, "a keyframe would burden other readers");
    assert_eq!(cursor.take_skipped(), 30);
}

#[test]
fn congested_burst_skips_to_newer_group() {
    let mut log = Log::new(LogLimits::default());
    both(&mut log, 0..90, 100);
    let mut cursor = Cursor::new(PLAYER, StartLimits::default());
    let (before, requested) = narrow(&mut cursor, &mut log, 90..100, 100, 1);
    assert_eq!((before, requested), ((0..10).collect(), false));
    let (after, requested) = narrow(&mut cursor, &mut log, 100..130, 100, 1);
    assert_eq!(after[..17], [&(10..26).collect::<Vec<_>>()[..], &[100]].concat());
    assert!(!requested, "a keyframe is available");
}

#[test]
fn stale_video_waits_for_keyframe() {
    let (mut log, mut cursor) = followed(1, 1000);
    let mut out = Vec::new();
    both(&mut log, 1..21, 1000);
    assert!(!cursor.read(&log, at(20), Some(1), &mut out).keyframe_wanted);
    both(&mut log, 21..70, 1000);
    assert!(!cursor.read(&log, at(69), Some(1), &mut out).keyframe_wanted);
    assert_eq!(apart(&out).0, [1, 2], "it is more than a second late, and may still catch up");
    out.clear();
    both(&mut log, 70..100, 1000);
    assert!(cursor.read(&log, at(99), Some(1), &mut out).keyframe_wanted);
    assert_eq!(apart(&out).0, [0; 0], "it is three seconds behind");
    assert_eq!((cursor.take_skipped(), skipped_on_this_thread("slow_reader")), (97, 97));
    both(&mut log, 100..102, 101);
    both(&mut log, 102..104, 1000);
    cursor.read(&log, at(103), Some(100_000), &mut out);
    assert_eq!(apart(&out).0, [101, 102, 103]);
}

#[test]
fn skip_delivers_earlier_audio() {
    let (mut log, mut cursor) = followed(1, 1000);
    both(&mut log, 1..40, 1000);
    let mut out = Vec::new();
    cursor.read_independent(&log, &mut out);
    // These arrive together, and the link has capacity at the next read.
    log.push(entry_on(1, 40, true, 100));
    log.push(entry_on(0, 40, true, 1000));
    cursor.read(&log, at(40), Some(1), &mut out);
    assert_eq!(apart(&out), (vec![40], (1..41).collect()));
    assert_eq!(cursor.take_skipped(), 39);
}
