//! Recovers a member whose certificate is invalid because it was offline for months or its files are damaged.
//!
//! A node that still has its key requests a new certificate, which any voter issues as long as the node is a member. A
//! node that lost its key rejoins with the bootstrap secret or a token, and keeps its data and id.

use std::time::Duration;

use tokio::time::sleep;
use tracing::warn;
use weft_proto::time::WallClock;
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::join::JoinRefusal;
use weft_proto::wire::token::Token;

use super::error::BootstrapError;
use super::files::{self, IdentityFiles, StoredIdentity};
use super::options::{BootstrapMode, BootstrapOptions};
use super::secret::invitation_of;
use crate::identity::{Authority, AuthoritySeed, CaCertificate, Leaf};
use crate::mesh::{ConnectionRefusal, JoinError, JoinedCluster, join, renew};
use crate::ownership::MemberInfo;
use crate::storage::Storage;

/// The delay between renewal attempts.
const RETRY_DELAY: Duration = Duration::from_secs(1);

impl BootstrapOptions {
    /// Loads an existing member's identity files, renewing the certificate if necessary.
    pub(super) async fn identity_files(
        &self,
        storage: Storage,
        facts: &MemberInfo,
        now: WallClock,
    ) -> Result<IdentityFiles, BootstrapError> {
        match IdentityFiles::read((&self.folder, storage.clone()), self.state.id, now).await? {
            StoredIdentity::Good(identity_files) => Ok(identity_files),
            StoredIdentity::Stale { trusted, expired } => {
                let renewed = self.renewed(&trusted, expired.as_ref(), &storage, facts).await?;
                let identity_files = IdentityFiles::of(renewed.leaf, renewed.authority, storage.clone()).await?;
                files::keep_members(&storage, &renewed.members).await?;
                self.progress.finish("received a new node certificate; rejoining the cluster");
                Ok(identity_files)
            }
        }
    }

    /// Retries until renewal succeeds or fails permanently.
    async fn renewed(
        &self,
        trusted: &CaCertificate,
        expired: Option<&Leaf>,
        storage: &Storage,
        facts: &MemberInfo,
    ) -> Result<JoinedCluster, BootstrapError> {
        let members = files::members(&self.folder).into_iter().map(|(_, address)| address);
        let mut addresses: Vec<String> = members.filter(|address| *address != facts.address).collect();
        let seeds = self.seeds.iter().filter(|seed| **seed != facts.address && !addresses.contains(seed));
        addresses.extend(seeds.cloned().collect::<Vec<_>>());
        warn!(
            nodes = addresses.join(", "),
            "this node's certificate {}; requesting a new one from the other nodes",
            if expired.is_some() { "has expired" } else { "is damaged" }
        );
        let invitation = match &self.mode {
            BootstrapMode::Bootstrap { secret, .. } => Some(invitation_of(secret, trusted.hash(), addresses.clone())),
            BootstrapMode::Token(token) => Some(token.clone()),
            BootstrapMode::Alone | BootstrapMode::Found => None,
        };
        loop {
            let answer = match expired {
                Some(leaf) => renew(&addresses, leaf, trusted).await,
                None => self.join_again(invitation.as_ref(), storage, facts).await,
            };
            match answer {
                Err(error) if is_transient(&error) => {
                    self.progress
                        .set_waiting(&format!("requesting a new certificate from {}: {error}", addresses.join(", ")));
                    sleep(RETRY_DELAY).await;
                }
                Err(error) => return Err(BootstrapError::Renewal(error)),
                Ok(joined) => return Ok(joined),
            }
        }
    }

    async fn join_again(
        &self,
        invitation: Option<&Token>,
        storage: &Storage,
        facts: &MemberInfo,
    ) -> Result<JoinedCluster, JoinError> {
        let Some(token) = invitation else { return Err(JoinError::Refused(JoinRefusal::BadToken)) };
        let key = files::waiting_key(&self.folder, storage).await;
        let key = key.map_err(|error| JoinError::Socket(error.to_string()))?;
        let joined = join(token, self.state.id, &key, facts.clone()).await?;
        files::forget_waiting_key(&self.folder);
        Ok(joined)
    }
}

/// Creates a CA for a stopped node that will continue alone. A former learner has no CA key and could not admit other
/// nodes. `secret` is the bootstrap secret, if any.
pub async fn authorize(
    storage: Storage,
    node: NodeId,
    secret: Option<&[u8]>,
    now: WallClock,
) -> Result<(), BootstrapError> {
    files::set_edge(&storage, None).await?;
    if files::has_authority(storage.folder()) {
        return Ok(());
    }
    let secret = secret.filter(|_| !files::has_rotated_keys(storage.folder()));
    let seed = secret.map_or_else(|| Ok(AuthoritySeed::draw()), AuthoritySeed::from_secret)?;
    IdentityFiles::under(Authority::from_seed(&seed)?, node, storage, now).await.map(drop)
}

/// Whether the error is transient.
fn is_transient(error: &JoinError) -> bool {
    match error {
        JoinError::Unreachable(refusal) => *refusal != ConnectionRefusal::BadRequest,
        JoinError::Refused(refusal) => *refusal == JoinRefusal::NotNow,
        _ => false,
    }
}
