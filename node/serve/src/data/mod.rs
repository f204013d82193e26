//! Timed data as clients see it: its JSON, its forms in other protocols, and the way of a post to the path's owner.

mod follower;
mod forms;
mod frame_dates;
mod json;
mod pieces;
mod posts;

use bytes::Bytes;
use weft_cluster::stream::Entry;
use weft_proto::media::PlacedMessage;
use weft_proto::mp4;

pub(crate) use self::follower::MessageFollower;
pub use self::forms::{DataForms, ScriptData, asks_for_data};
pub use self::frame_dates::{FrameDates, frame_date};
pub use self::json::{MessageJson, NameFilter};
pub use self::pieces::POST_BYTES_MAX;
pub use self::posts::{DataPosts, PostFailure};

/// Returns the `emsg` boxes for the message in a live stream's entry. They are the same on every node.
pub fn live_event_boxes(entry: &Entry, PlacedMessage { message, micros }: &PlacedMessage) -> Bytes {
    let micros = micros.saturating_add(mp4::HEAD_START_MICROS);
    mp4::event_boxes(&message.content, &MessageJson::line(message), entry.position.seq as u32, micros)
}
