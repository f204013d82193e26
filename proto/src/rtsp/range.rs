//! The `Range` header of a PLAY request (RFC 2326 sections 3.6, 3.7 and 12.29).

use core::fmt;

use crate::time::{CivilTime, WallClock, parse_iso8601};

/// A range of dates, as in `clock=20260131T120000Z-20260131T120030.5Z`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockRange {
    /// Its start.
    pub start: WallClock,
    /// Its end, if it has one.
    pub end: Option<WallClock>,
}

/// The header is malformed, or asks for a position that is not a date.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid Range: expected dates like clock=20260131T120000Z-20260131T120030Z, of which the end is optional")]
pub struct RangeError;

impl ClockRange {
    /// Parses the header. Returns `None` for `npt=0-` and `npt=now-`, which players send when they do not seek.
    pub fn parse(header: &str) -> Result<Option<Self>, RangeError> {
        let range = header.split(';').next().unwrap_or_default();
        let (unit, times) = range.split_once('=').ok_or(RangeError)?;
        let (start, end) = times.split_once('-').ok_or(RangeError)?;
        let start = start.trim();
        let end = end.trim();
        match unit.trim() {
            "npt" if start == "now" || start.bytes().all(|byte| b"0.:".contains(&byte)) => Ok(None),
            // GStreamer's ONVIF mode sends the zero of NTP time unless the application has given a position.
            "clock" if start == "19000101T000000Z" && end.is_empty() => Ok(None),
            "clock" => {
                let start = date(start).ok_or(RangeError)?;
                let end = if end.is_empty() { None } else { Some(date(end).ok_or(RangeError)?) };
                Ok(Some(Self { start, end }))
            }
            _ => Err(RangeError),
        }
    }
}

impl fmt::Display for ClockRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("clock=")?;
        write_date(f, self.start)?;
        f.write_str("-")?;
        self.end.map_or(Ok(()), |end| write_date(f, end))
    }
}

/// Parses the basic format of ISO 8601, which has no separators.
fn date(text: &str) -> Option<WallClock> {
    let (day, time) = text.split_once('T')?;
    let (year, month, day) = (day.get(..4)?, day.get(4..6)?, day.get(6..)?);
    let (hour, minute, second) = (time.get(..2)?, time.get(2..4)?, time.get(4..)?);
    parse_iso8601(&format!("{year}-{month}-{day}T{hour}:{minute}:{second}"))
}

fn write_date(f: &mut fmt::Formatter<'_>, at: WallClock) -> fmt::Result {
    let CivilTime { year, month, day, hour, minute, second, micros } = CivilTime::in_utc(at);
    write!(f, "{year:04}{month:02}{day:02}T{hour:02}{minute:02}{second:02}.{micros:06}Z")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_dates_are_positions() {
        let shown = |header| ClockRange::parse(header).map(|range| range.map(|range| range.to_string()));
        let both = "clock=20260131T120000.000000Z-20260131T120030.250000Z";
        assert_eq!(shown("clock=20260131T120000Z-20260131T120030.25Z;time=x"), Ok(Some(both.to_owned())));
        assert_eq!(shown("clock = 20260131T120000Z-"), Ok(Some("clock=20260131T120000.000000Z-".to_owned())));
        for header in ["npt=0-", "npt=0.000-", "npt=now-", "npt=0:00:00-", "clock=19000101T000000Z-"] {
            assert_eq!(shown(header), Ok(None), "{header}");
        }
        for header in ["", "npt=5-", "smpte=0:10:00-", "clock=-", "clock=2026-01-31T12:00:00Z-", "clock=202é131T1200Z-"]
        {
            assert_eq!(shown(header), Err(RangeError), "{header}");
        }
    }
}
