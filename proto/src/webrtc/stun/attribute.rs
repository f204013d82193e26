//! STUN attribute types, methods and address encoding.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::{COOKIE, TransactionId};

/// An attribute type (RFC 8489 section 18.3, RFC 8445 section 16.1, RFC 8656 section 18).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::webrtc) struct Attribute(pub(super) u16);

impl Attribute {
    pub(super) const USERNAME: Self = Self(0x0006);
    pub(super) const MESSAGE_INTEGRITY: Self = Self(0x0008);
    pub(in crate::webrtc) const ERROR_CODE: Self = Self(0x0009);
    pub(super) const UNKNOWN_ATTRIBUTES: Self = Self(0x000a);
    pub(in crate::webrtc) const CHANNEL_NUMBER: Self = Self(0x000c);
    pub(in crate::webrtc) const LIFETIME: Self = Self(0x000d);
    pub(in crate::webrtc) const XOR_PEER_ADDRESS: Self = Self(0x0012);
    pub(in crate::webrtc) const DATA: Self = Self(0x0013);
    pub(in crate::webrtc) const REALM: Self = Self(0x0014);
    pub(in crate::webrtc) const NONCE: Self = Self(0x0015);
    pub(in crate::webrtc) const XOR_RELAYED_ADDRESS: Self = Self(0x0016);
    pub(in crate::webrtc) const REQUESTED_TRANSPORT: Self = Self(0x0019);
    pub(super) const MESSAGE_INTEGRITY_SHA256: Self = Self(0x001c);
    pub(in crate::webrtc) const XOR_MAPPED_ADDRESS: Self = Self(0x0020);
    pub(super) const PRIORITY: Self = Self(0x0024);
    pub(super) const USE_CANDIDATE: Self = Self(0x0025);
    pub(super) const FINGERPRINT: Self = Self(0x8028);
    pub(super) const ICE_CONTROLLED: Self = Self(0x8029);
    pub(super) const ICE_CONTROLLING: Self = Self(0x802a);

    /// Whether the attribute is comprehension-required: a receiver that does not know it must reject the message
    /// (RFC 8489 section 14).
    pub(super) const fn is_required(self) -> bool {
        self.0 < 0x8000
    }

    /// Whether our ICE agent understands the attribute.
    pub(super) const fn is_known(self) -> bool {
        matches!(
            self,
            Self::USERNAME
                | Self::MESSAGE_INTEGRITY
                | Self::ERROR_CODE
                | Self::UNKNOWN_ATTRIBUTES
                | Self::MESSAGE_INTEGRITY_SHA256
                | Self::XOR_MAPPED_ADDRESS
                | Self::PRIORITY
                | Self::USE_CANDIDATE
        )
    }
}

/// The method of a message (RFC 8489 section 18.2, RFC 8656 section 17).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StunMethod {
    /// Discovers the mapped address. ICE also uses it for connectivity checks.
    Binding,
    /// Requests a relayed address.
    Allocate,
    /// Extends or releases an allocation.
    Refresh,
    /// Sends data to a peer through the relay.
    Send,
    /// Delivers data from a peer through the relay.
    Data,
    /// Permits traffic from a peer's IP address.
    CreatePermission,
    /// Binds a channel number to a peer.
    ChannelBind,
}

impl StunMethod {
    pub(super) const fn of(number: u16) -> Option<Self> {
        Some(match number {
            1 => Self::Binding,
            3 => Self::Allocate,
            4 => Self::Refresh,
            6 => Self::Send,
            7 => Self::Data,
            8 => Self::CreatePermission,
            9 => Self::ChannelBind,
            _ => return None,
        })
    }

    pub(super) const fn number(self) -> u16 {
        match self {
            Self::Binding => 1,
            Self::Allocate => 3,
            Self::Refresh => 4,
            Self::Send => 6,
            Self::Data => 7,
            Self::CreatePermission => 8,
            Self::ChannelBind => 9,
        }
    }
}

/// Returns the XOR mask that hides addresses from middleboxes that rewrite them in payloads.
fn mask(transaction: &TransactionId) -> [u8; 16] {
    let mut mask = [0; 16];
    mask[..4].copy_from_slice(&COOKIE.to_be_bytes());
    mask[4..].copy_from_slice(transaction);
    mask
}

fn xor<const N: usize>(mut bytes: [u8; N], mask: &[u8; 16]) -> [u8; N] {
    bytes.iter_mut().zip(mask).for_each(|(byte, mask)| *byte ^= mask);
    bytes
}

/// Decodes an XOR-encoded address (RFC 8489 section 14.2).
pub(super) fn read_address(value: &[u8], transaction: &TransactionId) -> Option<SocketAddr> {
    let mask = mask(transaction);
    let port = u16::from_be_bytes([*value.get(2)?, *value.get(3)?]) ^ (COOKIE >> 16) as u16;
    let ip = match (value.get(1)?, value.get(4..)?) {
        (1, ip) => IpAddr::from(Ipv4Addr::from(xor(<[u8; 4]>::try_from(ip).ok()?, &mask))),
        (2, ip) => IpAddr::from(Ipv6Addr::from(xor(<[u8; 16]>::try_from(ip).ok()?, &mask))),
        _ => return None,
    };
    Some(SocketAddr::new(ip, port))
}

/// XOR-encodes an address.
pub(super) fn written_address(address: SocketAddr, transaction: &TransactionId) -> Vec<u8> {
    let mask = mask(transaction);
    let port = (address.port() ^ (COOKIE >> 16) as u16).to_be_bytes();
    match address.ip().to_canonical() {
        IpAddr::V4(ip) => [&[0, 1][..], &port[..], &xor(ip.octets(), &mask)].concat(),
        IpAddr::V6(ip) => [&[0, 2][..], &port[..], &xor(ip.octets(), &mask)].concat(),
    }
}
