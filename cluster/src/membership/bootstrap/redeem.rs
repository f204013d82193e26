//! Uses a token that an edge with an identity has not tried yet, before it starts.
//!
//! The edge keeps its id if the cluster allows that. If it was removed, or is a copy of another, it takes a new one.

use std::io;
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::join::JoinRefusal;
use weft_proto::wire::token::Token;

use super::error::BootstrapError;
use super::files::{self, IdentityFiles};
use super::options::{BootstrapMode, BootstrapOptions};
use crate::identity::LeafKey;
use crate::mesh::{JoinError, JoinedCluster, join};
use crate::ownership::MemberInfo;
use crate::raft::Disk as _;
use crate::storage::Storage;

/// How long the start waits for one attempt. An edge without an uplink has to serve its site.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// How long attempts are repeated while the cluster waits to see the edge's last process go down.
const UNDECIDED_MAX: Duration = Duration::from_secs(8);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Identifies the use of a token under a name. A copy of the folder that has another name tries the token again.
pub(super) fn mark(token: &Token, facts: &MemberInfo) -> String {
    let digest = Sha256::new_with_prefix(token.secret.0).chain_update(&facts.name).finalize();
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

impl BootstrapOptions {
    /// Returns the configured token if this node is an edge that has not tried it.
    pub(super) fn untried_token(&self, facts: &MemberInfo) -> Option<&Token> {
        let BootstrapMode::Token(token) = &self.mode else { return None };
        let is_edge = token.is_edge && files::is_edge_folder(&self.folder);
        (is_edge && !files::has_tried(&self.folder, &mark(token, facts))).then_some(token)
    }

    /// Tries such a token, and updates the node's id.
    pub(crate) async fn redeem_token(&mut self, facts: &MemberInfo) -> Result<(), BootstrapError> {
        let Some(storage) = self.storage.clone().filter(|_| self.state.cluster.is_some()) else { return Ok(()) };
        if let Some(token) = self.untried_token(facts) {
            let key = files::waiting_key(&self.folder, &storage).await?;
            match self.join_as_any(token, &key, facts).await {
                Ok(joined) => self.replace_identity(joined, &storage).await?,
                // It is usually the token that the edge joined with.
                Err(JoinError::Refused(JoinRefusal::BadToken)) => {
                    info!("the join token is ignored: it is used up or has expired");
                }
                Err(JoinError::Refused(JoinRefusal::NotNow) | JoinError::Unreachable(_) | JoinError::Socket(_)) => {
                    return self.adopt_certified_id(&storage).await;
                }
                // The cause may be gone at the next start.
                Err(error) => {
                    warn!("the join token was not accepted: {error}");
                    return self.adopt_certified_id(&storage).await;
                }
            }
            files::set_edge(&storage, Some(mark(token, facts))).await?;
            files::forget_waiting_key(&self.folder);
        }
        self.adopt_certified_id(&storage).await
    }

    async fn join_as_any(&self, token: &Token, key: &LeafKey, facts: &MemberInfo) -> Result<JoinedCluster, JoinError> {
        // Derived from the stored key, so that a retry after a crash asks for the same id.
        let other = NodeId(u64::from_le_bytes(Sha256::digest(key.pem()).first_chunk().copied().unwrap_or_default()));
        let (mut node, deadline) = (self.state.id, Instant::now() + UNDECIDED_MAX);
        loop {
            match timeout(ATTEMPT_TIMEOUT, join(token, node, key, facts.clone())).await {
                // A spent token may have admitted the other id before a crash.
                Ok(Err(JoinError::Refused(JoinRefusal::IdUsed | JoinRefusal::BadToken))) if node != other => {
                    node = other;
                }
                Ok(Err(JoinError::Refused(JoinRefusal::NotNow))) if Instant::now() < deadline => {
                    sleep(RETRY_DELAY).await;
                }
                decided => return decided.unwrap_or(Err(JoinError::Refused(JoinRefusal::NotNow))),
            }
        }
    }

    async fn replace_identity(&self, joined: JoinedCluster, storage: &Storage) -> Result<(), BootstrapError> {
        if joined.leaf.node() != self.state.id {
            // The view and the log hold the secrets of the former identity.
            let (done, erased) = oneshot::channel();
            storage.store_view(Vec::new(), Box::new(|result| drop(done.send(result))));
            erased.await.map_err(io::Error::other)??;
        }
        files::keep_members(storage, &joined.members).await?;
        IdentityFiles::of(joined.leaf, joined.authority, storage.clone()).await?.trust_only_own_ca().await?;
        info!("joined the cluster with the new token");
        Ok(())
    }

    /// The certificate is stored first, so it decides which node an edge is.
    async fn adopt_certified_id(&mut self, storage: &Storage) -> Result<(), BootstrapError> {
        let certified = files::is_edge_folder(&self.folder).then(|| files::certified_node(&self.folder)).flatten();
        if let Some(id) = certified.filter(|id| *id != self.state.id) {
            self.state.id = id;
            storage.remember(&self.state).await?;
        }
        Ok(())
    }
}
