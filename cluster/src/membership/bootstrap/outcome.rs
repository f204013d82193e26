//! The result of a bootstrap: a transport, and the parts that run alongside the member.

use tokio::sync::mpsc;
use weft_proto::wire::entry::NodeId;

use super::files::IdentityFiles;
use super::join_server::JoinServer;
use super::rejoin::EdgeRejoin;
use super::rekey::RekeyCommand;
use super::secret::FormationAuth;
use crate::membership::transport::NodeTransport;
use crate::mesh::{Incoming, Mesh, PeerAddress, Transport};

/// How a node enters a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JoinMode {
    /// Found a cluster with epochs above this base, unless the node is already in one.
    Found(u64),
    /// The node is, or was, admitted by existing members.
    Admitted,
}

/// The result of a successful bootstrap.
pub(crate) struct Bootstrap {
    pub(crate) link: NodeTransport,
    pub(crate) joining: JoinMode,
    pub(crate) incoming: mpsc::Receiver<Incoming>,
    /// The tasks that run alongside the member, if there is a mesh.
    pub(crate) join_server: Option<(JoinServer, IdentityFiles, mpsc::Receiver<RekeyCommand>)>,
    /// The members' addresses when the cluster formed or this node joined.
    pub(crate) members: Vec<(NodeId, String)>,
}

impl Bootstrap {
    /// Sets the known members.
    pub(super) fn among(self, members: Vec<(NodeId, String)>) -> Self {
        Self { members, ..self }
    }

    pub(super) fn rejoining(mut self, rejoin: Option<EdgeRejoin>) -> Self {
        if let Some((join_server, ..)) = &mut self.join_server {
            join_server.rejoin = rejoin;
        }
        self
    }
}

/// Connects to the last known members. The log supplies the current ones later. An edge checks in first.
pub(super) fn greet(mesh: &Mesh, members: Vec<(NodeId, String)>) {
    if mesh.edge_line().is_some() {
        return;
    }
    let peer = |(node, address)| (node, PeerAddress { address, incarnation: 0 });
    mesh.set_peers(members.into_iter().map(peer).collect());
}

pub(super) fn bootstrap(
    mesh: Mesh,
    output: crate::mesh::MeshOutput,
    identity_files: IdentityFiles,
    formation_auth: Option<FormationAuth>,
    joining: JoinMode,
) -> Bootstrap {
    let (to_member, incoming) = mpsc::channel(crate::limits::INCOMING_MAX);
    let link = NodeTransport::Mesh(mesh);
    let (rekey_sender, taken) = mpsc::channel(1);
    let join_server = JoinServer {
        output,
        authority: identity_files.authority.clone(),
        formation_auth,
        rekey_sender,
        to_member,
        rejoin: None,
    };
    let join_server = Some((join_server, identity_files, taken));
    Bootstrap { link, joining, incoming, join_server, members: Vec::new() }
}
