//! RTP and RTCP (RFC 3550): packetization, depacketization and reports.
//!
//! For an incoming packet, [`header`] parses it, [`stats`] counts it, [`reorder`] sorts it, [`clock`] unwraps its
//! timestamp and [`unpack`] assembles units. [`receiver`] combines these stages, and [`align`] puts a publisher's
//! tracks on a common timeline. [`pack`] produces outgoing payloads. [`rtcp`] reads and writes reports and feedback,
//! [`extension`] handles header extensions, and [`rtx`] wraps and unwraps retransmissions.

pub mod align;
pub mod clock;
pub mod extension;
pub mod header;
pub mod mikey;
pub mod pack;
mod payload_type;
pub mod receiver;
pub mod reorder;
pub mod rtcp;
pub mod rtx;
pub mod split;
pub mod stats;
pub mod unpack;

#[cfg(test)]
mod golden;

pub use align::TrackAligner;
pub use clock::{SenderClock, Timeline};
pub use header::{HEADER_BYTES, Header, Packet, PacketError};
pub use receiver::{PacketOutcome, ReceivedUnit, TrackReceiver};
pub use reorder::{OrderedPacket, ReorderBuffer};
pub use rtcp::{ReportBlock, RtcpItem};
pub use stats::ReceiverStats;
pub use unpack::{PayloadFormat, UnpackError, UnpackedUnit, Unpacker};
