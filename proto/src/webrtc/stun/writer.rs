//! Encodes STUN messages.

use core::net::SocketAddr;

use hmac::Mac as _;

use super::attribute::{self, Attribute, StunMethod};
use super::{COOKIE, Class, HEADER, IceRole, TransactionId, fingerprint, integrity};

/// A builder for a STUN message.
#[derive(Clone, Debug)]
pub struct StunWriter {
    pub(super) bytes: Vec<u8>,
}

impl StunWriter {
    /// Starts a message with no attributes.
    pub(in crate::webrtc) fn new(method: StunMethod, class: Class, transaction: &TransactionId) -> Self {
        let class: u16 = match class {
            Class::Request => 0x0000,
            Class::Indication => 0x0010,
            Class::Success => 0x0100,
            Class::Error => 0x0110,
        };
        let kind = class | method.number();
        let mut bytes = Vec::with_capacity(128);
        bytes.extend_from_slice(&kind.to_be_bytes());
        bytes.extend_from_slice(&[0, 0]);
        bytes.extend_from_slice(&COOKIE.to_be_bytes());
        bytes.extend_from_slice(transaction);
        Self { bytes }
    }

    /// Starts a Binding request that discovers the mapped address (RFC 8489 section 3).
    pub fn binding(transaction: &TransactionId) -> Self {
        Self::new(StunMethod::Binding, Class::Request, transaction)
    }

    /// Starts a connectivity check with the receiver's and sender's username fragments.
    pub fn request(
        transaction: &TransactionId,
        (receiver, sender): (&str, &str),
        priority: u32,
        role: IceRole,
    ) -> Self {
        let mut writer = Self::new(StunMethod::Binding, Class::Request, transaction);
        writer.attribute(Attribute::USERNAME, format!("{receiver}:{sender}").as_bytes());
        writer.attribute(Attribute::PRIORITY, &priority.to_be_bytes());
        match role {
            IceRole::Controlling(tie) => writer.attribute(Attribute::ICE_CONTROLLING, &tie.to_be_bytes()),
            IceRole::Controlled(tie) => writer.attribute(Attribute::ICE_CONTROLLED, &tie.to_be_bytes()),
        }
        writer
    }

    /// Nominates this candidate pair.
    pub fn nominating(mut self) -> Self {
        self.attribute(Attribute::USE_CANDIDATE, &[]);
        self
    }

    /// Starts a success response to a request from the address `from`.
    pub fn success(transaction: &TransactionId, from: SocketAddr) -> Self {
        let mut writer = Self::new(StunMethod::Binding, Class::Success, transaction);
        writer.attribute(Attribute::XOR_MAPPED_ADDRESS, &attribute::written_address(from, transaction));
        writer
    }

    /// Starts an error response: 400 (bad request), 401 (unauthenticated), 420 (the attributes in `unknown` are not
    /// understood) or 487 (role conflict).
    pub fn error(transaction: &TransactionId, code: u16, unknown: &[u16]) -> Self {
        let mut writer = Self::new(StunMethod::Binding, Class::Error, transaction);
        let reason: &[u8] = match code {
            401 => b"Unauthenticated",
            420 => b"Unknown Attribute",
            487 => b"Role Conflict",
            _ => b"Bad Request",
        };
        let [class, number] = [(code / 100) as u8, (code % 100) as u8];
        writer.attribute(Attribute::ERROR_CODE, &[&[0, 0, class, number], reason].concat());
        if !unknown.is_empty() {
            let list: Vec<u8> = unknown.iter().flat_map(|kind| kind.to_be_bytes()).collect();
            writer.attribute(Attribute::UNKNOWN_ATTRIBUTES, &list);
        }
        writer
    }

    /// Appends a USERNAME attribute (RFC 8489 section 14.3).
    pub(in crate::webrtc) fn username(&mut self, name: &str) {
        self.attribute(Attribute::USERNAME, name.as_bytes());
    }

    /// Appends an address, XOR-encoded so that middleboxes do not rewrite it (RFC 8489 section 14.2).
    pub(in crate::webrtc) fn address(&mut self, kind: Attribute, address: SocketAddr) {
        let mut transaction = TransactionId::default();
        transaction.copy_from_slice(&self.bytes[8..HEADER]);
        self.attribute(kind, &attribute::written_address(address, &transaction));
    }

    /// Appends an attribute.
    pub(in crate::webrtc) fn attribute(&mut self, kind: Attribute, value: &[u8]) {
        self.bytes.extend_from_slice(&kind.0.to_be_bytes());
        self.bytes.extend_from_slice(&(value.len() as u16).to_be_bytes());
        self.bytes.extend_from_slice(value);
        self.bytes.resize(self.bytes.len().next_multiple_of(4), 0);
        let length = (self.bytes.len() - HEADER) as u16;
        self.bytes[2..4].copy_from_slice(&length.to_be_bytes());
    }

    /// Finishes the message and signs it with a short-term password.
    pub fn signed(self, password: &str) -> Vec<u8> {
        self.keyed(password.as_bytes())
    }

    /// Finishes the message and signs it with `key`.
    pub(in crate::webrtc) fn keyed(mut self, key: &[u8]) -> Vec<u8> {
        let mac = integrity(&self.bytes, key).finalize().into_bytes();
        self.attribute(Attribute::MESSAGE_INTEGRITY, &mac);
        self.unsigned()
    }

    /// Finishes the message without integrity or fingerprint, which would add nothing to relayed data.
    pub(in crate::webrtc) fn plain(self) -> Vec<u8> {
        self.bytes
    }

    /// Finishes the message with only a fingerprint, as in responses to unauthenticated requests.
    pub fn unsigned(mut self) -> Vec<u8> {
        let crc = fingerprint(&self.bytes);
        self.attribute(Attribute::FINGERPRINT, &crc.to_be_bytes());
        self.bytes
    }
}
