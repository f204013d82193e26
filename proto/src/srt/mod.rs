//! SRT in live mode (draft-sharabayko-srt-01), for callers and listeners.
//!
//! A listener answers inductions without state and turns a conclusion into an [`IncomingCall`], which can wait for
//! authorization. A [`Caller`] runs the other side. Both yield an [`SrtConnection`], which sends or receives payloads.
//! The ciphers and random numbers come from the [`SrtCrypto`] that the user of this module supplies.
//!
//! Rendezvous, groups, file mode and the handshake of versions before 1.3 are not supported. A caller may offer FEC,
//! but loss is repaired only by retransmission.

mod arrivals;
mod caller;
mod congestion;
mod connection;
mod handshake;
mod keys;
mod listener;
mod pacer;
#[cfg(test)]
mod pacing_tests;
mod packet;
mod receiver;
mod rejection;
mod sender;
mod stats;
mod stream_id;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod url;

pub use self::caller::{Caller, CallerOptions};
pub use self::connection::{LinkOptions, SrtConnection, SrtDirection};
pub use self::keys::{AesKey, PASSPHRASE_BYTES, PBKDF2_ITERATIONS, SrtCrypto};
pub use self::listener::{IncomingCall, ListenerInput};
pub use self::packet::DATAGRAM_BYTES_MAX;
pub use self::rejection::Rejection;
pub use self::stats::{PacketTally, SrtStats};
pub use self::stream_id::{SrtStreamId, SrtStreamIdError};
pub use self::url::{BandwidthOptions, DEFAULT_LATENCY, SrtUrlError, SrtUrlOptions};
