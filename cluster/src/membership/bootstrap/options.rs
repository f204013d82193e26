//! How a node enters a cluster, and the steps that all ways of entering share.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use weft_proto::wire::hello::ClusterId;
use weft_proto::wire::levels;
use weft_proto::wire::token::Token;

use super::progress::BootstrapProgress;
use crate::identity::TlsIdentity;
use crate::mesh::faults::Faults;
use crate::mesh::{Mesh, MeshConfig};
use crate::storage::{NodeState, Storage};

/// How a node enters a cluster if it is not yet a member of one.
#[derive(Clone, Debug)]
pub enum BootstrapMode {
    /// Run standalone.
    Alone,
    /// Found a new cluster.
    Found,
    /// Discover peers using a shared secret.
    Bootstrap {
        /// The number of nodes that form the cluster.
        expect: usize,
        /// Peer addresses as `host:port`. May include this node.
        peers: Vec<String>,
        /// The shared secret, at least 16 unguessable bytes.
        secret: Vec<u8>,
    },
    /// Join with a token.
    Token(Token),
}

/// The settings a node needs to bootstrap.
#[derive(Clone, Debug)]
pub struct BootstrapOptions {
    /// How the node enters the cluster.
    pub mode: BootstrapMode,
    /// Configured addresses to try in addition to the members' last known ones.
    pub seeds: Vec<String>,
    /// The mesh listen address.
    pub bind: SocketAddr,
    /// The folder that holds the identity files.
    pub folder: PathBuf,
    /// The storage used to write the identity files.
    pub storage: Option<Storage>,
    /// The node's persistent state.
    pub state: NodeState,
    /// The software version, for display.
    pub version: String,
    /// Network faults to inject, or `None` if fault injection is disabled.
    pub faults: Option<Faults>,
    /// Reports what the node is waiting for.
    pub progress: BootstrapProgress,
}

impl BootstrapOptions {
    pub(super) fn start_mesh(
        &self,
        current: &TlsIdentity,
        cluster: ClusterId,
    ) -> io::Result<(Mesh, crate::mesh::MeshOutput)> {
        let (mesh, output) = Mesh::start(MeshConfig {
            bind: self.bind,
            identity: current.clone(),
            cluster,
            incarnation: self.state.incarnation,
            levels: levels(),
            version: self.version.clone(),
            faults: self.faults.clone(),
            port_failure: self.progress.port_failure.clone(),
        })?;
        mesh.discover_from(self.seeds.clone());
        Ok((mesh, output))
    }

    /// Persists the cluster id. Must be written last, because the identity files are ignored without it.
    pub(super) async fn settle(&self, storage: &Storage, cluster: ClusterId, founder: bool) -> io::Result<()> {
        let state = NodeState { cluster: Some(cluster), founder, ..self.state.clone() };
        storage.remember(&state).await
    }
}
