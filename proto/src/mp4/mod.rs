//! Fragmented MP4 (ISO/IEC 14496-12 and CMAF, 23000-19): an initialisation segment and fragments of one or more tracks.
//!
//! Written by hand, box by box into one buffer: a fragment is made for each part of each stream, and its boxes are few.
//! Everything here is a pure function of tracks and units: no history, no clock. Units of opaque tracks are put
//! together before they come here, see [`crate::opaque::OpaqueAssembler`]. [`Mp4Demuxer`] is the way back, of whatever
//! others write.
//!
//! Recordings are played without looking into their samples: [`Movie`] finds them, and [`fragment_head`] and [`file_head`] describe
//! them anew.

mod boxes;
mod codecs;
mod durations;
mod entry;
mod fragment;
mod init;
mod read;
mod recorded;
mod remux;
mod sample;

pub use codecs::rfc6381;
pub use durations::{durations, natural_duration};
pub use entry::carries;
pub use fragment::{TrackRun, fragment, fragment_from};
pub use init::{TrackEntry, init, init_of};
pub use read::{BoxHeader, Movie, Mp4Demuxer, Mp4Error, Sample};
pub use recorded::{SegmentLink, duration_field, segment_header};
pub use remux::{file_head, fragment_head};

#[cfg(test)]
mod tests;
