//! Cluster-wide authentication routes.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;
use weft_serve::auth::{AuthCounters, AuthManager};

use super::aggregate::{MissingNodes, PEER_TIMEOUT, PeerNodes};
use super::openapi::{Routes, Schema, get, post};

/// State of the authentication routes.
#[derive(Clone)]
pub(super) struct AuthRoutes {
    pub(super) node: String,
    pub(super) manager: Arc<AuthManager>,
    pub(super) others: Option<Arc<dyn PeerNodes>>,
}

/// A request to a peer, which responds with its [`AuthCounters`].
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum AuthPeerRequest {
    /// Only report the counters.
    AuthCounters,
    /// Fetch the keys again.
    RefreshJwks,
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

/// Handles a peer's request.
pub fn answer_auth(manager: &AuthManager, request: AuthPeerRequest) -> Option<Vec<u8>> {
    serde_json::to_vec(&handle(manager, request)).ok()
}

impl AuthRoutes {
    pub(super) fn routes<S>(self) -> Routes<S> {
        let refreshed = Schema::of::<RefreshBody>();
        Routes::default()
            .route(post("/v3/auth/jwks/refresh", "Make all nodes fetch the JWKS again").returns(refreshed), refresh)
            .route(get("/cluster/auth", "Count each node's logins").returns(Schema::of::<AuthView>()), counters)
            .with_state(self)
    }

    async fn query_all(self, request: AuthPeerRequest) -> AuthView {
        let mut items = vec![NodeAuthView { node: self.node, counters: handle(&self.manager, request) }];
        let mut missing_nodes = MissingNodes::new();
        if let Some(others) = self.others {
            let responses = others.query_all(json!(request).to_string().into(), PEER_TIMEOUT).await;
            missing_nodes.extend(responses.missing);
            for part in responses.parts {
                match serde_json::from_slice(&part.answer) {
                    Ok(counters) => items.push(NodeAuthView { node: part.name, counters }),
                    Err(_) => drop(missing_nodes.insert(part.name)),
                }
            }
        }
        items.sort_by(|a, b| a.node.cmp(&b.node));
        AuthView { items, missing_nodes }
    }
}

async fn refresh(State(routes): State<AuthRoutes>) -> Json<RefreshBody> {
    let missing = routes.query_all(AuthPeerRequest::RefreshJwks).await.missing_nodes;
    Json(RefreshBody { status: "ok", missing_nodes: missing.into_iter().collect() })
}

async fn counters(State(routes): State<AuthRoutes>) -> Json<AuthView> {
    Json(routes.query_all(AuthPeerRequest::AuthCounters).await)
}

fn handle(manager: &AuthManager, request: AuthPeerRequest) -> AuthCounters {
    if request == AuthPeerRequest::RefreshJwks {
        manager.refresh();
    }
    manager.counters()
}
