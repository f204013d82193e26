//! Parsers for the durations, rates and percentages in experiment files.

use std::time::Duration;

use serde::Deserialize;

use crate::cli;

/// A duration such as `500ms`, `1.5s` or `1h30m`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Time(pub(crate) Duration);

impl TryFrom<String> for Time {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        time(&text).map(Self)
    }
}

/// A duration, or a range such as `1s..5s` from which one is drawn at random.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct TimeRange(pub(crate) Duration, pub(crate) Duration);

impl TryFrom<String> for TimeRange {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let (least, most) = text.split_once("..").unwrap_or((&text, &text));
        let range = Self(time(least)?, time(most)?);
        if range.0 <= range.1 { Ok(range) } else { Err(format!("{text:?} ends before it begins")) }
    }
}

/// A clock offset in seconds; negative values step backwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct TimeOffset(pub(crate) i64);

impl TryFrom<String> for TimeOffset {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let seconds = time(text.trim_start_matches(['+', '-']))?.as_secs() as i64;
        Ok(Self(if text.starts_with('-') { -seconds } else { seconds }))
    }
}

fn time(text: &str) -> Result<Duration, String> {
    let parsed = text.trim().parse::<jiff::SignedDuration>().ok().and_then(|time| Duration::try_from(time).ok());
    let time = parsed.filter(|time| *time <= TIME_MAX);
    time.ok_or_else(|| format!("{text:?} is not a time like 500ms, 1.5s or 1h30m, of at most 720h"))
}

/// Bits per second: `500k`, `2M`, or tc's units as in Chaos Mesh, where `mbit` counts bits and `mbps` bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Bitrate(pub(crate) u64);

impl TryFrom<String> for Bitrate {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let text = text.to_ascii_uppercase();
        match text.strip_suffix("BPS") {
            Some(bytes) => cli::bitrate(bytes).map(|bytes| Self(bytes * 8)),
            None => cli::bitrate(text.trim_end_matches("BIT")).map(Self),
        }
    }
}

/// A percentage from 0 to 100, quoted or not, stored as a fraction from 0 to 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Percent(pub(crate) f64);

impl TryFrom<String> for Percent {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        match text.trim_end_matches('%').trim().parse::<f64>() {
            Ok(percent @ 0.0..=100.0) => Ok(Self(percent / 100.0)),
            _ => Err(format!("{text:?} is not a percentage from 0 to 100")),
        }
    }
}

/// Thirty days, so that a sum of many durations still fits in a `u64` of nanoseconds.
const TIME_MAX: Duration = Duration::from_secs(720 * 3600);
