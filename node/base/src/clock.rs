//! Wall-clock times as RFC 3339 text in UTC.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jiff::Timestamp;

/// Converts microseconds since 1970. Earlier times are clamped to 1970.
pub fn from_unix_micros(micros: i64) -> SystemTime {
    UNIX_EPOCH + Duration::from_micros(micros.max(0).cast_unsigned())
}

/// Converts to microseconds since 1970. Earlier times are clamped to 1970.
pub fn unix_micros(time: SystemTime) -> i64 {
    i64::try_from(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_micros()).unwrap_or(i64::MAX)
}

/// Formats a time as Go does, to the nanosecond and without trailing zeros: `2026-11-23T22:30:00.1234Z`.
pub fn rfc3339(time: SystemTime) -> String {
    timestamp(time).to_string()
}

/// Formats a time with exactly three decimals, so that log lines align.
pub fn rfc3339_millis(time: SystemTime) -> String {
    format!("{:.3}", timestamp(time))
}

/// Clamps a time to the years 1970 to 9999.
fn timestamp(time: SystemTime) -> Timestamp {
    Timestamp::try_from(time.max(UNIX_EPOCH)).unwrap_or(Timestamp::MAX)
}

/// Parses an RFC 3339 time as whole seconds since 1970.
pub fn parse_seconds(text: &str) -> Option<u64> {
    text.parse::<Timestamp>().ok()?.as_second().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_like_go() {
        for (seconds, nanoseconds, text) in [
            (0, 0, "1970-01-01T00:00:00Z"),
            (951_782_399, 0, "2000-02-28T23:59:59Z"),
            (951_782_400, 0, "2000-02-29T00:00:00Z"),
            (1_709_251_200, 500_000_000, "2024-03-01T00:00:00.5Z"),
            (1_795_473_000, 123_456_789, "2026-11-23T22:30:00.123456789Z"),
            (4_102_444_800, 1_000, "2100-01-01T00:00:00.000001Z"),
        ] {
            assert_eq!(rfc3339(UNIX_EPOCH + Duration::new(seconds, nanoseconds)), text);
            assert_eq!(parse_seconds(text), Some(seconds), "{text}");
        }
        assert_eq!(rfc3339_millis(UNIX_EPOCH), "1970-01-01T00:00:00.000Z");
        assert_eq!(rfc3339_millis(UNIX_EPOCH + Duration::from_micros(999_999)), "1970-01-01T00:00:00.999Z");
        assert!(rfc3339(from_unix_micros(i64::MAX)).starts_with("9999-"));
        assert!(
            ["", "then", "2026-13-01T00:00:00Z", "2026-11-23 22:30"].iter().all(|text| parse_seconds(text).is_none())
        );
    }
}
