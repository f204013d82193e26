//! STUN messages: ICE's connectivity checks and their answers (RFC 8489, RFC 8445 section 7), and what STUN and TURN servers are
//! asked ([`super::binding`], [`super::turn`]).
//!
//! Reading borrows from the datagram and allocates nothing. What a message claims counts only after
//! [`StunMessage::is_authentic`].

mod attribute;
mod writer;

use core::net::SocketAddr;

use hmac::{Hmac, KeyInit, Mac};
use sha1::Sha1;

pub(super) use attribute::Attribute;
pub use attribute::StunMethod;
pub use writer::StunWriter;

/// Bytes of the header (RFC 8489 section 5).
const HEADER: usize = 20;

/// The first four bytes of a transaction, the same in each message.
const COOKIE: u32 = 0x2112_a442;

/// Bytes of a message; a check has about 100, and what is longer than a packet is none.
pub const STUN_BYTES_MAX: usize = 1500;

/// Attributes that are looked at; a check has eight.
const ATTRIBUTES_MAX: usize = 32;

/// What identifies a request and its answer.
pub type TransactionId = [u8; 12];

/// What a message is (RFC 8489 section 5).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// Wants an answer.
    Request,
    /// Wants none: a keep-alive.
    Indication,
    /// It went well.
    Success,
    /// It did not.
    Error,
}

/// Which end decides about the candidate pair (RFC 8445 section 6.1.1), with its tie-breaker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IceRole {
    /// It does.
    Controlling(u64),
    /// The other one does.
    Controlled(u64),
}

/// A message.
#[derive(Clone, Copy, Debug)]
pub struct StunMessage<'a> {
    bytes: &'a [u8],
    method: StunMethod,
    class: Class,
}

/// Whether a datagram on a shared socket is STUN (RFC 7983 section 7): a cheap first look.
pub fn is_stun(datagram: &[u8]) -> bool {
    datagram.len() >= HEADER && datagram[0] < 4 && datagram[4..8] == COOKIE.to_be_bytes()
}

/// Whether a datagram is a keep-alive of ICE (RFC 8445 section 11), which names nobody and wants no answer.
pub fn is_indication(datagram: &[u8]) -> bool {
    StunMessage::parse(datagram).is_some_and(|message| message.class() == Class::Indication)
}

impl<'a> StunMessage<'a> {
    /// Reads a datagram; `None` where it is no binding message, as ICE's are, or [`Self::read`] does not take it.
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        let is_short = bytes.len() <= STUN_BYTES_MAX;
        is_short.then(|| Self::read(bytes)).flatten().filter(|message| message.method == StunMethod::Binding)
    }

    /// Reads a message about anything; `None` where it is none, or its lengths contradict each other. With a fingerprint it must
    /// be the right one (RFC 8489 section 14.7).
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

    /// What it is about.
    pub const fn method(&self) -> StunMethod {
        self.method
    }

    /// What it is.
    pub const fn class(&self) -> Class {
        self.class
    }

    /// Of the request and its answer.
    pub fn transaction(&self) -> TransactionId {
        let mut id = [0; 12];
        id.copy_from_slice(&self.bytes[8..HEADER]);
        id
    }

    /// Number, offset and value of each, up to the first that is cut off.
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

    /// Those that count: what follows the integrity check is not covered by it, but for the fingerprint (RFC 8489 section 14.5).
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

    /// Whose it is: the name fragments of the receiver and the sender, with a colon between them (RFC 8445 section 7.2.2).
    pub fn username(&self) -> Option<(&'a str, &'a str)> {
        core::str::from_utf8(self.value(Attribute::USERNAME)?).ok()?.split_once(':')
    }

    /// The sender wants this candidate pair to be the one (RFC 8445 section 7.1.2).
    pub fn nominates(&self) -> bool {
        self.value(Attribute::USE_CANDIDATE).is_some()
    }

    /// The priority that a candidate found by this check would have (RFC 8445 section 7.1.1).
    pub fn priority(&self) -> Option<u32> {
        self.value(Attribute::PRIORITY)?.try_into().ok().map(u32::from_be_bytes)
    }

    /// What the sender takes itself for.
    pub fn role(&self) -> Option<IceRole> {
        let controlling = self.number(Attribute::ICE_CONTROLLING).map(IceRole::Controlling);
        controlling.or_else(|| self.number(Attribute::ICE_CONTROLLED).map(IceRole::Controlled))
    }

    /// The code of an error, 300 to 699.
    pub fn error(&self) -> Option<u16> {
        let value = self.value(Attribute::ERROR_CODE)?;
        let (class, number) = (value.get(2)? & 7, value.get(3)?);
        Some(u16::from(class) * 100 + u16::from(*number))
    }

    /// Where the answering end saw the request come from (RFC 8489 section 14.2).
    pub fn mapped_address(&self) -> Option<SocketAddr> {
        self.address(Attribute::XOR_MAPPED_ADDRESS)
    }

    pub(super) fn address(&self, wanted: Attribute) -> Option<SocketAddr> {
        attribute::read_address(self.value(wanted)?, &self.transaction())
    }

    /// The first attributes that must be known and are not, for a refusal with 420.
    pub fn unknown(&self) -> impl Iterator<Item = u16> + use<'a> {
        self.covered().map(|(kind, _)| kind).filter(|kind| kind.is_required() && !kind.is_known()).map(|kind| kind.0)
    }

    /// Whether somebody has written it who knows this password (RFC 8489 section 14.5).
    pub fn is_authentic(&self, password: &str) -> bool {
        self.is_keyed(password.as_bytes())
    }

    /// Whether somebody has written it who has this key.
    pub(super) fn is_keyed(&self, key: &[u8]) -> bool {
        let Some((_, at, value)) = self.attributes().find(|(kind, ..)| *kind == Attribute::MESSAGE_INTEGRITY) else {
            return false;
        };
        // In constant time.
        integrity(&self.bytes[..at], key).verify_slice(value).is_ok()
    }

    fn has_right_fingerprint(&self) -> bool {
        let found = self.attributes().find(|(kind, ..)| *kind == Attribute::FINGERPRINT);
        found.is_none_or(|(_, at, value)| {
            at + 8 == self.bytes.len() && value == fingerprint(&self.bytes[..at]).to_be_bytes()
        })
    }
}

/// The two parts of a message's type (RFC 8489 section 5). No method here has more than four bits.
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

/// The HMAC of a message up to its integrity check, with the length that it has with it.
fn integrity(before: &[u8], key: &[u8]) -> Hmac<Sha1> {
    #[expect(clippy::expect_used, reason = "HMAC takes keys of any length")]
    let mut mac = Hmac::<Sha1>::new_from_slice(key).expect("any length");
    let length = (before.len() - HEADER + 24) as u16;
    mac.update(&before[..2]);
    mac.update(&length.to_be_bytes());
    mac.update(&before[4..]);
    mac
}

/// The check of a message up to its fingerprint, with the length that it has with it (RFC 8489 section 14.7).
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
