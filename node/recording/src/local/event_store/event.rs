//! An event as nodes store and exchange it. Dates are Unix microseconds.

use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use uuid::Uuid;

use crate::limits::{EVENT_DATA_BYTES_MAX, EVENT_LABEL_BYTES_MAX};
use crate::local::event_log::DAY_MICROS;

/// Keeps the frame of an event's date inside its clip.
const FRAME_MICROS: i64 = 100_000;

/// An interval that matters.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StoredEvent {
    pub(crate) id: Uuid,
    /// The moment itself. It never changes.
    pub(crate) date: i64,
    pub(crate) clip: Range<i64>,
    /// Grows whenever the clip is extended or stopped.
    pub(crate) version: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) label: Option<EventLabel>,
}

/// A detector's description of an event.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EventLabel {
    /// The word by which it is searched.
    pub name: String,
    /// The detector's confidence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub score: Option<f64>,
    /// Any JSON, as it was sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<Box<RawValue>>,
}

/// Orders all events in the same way on every node. Its text form is a search's cursor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct EventPosition {
    pub(crate) date: i64,
    pub(crate) id: Uuid,
}

impl StoredEvent {
    pub(crate) const fn position(&self) -> EventPosition {
        EventPosition { date: self.date, id: self.id }
    }

    pub(crate) const fn day(&self) -> i64 {
        self.date.div_euclid(DAY_MICROS)
    }

    /// The dates of its footage, which are never empty.
    pub(crate) fn footage(&self) -> Range<i64> {
        self.clip.start..self.clip.end.max(self.date.saturating_add(FRAME_MICROS))
    }

    pub(crate) fn label_name(&self) -> Option<&str> {
        self.label.as_ref().map(|label| label.name.as_str())
    }

    /// Returns its next version.
    pub(crate) fn with_clip(self, clip: Range<i64>) -> Self {
        Self { clip, version: self.version.saturating_add(1), ..self }
    }
}

impl EventLabel {
    /// Describes the first field that is out of bounds, if there is one.
    pub fn mistake(&self) -> Option<&'static str> {
        // A search separates labels by commas.
        let has_reserved = self.name.contains(|letter: char| letter.is_control() || letter == ',');
        if has_reserved || !(1..=EVENT_LABEL_BYTES_MAX).contains(&self.name.len()) {
            Some("`label` must have 1 to 64 bytes, and no commas or control characters")
        } else if self.score.is_some_and(|score| !score.is_finite()) {
            Some("`score` must be a number")
        } else if self.data.as_ref().is_some_and(|data| data.get().len() > EVENT_DATA_BYTES_MAX) {
            Some("`data` may have at most 1 KB")
        } else {
            None
        }
    }
}

impl EventPosition {
    /// The position after all events.
    pub(crate) const END: Self = Self { date: i64::MAX, id: Uuid::max() };

    /// Parses the text form.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (date, id) = text.split_once('_')?;
        Some(Self { date: date.parse().ok()?, id: id.parse().ok()? })
    }
}

impl fmt::Display for EventPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}", self.date, self.id.simple())
    }
}

/// The dates of a day, which is counted from 1970 in UTC.
pub(crate) const fn day_dates(day: i64) -> Range<i64> {
    day.saturating_mul(DAY_MICROS)..day.saturating_add(1).saturating_mul(DAY_MICROS)
}
