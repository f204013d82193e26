//! Timed data as clients see it: its JSON, its box in MP4, and the way of a post to the path's owner.

mod frame_dates;
mod json;
mod pieces;
mod posts;

use bytes::Bytes;
use weft_cluster::stream::{Entry, TimeCompression};
use weft_proto::mp4;

pub use self::frame_dates::{FrameDates, frame_date};
pub use self::json::{MessageJson, NameFilter};
pub use self::pieces::POST_BYTES_MAX;
pub use self::posts::{DataPosts, PostFailure};

/// Returns the `emsg` boxes for the message in a live stream's entry. They are the same on every node.
///
/// `squeeze` is the reader's last one, because a late message may describe a frame of a burst that is over.
pub fn live_event_boxes(entry: &Entry, squeeze: Option<TimeCompression>) -> Option<Bytes> {
    let message = entry.message()?;
    let micros = entry.date.path_micros(message.date);
    let micros = squeeze.map_or(micros, |squeeze| squeeze.micros(micros)).saturating_add(mp4::HEAD_START_MICROS);
    Some(mp4::event_boxes(&message.content, &MessageJson::line(&message), entry.position.seq as u32, micros))
}
