//! Cluster-wide authentication routes.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_base::query::{Caller, Callers, PeerQuery, QueryRouter};
use weft_cluster::ownership::State as ClusterState;
use weft_serve::auth::{AuthCounters, AuthManager};

use super::aggregate::MissingNodes;
use super::openapi::{Routes, Schema, get, post};
use super::peers::{PEER_TIMEOUT, PeerNodes};

/// State of the authentication routes.
#[derive(Clone)]
pub(super) struct AuthRoutes {
    pub(super) node: String,
    pub(super) manager: Arc<AuthManager>,
    pub(super) others: Option<Arc<dyn PeerNodes>>,
}

/// Asks a peer for its counters.
#[derive(Serialize, Deserialize)]
struct CountLogins;

impl PeerQuery for CountLogins {
    const NAME: &str = "authCounters";
    const CALLERS: Callers = Callers::Any;
    type Response = AuthCounters;

    fn permits(&self, caller: &Caller, _: &ClusterState) -> bool {
        !caller.scope.is_empty()
    }
}

/// Makes a peer fetch the keys again.
#[derive(Serialize, Deserialize)]
struct RefreshJwks;

impl PeerQuery for RefreshJwks {
    const NAME: &str = "refreshJwks";
    const CALLERS: Callers = Callers::Trusted;
    type Response = AuthCounters;
}

/// Each node's counters.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct AuthView {
    items: Vec<NodeAuthView>,
    #[serde(skip_serializing_if = "MissingNodes::is_empty")]
    #[schema(value_type = Vec<String>)]
    missing_nodes: MissingNodes,
}

#[derive(Serialize, ToSchema)]
struct NodeAuthView {
    node: String,
    #[serde(flatten)]
    counters: AuthCounters,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct RefreshBody {
    status: &'static str,
    /// Nodes that did not respond and may still use their old keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing_nodes: Vec<String>,
}

pub(super) fn add_queries(manager: &Arc<AuthManager>, router: &mut QueryRouter) {
    router.add(manager, async |manager, _, CountLogins| Some(manager.counters()));
    router.add(manager, async |manager, _, RefreshJwks| {
        manager.refresh();
        Some(manager.counters())
    });
}

impl AuthRoutes {
    pub(super) fn routes<S>(self) -> Routes<S> {
        let refreshed = Schema::of::<RefreshBody>();
        Routes::default()
            .route(post("/v3/auth/jwks/refresh", "Make all nodes fetch the JWKS again").returns(refreshed), refresh)
            .route(get("/cluster/auth", "Count each node's logins").returns(Schema::of::<AuthView>()), counters)
            .with_state(self)
    }

    async fn query_all(self, request: impl PeerQuery<Response = AuthCounters>) -> AuthView {
        let mut items = vec![NodeAuthView { node: self.node, counters: self.manager.counters() }];
        let mut missing_nodes = MissingNodes::new();
        if let Some(others) = self.others {
            let responses = others.ask_all(&request, PEER_TIMEOUT).await;
            missing_nodes.extend(responses.missing);
            items.extend(
                responses.parts.into_iter().map(|part| NodeAuthView { node: part.name, counters: part.answer }),
            );
        }
        items.sort_by(|a, b| a.node.cmp(&b.node));
        AuthView { items, missing_nodes }
    }
}

async fn refresh(State(routes): State<AuthRoutes>) -> Json<RefreshBody> {
    routes.manager.refresh();
    let missing = routes.query_all(RefreshJwks).await.missing_nodes;
    Json(RefreshBody { status: "ok", missing_nodes: missing.into_iter().collect() })
}

async fn counters(State(routes): State<AuthRoutes>) -> Json<AuthView> {
    Json(routes.query_all(CountLogins).await)
}
