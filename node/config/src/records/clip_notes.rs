//! Notes that say why footage is protected. The marks beside the segments decide what is protected; a note only labels it.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use weft_base::clock::{from_unix_micros, rfc3339_millis};
use weft_proto::id::PathName;
use weft_proto::time::parse_iso8601;

use crate::limits::CLIP_NOTES_MAX;
use crate::syntax::error::EditError;

/// The record of a note.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClipNote {
    /// The path of the footage.
    pub path: String,
    /// In RFC 3339.
    pub start: String,
    /// In RFC 3339.
    pub end: String,
    /// The text.
    pub note: String,
}

/// A change of the notes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ClipNoteEdit {
    /// Adds a note, or replaces that of the same interval.
    Set(Box<ClipNote>),
    /// Removes notes.
    Remove(Vec<ClipNote>),
}

impl ClipNote {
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

    /// Whether it concerns any part of an interval.
    pub fn overlaps(&self, other: &Range<i64>) -> bool {
        let own = self.interval();
        own.start.max(other.start) < own.end.min(other.end)
    }
}

impl ClipNoteEdit {
    pub(crate) fn apply(&self, notes: &mut Vec<ClipNote>) -> Result<(), EditError> {
        match self {
            Self::Set(new) => {
                notes.retain(|known| known.path != new.path || known.interval() != new.interval());
                if notes.len() >= CLIP_NOTES_MAX {
                    return Err(EditError::Invalid(format!(
                        "there can be {CLIP_NOTES_MAX} notes: unprotect some footage"
                    )));
                }
                notes.push((**new).clone());
            }
            Self::Remove(ended) => notes.retain(|known| !ended.contains(known)),
        }
        Ok(())
    }
}
