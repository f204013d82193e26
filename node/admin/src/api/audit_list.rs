//! `/cluster/audit`: the recent audit entries of all nodes.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_base::query::{Callers, PeerQuery, QueryRouter};
use weft_serve::audit::{AuditEntry, AuditTrail};
use weft_serve::limits::AUDIT_LISTED_MAX;

use super::openapi::{Routes, Schema, get};
use super::peers::{PEER_TIMEOUT, PeerNodes};

/// Asks a peer for its newest entries that contain a text, by class.
#[derive(Serialize, Deserialize)]
struct AuditSearch(String);

impl PeerQuery for AuditSearch {
    const NAME: &str = "auditSearch";
    const CALLERS: Callers = Callers::Core;
    type Response = Vec<Vec<AuditEntry>>;
}

#[derive(Deserialize)]
struct AuditQuery {
    #[serde(default)]
    search: String,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct AuditView {
    /// Newest first.
    items: Vec<AuditEntry>,
    /// The nodes that did not respond.
    missing_nodes: Vec<String>,
}

type AuditState = State<(Arc<AuditTrail>, Option<Arc<dyn PeerNodes>>)>;

pub(super) fn add_queries(trail: &Arc<AuditTrail>, router: &mut QueryRouter) {
    router.add(trail, async |trail, _, AuditSearch(text)| Some(trail.newest(&text).into()));
}

pub(super) fn routes<S>(trail: Arc<AuditTrail>, others: Option<Arc<dyn PeerNodes>>) -> Routes<S> {
    let operation = get("/cluster/audit", "The newest entries of the audit trail")
        .query("search", "string", "Only entries that contain this text, in any case")
        .returns(Schema::of::<AuditView>());
    Routes::default().route(operation, list).with_state((trail, others))
}

async fn list(State((trail, others)): AuditState, Query(AuditQuery { search }): Query<AuditQuery>) -> Json<AuditView> {
    let mut classes = trail.newest(&search);
    let mut missing_nodes = Vec::new();
    // An edge may list only its own entries.
    if let Some(others) = others.filter(|others| others.referral().is_none()) {
        let responses = others.ask_all(&AuditSearch(search), PEER_TIMEOUT).await;
        missing_nodes = responses.missing;
        for part in responses.parts {
            for (class, entries) in classes.iter_mut().zip(part.answer) {
                // A stolen edge must not report under another name.
                class.extend(entries.into_iter().map(|entry| AuditEntry { node: part.name.clone(), ..entry }));
            }
        }
    }
    let items = classes.into_iter().flat_map(|class| newest_first(class).into_iter().take(AUDIT_LISTED_MAX));
    Json(AuditView { items: newest_first(items.collect()), missing_nodes })
}

fn newest_first(mut entries: Vec<AuditEntry>) -> Vec<AuditEntry> {
    entries.sort_by(|a, b| b.time.cmp(&a.time));
    entries
}
