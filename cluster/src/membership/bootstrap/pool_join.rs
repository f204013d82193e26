//! Joins a cluster as a pool node, which stores nothing.

use std::time::Duration;

use tokio::time::sleep;
use weft_proto::wire::join::JoinRefusal;
use weft_proto::wire::token::Token;

use super::error::BootstrapError;
use super::files::IdentityFiles;
use super::options::{BootstrapMode, BootstrapOptions};
use super::outcome::{Bootstrap, JoinMode, bootstrap, greet};
use super::secret::invitation_of;
use crate::backoff::Backoff;
use crate::identity::{Authority, AuthoritySeed, LeafKey};
use crate::mesh::{JoinError, JoinedCluster, join};
use crate::ownership::MemberInfo;

/// The delay between attempts doubles, because a waiting pool shares the rate limit for joins with the core nodes.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(250);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(8);

impl BootstrapOptions {
    pub(super) async fn join_pool(&self, facts: &MemberInfo) -> Result<Bootstrap, BootstrapError> {
        let joined = self.wait_for_admission(&self.pool_token()?, facts).await?;
        self.progress.finish("joined the cluster as a pool node");
        let identity = IdentityFiles::in_memory(joined.leaf, joined.authority)?;
        let (mesh, output) = self.start_mesh(&identity.current, joined.cluster)?;
        greet(&mesh, joined.members.clone());
        Ok(bootstrap(mesh, output, identity, None, JoinMode::Admitted).among(joined.members))
    }

    fn pool_token(&self) -> Result<Token, BootstrapError> {
        let mut token = match &self.mode {
            BootstrapMode::Token(token) if token.is_pool => token.clone(),
            BootstrapMode::Bootstrap { secret, peers, .. } => {
                // The CA is derived only to recognize the cluster.
                let authority = Authority::from_seed(&AuthoritySeed::from_secret(secret)?)?;
                Token { is_pool: true, ..invitation_of(secret, authority.certificate().hash(), peers.clone()) }
            }
            _ => return Err(BootstrapError::NoPoolToken),
        };
        // A token can outlive the nodes that it names.
        for seed in &self.seeds {
            if !token.addresses.contains(seed) {
                token.addresses.push(seed.clone());
            }
        }
        Ok(token)
    }

    async fn wait_for_admission(&self, token: &Token, facts: &MemberInfo) -> Result<JoinedCluster, BootstrapError> {
        let key = LeafKey::draw()?;
        let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        loop {
            let error = match join(token, self.state.id, &key, facts.clone()).await {
                Ok(joined) => return Ok(joined),
                Err(error) => error,
            };
            match error {
                JoinError::Unreachable(_)
                // The core node may have died before it responded.
                | JoinError::BadAnswer
                | JoinError::Refused(JoinRefusal::NotNow | JoinRefusal::PoolLevel | JoinRefusal::PoolFull) => {}
                JoinError::Refused(JoinRefusal::BadToken) | JoinError::OtherCluster => {
                    return Err(BootstrapError::BadPoolToken);
                }
                _ => return Err(error.into()),
            }
            self.progress.set_waiting(&format!("trying to join the pool at {}: {error}", token.addresses.join(", ")));
            sleep(backoff.next_delay()).await;
        }
    }
}
