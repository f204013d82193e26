//! How a node bootstraps into a cluster, at its first start and at every other.
//!
//! - A node that is **alone** is a cluster of one without a mesh.
//! - One that was in a cluster comes back with the certificate that it has.
//! - One with a **token** asks the nodes that the token names to be let in.
//! - Nodes with a **secret** find each other: whoever finds a cluster joins it, and when all are there and none is in one,
//!   the one with the lowest id founds it, with all of them as its voters (up to five, an odd number): nothing is agreed
//!   before a majority of them is there, and from then on any minority may die. A node that has data never founds again, and
//!   clusters never merge.
//! - One that has none of these founds a cluster for others to join.

mod files;
mod formation;
mod join_server;
mod maintenance;
mod progress;
mod rekey;
mod renewal;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::mpsc;
use tracing::info;
use weft_proto::time::WallClock;
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::hello::ClusterId;
use weft_proto::wire::levels;
use weft_proto::wire::token::Token;

pub(super) use self::files::IdentityFiles;
use self::files::SharedAuthority;
use self::formation::FormationAuth;
pub use self::progress::BootstrapProgress;
pub use self::rekey::RekeyError;
pub(super) use self::rekey::{RekeyCommand, RekeySender};
pub use self::renewal::authorize;
use super::config::Incarnations;
use super::thread::JoinMode;
use super::transport::NodeTransport;
use crate::clock::Clock;
use crate::identity::{IdentityError, TlsIdentity};
use crate::mesh::faults::Faults;
use crate::mesh::{Incoming, JoinError, Mesh, MeshConfig, PeerAddress, Transport};
use crate::ownership::MemberInfo;
use crate::raft::StartError;
use crate::storage::{NodeState, Storage};

/// How a node is to come into a cluster, if it is in none.
#[derive(Clone, Debug)]
pub enum BootstrapMode {
    /// It stays alone.
    Alone,
    /// It founds one.
    Found,
    /// It finds the others by a secret that all have.
    Bootstrap {
        /// So many nodes form the cluster.
        expect: usize,
        /// Where they are, `host:port`; itself may be among them.
        peers: Vec<String>,
        /// At least 16 bytes that nobody can guess.
        secret: Vec<u8>,
    },
    /// It was invited.
    Token(Token),
}

/// What a node needs to know of itself to bootstrap.
#[derive(Clone, Debug)]
pub struct BootstrapOptions {
    /// How it comes in.
    pub mode: BootstrapMode,
    /// Where members may be found besides where they were last: what an operator names.
    pub seeds: Vec<String>,
    /// Where its mesh listens.
    pub bind: SocketAddr,
    /// Where its identity files are.
    pub folder: PathBuf,
    /// What puts them there.
    pub storage: Option<Storage>,
    /// Who it is.
    pub state: NodeState,
    /// Of its program, for people.
    pub version: String,
    /// The faults that are injected between it and others; none where that is not enabled.
    pub faults: Option<Faults>,
    /// Where it says what it waits for.
    pub progress: BootstrapProgress,
}

/// Why a node cannot bootstrap.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BootstrapError {
    /// The cluster does not let it in.
    #[error("cannot join the cluster: {0}")]
    Join(#[from] JoinError),
    /// It is a member whose certificate is not good any more, and nobody gives it another one.
    #[error(
        "this node no longer has a valid certificate ({0}). If it is still a member, start it once with `weft --join \
         TOKEN`, using a token from `weft cluster token`; if it was removed, give it a new data folder as well"
    )]
    Renewal(JoinError),
    /// A step of a change of keys without the one before.
    #[error("the previous step of the key rotation is missing")]
    NoStep,
    /// Keys and certificates are not in order.
    #[error("cannot set up this node's certificate: {0}")]
    Identity(#[from] IdentityError),
    /// The disk or the network.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// Raft does not start.
    #[error("{0}")]
    Start(#[from] StartError),
    /// Clusters never merge.
    #[error("this node already has data and cannot join another cluster: give it a new data folder")]
    HasData,
    /// A cluster needs a disk.
    #[error("a cluster node needs a writable data folder")]
    NoDisk,
}

/// What a node has once it has bootstrapped.
pub(super) struct Bootstrap {
    pub(super) link: NodeTransport,
    pub(super) joining: JoinMode,
    pub(super) incoming: mpsc::Receiver<Incoming>,
    /// What is to run beside the member, if there is a mesh.
    pub(super) join_server: Option<(JoinServer, IdentityFiles, mpsc::Receiver<RekeyCommand>)>,
    /// Where the others were when the cluster was formed, or when the node joined.
    pub(super) members: Vec<(NodeId, String)>,
}

/// What the join server needs.
pub(super) struct JoinServer {
    pub(super) output: crate::mesh::MeshOutput,
    authority: SharedAuthority,
    /// How bootstrapping nodes are known, where there is a secret.
    formation_auth: Option<FormationAuth>,
    /// Where steps to other keys go.
    pub(super) rekey_sender: RekeySender,
    pub(super) to_member: mpsc::Sender<Incoming>,
}

impl BootstrapOptions {
    /// Bootstraps the node. On the cluster thread. It may take as long as it takes for others to come. `is_new`: its
    /// disk holds nothing that was agreed.
    pub(super) async fn take(
        self,
        facts: &MemberInfo,
        clock: Clock,
        is_new: bool,
    ) -> Result<Bootstrap, BootstrapError> {
        let founding = JoinMode::Found(self.state.epoch_base);
        if matches!(self.mode, BootstrapMode::Alone) && self.state.cluster.is_none() {
            let (_, incoming) = mpsc::channel(1);
            return Ok(Bootstrap {
                link: NodeTransport::Alone,
                joining: founding,
                incoming,
                join_server: None,
                members: Vec::new(),
            });
        }
        let storage = self.storage.clone().ok_or(BootstrapError::NoDisk)?;
        let formation_auth = FormationAuth::of(&self.mode);
        if let Some(cluster) = self.state.cluster {
            let identity_files = self.identity_files(storage, facts, clock.wall()).await?;
            let joining = if self.state.founder { founding } else { JoinMode::LetIn };
            let (mesh, output) = self.start_mesh(&identity_files.current, cluster)?;
            let members = files::members(&self.folder);
            greet(&mesh, members.clone());
            return Ok(bootstrap(mesh, output, identity_files, formation_auth, joining).among(members));
        }
        match &self.mode {
            BootstrapMode::Alone | BootstrapMode::Found => self.found(storage, clock.wall()).await,
            // Clusters never merge: a node that was alone, or was restored, is one already, and others may join it.
            BootstrapMode::Bootstrap { secret, .. } if !is_new => self.open_up(secret, storage, clock.wall()).await,
            BootstrapMode::Token(_) if !is_new => Err(BootstrapError::HasData),
            BootstrapMode::Token(token) => self.join(token, facts, storage).await,
            BootstrapMode::Bootstrap { expect, peers, secret } => {
                self.form(*expect, peers, secret, facts, storage, clock.wall()).await
            }
        }
    }

    fn start_mesh(&self, current: &TlsIdentity, cluster: ClusterId) -> io::Result<(Mesh, crate::mesh::MeshOutput)> {
        let (mesh, output) = Mesh::start(MeshConfig {
            bind: self.bind,
            identity: current.clone(),
            cluster,
            incarnation: self.state.incarnation,
            levels: levels(),
            version: self.version.clone(),
            faults: self.faults.clone(),
        })?;
        mesh.discover_from(self.seeds.clone());
        Ok((mesh, output))
    }

    /// Which cluster the node is in is written last: without it its identity files count for nothing.
    async fn settle(&self, storage: &Storage, cluster: ClusterId, founder: bool) -> io::Result<()> {
        let state = NodeState { cluster: Some(cluster), founder, ..self.state.clone() };
        storage.remember(&state).await
    }

    async fn found(&self, storage: Storage, now: WallClock) -> Result<Bootstrap, BootstrapError> {
        let identity_files = IdentityFiles::draw(self.state.id, storage.clone(), now).await?;
        let cluster = ClusterId(rand::random());
        self.settle(&storage, cluster, true).await?;
        info!("bootstrapping a new cluster");
        let (mesh, output) = self.start_mesh(&identity_files.current, cluster)?;
        Ok(bootstrap(mesh, output, identity_files, None, JoinMode::Found(self.state.epoch_base)))
    }

    async fn join(&self, token: &Token, facts: &MemberInfo, storage: Storage) -> Result<Bootstrap, BootstrapError> {
        let key = files::waiting_key(&self.folder, &storage).await?;
        let joined = self.join_until_decided(token, &key, facts).await?;
        let identity_files = IdentityFiles::of(joined.leaf, joined.authority, storage.clone()).await?;
        files::keep_members(&storage, &joined.members).await?;
        self.settle(&storage, joined.cluster, false).await?;
        files::forget_waiting_key(&self.folder);
        self.progress.over("joined the cluster");
        let (mesh, output) = self.start_mesh(&identity_files.current, joined.cluster)?;
        greet(&mesh, joined.members.clone());
        Ok(bootstrap(mesh, output, identity_files, None, JoinMode::LetIn).among(joined.members))
    }
}

impl Bootstrap {
    /// With these around.
    fn among(self, members: Vec<(NodeId, String)>) -> Self {
        Self { members, ..self }
    }
}

/// Connects to those who are known to be members. Who they are now, the log will say.
fn greet(mesh: &Mesh, members: Vec<(NodeId, String)>) {
    let peer = |(node, address)| (node, PeerAddress { address, incarnation: 0 });
    mesh.set_peers(members.into_iter().map(peer).collect());
}

fn bootstrap(
    mesh: Mesh,
    output: crate::mesh::MeshOutput,
    identity_files: IdentityFiles,
    formation_auth: Option<FormationAuth>,
    joining: JoinMode,
) -> Bootstrap {
    let (to_member, incoming) = mpsc::channel(crate::limits::INCOMING_MAX);
    let link = NodeTransport::Mesh(mesh);
    let (rekey_sender, taken) = mpsc::channel(1);
    let join_server =
        JoinServer { output, authority: identity_files.authority.clone(), formation_auth, rekey_sender, to_member };
    let join_server = Some((join_server, identity_files, taken));
    Bootstrap { link, joining, incoming, join_server, members: Vec::new() }
}

/// Counts incarnations in the node's file.
#[derive(Debug)]
pub struct StoredIncarnations {
    storage: Option<Storage>,
    last: Mutex<u64>,
}

impl StoredIncarnations {
    /// After this one; without storage they are counted in memory.
    pub fn after(last: u64, storage: Option<Storage>) -> Arc<Self> {
        Arc::new(Self { storage, last: Mutex::new(last) })
    }
}

impl Incarnations for StoredIncarnations {
    fn next(&self) -> Pin<Box<dyn Future<Output = io::Result<u64>> + Send + '_>> {
        Box::pin(async move {
            let next = *self.last.lock() + 1;
            if let Some(storage) = &self.storage {
                storage.count(next).await?;
            }
            *self.last.lock() = next;
            Ok(next)
        })
    }
}
