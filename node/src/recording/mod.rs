//! Writing, finding and serving recordings.

pub mod playback;
pub mod record;
