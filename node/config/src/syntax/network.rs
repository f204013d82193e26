//! IP ranges, as used for users and trusted proxies.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The address of a client that a proxy has not identified. No real host has it, so it inherits no host's permissions.
pub const UNKNOWN_CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// The address of a client that is known to be in a private network, but whose own address must not be believed. It is
/// link-local, and RFC 3927 section 2.1 keeps hosts from using it.
pub const PRIVATE_CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::new(169, 254, 0, 0));

/// The networks that the default user admits: loopback, RFC 1918, carrier-grade NAT and Tailscale (RFC 6598), link-local
/// addresses, and unique local ones (RFC 4193).
pub(crate) const PRIVATE_NETWORKS: [IpRange; 9] = [
    IpRange::v4([127, 0, 0, 0], 8),
    IpRange::v4([10, 0, 0, 0], 8),
    IpRange::v4([172, 16, 0, 0], 12),
    IpRange::v4([192, 168, 0, 0], 16),
    IpRange::v4([100, 64, 0, 0], 10),
    IpRange::v4([169, 254, 0, 0], 16),
    IpRange::v6(Ipv6Addr::LOCALHOST, 128),
    IpRange::v6(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0), 10),
    IpRange::v6(Ipv6Addr::new(0xfc00, 0, 0, 0, 0, 0, 0, 0), 7),
];

/// A single address or a CIDR block such as `10.0.0.0/8`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IpRange {
    address: IpAddr,
    bits: u8,
}

impl IpRange {
    const fn v4([a, b, c, d]: [u8; 4], bits: u8) -> Self {
        Self { address: IpAddr::V4(Ipv4Addr::new(a, b, c, d)), bits }
    }

    const fn v6(address: Ipv6Addr, bits: u8) -> Self {
        Self { address: IpAddr::V6(address), bits }
    }

    /// The smallest range that keeps admitting a client. Hosts change their IPv6 address within a /64 (RFC 8981).
    pub const fn of_client(address: IpAddr) -> Self {
        match address.to_canonical() {
            IpAddr::V4(v4) => Self::v4(v4.octets(), 32),
            IpAddr::V6(v6) => Self::v6(Ipv6Addr::from_bits(v6.to_bits() >> 64 << 64), 64),
        }
    }

    /// Parses an address with an optional prefix length.
    pub fn parse(text: &str) -> Option<Self> {
        let (address, bits) = text.split_once('/').map_or((text, None), |(address, bits)| (address, Some(bits)));
        let address: IpAddr = address.trim().parse().ok()?;
        let most = if address.is_ipv4() { 32 } else { 128 };
        let bits = bits.map_or(Some(most), |bits| bits.trim().parse().ok().filter(|bits| *bits <= most))?;
        Some(Self { address, bits })
    }

    /// Whether the range contains only loopback addresses.
    pub const fn is_loopback(&self) -> bool {
        self.address.is_loopback() && self.bits >= if self.address.is_ipv4() { 8 } else { 128 }
    }

    /// Whether the range contains an address.
    pub fn contains(&self, address: IpAddr) -> bool {
        let same = |own: u128, other: u128, width: u8| {
            // A shift by the full width would overflow.
            let shift = u32::from(width - self.bits);
            self.bits == 0 || own >> shift == other >> shift
        };
        match (self.address, address.to_canonical()) {
            (IpAddr::V4(own), IpAddr::V4(other)) => same(own.to_bits().into(), other.to_bits().into(), 32),
            (IpAddr::V6(own), IpAddr::V6(other)) => same(own.to_bits(), other.to_bits(), 128),
            _ => false,
        }
    }
}

impl fmt::Display for IpRange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { address, bits } = self;
        match (address, bits) {
            (IpAddr::V4(_), 32) | (IpAddr::V6(_), 128) => write!(formatter, "{address}"),
            _ => write!(formatter, "{address}/{bits}"),
        }
    }
}

/// Whether the default user admits an address.
pub fn is_private(address: IpAddr) -> bool {
    PRIVATE_NETWORKS.iter().any(|network| network.contains(address))
}

/// Whether `networks` lists all private networks, as the default user does.
pub(crate) fn lists_private_networks(networks: &[IpRange]) -> bool {
    PRIVATE_NETWORKS.iter().all(|network| networks.contains(network))
}

/// Whether an address is publicly routable.
pub fn is_public(address: &IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => !is_private(*address) && !v4.is_documentation(),
        // 2000::/3 (RFC 4291 section 2.4).
        IpAddr::V6(v6) => v6.segments()[0] >> 13 == 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_contain_their_addresses() {
        let holds = |range: &str, address: &str| IpRange::parse(range).unwrap().contains(address.parse().unwrap());
        assert!(holds("10.0.0.0/8", "10.1.2.3") && holds("10.0.0.0/8", "::ffff:10.1.2.3"));
        assert!(!holds("10.0.0.0/8", "11.0.0.1") && !holds("10.0.0.0/8", "::1"));
        assert!(holds("::1", "::1") && holds("0.0.0.0/0", "1.2.3.4") && holds("fd00::/8", "fd12::1"));
        for bad in ["", "10.0.0.0/33", "x", "10.0.0.1/-1", "fd00::/129"] {
            assert_eq!(IpRange::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn private_networks_end_at_their_borders() {
        let private = "127.255.0.1 10.0.0.0 172.31.255.255 192.168.0.1 100.127.255.255 169.254.0.0 ::1 febf::1 fdff::1 \
                       ::ffff:10.0.0.1";
        let other =
            "0.0.0.0 11.0.0.0 172.32.0.0 192.169.0.1 100.128.0.0 203.0.113.5 :: fec0::1 2001:db8::1 ::ffff:8.8.8.8";
        for (addresses, expected) in [(private, true), (other, false)] {
            for address in addresses.split(' ') {
                assert_eq!(is_private(address.parse().unwrap()), expected, "{address}");
            }
        }
    }

    #[test]
    fn client_range_covers_changing_addresses() {
        let range = |address: &str| IpRange::of_client(address.parse().unwrap()).to_string();
        assert_eq!(range("::ffff:203.0.113.5"), "203.0.113.5");
        assert_eq!(range("2001:db8:1:2:3:4:5:6"), "2001:db8:1:2::/64");
    }
}
