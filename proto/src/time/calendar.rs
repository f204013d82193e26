//! Converts between instants and Gregorian calendar dates, and parses ISO 8601.

use super::WallClock;

/// A date and a time of day, in no particular zone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CivilTime {
    pub(crate) year: i64,
    pub(crate) month: i64,
    pub(crate) day: i64,
    pub(crate) hour: i64,
    pub(crate) minute: i64,
    pub(crate) second: i64,
    pub(crate) micros: i64,
}

impl CivilTime {
    /// Returns the UTC date and time of an instant.
    pub(crate) const fn in_utc(at: WallClock) -> Self {
        let (seconds, micros) = (at.unix_micros().div_euclid(1_000_000), at.unix_micros().rem_euclid(1_000_000));
        let ((year, month, day), second) = (date(seconds.div_euclid(86_400)), seconds.rem_euclid(86_400));
        Self { year, month, day, hour: second / 3_600, minute: second / 60 % 60, second: second % 60, micros }
    }

    /// Interprets the date and time as UTC. Returns `None` if a field is out of range.
    pub(crate) fn as_utc(self) -> Option<WallClock> {
        let Self { year, month, day, hour, minute, second, micros } = self;
        let ranges =
            [(year, 1970..=9999), (month, 1..=12), (day, 1..=31), (hour, 0..=23), (minute, 0..=59), (second, 0..=60)];
        ranges.iter().all(|(field, range)| range.contains(field)).then(|| {
            let seconds = ((days(year, month, day) * 24 + hour) * 60 + minute) * 60 + second;
            WallClock::from_unix_micros(seconds * 1_000_000 + micros)
        })
    }
}

/// Parses a timestamp such as `2026-11-27T07:40:36.123+01:00`. The zone defaults to UTC.
pub fn parse_iso8601(text: &str) -> Option<WallClock> {
    let (day, time) = text.split_once(['T', 't', ' '])?;
    let mut parts = day.splitn(3, '-').map(|part| part.parse::<i64>().ok());
    let (year, month, day) = (parts.next()??, parts.next()??, parts.next()??);
    let zone_at = time.find(['Z', 'z', '+', '-']).unwrap_or(time.len());
    let (time, zone) = time.split_at(zone_at);
    let mut parts = time.splitn(3, ':');
    let (hour, minute) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    let (second, fraction) = parts.next().map(|text| text.split_once('.').unwrap_or((text, "")))?;
    let shown = CivilTime { year, month, day, hour, minute, second: second.parse().ok()?, micros: micros(fraction)? };
    Some(WallClock::from_unix_micros(shown.as_utc()?.unix_micros() - zone_minutes(zone)? * 60_000_000))
}

fn number(text: &str, most: i64) -> Option<i64> {
    text.parse().ok().filter(|number| (0..=most).contains(number))
}

/// Parses the digits after the decimal point as microseconds.
fn micros(digits: &str) -> Option<i64> {
    if !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let six = digits.bytes().chain(core::iter::repeat(b'0')).take(6);
    Some(six.fold(0, |micros, digit| micros * 10 + i64::from(digit - b'0')))
}

/// Parses `Z`, `+01:00` or `-0530` as minutes east of UTC.
pub(crate) fn zone_minutes(zone: &str) -> Option<i64> {
    let (sign, digits) = match zone.split_at_checked(1) {
        None | Some(("Z" | "z", "")) => return Some(0),
        Some(("+", digits)) => (1, digits),
        Some(("-", digits)) => (-1, digits),
        _ => return None,
    };
    let (hours, minutes) = match digits.split_once(':') {
        Some(parts) => parts,
        None => digits.split_at_checked(2)?,
    };
    let minutes = if minutes.is_empty() { 0 } else { number(minutes, 59)? };
    Some(sign * (number(hours, 23)? * 60 + minutes))
}

/// Converts a Gregorian date to days since 1970-01-01. Internally, years start in March.
const fn days(year: i64, month: i64, day: i64) -> i64 {
    let year = if month <= 2 { year - 1 } else { year };
    let (era, month) = (year / 400, (month + 9) % 12);
    let of_era = year % 400;
    let of_year = (153 * month + 2) / 5 + day - 1;
    era * 146_097 + of_era * 365 + of_era / 4 - of_era / 100 + of_year - 719_468
}

/// Converts days since 1970-01-01 to a Gregorian date. Internally, years start in March, so that the leap day comes
/// last. 400 years have 146,097 days.
const fn date(days: i64) -> (i64, i64, i64) {
    let days = days + 719_468;
    let (era, of_era) = (days.div_euclid(146_097), days.rem_euclid(146_097));
    let year = (of_era - of_era / 1_460 + of_era / 36_524 - of_era / 146_096) / 365;
    let of_year = of_era - (365 * year + year / 4 - year / 100);
    let march = (5 * of_year + 2) / 153;
    let month = if march < 10 { march + 3 } else { march - 9 };
    (era * 400 + year + (month <= 2) as i64, month, of_year - (153 * march + 2) / 5 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_iso8601_variants() {
        let micros = |text| parse_iso8601(text).map(WallClock::unix_micros);
        assert_eq!(micros("1970-01-01T00:00:00Z"), Some(0));
        assert_eq!(micros("2026-11-27T07:40:36.123Z"), Some(1_795_765_236_123_000));
        assert_eq!(micros("2026-11-27T08:40:36.123456789+0100"), Some(1_795_765_236_123_456));
        assert_eq!(micros("2026-11-27T02:10:36.123-05:30"), Some(1_795_765_236_123_000));
        assert_eq!(micros("2024-02-29T00:00:00"), Some(1_709_164_800_000_000));
        for other in
            ["", "yesterday", "2026-13-01T00:00:00Z", "2026-11-27", "2026-11-27T25:00:00Z", "2026-11-27T00:00:00.x"]
        {
            assert_eq!(parse_iso8601(other), None, "{other}");
        }
    }
}
