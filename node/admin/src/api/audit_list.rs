//! `/cluster/audit`: the recent audit entries of all nodes.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;
use weft_serve::audit::{AuditEntry, AuditTrail};
use weft_serve::limits::AUDIT_LISTED_MAX;

use super::aggregate::{PEER_TIMEOUT, PeerNodes};
use super::openapi::{Routes, Schema, get};

/// Asks a peer for its newest entries that contain a text.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AuditPeerRequest {
    audit_search: String,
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

impl AuditPeerRequest {
    /// Handles the request.
    pub fn answer(&self, trail: &AuditTrail) -> Option<Vec<u8>> {
        serde_json::to_vec(&trail.newest(&self.audit_search)).ok()
    }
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
        let request = json!(AuditPeerRequest { audit_search: search });
        let responses = others.query_all(request.to_string().into(), PEER_TIMEOUT).await;
        missing_nodes = responses.missing;
        for part in responses.parts {
            let Ok(reported) = serde_json::from_slice::<Vec<Vec<AuditEntry>>>(&part.answer) else {
                missing_nodes.push(part.name);
                continue;
            };
            for (class, entries) in classes.iter_mut().zip(reported) {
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
