//! The interface that higher layers use to reach other nodes. It is backed by QUIC in a cluster, by a no-op on a
//! standalone node, and by queues in the simulation.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::oneshot;
use weft_proto::wire::check_in::{CheckIn, CheckInResponse};
use weft_proto::wire::control::{ControlRequest, ControlResponse, Signal};
use weft_proto::wire::entry::NodeId;

use super::refusal::ConnectionRefusal;
use crate::topology::Topology;

/// Sends messages to other nodes.
pub trait Transport: Clone + Send + Sync + 'static {
    /// Sends a request and waits for the response, for `within` plus a few round trips.
    fn call(
        &self,
        to: NodeId,
        request: ControlRequest,
        within: Duration,
    ) -> impl Future<Output = Result<ControlResponse, CallError>> + Send;

    /// Sends a signal without waiting. Delivery is not guaranteed.
    fn signal(&self, to: NodeId, signal: Signal);

    /// Replaces the set of peers. Connections to these nodes are maintained, and all others are closed.
    fn set_peers(&self, peers: BTreeMap<NodeId, PeerAddress>);

    /// Sets the nodes that were removed from the cluster. They are told so when they connect.
    fn set_removed(&self, _: BTreeSet<NodeId>) {}

    /// Returns the round-trip time to each connected node, if this transport measures it.
    fn round_trips(&self) -> BTreeMap<NodeId, Duration> {
        BTreeMap::new()
    }

    /// Sets the peers that are edges. They are never dialed.
    fn set_edges(&self, _: BTreeSet<NodeId>) {}

    /// Returns the link map that this transport routes by. The caller keeps it up to date.
    fn topology(&self) -> Topology {
        Topology::default()
    }

    /// Returns the address that each connected node's packets currently come from.
    fn remote_addresses(&self) -> BTreeMap<NodeId, SocketAddr> {
        BTreeMap::new()
    }

    /// Checks whether a node accepts a connection from a new port. Behind NAT it does not, even while it is connected.
    fn can_dial(&self, _: NodeId) -> impl Future<Output = bool> + Send {
        std::future::ready(true)
    }

    /// Sets the incarnation that this node announces from now on.
    fn set_incarnation(&self, _: u64) {}

    /// Returns the kind of this node's uplink if it is an edge, which checks in before it connects.
    fn edge_line(&self) -> Option<EdgeLine> {
        None
    }

    /// Returns the configured addresses of other nodes.
    fn seeds(&self) -> Vec<String> {
        Vec::new()
    }

    /// Checks in at an address, waiting up to `patience` for its first packet. A grant sets the node's cluster id.
    fn check_in(
        &self,
        _address: &str,
        _request: CheckIn,
        _patience: Duration,
    ) -> impl Future<Output = Result<CheckInResponse, ConnectionRefusal>> + Send {
        std::future::ready(Ok(CheckInResponse::UseLog))
    }
}

/// The kind of an edge's uplink.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EdgeLine {
    /// Traffic costs nothing.
    #[default]
    Flat,
    /// Traffic is paid for, so failures are detected more slowly.
    Metered,
}

/// The address and incarnation of a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerAddress {
    /// `host:port` of the peer's control endpoint.
    pub address: String,
    /// The newest known incarnation. Older ones are refused.
    pub incarnation: u64,
}

/// The reason that a call failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// There is no connection: the request was not sent.
    #[error("the node cannot be reached")]
    Unreachable,
    /// The request may have been sent, but its outcome is unknown.
    #[error("the node did not answer in time")]
    TimedOut,
    /// The response was invalid.
    #[error("the node sent an unexpected response")]
    BadAnswer,
}

/// A message or event from another node.
#[derive(Debug)]
pub enum Incoming {
    /// A request.
    Call {
        /// The sender.
        from: NodeId,
        /// The request's content.
        request: ControlRequest,
        /// Receives the response.
        reply: oneshot::Sender<ControlResponse>,
    },
    /// An edge's check-in.
    CheckIn {
        /// The id in its certificate.
        from: NodeId,
        /// The address that it came from.
        address: SocketAddr,
        /// The request.
        request: CheckIn,
        /// Receives the response. The transport fills in the cluster id.
        reply: oneshot::Sender<CheckInResponse>,
    },
    /// A signal.
    Signal {
        /// The sender.
        from: NodeId,
        /// The signal's content.
        signal: Signal,
    },
    /// The lifeline of a process broke without a goodbye.
    Cut {
        /// The peer that the lifeline led to.
        node: NodeId,
        /// The incarnation of the peer's process.
        incarnation: u64,
    },
}

/// The transport of a standalone node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NullTransport;

impl Transport for NullTransport {
    async fn call(&self, _: NodeId, _: ControlRequest, _: Duration) -> Result<ControlResponse, CallError> {
        Err(CallError::Unreachable)
    }

    fn signal(&self, _: NodeId, _: Signal) {}

    fn set_peers(&self, _: BTreeMap<NodeId, PeerAddress>) {}
}
