//! Bootstraps a node into a cluster, on its first start and on restarts.
//!
//! - A **standalone** node is a single-node cluster without a mesh.
//! - An existing member rejoins with its stored certificate.
//! - A node with a **token** sends a join request to the nodes listed in the token.
//! - Nodes with a shared **secret** discover each other. A node that finds a cluster joins it. Once all nodes are
//!   present and none is in a cluster, the one with the lowest id founds it, with all of them as voters (an odd number,
//!   up to five). Nothing commits until a majority is present, and from then on any minority may fail. A node with
//!   existing data never founds a second cluster, and clusters never merge.
//! - A **pool node** joins with a token or the secret at each start, and never founds a cluster.
//! - Any other node founds a cluster for others to join.

mod credentials;
mod custody;
mod files;
mod formation;
pub(super) mod invitations;
mod join_server;
mod lookout;
mod maintenance;
mod outdated;
mod pool_admission;
mod pool_join;
mod progress;
mod redeem;
mod rejoin;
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
pub use self::files::{has_authority, has_rotated_keys, is_edge_folder, mark_rotated_keys, set_cluster_aside};
use self::formation::FormationAuth;
pub use self::lookout::PeerSearch;
pub use self::outdated::accept_outdated;
pub(super) use self::outdated::mark_outdated;
pub use self::progress::{BootstrapNotice, BootstrapProgress};
use self::rejoin::EdgeRejoin;
pub use self::rekey::RekeyError;
pub(super) use self::rekey::{RekeyCommand, RekeySender};
pub use self::renewal::authorize;
use super::config::Incarnations;
use super::member::MemberExit;
use super::thread::JoinMode;
use super::transport::NodeTransport;
use crate::clock::Clock;
use crate::identity::{IdentityError, TlsIdentity};
use crate::mesh::faults::Faults;
use crate::mesh::{Incoming, JoinError, Mesh, MeshConfig, PeerAddress, Transport};
use crate::ownership::MemberInfo;
use crate::raft::StartError;
use crate::storage::{LOST_LOG_ADVICE, NodeState, Storage};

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

/// Why a node cannot bootstrap.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BootstrapError {
    /// The join request failed.
    #[error("cannot join the cluster: {0}")]
    Join(#[from] JoinError),
    /// The node is a member, but its certificate is invalid and could not be renewed.
    #[error(
        "this node no longer has a valid certificate ({0}). If it is still a member, start it once with `weft --join \
         TOKEN`, using a token from `weft cluster token`; if it was removed, give it a new data folder as well"
    )]
    Renewal(JoinError),
    /// A key rotation step arrived out of order.
    #[error("the previous step of the key rotation is missing")]
    NoStep,
    /// A key or certificate is invalid.
    #[error("cannot set up this node's certificate: {0}")]
    Identity(#[from] IdentityError),
    /// A disk or network error.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// Raft failed to start.
    #[error("{0}")]
    Start(#[from] StartError),
    /// The node already has data, and clusters never merge.
    #[error(
        "this node already has data and cannot join another cluster by itself: it has footage, settings from the API, \
         or other members. Let the others join this node, or run `weft cluster leave` here first"
    )]
    HasData,
    /// A core node has forgotten its votes and entries. It could undo a decision, or found its cluster a second time.
    #[error("the Raft log in the data folder is missing or empty: {LOST_LOG_ADVICE}")]
    LostLog,
    /// A peer has seen that the node's log or incarnation went back, and the node has no means to join again.
    #[error(
        "this node's data folder is outdated, as after a restore from a disk snapshot: start it once with `weft --join \
         TOKEN`, using a token from `weft cluster token`. It then joins as a new member, and keeps its recordings"
    )]
    Outdated,
    /// The node stopped being a member before it was ready, for example an edge that was turned away for good.
    #[error("{0}")]
    Ended(MemberExit),
    /// The node has no writable data folder.
    #[error("a cluster node needs a writable data folder")]
    NoDisk,
    /// A pool node has no means to join.
    #[error("a pool node needs `--join` with a token from `weft cluster token --pool`, or `cluster.bootstrap`")]
    NoPoolToken,
    /// The cluster does not accept a pool node's token or secret.
    #[error(
        "cannot join the pool: the token or secret was revoked, has expired or belongs to another cluster; `weft cluster \
         token --pool` creates a token"
    )]
    BadPoolToken,
}

/// The result of a successful bootstrap.
pub(super) struct Bootstrap {
    pub(super) link: NodeTransport,
    pub(super) joining: JoinMode,
    pub(super) incoming: mpsc::Receiver<Incoming>,
    /// The tasks that run alongside the member, if there is a mesh.
    pub(super) join_server: Option<(JoinServer, IdentityFiles, mpsc::Receiver<RekeyCommand>)>,
    /// The members' addresses when the cluster formed or this node joined.
    pub(super) members: Vec<(NodeId, String)>,
}

/// The state of the join server.
pub(super) struct JoinServer {
    pub(super) output: crate::mesh::MeshOutput,
    authority: SharedAuthority,
    /// Authenticates bootstrap peers, if a secret is configured.
    formation_auth: Option<FormationAuth>,
    /// The channel for key rotation steps.
    pub(super) rekey_sender: RekeySender,
    pub(super) to_member: mpsc::Sender<Incoming>,
    /// Set on an edge, and handed to the maintenance task.
    pub(super) rejoin: Option<EdgeRejoin>,
}

impl BootstrapOptions {
    /// Bootstraps the node on the cluster thread, waiting indefinitely for peers. `is_new` means that the disk holds no
    /// Raft state.
    pub(super) async fn take(
        self,
        facts: &MemberInfo,
        clock: Clock,
        is_new: bool,
    ) -> Result<Bootstrap, BootstrapError> {
        if self.state.id.is_pool() {
            return self.join_pool(facts).await;
        }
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
            if is_new && storage.has_had_log() && !is_edge_folder(&self.folder) {
                return Err(BootstrapError::LostLog);
            }
            let identity_files = self.identity_files(storage, facts, clock.wall()).await?;
            self.check_credentials(&identity_files, facts).await?;
            let joining = if self.state.founder { founding } else { JoinMode::Admitted };
            let (mesh, output) = self.start_mesh(&identity_files.current, cluster)?;
            let members = files::members(&self.folder);
            greet(&mesh, members.clone());
            return Ok(bootstrap(mesh, output, identity_files, formation_auth, joining)
                .among(members)
                .rejoining(self.edge_rejoin(facts)));
        }
        match &self.mode {
            BootstrapMode::Alone | BootstrapMode::Found => self.found(storage, clock.wall()).await,
            // Clusters never merge. A standalone or restored node is already a cluster, which others may join.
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
            port_failure: self.progress.port_failure.clone(),
        })?;
        mesh.discover_from(self.seeds.clone());
        Ok((mesh, output))
    }

    /// Persists the cluster id. Must be written last, because the identity files are ignored without it.
    async fn settle(&self, storage: &Storage, cluster: ClusterId, founder: bool) -> io::Result<()> {
        let state = NodeState { cluster: Some(cluster), founder, ..self.state.clone() };
        storage.remember(&state).await
    }

    async fn found(&self, storage: Storage, now: WallClock) -> Result<Bootstrap, BootstrapError> {
        let identity_files = IdentityFiles::generate(self.state.id, storage.clone(), now).await?;
        let cluster = ClusterId(rand::random());
        self.settle(&storage, cluster, true).await?;
        info!("bootstrapping a new cluster");
        let (mesh, output) = self.start_mesh(&identity_files.current, cluster)?;
        Ok(bootstrap(mesh, output, identity_files, None, JoinMode::Found(self.state.epoch_base)))
    }

    async fn join(&self, token: &Token, facts: &MemberInfo, storage: Storage) -> Result<Bootstrap, BootstrapError> {
        let key = files::waiting_key(&self.folder, &storage).await?;
        let joined = self.join_until_decided(token, &key, facts).await?;
        files::set_edge(&storage, token.is_edge.then(|| redeem::mark(token, facts))).await?;
        let identity_files = IdentityFiles::of(joined.leaf, joined.authority, storage.clone()).await?;
        files::keep_members(&storage, &joined.members).await?;
        self.settle(&storage, joined.cluster, false).await?;
        files::forget_waiting_key(&self.folder);
        self.progress.finish("joined the cluster");
        let (mesh, output) = self.start_mesh(&identity_files.current, joined.cluster)?;
        greet(&mesh, joined.members.clone());
        Ok(bootstrap(mesh, output, identity_files, None, JoinMode::Admitted)
            .among(joined.members)
            .rejoining(self.edge_rejoin(facts)))
    }
}

impl Bootstrap {
    /// Sets the known members.
    fn among(self, members: Vec<(NodeId, String)>) -> Self {
        Self { members, ..self }
    }

    fn rejoining(mut self, rejoin: Option<EdgeRejoin>) -> Self {
        if let Some((join_server, ..)) = &mut self.join_server {
            join_server.rejoin = rejoin;
        }
        self
    }
}

/// Connects to the last known members. The log supplies the current ones later. An edge checks in first.
fn greet(mesh: &Mesh, members: Vec<(NodeId, String)>) {
    if mesh.edge_line().is_some() {
        return;
    }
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

/// An incarnation counter persisted in the node's state file.
#[derive(Debug)]
pub struct StoredIncarnations {
    storage: Option<Storage>,
    last: Mutex<u64>,
}

impl StoredIncarnations {
    /// Continues counting after `last`. Without storage, the counter is kept in memory.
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
