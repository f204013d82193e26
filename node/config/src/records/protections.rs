//! The intervals that users have protected. They keep their segments from deletion, and so do the marks beside those
//! segments, which outlast the cluster's state.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use weft_base::clock::{from_unix_micros, rfc3339_millis};
use weft_proto::id::PathName;
use weft_proto::time::parse_iso8601;

use crate::limits::PROTECTIONS_MAX;
use crate::syntax::error::EditError;

/// A protected interval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Protection {
    /// The path of the footage.
    pub path: String,
    /// In RFC 3339.
    pub start: String,
    /// In RFC 3339.
    pub end: String,
    /// The reason. It may be empty.
    pub note: String,
}

/// A change of the protections.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ProtectionEdit {
    /// Adds protections, unless they exist already.
    Add(Vec<Protection>),
    /// Removes protections.
    Remove(Vec<Protection>),
}

impl Protection {
    /// The interval is in microseconds of Unix time.
    pub fn new(path: &PathName, interval: &Range<i64>, note: String) -> Self {
        let [start, end] = [interval.start, interval.end].map(|micros| rfc3339_millis(from_unix_micros(micros)));
        Self { path: path.to_string(), start, end, note }
    }

    /// Its interval, in microseconds of Unix time.
    pub fn interval(&self) -> Range<i64> {
        let micros = |text: &str| Some(parse_iso8601(text)?.unix_micros());
        micros(&self.start).unwrap_or_default()..micros(&self.end).unwrap_or_default()
    }

    /// Whether both are for the same footage.
    fn has_dates_of(&self, other: &Self) -> bool {
        self.path == other.path && self.interval() == other.interval()
    }
}

impl ProtectionEdit {
    pub(crate) fn apply(&self, all: &mut Vec<Protection>) -> Result<(), EditError> {
        match self {
            Self::Add(added) => {
                for new in added {
                    let repeats = |known: &Protection| new.note.is_empty() || known.note == new.note;
                    if !all.iter().any(|known| known.has_dates_of(new) && repeats(known)) {
                        all.retain(|known| !known.has_dates_of(new) || !known.note.is_empty());
                        all.push(new.clone());
                    }
                }
                if all.len() > PROTECTIONS_MAX {
                    let advice = "unprotect some footage";
                    return Err(EditError::Invalid(format!("there can be {PROTECTIONS_MAX} protections: {advice}")));
                }
            }
            Self::Remove(ended) => all.retain(|known| !ended.contains(known)),
        }
        Ok(())
    }
}
