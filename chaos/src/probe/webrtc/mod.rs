//! A minimal WebRTC client for WHEP and WHIP (RFC 9725): one video and one audio track, one candidate pair, and no
//! trickle ICE.
//!
//! A [`session`] signals over HTTP, connects as the controlling ICE agent, and derives keys with DTLS. These steps
//! block and finish before the reader is handed to its thread, where a [`WhepReader`] processes its datagrams. RTP
//! headers are not encrypted, so loss is counted without decryption, and only packets that may contain a unit's stamp
//! are decrypted.

mod dtls;
mod feedback;
mod http;
mod ice;
mod offer;
mod play;
mod reader;
mod record;
mod retransmit;
mod session;

pub use offer::RtcpMode;
pub use play::play;
pub use reader::WhepReader;
pub use record::{WhipSink, record};

/// A 20 ms frame of Opus silence at 48 kHz (RFC 6716 section 3.1: CELT, fullband, stereo).
pub const OPUS_SILENCE: [u8; 3] = [0xfc, 0xff, 0xfe];

/// Number of samples in an [`OPUS_SILENCE`] frame.
pub const OPUS_SAMPLES: u32 = 960;

/// The protocol of a datagram, determined from its first bytes (RFC 7983 section 7, RFC 5761 section 4).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DatagramKind {
    Stun,
    Dtls,
    Rtp,
    Rtcp,
    Other,
}

impl DatagramKind {
    fn of(datagram: &[u8]) -> Self {
        match datagram {
            [0..=3, ..] => Self::Stun,
            [20..=63, ..] => Self::Dtls,
            [128..=191, 192..=223, ..] => Self::Rtcp,
            [128..=191, ..] => Self::Rtp,
            _ => Self::Other,
        }
    }
}

#[cfg(test)]
mod mock_server;
#[cfg(test)]
mod tests;
