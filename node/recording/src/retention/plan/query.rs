//! Gets the facts for a plan that only a holder has.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use weft_base::query::{self, Callers, PeerQuery, QueryRouter};
use weft_cluster::task::spawn_blocking;
use weft_config::EffectiveConfig;

use super::disks::{DiskEffects, DiskTrial};
use super::{PLAN_TIMEOUT, Plan};
use crate::amount::Amount;
use crate::archive::LabelledHolder;
use crate::local::{LocalFiles, Reach};
use crate::retention::Retention;

/// The identity of a storage for each path, and the date before which files count.
pub(super) type PathStorages = BTreeMap<String, (String, i64)>;

/// Asks what a change would do to the receiver's disks.
#[derive(Serialize, Deserialize)]
struct TryRecordingChange(DiskTrial);

impl PeerQuery for TryRecordingChange {
    const NAME: &str = "tryRecordingChange";
    const CALLERS: Callers = Callers::Core;
    type Response = DiskEffects;
}

/// Asks for the footage of each path that its storage has not confirmed.
#[derive(Serialize, Deserialize)]
struct UploadBacklogOf(PathStorages);

impl PeerQuery for UploadBacklogOf {
    const NAME: &str = "uploadBacklogOf";
    const CALLERS: Callers = Callers::Core;
    type Response = BTreeMap<String, Amount>;
}

impl Plan<'_> {
    pub(super) async fn try_at(&self, holder: &LabelledHolder, trial: DiskTrial) -> Option<DiskEffects> {
        if !holder.is_here() {
            return self.query(holder, TryRecordingChange(trial)).await;
        }
        let retention = self.retention.clone();
        let planned = self.change.new.clone();
        let earlier = self.change.old.clone();
        spawn_blocking(move || retention.try_on_disks(&trial, Some(&earlier), &planned)).await.ok()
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
            self.query(holder, UploadBacklogOf(storages)).await
        }
    }

    async fn query<Q: PeerQuery>(&self, holder: &LabelledHolder, query: Q) -> Option<Q::Response> {
        query::ask_slowly(&self.archive.cluster, holder.node?, &query, PLAN_TIMEOUT).await.ok()
    }
}

impl Retention {
    /// Gives the facts for the plans of other nodes.
    pub(crate) fn add_queries(
        self: &Arc<Self>,
        router: &mut QueryRouter,
        effective: impl Fn() -> Arc<EffectiveConfig> + Clone + 'static,
    ) {
        router.add(&(self.clone(), effective), async |(retention, effective), _, TryRecordingChange(trial)| {
            let present = effective();
            let job = move || {
                let earlier = trial.change.reverse().map(|reverse| reverse.applied_to(&present));
                retention.try_on_disks(&trial, earlier.as_ref(), &Arc::new(trial.change.applied_to(&present)))
            };
            spawn_blocking(job).await.ok()
        });
        router.add(&self.files, async |files, _, UploadBacklogOf(storages)| backlog(files, storages).await);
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
