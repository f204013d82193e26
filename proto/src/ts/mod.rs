//! MPEG transport streams (ITU-T H.222.0 | ISO/IEC 13818-1): units in, packets of 188 bytes out, and back.
//!
//! [`TsMuxer`] writes one program with the tracks that a transport stream can carry ([`carries`]). It knows no segments
//! and no clock: HLS, SRT, UDP and recordings put what it writes where they want. [`segment`] writes a piece that
//! stands alone and still continues the one before: all its counters begin at 0 and end where the next 0 follows.
//!
//! [`TsDemuxer`] reads any program that anybody sends, [`PackedAudioDemuxer`] the bare sound that HLS has beside
//! transport streams.

mod access;
mod demux;
mod latm;
mod packet;
mod tables;
mod writer;

pub use demux::{DemuxedUnit, PackedAudioDemuxer, TsDemuxer};
pub use packet::PACKET_BYTES;
pub use writer::{TsMuxer, carries, segment};

#[cfg(test)]
mod tests;
