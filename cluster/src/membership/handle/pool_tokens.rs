//! Creates and revokes the tokens for pool nodes.

use std::time::Duration;

use weft_proto::wire::token::Token;

use super::cluster::Cluster;
use crate::limits::POOL_TOKENS_MAX;
use crate::membership::tasks::level::LevelError;
use crate::ownership::{Entry, EntryResponse, PoolChange, TokenHash};
use crate::raft::ProposeError;

const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Why no token for pool nodes was created.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PoolTokenError {
    /// The cluster takes no changes yet.
    #[error(transparent)]
    Level(#[from] LevelError),
    /// The limit has been reached.
    #[error("there are {POOL_TOKENS_MAX} tokens for pool nodes already: revoke one first")]
    TooMany,
    /// The token could not be committed.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl Cluster {
    /// Creates a token that admits any number of pool nodes. Returns `None` if the node is standalone.
    pub async fn invite_pool(&self, valid_for: Duration) -> Result<Option<Token>, PoolTokenError> {
        let Some((token, expires_micros)) = self.draw(valid_for, false).await else { return Ok(None) };
        self.wait_for_level(COMMIT_TIMEOUT).await?;
        let change = PoolChange::AddToken { hash: token.secret.hash(), expires_micros };
        match self.propose(Entry::Pool(change.into()), COMMIT_TIMEOUT).await? {
            (_, EntryResponse::Done) => Ok(Some(Token { is_pool: true, ..token })),
            _ => Err(PoolTokenError::TooMany),
        }
    }

    /// Revokes such a token, removes its nodes, and waits until this node has applied that.
    pub async fn revoke_pool_token(&self, hash: TokenHash) -> Result<(), ProposeError> {
        self.propose(Entry::Pool(PoolChange::RevokeToken(hash).into()), COMMIT_TIMEOUT).await?;
        self.catch_up(COMMIT_TIMEOUT).await
    }
}
