//! Chooses how a node enters its cluster, and founds or joins one.

use tokio::sync::mpsc;
use tracing::info;
use weft_proto::time::WallClock;
use weft_proto::wire::hello::ClusterId;
use weft_proto::wire::token::Token;

use super::error::BootstrapError;
use super::files::{self, IdentityFiles};
use super::options::{BootstrapMode, BootstrapOptions};
use super::outcome::{Bootstrap, JoinMode, bootstrap, greet};
use super::redeem;
use super::secret::FormationAuth;
use crate::clock::Clock;
use crate::membership::transport::NodeTransport;
use crate::ownership::MemberInfo;
use crate::storage::Storage;

impl BootstrapOptions {
    /// Bootstraps the node on the cluster thread, waiting indefinitely for peers. `is_new` means that the disk holds no
    /// Raft state.
    pub(crate) async fn take(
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
            if is_new && storage.has_had_log() && !files::is_edge_folder(&self.folder) {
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
