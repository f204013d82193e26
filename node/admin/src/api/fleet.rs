//! Join tokens, and the scopes and approval of edges.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_cluster::ownership::PathScope;

use super::cluster::{ClusterError, ClusterFuture, ClusterSource, ClusterState};
use super::failure;
use super::openapi::{Routes, Schema, delete, get, post};
use super::secrets_guard::guard_secrets;
use super::shapes::Timestamp;

/// A token is valid for an hour by default, and for a day at most. One for an image may last for five years.
const TOKEN_SECONDS_DEFAULT: u64 = 3600;
const TOKEN_SECONDS_MAX: u64 = 86_400;
const SHARED_TOKEN_SECONDS_MAX: u64 = 5 * 366 * 86_400;

/// An autoscaler may start a pool node at any time, so by default its token lasts until it is revoked.
const POOL_TOKEN_SECONDS_MAX: u64 = 100 * 366 * 86_400;

const TOKEN_USES: RangeInclusive<u32> = 1..=10_000;

/// The backend of these routes. Nodes are given by id or label.
pub trait FleetSource: Send + Sync {
    /// Creates a join token.
    fn invite(&self, valid_for: Duration, kind: InviteKind) -> ClusterFuture<'_, TokenView>;

    /// Lists the tokens that can still be used.
    fn tokens(&self) -> ClusterFuture<'_, Vec<OpenTokenView>>;

    /// Revokes the token with this id.
    fn revoke(&self, id: String) -> ClusterFuture<'_, OpenTokenView>;

    /// Replaces an edge's scope.
    fn set_scope(&self, node: String, scope: PathScope) -> ClusterFuture<'_, EdgeScopeView>;

    /// Lets an edge in again after a restore. Without a scope, it has that of the backup, if any.
    fn approve(&self, node: String, scope: Option<PathScope>) -> ClusterFuture<'_, EdgeScopeView>;
}

/// Whom a token admits.
pub enum InviteKind {
    /// One core node.
    Core,
    /// One edge, with these paths.
    Edge(PathScope),
    /// This many edges, each without paths.
    Edges(u32),
    /// Any number of pool nodes.
    Pool,
}

/// A new join token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct TokenView {
    /// The token itself. It is shown only once.
    pub token: String,
    /// Its properties.
    #[serde(flatten)]
    pub about: OpenTokenView,
}

/// A join token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct OpenTokenView {
    /// The id by which it is revoked.
    pub id: String,
    /// When the token expires.
    pub expires: Timestamp,
    /// Whether a node that uses it becomes an edge.
    pub edge: bool,
    /// Present if it admits pool nodes, in any number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pool: Option<bool>,
    /// The scope of the edges that it admits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paths: Option<Vec<String>>,
    /// The number of nodes that it admits in total.
    pub uses: u32,
    /// The number of nodes that it has admitted.
    pub used: u32,
}

/// An edge and its scope.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct EdgeScopeView {
    /// Its id.
    pub id: String,
    /// Its label.
    pub name: String,
    /// The patterns of the paths that it may use.
    pub paths: Vec<String>,
}

/// A box that is turned away.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RefusedBoxView {
    /// The id in its certificate.
    pub id: String,
    /// The label that it gives itself.
    pub name: String,
    /// The address that it connects from.
    pub address: String,
    /// `duplicate`, `renamed`, `unapproved` or `removed`.
    pub reason: &'static str,
    /// The address of the box that is running under this id, if there is one.
    pub holder_address: Option<String>,
}

#[derive(Default, PartialEq, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct TokenRequest {
    valid_for_seconds: Option<u64>,
    /// Create a token for an edge.
    edge: Option<bool>,
    /// Create a token for any number of pool nodes. By default it is valid for 100 years.
    pool: Option<bool>,
    /// The edge's paths: names, prefixes that end in `*`, regular expressions after `~`, or `all`.
    #[serde(alias = "path", alias = "scope")]
    paths: Option<Vec<String>>,
    /// Admit this many edges, each without paths.
    uses: Option<u32>,
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ScopeRequest {
    /// Names, prefixes that end in `*`, or regular expressions after `~`.
    paths: Option<Vec<String>>,
}

/// A caller with access to these routes can obtain the secrets of any path.
pub(super) fn routes() -> Routes<Arc<dyn ClusterSource>> {
    let token = post("/cluster/tokens", "Create a join token").may_take(Schema::of::<TokenRequest>());
    let scope = post("/cluster/nodes/{node}/scope", "Set an edge's paths").takes(Schema::of::<ScopeRequest>());
    let approval =
        post("/cluster/nodes/{node}/approve", "Let an edge in after a restore").may_take(Schema::of::<ScopeRequest>());
    Routes::default()
        .route(token.returns(Schema::of::<TokenView>()), |source, caller, body| {
            guard_secrets(caller, invite(source, body))
        })
        .route(
            get("/cluster/tokens", "List the usable join tokens").returns(Schema::list_of::<OpenTokenView>()),
            tokens,
        )
        .route(delete("/cluster/tokens/{id}", "Revoke a join token").returns(Schema::of::<OpenTokenView>()), revoke)
        .route(scope.returns(Schema::of::<EdgeScopeView>()), |source, node, caller, body| {
            guard_secrets(caller, set_scope(source, node, body))
        })
        .route(approval.returns(Schema::of::<EdgeScopeView>()), |source, node, caller, body| {
            guard_secrets(caller, approve(source, node, body))
        })
}

impl TokenRequest {
    fn parse(body: &[u8]) -> Result<(Duration, InviteKind), String> {
        let expected = |most| format!("expected {{\"validForSeconds\": n}} with n between 1 and {most}");
        // A misspelt field must not yield a token with the defaults.
        let request = serde_json::from_slice(body).ok().filter(|request| *request != Self::default());
        let request = request.or_else(|| body.is_empty().then(Self::default));
        let request = request.ok_or_else(|| {
            expected(TOKEN_SECONDS_MAX) + ", and perhaps `pool`, `edge`, a list of `paths`, or `uses`"
        })?;
        let is_pool = request.pool == Some(true);
        let kind = match (request.edge.unwrap_or(false), request.paths, request.uses) {
            (false, None, None) if is_pool => InviteKind::Pool,
            _ if is_pool => return Err("`pool` cannot be combined with `edge`, `paths` or `uses`".into()),
            (false, None, None) => InviteKind::Core,
            (false, ..) => return Err("`paths` and `uses` need `edge`".into()),
            (true, paths, None) => InviteKind::Edge(parse_scope(paths)?.ok_or(NEEDS_SCOPE)?),
            (true, None, Some(uses)) if TOKEN_USES.contains(&uses) => InviteKind::Edges(uses),
            (true, None, Some(_)) => return Err(format!("`uses` expects a number from 1 to {}", TOKEN_USES.end())),
            (true, ..) => return Err("a token with `uses` has no `paths`, because every stolen box holds it: give each edge its paths when it has joined".into()),
        };
        let most = match kind {
            InviteKind::Core | InviteKind::Edge(_) => TOKEN_SECONDS_MAX,
            InviteKind::Edges(_) => SHARED_TOKEN_SECONDS_MAX,
            InviteKind::Pool => POOL_TOKEN_SECONDS_MAX,
        };
        let seconds = request.valid_for_seconds.unwrap_or(if is_pool { most } else { TOKEN_SECONDS_DEFAULT });
        (1..=most).contains(&seconds).then(|| (Duration::from_secs(seconds), kind)).ok_or_else(|| expected(most))
    }
}

impl ScopeRequest {
    fn parse(body: &[u8]) -> Result<Option<PathScope>, String> {
        let request = if body.is_empty() { Ok(Self::default()) } else { serde_json::from_slice(body) };
        parse_scope(request.map_err(|_| EXPECTED_SCOPE)?.paths)
    }
}

const NEEDS_SCOPE: &str =
    r#"a stolen edge can use all its paths, so its token must name them: send `"paths": ["shop-1/*"]`, or `["all"]`"#;

const EXPECTED_SCOPE: &str = r#"expected {"paths": ["shop-1/*"]}"#;

fn parse_scope(patterns: Option<Vec<String>>) -> Result<Option<PathScope>, String> {
    patterns.map(|patterns| PathScope::parse(&patterns).map_err(|error| error.to_string())).transpose()
}

async fn respond<'a, R, T: Serialize>(
    request: Result<R, String>,
    perform: impl FnOnce(R) -> ClusterFuture<'a, T>,
) -> Response {
    match request {
        Ok(request) => perform(request).await.map(Json).into_response(),
        Err(mistake) => failure(StatusCode::BAD_REQUEST, &mistake),
    }
}

async fn invite(State(source): ClusterState, body: Bytes) -> Response {
    respond(TokenRequest::parse(&body), |(valid_for, kind)| source.invite(valid_for, kind)).await
}

async fn tokens(State(source): ClusterState) -> Result<Json<Vec<OpenTokenView>>, ClusterError> {
    source.tokens().await.map(Json)
}

async fn revoke(State(source): ClusterState, Path(id): Path<String>) -> Result<Json<OpenTokenView>, ClusterError> {
    source.revoke(id).await.map(Json)
}

async fn set_scope(State(source): ClusterState, Path(node): Path<String>, body: Bytes) -> Response {
    let scope = ScopeRequest::parse(&body).and_then(|scope| scope.ok_or_else(|| EXPECTED_SCOPE.to_owned()));
    respond(scope, |scope| source.set_scope(node, scope)).await
}

async fn approve(State(source): ClusterState, Path(node): Path<String>, body: Bytes) -> Response {
    respond(ScopeRequest::parse(&body), |scope| source.approve(node, scope)).await
}
