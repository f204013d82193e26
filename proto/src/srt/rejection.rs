//! The reasons for refusing a call (section 4.3, and libsrt's access control codes).

use core::fmt;

/// A rejection code, as libsrt reports it to applications.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rejection(pub u32);

impl Rejection {
    /// The peer gives no reason. MediaMTX answers every refused call this way.
    const PEER: Self = Self(2);
    /// The listener has no capacity for more calls.
    pub const BACKLOG: Self = Self(5);
    /// The handshake is malformed.
    pub const ROGUE: Self = Self(4);
    /// The connection is closed.
    pub const CLOSED: Self = Self(7);
    /// The peer's version is too old.
    pub const VERSION: Self = Self(8);
    /// The passphrases differ.
    pub const BAD_SECRET: Self = Self(10);
    /// Only one side has a passphrase.
    pub const UNSECURE: Self = Self(11);
    /// The peer wants the stream API.
    pub const MESSAGE_API: Self = Self(12);
    /// The peer wants another congestion controller.
    pub const CONGESTION: Self = Self(13);
    /// The peer wants a packet filter that cannot be accepted.
    pub const FILTER: Self = Self(14);
    /// The peer wants a socket group.
    pub const GROUP: Self = Self(15);
    /// The peer wants another cipher.
    pub const CIPHER: Self = Self(17);
    /// The stream id is malformed.
    pub const BAD_REQUEST: Self = Self(1400);
    /// The credentials are missing or wrong.
    pub const UNAUTHORIZED: Self = Self(1401);
    /// There are too many clients.
    pub const OVERLOAD: Self = Self(1402);
    /// The user lacks the permission.
    pub const FORBIDDEN: Self = Self(1403);
    /// There is no such stream.
    pub const NOT_FOUND: Self = Self(1404);
    /// The listener does not support the mode of the stream id.
    pub const BAD_MODE: Self = Self(1405);
    /// The stream has another publisher.
    pub const CONFLICT: Self = Self(1409);
    /// The stream's codecs cannot be carried.
    pub const UNSUPPORTED_MEDIA: Self = Self(1415);
    /// The service is unavailable for now.
    pub const UNAVAILABLE: Self = Self(1503);

    const fn text(self) -> &'static str {
        match self {
            Self::PEER => "rejected by the peer: check the stream id and the passphrase",
            Self::BACKLOG | Self::OVERLOAD => "too many clients",
            Self::ROGUE => "malformed handshake",
            Self::CLOSED => "the connection is closed",
            Self::VERSION => "SRT 1.3 or later is required",
            Self::BAD_SECRET => "wrong passphrase",
            Self::UNSECURE => "only one side has a passphrase",
            Self::MESSAGE_API | Self::CONGESTION => "only live mode is supported",
            Self::FILTER => "the packet filter is not supported: only a caller may offer one, as `fec,cols:N`",
            Self::GROUP => "socket groups are not supported",
            Self::CIPHER => "only AES-CTR is supported",
            Self::BAD_REQUEST => "malformed stream id",
            Self::UNAUTHORIZED => "authentication failed",
            Self::FORBIDDEN => "no permission",
            Self::NOT_FOUND => "no such stream",
            Self::BAD_MODE => "the server does not take streams in this direction",
            Self::CONFLICT => "the stream has another publisher",
            Self::UNSUPPORTED_MEDIA => "unsupported codecs",
            Self::UNAVAILABLE => "service unavailable",
            _ => "rejected by the peer",
        }
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (SRT code {})", self.text(), self.0)
    }
}
