//! Gets the facts for a forecast that only a holder has. Releases before 0.4.0 do not respond.

use std::collections::BTreeMap;
use std::fs;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use weft_base::json;
use weft_cluster::task::spawn_blocking;
use weft_proto::id::PathName;

use super::Forecast;
use crate::amount::Amount;
use crate::archive::{HolderKind, LabelledHolder};
use crate::files::NOTES_FILE;
use crate::local::{LocalFiles, Reach};
use crate::peers::{self, PendingResponse};
use crate::retention::Retention;
use crate::retention::memory::RetentionMemory;
use crate::retention::notes::RetentionNotes;

const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// The identity of a storage for each path, and the date before which files count.
pub(super) type PathStorages = BTreeMap<String, (String, i64)>;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum ForecastQuery {
    RetentionMemoryOf(String),
    UploadBacklogOf(PathStorages),
}

impl Forecast<'_> {
    /// The retention that a holder remembers for a path.
    pub(super) async fn memory_at(&self, holder: &LabelledHolder, path: &PathName) -> Option<RetentionMemory> {
        match &holder.kind {
            HolderKind::Here(_) => self.retention.newest_memory(path),
            HolderKind::Node(_) => self.query(holder, ForecastQuery::RetentionMemoryOf(path.to_string())).await,
            HolderKind::Storage(storage) => {
                let mut notes: RetentionNotes = json::parse(&storage.bucket.get_small(NOTES_FILE).await.ok()?).ok()?;
                Some(notes.paths.remove(path.as_str())?.into_values().next()?.retention)
            }
        }
    }

    /// The files of a node that these storages have not confirmed.
    pub(super) async fn backlog_at(
        &self,
        holder: &LabelledHolder,
        storages: PathStorages,
    ) -> Option<BTreeMap<String, Amount>> {
        if holder.is_here() {
            backlog(self.retention.files.clone(), storages).await
        } else {
            self.query(holder, ForecastQuery::UploadBacklogOf(storages)).await
        }
    }

    async fn query<T: DeserializeOwned>(&self, holder: &LabelledHolder, query: ForecastQuery) -> Option<T> {
        peers::query(&self.archive.cluster, holder.node?, query, QUERY_TIMEOUT).await
    }
}

impl Retention {
    /// Responds to the forecast of a core node. Returns `None` for any other query.
    pub(crate) fn respond(&self, query: &[u8]) -> Option<PendingResponse> {
        Some(match serde_json::from_slice(query).ok()? {
            ForecastQuery::RetentionMemoryOf(path) => {
                peers::respond(ready(self.newest_memory(&PathName::new(&path).ok()?)))
            }
            ForecastQuery::UploadBacklogOf(storages) => peers::respond(backlog(self.files.clone(), storages)),
        })
    }

    /// A change applies to the place that the path was last recorded to.
    fn newest_memory(&self, path: &PathName) -> Option<RetentionMemory> {
        self.remembered(path).into_iter().map(|rules| rules.retention).max_by_key(|memory| memory.revision)
    }
}

async fn backlog(files: Arc<LocalFiles>, storages: PathStorages) -> Option<BTreeMap<String, Amount>> {
    let count = move || {
        let mut amounts = BTreeMap::<String, Amount>::new();
        files.visit(&files.places(&files.config.load()), Reach::Nearby, |series, segment| {
            if let Some((storage, before)) = storages.get(series.path.as_str())
                && segment.start.unix_micros() < *before
                && !files.ledger.is_confirmed(storage, &segment.file)
                && let Ok(metadata) = fs::metadata(&segment.file)
            {
                *amounts.entry(series.path.to_string()).or_default() += Amount::of(metadata.len());
            }
        });
        amounts
    };
    spawn_blocking(count).await.ok()
}
