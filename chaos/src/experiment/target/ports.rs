//! Blocks of free loopback ports.
//!
//! The blocks are below the ephemeral range, so a killed node's ports are still free when it restarts. A block is
//! reserved by binding its first port, which keeps concurrent runs apart and leaves no lock file behind.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};

use crate::experiment::Result;

const FIRST: u16 = 10_000;
const BLOCK_PORTS: u16 = 50;
const BLOCKS: u16 = 440;

/// Ports that are free for TCP and UDP, and reserved until this is dropped.
pub struct PortBlock {
    first: u16,
    _lock: UdpSocket,
}

impl PortBlock {
    /// The number of ports that [`Self::port`] offers.
    pub const PORTS: u16 = BLOCK_PORTS - 2;

    /// Reserves a block, chosen at random.
    pub fn reserve() -> Result<Self> {
        let at = |port| (Ipv4Addr::LOCALHOST, port);
        let take = |block: u16| {
            let first = FIRST + block % BLOCKS * BLOCK_PORTS;
            let lock = UdpSocket::bind(at(first)).ok()?;
            let is_free = |port| TcpListener::bind(at(port)).is_ok() && UdpSocket::bind(at(port)).is_ok();
            (first + 1..first + BLOCK_PORTS).all(is_free).then_some(Self { first, _lock: lock })
        };
        let start = rand::random_range(0..BLOCKS);
        (start..start + BLOCKS).find_map(take).ok_or_else(|| "no free ports between 10000 and 32000".into())
    }

    /// An even index gives an even port.
    pub const fn port(&self, index: u16) -> u16 {
        self.first + 2 + index
    }
}
