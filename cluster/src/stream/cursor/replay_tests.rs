use super::super::super::log::LogLimits;
use super::super::super::start::{Join, Start, StartLimits, StartMode, Times};
use super::super::super::testing::{at, entry_on};
use super::super::Delivery;
use super::*;
use weft_proto::time::ClockRate;

/// As GStreamer is served: nothing ahead of its time.
const PACED: ReplayOptions = ReplayOptions { ahead: Duration::ZERO, whole: Duration::ZERO };
/// As what is made with libavformat is.
const AHEAD: ReplayOptions = ReplayOptions { ahead: Duration::from_millis(1_240), whole: Duration::ZERO };

const fn join(how: ReplayOptions) -> Join {
    Join { from: Start::NewestGroup, times: Times::Replayed(how), pace: None }
}

/// What a reader is given that joins with picture `joins` and is looked after each 10 ms up to picture `until`: when, and what. `groups` are
/// the pictures with which groups begin.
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

/// The numbers of a track's units, and their times in milliseconds.
fn track(given: &[(Now, Delivery)], id: u8) -> Vec<(u64, i64)> {
    let rate = if id == 0 { ClockRate::VIDEO } else { ClockRate::new(48_000).unwrap() };
    let of = given.iter().filter(|(_, delivery)| delivery.entry.unit.track.0 == id);
    of.map(|(_, delivery)| (delivery.entry.position.seq, rate.to_micros(delivery.dts(rate)) / 1000)).collect()
}

#[test]
fn the_group_is_shown_again_at_its_own_speed_until_the_next_one_begins() {
    // Joins 30 pictures into a group of 50.
    let given = watched(join(PACED), StartLimits::default(), &[0, 50, 100], 80, 120);
    let pictures = track(&given, 0);
    assert_eq!(pictures[..3], [(50, 3200), (51, 3240), (52, 3280)], "from the beginning, with the time of the join");
    assert!(pictures.windows(2).all(|pair| pair[1].1 - pair[0].1 == 40), "{pictures:?}");
    assert_eq!(pictures.iter().map(|(n, _)| *n).collect::<Vec<_>>(), (50..70).chain(100..120).collect::<Vec<_>>());
    assert!(pictures[20..].iter().all(|(n, millis)| *millis == *n as i64 * 40), "then it is live");
    let sound = track(&given, 1);
    assert!(sound.windows(2).all(|pair| (1..=80).contains(&(pair[1].1 - pair[0].1))), "{sound:?}");
    assert!(given.iter().all(|(now, delivery)| {
        let early = delivery.dts(ClockRate::VIDEO) / 90 - now.since(at(0)).as_millis() as i64;
        delivery.entry.unit.track.0 == 1 || early <= 0
    }));
}

#[test]
fn libraries_that_look_first_have_something_to_look_at() {
    let given = watched(join(AHEAD), StartLimits::default(), &[0, 100, 220], 160, 250);
    let at_once = given.iter().filter(|(now, delivery)| *now == at(160) && delivery.entry.unit.track.0 == 0).count();
    assert!((31..=33).contains(&at_once), "{at_once} pictures of 1.24 s");
    let pictures = track(&given, 0);
    assert!(pictures.windows(2).all(|pair| pair[1].1 - pair[0].1 == 40), "{pictures:?}");
    let (last, time) = pictures[pictures.len() - 1];
    assert_eq!(time, last as i64 * 40, "it is live with the next group: {pictures:?}");
}

#[test]
fn a_group_that_begins_early_or_late_makes_no_time_go_back() {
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
fn a_young_group_can_be_given_whole() {
    let whole = ReplayOptions { whole: Duration::from_secs(2), ..AHEAD };
    let given = watched(join(whole), StartLimits::default(), &[0, 50, 100], 80, 120);
    let pictures = track(&given, 0);
    assert_eq!(pictures, (50..120).map(|n| (n, n as i64 * 40)).collect::<Vec<_>>(), "nothing is missing");
    assert!(track(&given, 1)[0].0 >= 77, "and sound is live");
}

#[test]
fn sound_alone_is_live_at_once() {
    let mut log = Log::new(LogLimits::default());
    (0..30).for_each(|n| log.push(entry_on(1, n, true, 100)));
    let mut cursor = Cursor::new(join(PACED), StartLimits::default());
    let mut out = Vec::new();
    cursor.read(&log, at(29), None, &mut out);
    assert!(out.len() <= 3, "{}", out.len());
}

#[test]
fn a_path_can_say_how_readers_begin_that_do_not() {
    let limits = |beginning| StartLimits { beginning, ..StartLimits::default() };
    let first = |join, beginning| {
        let given = watched(join, limits(beginning), &[0, 50, 100], 80, 120);
        track(&given, 0)[0]
    };
    assert_eq!(first(join(PACED), StartMode::Automatic), (50, 3200));
    assert_eq!(first(join(PACED), StartMode::Whole), (50, 2000));
    assert_eq!(first(join(PACED), StartMode::Quick), (50, 3100));
    assert_eq!(first(join(PACED), StartMode::Live), (100, 4000));
    assert_eq!(first(join(PACED).beginning(StartMode::Whole), StartMode::Quick), (50, 2000), "who says it, has it");
}
