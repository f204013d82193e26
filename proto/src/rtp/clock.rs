//! Unwraps 32-bit RTP timestamps into 64-bit ticks and maps ticks to the sender's wall clock.

use crate::time::{ClockRate, NtpTime, WallClock};

/// Unwraps the 32-bit timestamps of one source into ticks that do not wrap.
///
/// Each timestamp resolves to the value nearest to the previous one, so it can step forward or backward (B-frames) by
/// less than 2^31 ticks, which is 6.6 hours at 90 kHz. The first timestamp keeps its value.
#[derive(Clone, Copy, Debug, Default)]
pub struct Timeline {
    last: Option<i64>,
    /// Added to the current source's ticks so that they continue those of earlier sources.
    offset: i64,
}

impl Timeline {
    /// Creates an empty timeline.
    pub const fn new() -> Self {
        Self { last: None, offset: 0 }
    }

    /// Unwraps the timestamp of the next packet.
    pub fn extend(&mut self, timestamp: u32) -> i64 {
        let ticks = self.nearest(timestamp);
        self.last = Some(ticks);
        ticks.wrapping_add(self.offset)
    }

    /// Switches to a new source whose first timestamp arrives `elapsed` ticks after the previous packet. If the source
    /// uses a different timestamp base (RFC 3550 section 5.1), rebases it to keep the timeline continuous and returns
    /// `true`.
    pub fn follow(&mut self, timestamp: u32, elapsed: i64, tolerance: i64) -> bool {
        let Some(last) = self.last else { return false };
        let expected = last.wrapping_add(elapsed);
        if self.nearest(timestamp).abs_diff(expected) <= tolerance.unsigned_abs() {
            return false;
        }
        self.offset = self.offset.wrapping_add(expected.wrapping_sub(i64::from(timestamp)));
        self.last = Some(i64::from(timestamp));
        true
    }

    /// Unwraps a timestamp that does not belong to a packet, such as a sender report's. It becomes the reference for
    /// later packets only if none has arrived yet.
    pub fn peek(&mut self, timestamp: u32) -> i64 {
        let ticks = self.nearest(timestamp);
        self.last.get_or_insert(ticks);
        ticks.wrapping_add(self.offset)
    }

    fn nearest(&self, timestamp: u32) -> i64 {
        match self.last {
            None => i64::from(timestamp),
            Some(last) => last.wrapping_add(i64::from(timestamp.wrapping_sub(last as u32) as i32)),
        }
    }
}

/// Maps a track's ticks to the sender's wall clock using sender reports (RFC 3550 section 6.4.1).
///
/// Cameras often report invalid times: NTP time 0, their uptime, or a time from before their clock was set. Reports
/// that predate 2001 or look like an uptime are ignored. A report that disagrees with the previous one by more than a
/// second is used only once the next report confirms it.
#[derive(Clone, Copy, Debug, Default)]
pub struct SenderClock {
    /// Newest first.
    reports: [Option<ClockSample>; 3],
}

#[derive(Clone, Copy, Debug)]
struct ClockSample {
    wall_micros: i64,
    ticks: i64,
}

impl SenderClock {
    /// Creates a clock with no reports.
    pub const fn new() -> Self {
        Self { reports: [None; 3] }
    }

    /// Records a sender report: an NTP time and the same instant in the track's ticks (see [`Timeline::peek`]).
    pub fn report(&mut self, ntp: NtpTime, ticks: i64) {
        let wall_micros = ntp.to_wall().unix_micros();
        if wall_micros >= PLAUSIBLE_WALL_MICROS_MIN && ntp.0 >> 32 >= UPTIME_SECONDS_MAX {
            let [newest, second, _] = self.reports;
            self.reports = [Some(ClockSample { wall_micros, ticks }), newest, second];
        }
    }

    /// Returns the wall-clock time at `ticks`, or `None` if there is no trusted report.
    pub fn wall(&self, ticks: i64, rate: ClockRate) -> Option<WallClock> {
        let report = self.trusted(rate)?;
        Some(WallClock::from_unix_micros(report.wall_at(ticks, rate)))
    }

    /// Returns the newest report that agrees with its predecessor. If there are only two and they disagree, returns the
    /// older one.
    fn trusted(&self, rate: ClockRate) -> Option<&ClockSample> {
        match &self.reports {
            [None, ..] => None,
            [Some(only), None, _] => Some(only),
            [Some(newest), Some(second), _] if newest.agrees(second, rate) => Some(newest),
            [_, Some(second), None] => Some(second),
            [_, Some(second), Some(third)] => second.agrees(third, rate).then_some(second),
        }
    }
}

impl ClockSample {
    fn wall_at(&self, ticks: i64, rate: ClockRate) -> i64 {
        self.wall_micros.saturating_add(rate.to_micros(ticks.saturating_sub(self.ticks)))
    }

    fn agrees(&self, older: &ClockSample, rate: ClockRate) -> bool {
        older.wall_at(self.ticks, rate).abs_diff(self.wall_micros) <= DISAGREEMENT_MICROS_MAX
    }
}

/// 2001-01-01 in Unix microseconds. Devices with an unset clock start in 1900, 1970 or 2000.
const PLAUSIBLE_WALL_MICROS_MIN: i64 = 978_307_200_000_000;

/// NTP times below one year are assumed to be an uptime. Real times are also this small during the first year of NTP
/// era 1, which starts in February 2036, so reports are ignored for that year.
const UPTIME_SECONDS_MAX: u64 = 366 * 86_400;

/// Camera clocks drift by microseconds between reports, so a difference of a second means that the clock was stepped.
const DISAGREEMENT_MICROS_MAX: u64 = 1_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    const WALL: i64 = 1_764_000_000_000_000;

    fn ntp(micros: i64) -> NtpTime {
        NtpTime::from_wall(WallClock::from_unix_micros(micros))
    }

    fn wall(clock: &SenderClock, ticks: i64) -> Option<i64> {
        clock.wall(ticks, ClockRate::VIDEO).map(WallClock::unix_micros)
    }

    #[test]
    fn timestamps_wrap_forward_and_back() {
        let mut timeline = Timeline::new();
        assert_eq!(timeline.extend(0xffff_ff00), 0xffff_ff00);
        assert_eq!(timeline.extend(0x100), 0x1_0000_0100);
        assert_eq!(timeline.extend(0xffff_fff0), 0xffff_fff0, "a B-frame from before the wrap");
        assert_eq!(timeline.extend(0x200), 0x1_0000_0200);
    }

    #[test]
    fn ticks_can_precede_first_timestamp() {
        let mut timeline = Timeline::new();
        assert_eq!(timeline.extend(10), 10);
        assert_eq!(timeline.extend(0xffff_fff0), -16);
    }

    #[test]
    fn peek_does_not_advance_timeline() {
        let mut timeline = Timeline::new();
        assert_eq!(timeline.peek(0xffff_fff0), 0xffff_fff0);
        assert_eq!(timeline.extend(0x10), 0x1_0000_0010);
        assert_eq!(timeline.peek(0x7fff_0000), 0x1_7fff_0000);
        assert_eq!(timeline.extend(0x20), 0x1_0000_0020);
    }

    #[test]
    fn new_source_continues_timeline() {
        let mut timeline = Timeline::new();
        assert!(!timeline.follow(77, 0, 0), "there is no previous source");
        assert_eq!(timeline.extend(900_000), 900_000);
        assert!(!timeline.follow(903_700, 3600, 90_000), "the timestamp base is unchanged");
        assert_eq!(timeline.extend(903_600), 903_600);
        assert!(timeline.follow(0xffff_ff00, 3600, 90_000));
        assert_eq!([timeline.extend(0xffff_ff00), timeline.extend(0xd10)], [907_200, 910_800]);
        assert_eq!(timeline.peek(0xd10), 910_800);
    }

    #[test]
    fn report_maps_earlier_and_later_ticks() {
        let mut clock = SenderClock::new();
        assert_eq!(wall(&clock, 0), None);
        clock.report(ntp(WALL), 90_000);
        assert_eq!(wall(&clock, 180_000), Some(WALL + 1_000_000));
        assert_eq!(wall(&clock, 0), Some(WALL - 1_000_000));
    }

    #[test]
    fn ntp_zero_and_uptime_are_ignored() {
        let mut clock = SenderClock::new();
        clock.report(NtpTime(0), 0);
        clock.report(NtpTime(4000 << 32), 90_000);
        clock.report(ntp(4_000_000_000), 90_000);
        assert_eq!(wall(&clock, 0), None);
    }

    #[test]
    fn second_ntp_era_is_accepted() {
        let (mut clock, in_2040) = (SenderClock::new(), 2_210_000_000_000_000);
        clock.report(ntp(in_2040), 0);
        assert_eq!(wall(&clock, 90_000), Some(in_2040 + 1_000_000));
    }

    #[test]
    fn clock_jump_needs_confirmation() {
        let mut clock = SenderClock::new();
        clock.report(ntp(WALL), 0);
        clock.report(ntp(WALL + 5_000_100), 450_000);
        clock.report(ntp(WALL + 1_000_000_000), 900_000);
        assert_eq!(wall(&clock, 450_000), Some(WALL + 5_000_100));
        clock.report(ntp(WALL + 1_005_000_000), 1_350_000);
        assert_eq!(wall(&clock, 900_000), Some(WALL + 1_000_000_000));
    }

    #[test]
    fn erratic_clock_is_not_trusted() {
        let mut clock = SenderClock::new();
        for n in 0..3 {
            clock.report(ntp(WALL + n * 1_000_000_000), 0);
        }
        assert_eq!(wall(&clock, 0), None);
    }

    #[test]
    fn extremes_saturate() {
        let mut clock = SenderClock::new();
        clock.report(NtpTime(u64::MAX), i64::MIN);
        clock.report(NtpTime(u64::MAX), i64::MAX);
        let _ = wall(&clock, i64::MAX);
    }
}
