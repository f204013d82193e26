//! The media model: codecs, tracks, units and marks. These are the only media types that the fabric uses.

mod capture_clock;
mod clock_repair;
mod codec;
pub mod dates;
pub mod marks;
pub mod message;
mod message_queue;
mod message_tracks;
pub(crate) mod pause;
mod payload;
mod succession;
mod tags;
mod track;
mod unit;
mod video_set;

pub use capture_clock::CaptureClock;
pub use clock_repair::ClockRepair;
pub(crate) use codec::MpegStandard;
pub use codec::{
    AacConfig, Ac3Config, AudioLayout, Av1Config, Codec, FlacConfig, G711Law, H264Config, H265Config, Kind, LpcmConfig,
    MpegAudioConfig, OpaqueConfig, OpusConfig, Vp8Config, Vp9Config,
};
pub use dates::{DateState, UnitDate};
pub use marks::{Marks, PartMark, SegmentMark};
pub use message::{MessageContent, MessageFormat, PlacedMessage, TimedMessage};
pub use message_queue::{MessageQueue, StampedMessage};
pub use message_tracks::MessageAssembler;
pub use payload::{Frame, Payload, PayloadBuilder};
pub use tags::{AudioRole, Language, TrackTags};
pub use track::{Track, TrackId, Tracks, TracksError};
pub use unit::Unit;
pub use video_set::VideoSet;
