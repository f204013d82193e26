//! Adds the messages of one path to the media of another, for a reader of a rendition that is a path of its own.

use std::sync::Arc;

use crate::stream::{Delivery, Entry, TimeCompression};

/// Turns the messages among `others` into deliveries that follow `last` in its stream.
///
/// The two paths have different timelines, so a message finds its frame by its date.
pub(crate) fn messages_after(
    last: &Entry,
    squeeze: Option<TimeCompression>,
    others: &[Delivery],
) -> impl Iterator<Item = Delivery> {
    others.iter().filter_map(move |other| {
        let unit = other.entry.message()?.to_unit(last.dts_micros, false);
        // It keeps its position, which players take for its id.
        let position = other.entry.position;
        let entry =
            Entry { unit, position, marks: None, group_start: false, missed: false, omitted_bytes: 0, ..last.clone() };
        Some(Delivery { entry: Arc::new(entry), squeeze })
    })
}
