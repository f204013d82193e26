//! STUN messages (RFC 8489), for ICE connectivity checks (RFC 8445 section 7) and for requests to STUN and TURN servers
//! ([`super::binding`], [`super::turn`]).
//!
//! The parser borrows from the datagram and does not allocate. Do not trust a message's contents before checking
//! [`StunMessage::is_authentic`].

mod attribute;
mod writer;

use core::net::SocketAddr;

use hmac::{Hmac, KeyInit, Mac};
use sha1::Sha1;

pub(super) use attribute::Attribute;
pub use attribute::StunMethod;
pub use writer::StunWriter;

/// Size of the message header (RFC 8489 section 5).
const HEADER: usize = 20;

/// The magic cookie, which precedes the transaction id in every message.
const COOKIE: u32 = 0x2112_a442;

/// Maximum size of a connectivity check. A typical one is about 100 bytes, and a valid one fits in a packet.
pub const STUN_BYTES_MAX: usize = 1500;

/// Maximum number of attributes per message. A typical check has eight.
const ATTRIBUTES_MAX: usize = 32;

/// The id that matches a response to its request.
pub type TransactionId = [u8; 12];

/// The class of a message (RFC 8489 section 5).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// A request, which expects a response.
    Request,
    /// An indication, such as a keepalive, which expects no response.
    Indication,
    /// A success response.
    Success,
    /// An error response.
    Error,
}

/// An agent's ICE role (RFC 8445 section 6.1.1) and its tie-breaker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IceRole {
    /// The agent nominates the candidate pair.
    Controlling(u64),
    /// The agent's peer nominates the candidate pair.
    Controlled(u64),
}

/// A parsed STUN message that borrows from its datagram.
#[derive(Clone, Copy, Debug)]
pub struct StunMessage<'a> {
    bytes: &'a [u8],
    method: StunMethod,
    class: Class,
}

/// A cheap check for whether a datagram on a shared socket is STUN (RFC 7983 section 7).
pub fn is_stun(datagram: &[u8]) -> bool {
    datagram.len() >= HEADER && datagram[0] < 4 && datagram[4..8] == COOKIE.to_be_bytes()
}

/// Whether a datagram is an ICE keepalive (RFC 8445 section 11), which has no username and needs no response.
pub fn is_indication(datagram: &[u8]) -> bool {
    StunMessage::parse(datagram).is_some_and(|message| message.class() == Class::Indication)
}

impl<'a> StunMessage<'a> {
    /// Parses a Binding message, as used by ICE. Returns `None` for other methods or if [`Self::read`] rejects it.
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        let is_short = bytes.len() <= STUN_BYTES_MAX;
        is_short.then(|| Self::read(bytes)).flatten().filter(|message| message.method == StunMethod::Binding)
    }

    /// Parses a message of any supported method. Returns `None` if it is not STUN, has inconsistent lengths or has a
    /// wrong fingerprint (RFC 8489 section 14.7).
    pub fn read(bytes: &'a [u8]) -> Option<Self> {
        if !is_stun(bytes) {
            return None;
        }
        let length = usize::from(u16::from_be_bytes([bytes[2], bytes[3]]));
        if length != bytes.len() - HEADER || !length.is_multiple_of(4) {
            return None;
        }
        let (method, class) = kind(u16::from_be_bytes([bytes[0], bytes[1]]))?;
        let message = Self { bytes, method, class };
        let mut end = HEADER;
        for (count, (_, at, value)) in message.attributes().enumerate() {
            end = at + 4 + value.len().next_multiple_of(4);
            if count >= ATTRIBUTES_MAX {
                return None;
            }
        }
        (end == bytes.len() && message.has_right_fingerprint()).then_some(message)
    }

    /// Returns the message method.
    pub const fn method(&self) -> StunMethod {
        self.method
    }

    /// Returns the message class.
    pub const fn class(&self) -> Class {
        self.class
    }

    /// Returns the transaction id.
    pub fn transaction(&self) -> TransactionId {
        let mut id = [0; 12];
        id.copy_from_slice(&self.bytes[8..HEADER]);
        id
    }

    /// Iterates over the type, offset and value of each attribute, stopping at a truncated one.
    fn attributes(&self) -> impl Iterator<Item = (Attribute, usize, &'a [u8])> + use<'a> {
        let bytes = self.bytes;
        let mut at = HEADER;
        core::iter::from_fn(move || {
            let head = bytes.get(at..at + 4)?;
            let length = usize::from(u16::from_be_bytes([head[2], head[3]]));
            let value = bytes.get(at + 4..at + 4 + length)?;
            let attribute = (Attribute(u16::from_be_bytes([head[0], head[1]])), at, value);
            at += 4 + length.next_multiple_of(4);
            Some(attribute)
        })
    }

    /// Iterates over the attributes that the integrity check covers. Later ones must be ignored, except for the
    /// fingerprint (RFC 8489 section 14.5).
    fn covered(&self) -> impl Iterator<Item = (Attribute, &'a [u8])> + use<'a> {
        let checks = [Attribute::MESSAGE_INTEGRITY, Attribute::MESSAGE_INTEGRITY_SHA256];
        self.attributes().take_while(move |(kind, ..)| !checks.contains(kind)).map(|(kind, _, value)| (kind, value))
    }

    pub(super) fn value(&self, wanted: Attribute) -> Option<&'a [u8]> {
        self.covered().find(|(kind, _)| *kind == wanted).map(|(_, value)| value)
    }

    fn number(&self, wanted: Attribute) -> Option<u64> {
        self.value(wanted)?.try_into().ok().map(u64::from_be_bytes)
    }

    /// Returns the receiver's and sender's username fragments, which a colon separates (RFC 8445 section 7.2.2).
    pub fn username(&self) -> Option<(&'a str, &'a str)> {
        core::str::from_utf8(self.value(Attribute::USERNAME)?).ok()?.split_once(':')
    }

    /// Whether the sender nominates this candidate pair (RFC 8445 section 7.1.2).
    pub fn nominates(&self) -> bool {
        self.value(Attribute::USE_CANDIDATE).is_some()
    }

    /// Returns the priority of a peer-reflexive candidate learned from this check (RFC 8445 section 7.1.1).
    pub fn priority(&self) -> Option<u32> {
        self.value(Attribute::PRIORITY)?.try_into().ok().map(u32::from_be_bytes)
    }

    /// Returns the ICE role that the sender claims.
    pub fn role(&self) -> Option<IceRole> {
        let controlling = self.number(Attribute::ICE_CONTROLLING).map(IceRole::Controlling);
        controlling.or_else(|| self.number(Attribute::ICE_CONTROLLED).map(IceRole::Controlled))
    }

    /// Returns the error code, from 300 to 699.
    pub fn error(&self) -> Option<u16> {
        let value = self.value(Attribute::ERROR_CODE)?;
        let (class, number) = (value.get(2)? & 7, value.get(3)?);
        Some(u16::from(class) * 100 + u16::from(*number))
    }

    /// Returns the request's source address as seen by the responder (RFC 8489 section 14.2).
    pub fn mapped_address(&self) -> Option<SocketAddr> {
        self.address(Attribute::XOR_MAPPED_ADDRESS)
    }

    pub(super) fn address(&self, wanted: Attribute) -> Option<SocketAddr> {
        attribute::read_address(self.value(wanted)?, &self.transaction())
    }

    /// Iterates over the unknown comprehension-required attributes, for a 420 response.
    pub fn unknown(&self) -> impl Iterator<Item = u16> + use<'a> {
        self.covered().map(|(kind, _)| kind).filter(|kind| kind.is_required() && !kind.is_known()).map(|kind| kind.0)
    }

    /// Verifies the message integrity with a short-term password (RFC 8489 section 14.5).
    pub fn is_authentic(&self, password: &str) -> bool {
        self.is_keyed(password.as_bytes())
    }

    /// Verifies the message integrity with `key`.
    pub(super) fn is_keyed(&self, key: &[u8]) -> bool {
        let Some((_, at, value)) = self.attributes().find(|(kind, ..)| *kind == Attribute::MESSAGE_INTEGRITY) else {
            return false;
        };
        // `verify_slice` compares in constant time.
        integrity(&self.bytes[..at], key).verify_slice(value).is_ok()
    }

    fn has_right_fingerprint(&self) -> bool {
        let found = self.attributes().find(|(kind, ..)| *kind == Attribute::FINGERPRINT);
        found.is_none_or(|(_, at, value)| {
            at + 8 == self.bytes.len() && value == fingerprint(&self.bytes[..at]).to_be_bytes()
        })
    }
}

/// Splits a message type into method and class (RFC 8489 section 5). All supported methods fit in four bits.
fn kind(word: u16) -> Option<(StunMethod, Class)> {
    let class = match word & 0xfff0 {
        0x0000 => Class::Request,
        0x0010 => Class::Indication,
        0x0100 => Class::Success,
        0x0110 => Class::Error,
        _ => return None,
    };
    Some((StunMethod::of(word & 0x000f)?, class))
}

/// Computes the HMAC of the bytes before MESSAGE-INTEGRITY, with the length field adjusted to include that attribute.
fn integrity(before: &[u8], key: &[u8]) -> Hmac<Sha1> {
    #[expect(clippy::expect_used, reason = "HMAC takes keys of any length")]
    let mut mac = Hmac::<Sha1>::new_from_slice(key).expect("any length");
    let length = (before.len() - HEADER + 24) as u16;
    mac.update(&before[..2]);
    mac.update(&length.to_be_bytes());
    mac.update(&before[4..]);
    mac
}

/// Computes the CRC of the bytes before FINGERPRINT, with the length field adjusted to include that attribute
/// (RFC 8489 section 14.7).
fn fingerprint(before: &[u8]) -> u32 {
    let length = (before.len() - HEADER + 8) as u16;
    let mut crc = crc32fast::Hasher::new();
    crc.update(&before[..2]);
    crc.update(&length.to_be_bytes());
    crc.update(&before[4..]);
    crc.finalize() ^ 0x5354_554e
}

#[cfg(test)]
#[path = "stun_tests.rs"]
mod tests;
