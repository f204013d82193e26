//! Link reports: each node says which nodes it hears, and at which address.

use core::net::SocketAddr;

use bincode::{Decode, Encode};

use super::entry::NodeId;

/// One node's working links.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LinkReport {
    /// The reporting node.
    pub node: NodeId,
    /// Its incarnation and a counter. A report replaces those with a lower version.
    pub version: (u64, u64),
    /// The nodes whose heartbeats it receives, sorted by id.
    pub links: Vec<ReportedLink>,
    /// Whether its copy of the log is behind the leader's.
    pub is_lagging: bool,
}

/// A link as seen from one end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReportedLink {
    /// The node at the other end.
    pub node: NodeId,
    /// The address that its control packets come from.
    pub address: Option<SocketAddr>,
    /// The approximate round-trip time.
    pub round_trip_millis: u32,
    /// Whether it accepts a connection from a new port; `None` if that was not tried.
    pub is_dialable: Option<bool>,
    /// False if a relay connection could not be opened from either end.
    pub carries_media: bool,
}

/// A request that passes through a third node.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ForwardedCall {
    /// The destination on the first hop, and the origin on the second.
    pub node: NodeId,
    /// The encoded request.
    pub frame: Vec<u8>,
}
