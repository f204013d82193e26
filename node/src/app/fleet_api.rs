//! Implements the backend of the routes for join tokens and edges.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use futures_util::FutureExt as _;
use weft_admin::api::{
    ClusterError, ClusterFuture, EdgeScopeView, FleetSource, InviteKind, OpenTokenView, RefusedBoxView, TokenView,
};
use weft_base::clock::unix_micros;
use weft_cluster::membership::{FleetError, LevelError, NodeStatus, PoolTokenError};
use weft_cluster::ownership::{FleetChange, NodeId, OpenToken, PathScope, PoolToken, ReturningEdge, TokenHash};
use weft_proto::time::WallClock;
use weft_proto::wire::check_in::{EdgeRefusal, RefusedBox};

use super::cluster_api::{ClusterApi, named, timestamp, unavailable};

impl ClusterApi {
    /// Returns the boxes that are turned away.
    pub(super) async fn refused_boxes(&self) -> Vec<RefusedBoxView> {
        let view = |(refused, holder): &(RefusedBox, Option<SocketAddr>)| RefusedBoxView {
            id: refused.node.to_string(),
            name: refused.facts.name.clone(),
            address: refused.address.to_string(),
            reason: refused.refusal.code(),
            holder_address: holder.map(|address| address.to_string()),
        };
        self.cluster.refused_boxes().await.iter().map(view).collect()
    }

    async fn open_tokens(&self) -> Result<Vec<OpenToken>, ClusterError> {
        self.require_core()?;
        self.refresh().await;
        let mut tokens = self.cluster.state().read().open_tokens();
        tokens.retain(|token| token.expires_micros > unix_micros(SystemTime::now()));
        tokens.sort_by_key(|token| token.expires_micros);
        Ok(tokens)
    }

    fn pool_tokens(&self) -> Vec<(TokenHash, OpenTokenView)> {
        let state = self.cluster.state().read();
        state.pool_tokens().iter().map(|(hash, token)| (*hash, pool_token_view(*hash, *token))).collect()
    }

    /// Finds an edge of the backup, or else a box that joined after the backup was made.
    async fn returning(&self, node: &str) -> Result<(NodeId, ReturningEdge), ClusterError> {
        let boxes = self.cluster.refused_boxes().await.into_iter().map(|(refused, _)| refused);
        let mut waiting = self.cluster.state().read().returning_edges().clone();
        for RefusedBox { node, facts, .. } in boxes.filter(|refused| refused.refusal == EdgeRefusal::Unapproved) {
            waiting.entry(node).or_insert_with(|| ReturningEdge { facts, scope: PathScope::none().clone() });
        }
        waiting.retain(|id, edge| id.to_string() == node || edge.facts.name == node);
        if waiting.len() > 1 {
            let ids: Vec<_> = waiting.keys().map(ToString::to_string).collect();
            let advice = "compare their addresses in `weft cluster status`, and name one by its id";
            return Err(ClusterError::Conflict(format!(
                "several edges are called {node}; {advice}: {}",
                ids.join(", ")
            )));
        }
        waiting.pop_first().ok_or_else(|| ClusterError::NotFound(format!("no edge called {node} awaits approval")))
    }
}

impl FleetSource for ClusterApi {
    fn invite(&self, valid_for: Duration, kind: InviteKind) -> ClusterFuture<'_, TokenView> {
        async move {
            self.require_core()?;
            let cluster = &self.cluster;
            let (token, scope, uses) = match kind {
                InviteKind::Core => (cluster.invite(valid_for).await.map_err(unavailable), None, 1),
                InviteKind::Pool => (cluster.invite_pool(valid_for).await.map_err(no_pool_token), None, u32::MAX),
                InviteKind::Edge(scope) => {
                    (cluster.invite_scoped_edge(valid_for, &scope).await.map_err(not_changed), Some(scope), 1)
                }
                InviteKind::Edges(uses) => (
                    cluster.invite_edges(valid_for, uses).await.map_err(not_changed),
                    Some(PathScope::none().clone()),
                    uses,
                ),
            };
            let alone = || ClusterError::Conflict("this node is standalone: start it with a `cluster` section".into());
            let token = token?.ok_or_else(alone)?;
            let hash = token.secret.hash();
            let expires_micros = unix_micros(SystemTime::now() + valid_for);
            let about = if token.is_pool {
                pool_token_view(hash, PoolToken { expires_micros, used: 0 })
            } else {
                token_view(&OpenToken { hash, expires_micros, uses, used: 0, scope })
            };
            Ok(TokenView { token: token.to_string(), about })
        }
        .boxed()
    }

    fn tokens(&self) -> ClusterFuture<'_, Vec<OpenTokenView>> {
        async {
            let mut tokens: Vec<_> = self.open_tokens().await?.iter().map(token_view).collect();
            tokens.extend(self.pool_tokens().into_iter().map(|(_, view)| view));
            Ok(tokens)
        }
        .boxed()
    }

    fn revoke(&self, id: String) -> ClusterFuture<'_, OpenTokenView> {
        async move {
            let token = self.open_tokens().await?.into_iter().find(|token| token_id(token.hash) == id);
            if let Some((hash, view)) = self.pool_tokens().into_iter().find(|(_, view)| view.id == id) {
                self.cluster.revoke_pool_token(hash).await.map_err(unavailable)?;
                return Ok(view);
            }
            let unknown =
                || ClusterError::NotFound("no usable token has this id: `weft cluster tokens` lists them".into());
            let token = token.ok_or_else(unknown)?;
            self.cluster.change_fleet(FleetChange::RevokeTokens(Some(token.hash))).await.map_err(not_changed)?;
            Ok(token_view(&token))
        }
        .boxed()
    }

    fn set_scope(&self, node: String, scope: PathScope) -> ClusterFuture<'_, EdgeScopeView> {
        async move {
            self.require_core()?;
            self.refresh().await;
            let status = self.member_status().await?;
            let known = named(&status, &node)?;
            refuse_core_node(known)?;
            let change = FleetChange::SetScope { node: known.id, scope: scope.patterns() };
            self.cluster.change_fleet(change).await.map_err(not_changed)?;
            Ok(EdgeScopeView { id: known.id.to_string(), name: known.facts.name.clone(), paths: scope.patterns() })
        }
        .boxed()
    }

    fn approve(&self, node: String, scope: Option<PathScope>) -> ClusterFuture<'_, EdgeScopeView> {
        async move {
            self.require_core()?;
            self.refresh().await;
            let (node, ReturningEdge { facts, scope: earlier }) = self.returning(&node).await?;
            let (name, paths) = (facts.name.clone(), scope.unwrap_or(earlier).patterns());
            let change = FleetChange::Approve { node, facts, scope: paths.clone() };
            self.cluster.change_fleet(change).await.map_err(not_changed)?;
            Ok(EdgeScopeView { id: node.to_string(), name, paths })
        }
        .boxed()
    }
}

pub(super) fn refuse_core_node(node: &NodeStatus) -> Result<(), ClusterError> {
    if node.edge {
        return Ok(());
    }
    let role = if node.is_core() { "core" } else { "pool" };
    Err(ClusterError::Conflict(format!("{} is a {role} node, and has all paths", node.facts.name)))
}

/// The beginning of the hash, which is too short to use the token.
fn token_id(TokenHash(hash): TokenHash) -> String {
    format!("{:016x}", hash.first_chunk().copied().map_or(0, u64::from_be_bytes))
}

fn token_view(token: &OpenToken) -> OpenTokenView {
    OpenTokenView {
        id: token_id(token.hash),
        expires: timestamp(WallClock::from_unix_micros(token.expires_micros)),
        edge: token.scope.is_some(),
        pool: None,
        paths: token.scope.as_ref().map(PathScope::patterns),
        uses: token.uses,
        used: token.used,
    }
}

fn pool_token_view(hash: TokenHash, PoolToken { expires_micros, used }: PoolToken) -> OpenTokenView {
    let open = OpenToken { hash, expires_micros, uses: u32::MAX, used, scope: None };
    OpenTokenView { pool: Some(true), ..token_view(&open) }
}

fn no_pool_token(error: PoolTokenError) -> ClusterError {
    match error {
        PoolTokenError::Propose(error) | PoolTokenError::Level(LevelError::Propose(error)) => unavailable(error),
        error => ClusterError::Conflict(error.to_string()),
    }
}

fn not_changed(error: FleetError) -> ClusterError {
    match error {
        FleetError::Propose(error) | FleetError::Level(LevelError::Propose(error)) => unavailable(error),
        error => ClusterError::Conflict(error.to_string()),
    }
}
