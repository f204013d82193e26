//! Creates join tokens.

use std::time::Duration;

use weft_proto::wire::SITES_LEVEL;
use weft_proto::wire::token::Token;

use super::thread::Cluster;
use crate::identity::draw_token;
use crate::ownership::Entry;
use crate::raft::ProposeError;

/// The timeout for committing a token.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of node addresses in a token.
const TOKEN_ADDRESSES: usize = 8;

/// Why no token for an edge was created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InviteError {
    /// A member runs a release without edges.
    #[error("edge nodes need protocol level {SITES_LEVEL}: upgrade all nodes first")]
    Level,
    /// The token could not be committed.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl Cluster {
    /// Creates a single-use join token that expires after `valid_for`. Returns `None` if the node is standalone.
    pub async fn invite(&self, valid_for: Duration) -> Result<Option<Token>, ProposeError> {
        self.add_token(valid_for, false).await
    }

    /// Like [`Self::invite`], but the node that joins with the token is an edge for good.
    pub async fn invite_edge(&self, valid_for: Duration) -> Result<Option<Token>, InviteError> {
        if self.identity().is_some() && self.state.read().level() < SITES_LEVEL {
            // A single node stays at the lowest level until it needs another.
            self.propose(Entry::RaiseLevel { level: SITES_LEVEL }, COMMIT_TIMEOUT).await?;
            self.catch_up(COMMIT_TIMEOUT).await?;
            if self.state.read().level() < SITES_LEVEL {
                return Err(InviteError::Level);
            }
        }
        Ok(self.add_token(valid_for, true).await?)
    }

    async fn add_token(&self, valid_for: Duration, is_edge: bool) -> Result<Option<Token>, ProposeError> {
        let Some(authority) = self.identity().map(|identity| identity.authority()) else { return Ok(None) };
        let asked = self.ask(move |member| async move {
            // Only voters admit nodes, so they come first.
            let (mut addresses, voters) = (member.addresses(), member.consensus().raft_status().voters);
            addresses.sort_by_key(|(node, _)| !voters.contains(node));
            let addresses = addresses.into_iter().map(|(_, address)| address).take(TOKEN_ADDRESSES).collect();
            let token = Token { is_edge, ..draw_token(&authority, addresses) };
            let micros = i64::try_from(valid_for.as_micros()).unwrap_or(i64::MAX);
            let (hash, expires_micros) = (token.secret.hash(), member.wall().unix_micros().saturating_add(micros));
            let add = if is_edge {
                Entry::AddEdgeToken { hash, expires_micros }
            } else {
                Entry::AddToken { hash, expires_micros }
            };
            member.consensus().propose(add, COMMIT_TIMEOUT).await.map(|_| Some(token))
        });
        asked.await.unwrap_or(Err(ProposeError::Stopped))
    }
}
