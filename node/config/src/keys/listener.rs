//! A socket that a server declares.

use std::net::IpAddr;

use super::key_set::KeySet;
use crate::syntax::value::Address;

/// A socket that a node opens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// The key that sets the address.
    pub key: &'static str,
    /// The listener's name in messages.
    pub name: &'static str,
    /// Its address.
    pub address: Address,
    /// UDP instead of TCP.
    pub is_udp: bool,
    /// Connections begin with TLS.
    pub is_encrypted: bool,
    /// The node runs without this listener if its port is taken.
    pub is_optional: bool,
}

impl Listener {
    /// A TCP listener at the address that `key` names, unless that is empty.
    pub fn tcp(keys: &KeySet, key: &'static str, name: &'static str) -> Option<Self> {
        Some(Self::at(keys.optional_address(key)?, key, name))
    }

    /// Like [`Self::tcp`], with TLS.
    pub fn tls(keys: &KeySet, key: &'static str, name: &'static str) -> Option<Self> {
        Some(Self { is_encrypted: true, ..Self::tcp(keys, key, name)? })
    }

    /// Like [`Self::tcp`], for UDP.
    pub fn udp(keys: &KeySet, key: &'static str, name: &'static str) -> Option<Self> {
        Some(Self { is_udp: true, ..Self::tcp(keys, key, name)? })
    }

    /// Makes the listener optional while its key has the default value. For listeners that an earlier release did not
    /// open, whose configurations must still start.
    #[must_use]
    pub(crate) fn optional_by_default(self, keys: &KeySet) -> Self {
        Self { is_optional: !keys.is_set(self.key), ..self }
    }

    /// Whether the two need the same port.
    pub fn clashes_with(&self, other: &Self) -> bool {
        other.is_udp == self.is_udp
            && other.key != self.key
            && other.address.port == self.address.port
            && overlap(&other.address, &self.address)
    }

    pub(crate) const fn at(address: Address, key: &'static str, name: &'static str) -> Self {
        Self { key, name, address, is_udp: false, is_encrypted: false, is_optional: false }
    }
}

/// Whether a server accepts plain connections, encrypted ones, or both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encryption {
    /// Plain only.
    No,
    /// Both.
    Optional,
    /// Encrypted only.
    Strict,
}

/// Whether two addresses would conflict if they had the same port.
pub(crate) fn overlap(a: &Address, b: &Address) -> bool {
    let ip = |address: &Address| match address.host.as_str() {
        "" => Some(IpAddr::from([0u16; 8])),
        "localhost" => Some(IpAddr::from([127, 0, 0, 1])),
        host => host.parse::<IpAddr>().ok(),
    };
    match (ip(a), ip(b)) {
        (Some(a), Some(b)) => weft_base::sys::ports::overlap(a, b),
        // Host names are not resolved here.
        _ => a.host == b.host,
    }
}
