use super::super::super::log::LogLimits;
use super::super::super::start::{Join, Start, StartLimits, StartMode, Times};
use super::super::super::testing::{at, entry_on};
use super::super::Delivery;
use super::*;
use weft_proto::time::ClockRate;

/// The options for GStreamer: nothing is sent early.
const PACED: ReplayOptions = ReplayOptions { ahead: Duration::ZERO, whole: Duration::ZERO };
/// The options for libavformat clients.
const AHEAD: ReplayOptions = ReplayOptions { ahead: Duration::from_millis(1_240), whole: Duration::ZERO };

const fn join(how: ReplayOptions) -> Join {
    Join { from: Start::NewestGroup, times: Times::Replayed(how), pace: None }
}

/// Returns the timed deliveries of a reader that joins at frame `joins` and polls every 10 ms until frame `until`.
/// `groups` lists the keyframes.
fn watched(join: Join, limits: StartLimits, groups: &[u64], joins: u64, until: u64) -> Vec<(Now, Delivery)> {
    let mut log = Log::new(LogLimits::default());
    let mut cursor = Cursor::new(join, limits);
    let mut given = Vec::new();
    for n in 0..until {
        log.push(entry_on(0, n, groups.contains(&n), 1000));
        log.push(entry_on(1, n, true, 100));
        for now in (0..4).map(|quarter| at(n).after(Duration::from_millis(quarter * 10))).filter(|_| n >= joins) {
            let mut out = Vec::new();
            while cursor.read(&log, now, None, &mut out).more {}
            given.extend(out.into_iter().map(|delivery| (now, delivery)));
        }
    }
    given
}

/// Returns the sequence numbers and timestamps in milliseconds of one track's units.
fn track(given: &[(Now, Delivery)], id: u8) -> Vec<(u64, i64)> {
    let rate = if id == 0 { ClockRate::VIDEO } else { ClockRate::new(48_000).unwrap() };
    let of = given.iter().filter(|(_, delivery)| delivery.entry.unit.track.0 == id);
    of.map(|(_, delivery)| (delivery.entry.position.seq, rate.to_micros(delivery.dts(rate)) / 1000)).collect()
}

#[test]
fn group_replays_at_normal_speed() {
    // The reader joins 30 frames into a group of 50.
    let given = watched(join(PACED), StartLimits::default(), &[0, 50, 100], 80, 120);
    let video_frames = track(&given, 0);
    assert_eq!(video_frames[..3], [(50, 3200), (51, 3240), (52, 3280)], "the group starts at the join time");
    assert!(video_frames.windows(2).all(|pair| pair[1].1 - pair[0].1 == 40), "{video_frames:?}");
    assert_eq!(video_frames.iter().map(|(n, _)| *n).collect::<Vec<_>>(), (50..70).chain(100..120).collect::<Vec<_>>());
    assert!(video_frames[20..].iter().all(|(n, millis)| *millis == *n as i64 * 40), "then it is live");
    let audio = track(&given, 1);
    assert!(audio.windows(2).all(|pair| (1..=80).contains(&(pair[1].1 - pair[0].1))), "{audio:?}");
    assert!(given.iter().all(|(now, delivery)| {
        let early = delivery.dts(ClockRate::VIDEO) / 90 - now.since(at(0)).as_millis() as i64;
        delivery.entry.unit.track.0 == 1 || early <= 0
    }));
}

#[test]
fn probing_clients_get_frames_early() {
    let given = watched(join(AHEAD), StartLimits::default(), &[0, 100, 220], 160, 250);
    let at_once = given.iter().filter(|(now, delivery)| *now == at(160) && delivery.entry.unit.track.0 == 0).count();
    assert!((31..=33).contains(&at_once), "{at_once} frames in 1.24 s");
    let video_frames = track(&given, 0);
    assert!(video_frames.windows(2).all(|pair| pair[1].1 - pair[0].1 == 40), "{video_frames:?}");
    let (last, time) = video_frames[video_frames.len() - 1];
    assert_eq!(time, last as i64 * 40, "it is live with the next group: {video_frames:?}");
}

#[test]
fn timestamps_increase_across_groups() {
    for next in [162, 170, 185, 230, 260] {
        for how in [PACED, AHEAD] {
            let given =
                watched(join(how), StartLimits::default(), &[0, 100, next, next + 50, next + 100], 160, next + 130);
            for id in [0, 1] {
                let units = track(&given, id);
                assert!(units.windows(2).all(|pair| pair[0].1 < pair[1].1), "{next} {how:?}: {units:?}");
                let (last, time) = units[units.len() - 1];
                assert_eq!(time, last as i64 * 40, "{next} {how:?}: live in the end");
            }
        }
    }
}

#[test]
fn young_group_is_sent_whole() {
    let whole = ReplayOptions { whole: Duration::from_secs(2), ..AHEAD };
    let given = watched(join(whole), StartLimits::default(), &[0, 50, 100], 80, 120);
    let video_frames = track(&given, 0);
    assert_eq!(video_frames, (50..120).map(|n| (n, n as i64 * 40)).collect::<Vec<_>>(), "nothing is missing");
    assert!(track(&given, 1)[0].0 >= 77, "audio is live");
}

#[test]
fn audio_only_starts_live() {
    let mut log = Log::new(LogLimits::default());
    (0..30).for_each(|n| log.push(entry_on(1, n, true, 100)));
    let mut cursor = Cursor::new(join(PACED), StartLimits::default());
    let mut out = Vec::new();
    cursor.read(&log, at(29), None, &mut out);
    assert!(out.len() <= 3, "{}", out.len());
}

#[test]
fn path_sets_default_start_mode() {
    let limits = |beginning| StartLimits { beginning, ..StartLimits::default() };
    let first = |join, beginning| {
        let given = watched(join, limits(beginning), &[0, 50, 100], 80, 120);
        track(&given, 0)[0]
    };
    assert_eq!(first(join(PACED), StartMode::Automatic), (50, 3200));
    assert_eq!(first(join(PACED), StartMode::Whole), (50, 2000));
    assert_eq!(first(join(PACED), StartMode::Quick), (50, 3100));
    assert_eq!(first(join(PACED), StartMode::Live), (100, 4000));
    assert_eq!(
        first(join(PACED).beginning(StartMode::Whole), StartMode::Quick),
        (50, 2000),
        "the reader's choice wins"
    );
}
