//! Deletes segments from this node's disks: those that have expired, and those that must make way for new ones.
//!
//! Before a file goes, its second storage is asked whether it still has it, because somebody may have emptied that.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, stream};
use tokio::time::timeout;
use tracing::{debug, info};
use weft_base::sys;
use weft_cluster::task::{spawn, spawn_blocking};
use weft_config::Config;

use super::clock::ClockView;
use super::findings::Deletions;
use super::memory::{RetentionSetting, Tier};
use super::rules::{EvictionRank, choose_evictions, may_replace};
use super::shortlist::FILES_MIN;
use super::survey::{Candidate, SurveyGoal};
use super::{Release, Retention};
use crate::amount::{Amount, PathAmounts};
use crate::bucket::Lookup;
use crate::files::verify::is_damaged;
use crate::local::{LocalSegment, Safety, UploadLedger};
use crate::problems::DISKS;
use crate::write::{SpaceRequest, SpaceRequests, WriterPriority};

const CHECKS_AT_ONCE: usize = 8;

/// How long the storage is asked before space is freed. After that, the earlier confirmations count.
const EVICTION_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// How often a request for space chooses again after the storage has lost chosen files.
const EVICTION_ATTEMPTS: usize = 4;

/// How long the result of a search serves further requests.
const SPARES_LIFETIME: Duration = Duration::from_secs(300);

/// The segments that a search for space has found, and not needed.
pub(super) struct SpareCandidates {
    candidates: Vec<Candidate>,
    config: Arc<Config>,
    found_at: Instant,
    /// The count of fallback segments before the search. A later one must go before these.
    fallbacks: u64,
}

impl Retention {
    /// Surveys the disks, and with `deletes`, deletes what has expired. Returns `false` if a change of the configuration
    /// has just made footage expire, in which case nothing is deleted yet.
    pub(super) async fn clean_disks(
        self: &Arc<Self>,
        clock: ClockView,
        deletes: bool,
        release: Option<Release>,
    ) -> io::Result<bool> {
        let retention = self.clone();
        let is_released = release.is_some();
        let survey = move || retention.survey(&clock, SurveyGoal::Expired(release.as_ref()));
        let (expired, findings, config) = spawn_blocking(survey).await?;
        let is_settled = findings.announced.is_empty() || is_released;
        if !deletes || !is_settled {
            return Ok(is_settled);
        }
        // Files without a storage go first, so that one that hangs does not delay them.
        let (unchecked, confirmed): (Vec<_>, Vec<_>) =
            expired.into_iter().partition(|file| file.confirmed_by.is_none());
        let mut deletions = self.delete_files(unchecked, config.clone(), Deletions::default()).await?;
        let check = |file: Candidate| async move { self.is_still_stored(&file).await.unwrap_or(false).then_some(file) };
        let checked =
            stream::iter(confirmed).map(check).buffer_unordered(CHECKS_AT_ONCE).filter_map(std::future::ready);
        let mut batches = checked.ready_chunks(CHECKS_AT_ONCE);
        while let Some(batch) = batches.next().await {
            deletions = self.delete_files(batch, config.clone(), deletions).await?;
        }
        self.report_deletions(DISKS, Tier::Disk, &deletions, is_released);
        Ok(true)
    }

    /// Serves the writers' requests for space until the node stops.
    pub(crate) async fn free_space(self: Arc<Self>, requests: Arc<SpaceRequests>) {
        loop {
            for request in requests.take().await {
                let retention = self.clone();
                spawn(async move { request.conclude(retention.evict(&request).await.unwrap_or(false)) });
            }
        }
    }

    /// Returns whether enough space is free. If all that may be deleted is too little, nothing is.
    async fn evict(self: &Arc<Self>, request: &Arc<SpaceRequest>) -> io::Result<bool> {
        for _ in 0..EVICTION_ATTEMPTS {
            let retention = self.clone();
            let own_request = request.clone();
            let (chosen, missing, config) = spawn_blocking(move || retention.choose(&own_request)).await??;
            if chosen.is_empty() {
                return Ok(false);
            }
            request.promise();
            let checks = stream::iter(&chosen).for_each_concurrent(CHECKS_AT_ONCE, |file| async {
                // A file that the storage has lost is no longer confirmed afterwards.
                let _ = self.is_still_stored(file).await;
            });
            tokio::select! {
                biased;
                () = request.is_urgent.notified() => {}
                _ = timeout(EVICTION_CHECK_TIMEOUT, checks) => {}
            }
            let count = chosen.len();
            let is_safe = |file: &Candidate| {
                file.confirmed_by.as_ref().is_none_or(|storage| self.files.ledger.is_confirmed(storage, &file.file))
            };
            let safe: Vec<_> = chosen.into_iter().filter(is_safe).collect();
            let has_lost = safe.len() < count;
            let freed = self.delete_by_rank(safe, &config).await?;
            if freed >= missing || !has_lost {
                return Ok(freed >= missing);
            }
        }
        Ok(false)
    }

    /// Returns the segments to give up, and the bytes that are missing. Blocks.
    fn choose(&self, request: &SpaceRequest) -> io::Result<(Vec<Candidate>, u64, Arc<Config>)> {
        let need = &request.need;
        let highest = match need.priority {
            WriterPriority::Fallback => EvictionRank::Fallback,
            WriterPriority::Stop => EvictionRank::Held,
            WriterPriority::DeleteOldest => EvictionRank::NotUploaded,
        };
        let take = |candidates: &mut Vec<Candidate>| {
            let free = sys::resources::volume(&need.folder)?.free_bytes;
            let [missing, wanted] = [need.needed, need.wanted].map(|bytes| bytes.saturating_sub(free));
            io::Result::Ok((choose_evictions(candidates, |it| (it.rank, it.age, it.bytes), missing, wanted), missing))
        };
        let key = (request.device, highest);
        let config = self.files.config.load_full();
        let fallbacks = self.files.fallbacks_completed.load(Ordering::Relaxed);
        let earlier = self.spares.lock().remove(&key).filter(|spares| spares.fallbacks == fallbacks);
        if let Some(mut spares) =
            earlier.filter(|it| Arc::ptr_eq(&it.config, &config) && it.found_at.elapsed() < SPARES_LIFETIME)
        {
            let (chosen, missing) = take(&mut spares.candidates)?;
            let is_unchanged = |it: &Candidate| Path::new(&it.file).exists() && !self.is_pinned(&it.file);
            if !chosen.is_empty() && chosen.iter().all(is_unchanged) {
                self.spares.lock().insert(key, spares);
                return Ok((chosen, missing, config));
            }
        }
        let goal = SurveyGoal::Space(request.device, highest, need.wanted);
        let (mut candidates, _, config) = self.survey(&self.timekeeper.read(), goal);
        // A small archive is searched quickly.
        let is_large = candidates.len() >= FILES_MIN;
        let (chosen, missing) = take(&mut candidates)?;
        if is_large {
            // These may be uploaded meanwhile, and others then go first.
            candidates.retain(|candidate| candidate.rank < EvictionRank::NotUploaded);
            self.spares.lock().insert(
                key,
                SpareCandidates { candidates, config: config.clone(), found_at: Instant::now(), fallbacks },
            );
        }
        Ok((chosen, missing, config))
    }

    /// Returns the bytes that have been freed.
    async fn delete_by_rank(self: &Arc<Self>, files: Vec<Candidate>, config: &Arc<Config>) -> io::Result<u64> {
        let mut by_rank = BTreeMap::<_, Vec<_>>::new();
        files.into_iter().for_each(|file| by_rank.entry(file.rank).or_default().push(file));
        let mut freed = 0;
        for (rank, files) in by_rank {
            let Deletions { done, failed, first_error } =
                self.delete_files(files, config.clone(), Deletions::default()).await?;
            if let Some(error) = first_error {
                self.metrics.errors.inc_by(failed.total().segments);
                debug!("cannot delete {failed}: {error}");
            }
            self.report_eviction(rank, &done);
            freed += done.total().bytes;
        }
        Ok(freed)
    }

    fn report_eviction(&self, rank: EvictionRank, done: &PathAmounts) {
        let Amount { segments, bytes } = done.total();
        let kind = match rank {
            EvictionRank::Expired => "which had expired",
            EvictionRank::Fallback => "which were recorded while their camera's events were down",
            EvictionRank::Held => "which were held",
            EvictionRank::Oldest => "by `deleteOldest`",
            EvictionRank::NotUploaded => {
                "which were never uploaded, by `recordDeleteBeforeUpload` or for lack of a storage"
            }
        };
        if segments > 0 {
            self.metrics.evicted.inc_by(segments);
            info!(segments, bytes, "the oldest recordings were deleted to keep `recordMinFree` free: {done}, {kind}");
        }
    }

    /// Asks the storage about a confirmed file, and has a missing one uploaded again. Fails if it does not respond.
    async fn is_still_stored(&self, file: &Candidate) -> io::Result<bool> {
        let Some(storage) = file.confirmed_by.clone() else { return Ok(true) };
        let config = self.files.config.load_full();
        let bucket = self.buckets.find(&storage);
        // A forgotten storage cannot be asked, and a copy has no object.
        let confirmation = self.files.ledger.confirmation(UploadLedger::id(&storage, &file.file));
        let Some(bucket) = bucket.filter(|_| confirmation.is_none_or(|known| known.safety != Safety::Redundant)) else {
            return Ok(true);
        };
        bucket.check_up()?;
        let files = self.files.clone();
        let path = file.series.path.clone();
        let name = file.file.clone();
        let local = spawn_blocking(move || LocalSegment::read(&files, &files.places(&config), &path, &name)).await??;
        let stored = bucket.stored_bytes(&local, Lookup::Unknown).await?;
        let is_stored = match stored {
            Some(bytes) => !may_replace(bytes, local.bytes) || is_damaged(&file.file).await?,
            None => false,
        };
        if !is_stored {
            let files = self.files.clone();
            spawn_blocking(move || files.ledger.add_finished(&storage, &local.path, &local.summary.file)).await?;
        }
        Ok(is_stored)
    }

    /// Deletes the files that are still as they were judged under `judged_by`.
    async fn delete_files(
        self: &Arc<Self>,
        files: Vec<Candidate>,
        judged_by: Arc<Config>,
        mut deletions: Deletions,
    ) -> io::Result<Deletions> {
        if files.is_empty() {
            return Ok(deletions);
        }
        let retention = self.clone();
        let delete = move || {
            files.iter().for_each(|file| retention.delete_file(file, &judged_by, &mut deletions));
            deletions
        };
        Ok(spawn_blocking(delete).await?)
    }

    /// Blocks.
    fn delete_file(
        &self,
        Candidate { series, file, bytes, .. }: &Candidate,
        judged_by: &Config,
        deletions: &mut Deletions,
    ) {
        let path = &series.path;
        let setting = |config: &Config| RetentionSetting::of(&config.paths, path, Tier::Disk);
        if setting(&self.files.config.load()) != setting(judged_by) || self.is_pinned(file) {
            return;
        }
        match self.files.remove(&series.place.template, file) {
            Ok(()) => {
                deletions.done.add(path, Amount::of(*bytes));
                debug!(%path, file, "segment deleted");
            }
            // Another node that shares the folder was faster.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            // A player has it open. The next round tries again.
            Err(error) if sys::fs::is_in_use(&error) => debug!(%path, file, "expired segment is in use"),
            Err(error) => {
                deletions.fail(path, *bytes, format!("{file}: {error}: let this node's user write its folder"));
            }
        }
    }
}
