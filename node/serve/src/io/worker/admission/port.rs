//! The ports that admit clients, and the limits that turn them away.

use std::fmt;
use std::net::IpAddr;

use crate::limits::{
    HALF_OPEN_ADDRESS_MAX, HALF_OPEN_OPERATOR_ADDRESS_MAX, HALF_OPEN_OPERATOR_PORT_MAX, HALF_OPEN_PORT_MAX,
};

/// A listening port. Its sockets on all workers share one set of limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientPort {
    /// The server's display name.
    pub name: &'static str,
    /// The port number.
    pub number: u16,
    /// Decides its limits.
    pub audience: PortAudience,
}

/// The clients that a port serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PortAudience {
    /// Viewers, publishers and other clients over TCP.
    Public,
    /// The API or the metrics. Its first connections come out of the reserve, so that a full node can be operated.
    Operator,
    /// Clients that share a UDP socket, and need no descriptor.
    Datagram,
}

/// A limit for which connections are refused or dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdmissionLimit {
    /// The process's limit of open files, which has this value.
    OpenFiles(u64),
    /// The connections of the whole node.
    Connections,
    /// The half-open connections of the port.
    HalfOpen,
    /// The half-open connections of this address at the port.
    Address(IpAddr),
}

impl ClientPort {
    /// Its places for half-open connections.
    pub const fn half_open_max(self) -> u32 {
        match self.audience {
            PortAudience::Operator => HALF_OPEN_OPERATOR_PORT_MAX,
            PortAudience::Public | PortAudience::Datagram => HALF_OPEN_PORT_MAX,
        }
    }

    /// The places that one address may take.
    pub const fn address_max(self) -> u32 {
        match self.audience {
            PortAudience::Operator => HALF_OPEN_OPERATOR_ADDRESS_MAX,
            PortAudience::Public | PortAudience::Datagram => HALF_OPEN_ADDRESS_MAX,
        }
    }
}

impl fmt::Display for ClientPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} port {}", self.name, self.number)
    }
}
