//! Why sessions end.

use std::fmt;
use std::io;

use weft_cluster::path::EndReason;

use super::dtls::DtlsError;
use crate::session::record::StopReason;

/// Why a session ended.
#[derive(Debug)]
pub(super) enum CloseReason {
    /// It was stopped through its record.
    Stopped(StopReason),
    /// It cannot be trusted, or said so by itself.
    Secure(DtlsError),
    /// No candidate pair was found.
    IceTimeout,
    /// The candidate pair was found, and no keys.
    NoKeys,
    /// Nothing comes any more.
    TimedOut(&'static str),
    /// The fabric ended it.
    Fabric(EndReason),
    /// The fabric did not take the publisher.
    Refused(String),
    /// It cannot show what comes.
    Reordered,
    /// The socket failed.
    Broken(io::Error),
}

impl fmt::Display for CloseReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stopped(reason) => f.write_str(reason.as_str()),
            Self::Secure(error) => write!(f, "{error}"),
            Self::IceTimeout => f.write_str(
                "ICE failed: the client did not reach the UDP port; check the firewall and `webrtcAdditionalHosts`",
            ),
            Self::NoKeys => f.write_str("ICE connected, but the DTLS handshake timed out"),
            Self::TimedOut(what) => write!(f, "timed out: {what}"),
            Self::Fabric(reason) => f.write_str(reason.as_str()),
            Self::Refused(why) => write!(f, "publisher refused: {why}"),
            Self::Reordered => f.write_str("the stream has B-frames, which browsers cannot play over WebRTC"),
            Self::Broken(error) => write!(f, "the socket failed: {error}"),
        }
    }
}

impl From<DtlsError> for CloseReason {
    fn from(broken: DtlsError) -> Self {
        Self::Secure(broken)
    }
}
