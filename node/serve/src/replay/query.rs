//! The parameters of a URL that asks for a replay.

use std::ops::Range;

use weft_proto::query::{parameter, query_value};
use weft_proto::time::parse_iso8601;

use super::ReplayError;

/// The interval and the pace that a URL asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayQuery {
    /// `from` and `to`, in microseconds since 1970. Without `to`, they reach to `i64::MAX`.
    pub dates: Range<i64>,
    /// Whether frames are sent in real time, which `rateControl=no` turns off.
    pub is_paced: bool,
}

/// Whether a URL's query asks for footage instead of the live stream.
pub fn asks_for_replay(query: &str) -> bool {
    parameter(query, "from").is_some()
}

impl ReplayQuery {
    /// Reads a query that [asks for a replay](asks_for_replay).
    pub fn parse(query: &str) -> Result<Self, ReplayError> {
        let start = date(query, "from")?.unwrap_or_default();
        let end = date(query, "to")?.unwrap_or(i64::MAX);
        if end <= start {
            return Err(ReplayError::Invalid("`to` must be after `from`".into()));
        }
        let is_paced = match parameter(query, "rateControl") {
            None | Some("yes") => true,
            Some("no") => false,
            Some(_) => return Err(ReplayError::Invalid("`rateControl` must be `yes` or `no`".into())),
        };
        Ok(Self { dates: start..end, is_paced })
    }
}

fn date(query: &str, name: &str) -> Result<Option<i64>, ReplayError> {
    let Some(text) = query_value(query, name) else { return Ok(None) };
    let invalid = || format!("invalid `{name}`: expected a time like 2026-01-31T12:00:00Z, with + written as %2B");
    let date = parse_iso8601(&text).ok_or_else(|| ReplayError::Invalid(invalid()))?;
    Ok(Some(date.unix_micros()))
}
