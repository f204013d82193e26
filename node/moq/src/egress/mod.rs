//! Turns a stream into a broadcast. `writer` makes the groups and `catalog` describes them. A `feed` does that once for
//! all readers of a worker.

mod catalog;
mod feed;
mod writer;

pub(crate) use self::feed::{Attendance, Feeds};
pub(crate) use self::writer::{BroadcastWriter, carries};
