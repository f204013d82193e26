//! The transport to the other nodes, if there are any.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::mpsc;
use weft_proto::wire::check_in::{CheckIn, CheckInResponse};
use weft_proto::wire::control::{ControlRequest, ControlResponse, Signal};
use weft_proto::wire::entry::NodeId;

use crate::mesh::{
    AddressBook, CallError, ConnectionRefusal, EdgeLine, IncomingQuery, Mesh, NullTransport, PeerAddress, Transport,
};
use crate::topology::Topology;

/// A node's transport to its peers.
#[derive(Clone, Debug)]
pub enum NodeTransport {
    /// A standalone node has no peers.
    Alone,
    /// A clustered node uses the mesh.
    Mesh(Mesh),
}

impl NodeTransport {
    /// The mesh, or `None` if the node is standalone.
    pub(super) const fn mesh(&self) -> Option<&Mesh> {
        match self {
            Self::Alone => None,
            Self::Mesh(mesh) => Some(mesh),
        }
    }

    /// Incoming queries from other nodes. A standalone node receives none.
    pub(super) fn queries(&self) -> mpsc::Receiver<IncomingQuery> {
        match self {
            Self::Alone => mpsc::channel(1).1,
            Self::Mesh(mesh) => mesh.queries(),
        }
    }

    /// The addresses of the other nodes.
    pub(super) fn address_book(&self) -> Option<AddressBook> {
        self.mesh().map(|mesh| mesh.address_book().clone())
    }
}

impl Transport for NodeTransport {
    async fn call(&self, to: NodeId, request: ControlRequest, within: Duration) -> Result<ControlResponse, CallError> {
        match self {
            Self::Alone => NullTransport.call(to, request, within).await,
            Self::Mesh(mesh) => mesh.call(to, request, within).await,
        }
    }

    fn signal(&self, to: NodeId, signal: Signal) {
        if let Self::Mesh(mesh) = self {
            mesh.signal(to, signal);
        }
    }

    fn set_peers(&self, peers: BTreeMap<NodeId, PeerAddress>) {
        if let Self::Mesh(mesh) = self {
            mesh.set_peers(peers);
        }
    }

    fn set_removed(&self, removed: BTreeSet<NodeId>) {
        if let Self::Mesh(mesh) = self {
            mesh.set_removed(removed);
        }
    }

    fn round_trips(&self) -> BTreeMap<NodeId, Duration> {
        match self {
            Self::Alone => BTreeMap::new(),
            Self::Mesh(mesh) => mesh.round_trips(),
        }
    }

    fn set_edges(&self, edges: BTreeSet<NodeId>) {
        if let Self::Mesh(mesh) = self {
            mesh.set_edges(edges);
        }
    }

    fn edge_line(&self) -> Option<EdgeLine> {
        self.mesh()?.edge_line()
    }

    fn seeds(&self) -> Vec<String> {
        self.mesh().map(Mesh::seeds).unwrap_or_default()
    }

    async fn check_in(
        &self,
        address: &str,
        request: CheckIn,
        patience: Duration,
    ) -> Result<CheckInResponse, ConnectionRefusal> {
        self.mesh().ok_or(ConnectionRefusal::Deadline)?.check_in(address, request, patience).await
    }

    fn topology(&self) -> Topology {
        self.mesh().map(Mesh::topology).unwrap_or_default()
    }

    fn remote_addresses(&self) -> BTreeMap<NodeId, SocketAddr> {
        self.mesh().map(Mesh::remote_addresses).unwrap_or_default()
    }

    async fn can_dial(&self, node: NodeId) -> bool {
        match self {
            Self::Alone => false,
            Self::Mesh(mesh) => mesh.can_dial(node).await,
        }
    }

    fn set_incarnation(&self, incarnation: u64) {
        if let Self::Mesh(mesh) = self {
            mesh.set_incarnation(incarnation);
        }
    }
}
