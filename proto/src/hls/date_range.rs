//! `EXT-X-DATERANGE` for the cues of SCTE-35 (section 4.4.5.1.1).
//!
//! A tag stands at the end of the segment during which its cue arrived, so that playlists only ever grow at their end.
//! When that segment is no longer listed, the tag of a break that still runs moves to the top.

use bincode::{Decode, Encode};

use super::media::{DateTime, Seconds};
use super::template::PlaylistTemplate;
use crate::hex::to_hex;
use crate::time::WallClock;
use crate::ts::{Splice, SpliceRole};

/// How long a break without a duration or an end is listed, in microseconds.
const BREAK_MICROS_MAX: i64 = 3_600_000_000;

/// One tag. Dates are in microseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DateRange {
    role: SpliceRole,
    /// The cue's event, or else its fingerprint.
    event: u32,
    fingerprint: u32,
    /// The date of the splice.
    date: i64,
    /// The date at which its break began. A cue that ends no known break has its own.
    start: i64,
    planned_micros: Option<i64>,
    section: Vec<u8>,
}

impl DateRange {
    /// Makes the tag for a section, unless that repeats one of the `earlier` tags.
    pub fn new(section: &[u8], date: WallClock, earlier: &[&Self]) -> Option<Self> {
        let splice = Splice::parse(section)?;
        let date = date.unix_micros();
        if earlier.iter().any(|it| Splice::is_repetition((it.fingerprint, it.date), (splice.fingerprint, date))) {
            return None;
        }
        let event = match splice.role {
            SpliceRole::Out | SpliceRole::In => splice.event_id.unwrap_or(splice.fingerprint),
            // A cancellation has the event of its break, but must not have its id.
            SpliceRole::Other => splice.fingerprint,
        };
        let mut range = Self {
            role: splice.role,
            event,
            fingerprint: splice.fingerprint,
            date,
            start: date,
            planned_micros: splice.duration.map(|duration| duration.as_micros() as i64),
            section: section.to_vec(),
        };
        if range.role == SpliceRole::In {
            let is_open =
                |out: &&&Self| out.role == SpliceRole::Out && out.date <= date && out.end_in(earlier).is_none();
            let mut open = earlier.iter().rev().filter(is_open);
            // Many encoders give the two ends of a break different events.
            if let Some(out) = open.clone().find(|out| out.event == range.event).or_else(|| open.next()) {
                range.event = out.event;
                range.start = out.start;
            }
        }
        Some(range)
    }

    /// The date of its splice.
    pub const fn date(&self) -> WallClock {
        WallClock::from_unix_micros(self.date)
    }

    /// Whether it concerns a time after `date`. `all` are the known tags, of which one may end its break.
    pub(super) fn lasts_beyond(&self, date: WallClock, all: &[&Self]) -> bool {
        let end = match self.role {
            SpliceRole::Out => {
                let planned = self.date.saturating_add(self.planned_micros.unwrap_or(BREAK_MICROS_MAX));
                self.end_in(all).unwrap_or(planned)
            }
            SpliceRole::In | SpliceRole::Other => self.date,
        };
        end > date.unix_micros()
    }

    fn end_in(&self, all: &[&Self]) -> Option<i64> {
        let is_end =
            |other: &&&Self| other.role == SpliceRole::In && (other.event, other.start) == (self.event, self.start);
        all.iter().find(is_end).map(|end| end.date)
    }

    /// Returns the tag, without a line break.
    pub fn line(&self) -> String {
        let start = DateTime(WallClock::from_unix_micros(self.start));
        // Encoders reuse events, so the id also has the date.
        let mut line = format!("#EXT-X-DATERANGE:ID=\"{}-{}\",START-DATE=\"{start}\"", self.event, self.start / 1_000);
        if self.date != self.start {
            line += &format!(",DURATION={}", Seconds(self.date.saturating_sub(self.start)));
        } else if let Some(planned) = self.planned_micros
            && self.role != SpliceRole::In
        {
            line += &format!(",PLANNED-DURATION={}", Seconds(planned));
        }
        let attribute = match self.role {
            SpliceRole::Out => "SCTE35-OUT",
            SpliceRole::In => "SCTE35-IN",
            SpliceRole::Other => "SCTE35-CMD",
        };
        line + &format!(",{attribute}=0x{}", to_hex(&self.section).to_uppercase())
    }
}

pub(super) fn put_date_ranges<'a>(text: &mut PlaylistTemplate, ranges: impl IntoIterator<Item = &'a DateRange>) {
    for range in ranges {
        text.line(format_args!("{}", range.line()));
    }
}
