//! Tells a reader the dates of its frames, whose timestamps may be compressed or shifted.

use weft_cluster::stream::{Delivery, Entry};
use weft_proto::time::WallClock;

use super::asks_for_data;
use super::json::date_text;

/// A client counts on from the last date, until that is wrong by more than this.
const ERROR_MICROS_MAX: u64 = 200;

/// The date that the path's owner has given a frame.
pub fn frame_date(entry: &Entry) -> Option<WallClock> {
    let rate = entry.tracks.get(entry.unit.track)?.clock_rate;
    Some(entry.date.at(rate.to_micros(entry.unit.pts)))
}

/// Decides which frames come with their date.
#[derive(Debug, Default)]
pub struct FrameDates {
    /// The date of the reader's time zero, as last told.
    zero_micros: Option<i64>,
}

impl FrameDates {
    /// Creates it if the URL has `data=1`.
    pub fn of_query(query: &str) -> Option<Self> {
        asks_for_data(query).then(Self::default)
    }

    /// Returns the date of a frame, unless the client can derive it. `own_micros` is its time as the client sees it.
    pub fn date_if_new(&mut self, Delivery { entry, .. }: &Delivery, own_micros: i64) -> Option<String> {
        let date = frame_date(entry)?;
        let own_zero = date.unix_micros().saturating_sub(own_micros);
        // Each keyframe has one, so that a client needs to keep only the recent dates.
        if !entry.group_start && self.zero_micros.is_some_and(|known| known.abs_diff(own_zero) <= ERROR_MICROS_MAX) {
            return None;
        }
        self.zero_micros = Some(own_zero);
        Some(date_text(date))
    }
}
