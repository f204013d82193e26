//! Writing, finding and serving recordings.
//!
//! Start with [`record`], which writes files and finds them on any node. [`playback`] serves what it finds over HTTP.

pub mod limits;
pub mod playback;
pub mod record;
