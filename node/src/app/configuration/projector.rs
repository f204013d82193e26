//! Derives the edges' settings from the committed configuration, one edge at a time and off the cluster thread.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use weft_cluster::membership::{SettingsFuture, SettingsProjector};
use weft_cluster::ownership::{EdgeSettings, NodeId};
use weft_cluster::raft::SharedState;
use weft_cluster::task::spawn_blocking;
use weft_config::Document;
use weft_config::edge::{EdgeProjection, EdgeSite, PasswordHashes};
use weft_proto::id::PathName;

use super::stored::StoredRevision;

/// An edge keeps a path's commands for at least this long after it has lost the path, to run those for the stream's end.
const LINGER: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(in crate::app) struct EdgeProjector(Arc<Mutex<ProjectorState>>);

#[derive(Default)]
struct ProjectorState {
    revision: u64,
    document: Document,
    hashes: PasswordHashes,
    /// The paths of each edge, with the time at which it was found to have lost them.
    owned: BTreeMap<NodeId, BTreeMap<PathName, Option<Instant>>>,
}

impl SettingsProjector for EdgeProjector {
    fn project(&self, state: SharedState, edge: NodeId) -> SettingsFuture {
        let shared = self.0.clone();
        Box::pin(async move {
            let mut projector = shared.lock_owned().await;
            spawn_blocking(move || projector.project(&state, edge).map(Arc::new)).await.ok()?
        })
    }
}

impl ProjectorState {
    /// Returns `None` if the configuration is unreadable, or the cluster has not agreed on its key yet.
    fn project(&mut self, state: &SharedState, edge: NodeId) -> Option<EdgeSettings> {
        let (newer, site, key, salt) = {
            let state = state.read();
            self.owned.retain(|edge, _| state.is_edge(*edge));
            let facts = &state.members().get(edge)?.facts;
            let owned = self.note_owned(edge, &state.paths().owned_by(edge).map(|(path, _)| path).collect());
            let site = EdgeSite {
                name: facts.name.clone(),
                zone: facts.zone.clone(),
                scope: state.scope(edge).clone(),
                owned,
            };
            (StoredRevision::after(&state, self.revision), site, state.signing_key(), state.base())
        };
        if let Some(newer) = newer {
            (self.revision, self.document) = (newer.number, newer.document_after(&self.document)?);
        }
        let Some(shared) = &self.document.whole else { return Some(EdgeSettings::new(0, Vec::new())) };
        let projection = EdgeProjection { shared, site: &site, key: &key?.0, salt, hashes: &self.hashes };
        let whole = Some(projection.derive());
        let records = projection.own_records(&self.document.records);
        let items = Document { whole, records, ..Document::default() }.changed_items(None, &BTreeSet::new());
        Some(EdgeSettings::new(
            self.revision,
            items.into_iter().filter_map(|(key, value)| Some((key, value?))).collect(),
        ))
    }

    /// Returns the paths that an edge owns, or has just lost.
    fn note_owned(&mut self, edge: NodeId, owned: &BTreeSet<&PathName>) -> Vec<PathName> {
        let known = self.owned.entry(edge).or_default();
        known.retain(|_, lost| lost.get_or_insert_with(Instant::now).elapsed() < LINGER);
        known.extend(owned.iter().map(|path| ((*path).clone(), None)));
        known.keys().cloned().collect()
    }
}
