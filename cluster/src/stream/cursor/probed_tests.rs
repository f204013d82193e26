use super::super::super::log::LogLimits;
use super::super::super::start::{Join, Start, StartLimits, StartMode, Times};
use super::super::super::testing::{at, entry_on};
use super::super::Delivery;
use super::*;
use weft_proto::time::ClockRate;

const PROBING: Join =
    Join { from: Start::NewestGroup, times: Times::Probed { whole: Duration::from_secs(2) }, pace: None };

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
fn long_group_comes_at_once_and_ends_live() {
    for joins in (51..250).step_by(11) {
        let given = watched(PROBING, StartLimits::default(), &[0, 250], joins, 260);
        assert!(given.iter().all(|(now, delivery)| *now == at(delivery.entry.position.seq.max(joins))));
        let frames = track(&given, 0);
        assert!(frames.iter().map(|(n, _)| *n).eq(0..260));
        assert!(frames[..=PROBED_FRAMES].windows(2).all(|pair| pair[1].1 - pair[0].1 == 40), "{frames:?}");
        assert!(frames.windows(2).all(|pair| pair[0].1 < pair[1].1), "{frames:?}");
        assert!(joins as i64 * 40 - frames[0].1 < 2000);
        let audio = track(&given, 1);
        assert_eq!(audio[..PROBED_FRAMES], frames[..PROBED_FRAMES]);
        assert!(audio.windows(2).all(|pair| (1..80).contains(&(pair[1].1 - pair[0].1))), "{audio:?}");
        assert!(frames.iter().chain(&audio).all(|(n, millis)| *n < joins || *millis == *n as i64 * 40));
    }
}

#[test]
fn large_group_is_not_sent_over_udp() {
    let paced = Join { pace: Some(8 << 20), ..PROBING };
    let limits = StartLimits { age_max: Duration::from_secs(20), ..StartLimits::default() };
    let first = |join, joins| track(&watched(join, limits, &[0, 450], joins, 460), 0)[0].0;
    assert_eq!([first(paced, 100), first(paced, 400), first(PROBING, 400)], [0, 450, 0]);
}

#[test]
fn young_group_is_sent_whole() {
    let given = watched(PROBING, StartLimits::default(), &[0, 50, 100], 80, 120);
    let video_frames = track(&given, 0);
    assert_eq!(video_frames, (50..120).map(|n| (n, n as i64 * 40)).collect::<Vec<_>>(), "nothing is missing");
    assert!(track(&given, 1)[0].0 >= 77, "audio is live");
}

#[test]
fn audio_only_starts_live() {
    let mut log = Log::new(LogLimits::default());
    (0..30).for_each(|n| log.push(entry_on(1, n, true, 100)));
    let mut cursor = Cursor::new(PROBING, StartLimits::default());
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
    for join in [PROBING, Join { times: Times::Squeezed, ..PROBING }] {
        assert_eq!(first(join, StartMode::Whole), (50, 2000));
        assert_eq!(first(join, StartMode::Quick), (50, 3100));
        assert_eq!(first(join, StartMode::Live), (100, 4000));
    }
    assert_eq!(first(Join { times: Times::True, ..PROBING }, StartMode::Live), (50, 2000));
}
