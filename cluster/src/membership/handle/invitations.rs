//! Creates join tokens.

use std::time::Duration;

use weft_proto::wire::token::Token;

use super::cluster::Cluster;
use super::fleet::FleetError;
use crate::identity::draw_token;
use crate::ownership::{Entry, FleetChange, PathScope};
use crate::raft::ProposeError;

/// The timeout for committing a token.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of node addresses in a token.
const TOKEN_ADDRESSES: usize = 8;

impl Cluster {
    /// Creates a single-use join token that expires after `valid_for`. Returns `None` if the node is standalone.
    pub async fn invite(&self, valid_for: Duration) -> Result<Option<Token>, ProposeError> {
        let Some((token, expires_micros)) = self.draw(valid_for, false).await else { return Ok(None) };
        let add = Entry::AddToken { hash: token.secret.hash(), expires_micros };
        self.propose(add, COMMIT_TIMEOUT).await.map(|_| Some(token))
    }

    /// Like [`Self::invite`], but the node that joins with the token is an edge for good, and limited to a scope.
    pub async fn invite_scoped_edge(
        &self,
        valid_for: Duration,
        scope: &PathScope,
    ) -> Result<Option<Token>, FleetError> {
        let Some((token, expires_micros)) = self.draw(valid_for, true).await else { return Ok(None) };
        let (hash, scope) = (token.secret.hash(), scope.patterns());
        self.change_fleet(FleetChange::AddScopedToken { hash, expires_micros, scope }).await.map(|()| Some(token))
    }

    /// Creates a token that admits this many edges, each with an empty scope.
    pub async fn invite_edges(&self, valid_for: Duration, uses: u32) -> Result<Option<Token>, FleetError> {
        let Some((token, expires_micros)) = self.draw(valid_for, true).await else { return Ok(None) };
        let hash = token.secret.hash();
        self.change_fleet(FleetChange::AddSharedToken { hash, expires_micros, uses }).await.map(|()| Some(token))
    }

    /// Returns a new token and its expiry time, or `None` if the node is standalone or stopping.
    pub(crate) async fn draw(&self, valid_for: Duration, is_edge: bool) -> Option<(Token, i64)> {
        let authority = self.identity()?.authority();
        let drawn = self.ask(move |member| async move {
            // Only voters admit nodes, so they come first.
            let (mut addresses, voters) = (member.addresses(), member.consensus().raft_status().voters);
            addresses.sort_by_key(|(node, _)| !voters.contains(node));
            let addresses = addresses.into_iter().map(|(_, address)| address).take(TOKEN_ADDRESSES).collect();
            let micros = i64::try_from(valid_for.as_micros()).unwrap_or(i64::MAX);
            (Token { is_edge, ..draw_token(&authority, addresses) }, member.wall().unix_micros().saturating_add(micros))
        });
        drawn.await
    }
}
