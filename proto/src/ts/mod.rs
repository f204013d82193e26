//! Muxes and demuxes MPEG transport streams (ITU-T H.222.0 | ISO/IEC 13818-1).
//!
//! [`TsMuxer`] writes one program with the supported tracks ([`carries`]). It has no notion of segments or clocks, so
//! any transport or recorder can use its output. [`segment`] writes a self-contained segment that also continues the
//! previous one: its continuity counters start at 0 and end at 15.
//!
//! [`TsDemuxer`] reads transport streams from any source, and [`PackedAudioDemuxer`] reads HLS packed audio.

mod access;
mod demux;
mod latm;
mod packet;
mod pcr;
mod renumber;
mod start;
mod tables;
mod writer;

pub use demux::{DemuxedUnit, ListedStream, PackedAudioDemuxer, TsDemuxer};
pub use packet::PACKET_BYTES;
pub use renumber::TsRenumberer;
pub use start::{PesStart, leading_tables, seek_points, tables_checksum};
pub use writer::{TsContinuity, TsMuxer, carries, segment};

#[cfg(test)]
mod tests;
