//! An hour of publishers with wrong clocks, in virtual time.

use bytes::Bytes;

use super::*;
use crate::media::{Payload, TrackId};
use crate::sdp::track_of;

/// The timestamp of a track, in seconds, at a true time.
type Clock<'a> = &'a dyn Fn(f64) -> f64;

/// Sends 25 units a second on each track, over a link with jitter that stalls for 6 s every ten minutes. Returns each
/// track's timestamps minus the true time, and the clock that is reported at the end.
fn errors(clocks: &[Clock<'_>], is_pushed: bool) -> (Vec<Vec<f64>>, Option<(Kind, f64)>) {
    errors_with_reports(clocks, is_pushed, None)
}

/// `reported` is the wall clock in the sender reports.
fn errors_with_reports(
    clocks: &[Clock<'_>],
    is_pushed: bool,
    reported: Option<Clock<'_>>,
) -> (Vec<Vec<f64>>, Option<(Kind, f64)>) {
    let tracks = [track_of(Kind::Video, 96, "H264/90000", None), track_of(Kind::Audio, 0, "PCMU/8000", None)];
    let tracks = Tracks::new(tracks[..clocks.len()].to_vec()).unwrap();
    let (mut repair, mut errors) = (ClockRepair::new(&tracks, is_pushed), vec![Vec::new(); clocks.len()]);
    for number in 0..90_000_u32 {
        let time = f64::from(number) / 25.0;
        let stalled_until = if (number + 150) % 15_000 < 150 { (time / 600.0).ceil() * 600.0 } else { 0.0 };
        let arrival = (time + f64::from(number * 7_919 % 30) / 1e3).max(stalled_until);
        for ((TrackId(id), track), clock) in tracks.iter().zip(clocks) {
            let dts = track.clock_rate.from_micros((clock(time) * 1e6) as i64);
            let captured = reported.map(|wall| WallClock::from_unix_micros((wall(time) * 1e6) as i64));
            let payload = Payload::single(Bytes::from_static(&[0]));
            let (random_access, discardable, marker) = (true, false, false);
            let mut unit =
                Unit { track: TrackId(id), pts: dts, dts, captured, random_access, discardable, marker, payload };
            repair.apply(&mut unit, Now::from_micros((arrival * 1e6) as u64));
            errors[usize::from(id)].push(track.clock_rate.to_micros(unit.dts) as f64 / 1e6 - time);
        }
    }
    (errors, repair.wrong_clock())
}

fn worst(errors: &[f64]) -> f64 {
    errors.iter().fold(0.0, |worst, error| error.abs().max(worst))
}

#[test]
fn wrong_clock_is_rescaled() {
    for speed in [0.4, 0.83, 0.99, 0.998, 0.9995, 1.001, 1.05, 1.2] {
        let (wrong, right): (Clock<'_>, Clock<'_>) = (&|time| time * speed, &|time| time);
        for (clocks, kind) in [([wrong, right], Kind::Video), ([right, wrong], Kind::Audio)] {
            let (errors, reported) = errors(&clocks, true);
            let worst = errors.iter().map(|errors| worst(&errors[30_000..])).fold(0.0, f64::max);
            assert!(worst < 0.2, "{kind:?} at {speed} is {worst} s off");
            assert!(reported.is_some_and(|it| it.0 == kind && (it.1 - speed).abs() < 0.01), "{speed}: {reported:?}");
        }
    }
}

#[test]
fn track_that_is_pulled_along_is_not_blamed() {
    let (errors, reported) = errors(&[&|time| time * 1.008, &|time| time * 1.2], true);
    assert!(reported.is_some_and(|(kind, speed)| kind == Kind::Audio && speed > 1.15), "{reported:?}");
    assert!(errors.iter().all(|errors| worst(&errors[30_000..]) < 0.5));
}

#[test]
fn clock_that_is_wrong_only_at_night_is_followed() {
    let (errors, reported) = errors(&[&|time| time - (time.clamp(100.0, 1_000.0) - 100.0) / 2.0, &|time| time], true);
    assert!(worst(&errors[0][10_000..25_000]) < 0.5 && worst(&errors[0][35_000..]) < 0.5);
    assert!(worst(&errors[0][25_000..]) < 1.5, "{}", worst(&errors[0][25_000..]));
    assert_eq!(reported, None);
}

#[test]
fn pause_of_a_rescaled_clock_is_kept() {
    let (errors, _) = errors(&[&|time| (if time < 1_000.0 { time } else { time - 60.0 }) * 0.8], false);
    assert!((errors[0][89_999] + 60.0).abs() < 0.5, "{}", errors[0][89_999]);
}

#[test]
fn offsets_files_and_slow_links_are_left_alone() {
    let stepping: Clock<'_> = &|time| time - (time / 20.0).floor() * 3.0;
    let [fast, slow, upload]: [Clock<'_>; 3] = [&|time| time * 1.2, &|time| time * 0.9, &|time| time * 8.0];
    for (clocks, is_pushed) in
        [(&[stepping][..], false), (&[fast], true), (&[upload], false), (&[fast, fast], false), (&[slow, slow], false)]
    {
        let (errors, reported) = errors(clocks, is_pushed);
        assert!((errors[0][89_999] - (clocks[0](3_599.96) - 3_599.96)).abs() < 0.001 && reported.is_none());
    }
    assert!(errors(&[fast], false).1.is_some());
}

#[test]
fn sender_reports_tell_a_single_slow_clock_from_a_slow_link() {
    let (slow, right): (Clock<'_>, Clock<'_>) = (&|time| time * 0.9, &|time| time);
    for is_pushed in [false, true] {
        assert!(errors_with_reports(&[slow], is_pushed, Some(right)).1.is_some());
        assert_eq!(errors_with_reports(&[slow], is_pushed, Some(slow)).1, None);
        assert_eq!(errors(&[slow], is_pushed).1.is_none(), is_pushed);
    }
}
