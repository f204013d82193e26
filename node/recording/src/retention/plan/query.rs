//! Gets the facts for a plan that only a holder has. A release that does not know a query does not respond.

use std::collections::BTreeMap;
use std::fs;
use std::future::ready;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use weft_cluster::task::spawn_blocking;
use weft_config::EffectiveConfig;
use weft_proto::id::PathName;

use super::disks::{DiskEffects, DiskTrial};
use super::{PLAN_TIMEOUT, Plan};
use crate::amount::Amount;
use crate::archive::LabelledHolder;
use crate::local::{LocalFiles, Reach};
use crate::peers::{self, PendingResponse};
use crate::retention::Retention;
use crate::retention::memory::RetentionMemory;

/// The identity of a storage for each path, and the date before which files count.
pub(super) type PathStorages = BTreeMap<String, (String, i64)>;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum PlanQuery {
    TryRecordingChange(DiskTrial),
    /// Only release 0.4.0 asks this.
    RetentionMemoryOf(String),
    UploadBacklogOf(PathStorages),
}

impl Plan<'_> {
    pub(super) async fn try_at(&self, holder: &LabelledHolder, trial: DiskTrial) -> Option<DiskEffects> {
        if !holder.is_here() {
            return self.query(holder, PlanQuery::TryRecordingChange(trial)).await;
        }
        let retention = self.retention.clone();
        let planned = self.change.new.clone();
        spawn_blocking(move || retention.try_on_disks(&trial, &planned)).await.ok()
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
            self.query(holder, PlanQuery::UploadBacklogOf(storages)).await
        }
    }

    async fn query<T: DeserializeOwned>(&self, holder: &LabelledHolder, query: PlanQuery) -> Option<T> {
        peers::query(&self.archive.cluster, holder.node?, query, PLAN_TIMEOUT).await
    }
}

impl Retention {
    /// Responds to the plan of a core node. Returns `None` for any other query.
    pub(crate) fn respond(self: Arc<Self>, query: &[u8], present: Arc<EffectiveConfig>) -> Option<PendingResponse> {
        Some(match serde_json::from_slice(query).ok()? {
            PlanQuery::TryRecordingChange(trial) => {
                let job = move || self.try_on_disks(&trial, &Arc::new(trial.change.applied_to(&present)));
                peers::respond(async { spawn_blocking(job).await.ok() })
            }
            PlanQuery::RetentionMemoryOf(path) => {
                peers::respond(ready(self.newest_memory(&PathName::new(&path).ok()?)))
            }
            PlanQuery::UploadBacklogOf(storages) => peers::respond(backlog(self.files.clone(), storages)),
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
