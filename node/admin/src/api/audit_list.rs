//! `/cluster/audit`: the audit entries of all nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_base::clock::{from_unix_micros, rfc3339_millis};
use weft_base::query::{Callers, PeerQuery, QueryRouter};
use weft_proto::time::parse_iso8601;
use weft_serve::audit::{AuditEntry, AuditFilter, AuditTrail};
use weft_serve::limits::AUDIT_LISTED_MAX;

use super::list::NameSearch;
use super::openapi::{Routes, Schema, get};
use super::peers::{PEER_TIMEOUT, PeerNodes};
use super::recordings::path_name;
use super::{ApiError, ConfigSource};

/// The most titles that are sent with a search.
const TITLES_MAX: usize = 200;

/// Asks a peer for its newest entries that contain a text, by class.
#[derive(Serialize, Deserialize)]
struct AuditSearch(String);

impl PeerQuery for AuditSearch {
    const NAME: &str = "auditSearch";
    const CALLERS: Callers = Callers::Core;
    type Response = Vec<Vec<AuditEntry>>;
}

/// Like [`AuditSearch`], with all filters. Nodes of 0.5.0 send both queries.
#[derive(Serialize, Deserialize)]
struct AuditSelection(AuditFilter);

impl PeerQuery for AuditSelection {
    const NAME: &str = "auditSelection";
    const CALLERS: Callers = Callers::Core;
    type Response = Vec<Vec<AuditEntry>>;
}

#[derive(Deserialize)]
struct AuditQuery {
    #[serde(default)]
    search: String,
    path: Option<String>,
    before: Option<String>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct AuditView {
    /// Newest first.
    items: Vec<AuditEntry>,
    /// The nodes that did not respond.
    missing_nodes: Vec<String>,
}

/// The sources of the route.
pub(super) struct AuditList {
    pub(super) trail: Arc<AuditTrail>,
    pub(super) config: Arc<dyn ConfigSource>,
    pub(super) others: Option<Arc<dyn PeerNodes>>,
}

pub(super) fn add_queries(trail: &Arc<AuditTrail>, router: &mut QueryRouter) {
    router.add(trail, async |trail, _, AuditSearch(search)| {
        trail.newest(AuditFilter { search, ..AuditFilter::default() }).await.ok()
    });
    router.add(trail, async |trail, _, AuditSelection(filter)| trail.newest(filter).await.ok());
}

impl AuditList {
    pub(super) fn routes<S>(self) -> Routes<S> {
        let operation = get("/cluster/audit", "The newest entries of the audit trail")
            .query("search", "string", "Only entries that contain all these words, in any case; also in a title")
            .query("path", "string", "Only who saw this camera, also through its renditions and earlier names")
            .query("before", "string", "Only entries before this time, in RFC 3339")
            .returns(Schema::of::<AuditView>());
        Routes::default().route(operation, list).with_state(Arc::new(self))
    }

    /// The titles that contain some word of a search. Entries have only the names of paths.
    fn titles_with(&self, search: &str) -> BTreeMap<String, String> {
        let search = NameSearch::new(search);
        if search.is_empty() {
            return BTreeMap::new();
        }
        let in_force = self.config.in_force();
        let found = in_force.titles().filter(|(_, title)| search.matches_any_word(title));
        found.take(TITLES_MAX).map(|(path, title)| (path.to_owned(), title.to_lowercase())).collect()
    }

    fn filter(&self, AuditQuery { search, path, before }: AuditQuery) -> Result<AuditFilter, ApiError> {
        let mut filter = AuditFilter { titles: self.titles_with(&search), search, ..AuditFilter::default() };
        if let Some(path) = path {
            let path = path_name(&path)?;
            filter.paths = self.config.in_force().paths_with_video_of(&path).iter().map(ToString::to_string).collect();
        }
        if let Some(before) = before {
            let invalid = || ApiError::BadRequest("`before` expects a time such as 2027-01-04T09:00:00Z".into());
            let time = parse_iso8601(&before).ok_or_else(invalid)?;
            filter.before = rfc3339_millis(from_unix_micros(time.unix_micros()));
        }
        Ok(filter)
    }
}

async fn list(
    State(list): State<Arc<AuditList>>,
    Query(query): Query<AuditQuery>,
) -> Result<Json<AuditView>, ApiError> {
    let filter = list.filter(query)?;
    let unreadable =
        |error| ApiError::Unavailable(format!("cannot read the folder `audit` in the data folder: {error}"));
    let mut classes = list.trail.newest(filter.clone()).await.map_err(unreadable)?;
    let mut missing_nodes = Vec::new();
    // An edge may list only its own entries.
    if let Some(others) = list.others.as_ref().filter(|others| others.referral().is_none()) {
        let responses = others.ask_all(&AuditSelection(filter), PEER_TIMEOUT).await;
        missing_nodes = responses.missing;
        for part in responses.parts {
            for (class, entries) in classes.iter_mut().zip(part.answer) {
                // A stolen edge must not report under another name.
                class.extend(entries.into_iter().map(|entry| AuditEntry { node: part.name.clone(), ..entry }));
            }
        }
    }
    let items = classes.into_iter().flat_map(|class| newest_first(class).into_iter().take(AUDIT_LISTED_MAX));
    let mut items = newest_first(items.collect());
    let in_force = list.config.in_force();
    // An edge does not know the notes of links.
    for entry in items.iter_mut().filter(|entry| entry.note.is_empty()) {
        in_force.config.auth.link_note(&entry.user).clone_into(&mut entry.note);
    }
    Ok(Json(AuditView { items, missing_nodes }))
}

fn newest_first(mut entries: Vec<AuditEntry>) -> Vec<AuditEntry> {
    entries.sort_by(|a, b| b.time.cmp(&a.time));
    entries
}
