//! Fragmented MP4 (ISO/IEC 14496-12 and CMAF, 23000-19): an initialisation segment and fragments of one or more tracks.
//!
//! The boxes are written directly into one buffer, because every part of every stream needs a fragment and the boxes
//! are few. Writing is a pure function of tracks and units, without state or a clock. Units of opaque tracks must be
//! assembled first; see [`crate::opaque::OpaqueAssembler`]. [`Mp4Demuxer`] reads MP4 from any writer.
//!
//! Playback does not parse samples. [`Movie`] locates them, and [`fragment_head`] and [`file_head`] write new boxes
//! for them.

mod boxes;
mod codecs;
mod durations;
mod entry;
mod fragment;
mod index;
mod init;
mod live;
mod messages;
mod read;
mod recorded;
mod remux;
mod sample;
mod start_times;
mod still;

pub use codecs::rfc6381;
pub use durations::{durations, natural_duration};
pub use entry::{carries, display_size, size as frame_size};
pub use fragment::{HEAD_START_MICROS, TrackRun, fragment, fragment_from, fragment_with_block};
pub use index::FragmentIndex;
pub use init::{TrackEntry, init, init_of};
pub use live::{FrameSpan, FrameTiming};
pub use messages::{date_box, event_boxes, message_block, message_block_range, read_message_block};
pub use read::{
    BoxHeader, ChunkUnpacker, DecoderConfig, Movie, Mp4Demuxer, Mp4Error, Sample, SampleUnpacker, decoder_description,
};
pub use recorded::{SegmentLink, duration_field, segment_header};
pub use remux::{file_head, fragment_head};
pub use start_times::with_all_start_times;
pub use still::still;

#[cfg(test)]
mod tests;
