//! Muxes and demuxes MPEG transport streams (ITU-T H.222.0 | ISO/IEC 13818-1).
//!
//! [`TsMuxer`] writes one program with the supported tracks ([`carries`]). It has no notion of segments or clocks, so
//! any transport or recorder can use its output. [`segment`] writes a self-contained segment that also continues the
//! previous one: its continuity counters start at 0 and end at 15.
//!
//! [`MessageWriter`] adds the timed data that has a form here: ID3, and the cues that [`Splice`] reads.
//!
//! [`TsDemuxer`] reads transport streams from any source, and [`PackedAudioDemuxer`] reads HLS packed audio.

mod access;
mod demux;
mod latm;
mod messages;
mod packet;
mod pcr;
mod renumber;
mod splice;
mod start;
mod tables;
mod writer;

pub use demux::{DemuxedUnit, ListedStream, PackedAudioDemuxer, TsDemuxer};
pub use messages::{MessageStreams, MessageWriter};
pub use packet::PACKET_BYTES;
pub use renumber::TsRenumberer;
#[cfg(test)]
pub(crate) use splice::insert_section;
pub use splice::{Splice, SpliceRole};
pub use start::{DETECTION_BYTES, PesStart, is_transport_stream, leading_tables, seek_points, tables_checksum};
pub use writer::{TsContinuity, TsMuxer, carries, segment};

#[cfg(test)]
mod tests;
