//! Deletes the segments that must make way for new ones.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, stream};
use tokio::time::timeout;
use tracing::{debug, info};
use weft_cluster::task::{spawn, spawn_blocking};
use weft_config::Config;
use weft_proto::time::WallClock;

use super::Retention;
use super::disk::CHECKS_AT_ONCE;
use super::findings::Deletions;
use super::rules::{EvictionRank, choose_evictions};
use super::scan::{Candidate, ScanGoal};
use super::shortlist::FILES_MIN;
use crate::amount::Amount;
use crate::files::FoundSegment;
use crate::local::GapCause;
use crate::write::{SpaceNeed, SpaceRequest, SpaceRequests};

/// How long the storage is asked before space is freed. After that, the earlier confirmations count.
const EVICTION_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// How often a request for space chooses again after the storage has lost chosen files, or their settings have changed.
const EVICTION_ATTEMPTS: usize = 4;

/// How long the result of a search serves further requests.
const SPARES_LIFETIME: Duration = Duration::from_secs(300);

/// The segments that a search for space has found, and not needed.
pub(super) struct SpareCandidates {
    candidates: Vec<Candidate>,
    config: Arc<Config>,
    proven: BTreeSet<String>,
    found_at: Instant,
}

/// Takes the segments to give up on a disk that has `free` bytes.
pub(super) fn take_evictions(
    candidates: &mut Vec<Candidate>,
    need: &SpaceNeed,
    free: u64,
    config: &Config,
) -> Vec<Candidate> {
    // A path with `stop` and a larger `recordMinFree` is meant to stop early, and not to empty the disk.
    let deleting = config.paths.records().filter(|(_, record)| record.deletes_oldest);
    let largest = deleting.map(|(_, record)| record.min_free_bytes(need.total_bytes)).max();
    if largest.is_some_and(|largest| largest < need.reserve) {
        candidates.retain(|it| it.rank == EvictionRank::Expired || !config.record(&it.follows).deletes_oldest);
    }
    let [missing, wanted] = [need.needed, need.wanted()].map(|bytes| bytes.saturating_sub(free));
    choose_evictions(candidates, |it| (it.rank, it.age, it.bytes), missing, wanted)
}

impl Retention {
    /// Serves the writers' requests for space until the node stops.
    pub(crate) async fn free_space(self: Arc<Self>, requests: Arc<SpaceRequests>) {
        loop {
            for request in requests.take().await {
                let retention = self.clone();
                spawn(async move { request.conclude(retention.evict(&request).await.unwrap_or(false)) });
            }
        }
    }

    /// Returns whether enough has been deleted. If all that may be deleted is too little, nothing is.
    async fn evict(self: &Arc<Self>, request: &Arc<SpaceRequest>) -> io::Result<bool> {
        let _turn = request.disk.eviction.lock().await;
        for _ in 0..EVICTION_ATTEMPTS {
            let retention = self.clone();
            let own_request = request.clone();
            let Some((mut chosen, config)) = spawn_blocking(move || retention.choose(&own_request)).await?? else {
                return Ok(true);
            };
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
            let count = chosen.len() as u64;
            chosen.retain(|file| {
                file.confirmed_by.as_ref().is_none_or(|storage| self.files.ledger.is_confirmed(storage, &file.file))
            });
            let retention = self.clone();
            let request = request.clone();
            if spawn_blocking(move || retention.delete_for_space(&request, &chosen, &config)).await?? == count {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the segments to give up, or `None` if earlier deletions suffice. Blocks.
    fn choose(
        &self,
        SpaceRequest { disk, need, .. }: &SpaceRequest,
    ) -> io::Result<Option<(Vec<Candidate>, Arc<Config>)>> {
        // Neither a download nor one file that somebody keeps may stop the recording.
        if disk.measure(&need.folder)?.reported < need.needed - need.reserve / 4 {
            self.files.held.close_deleted();
            disk.write_off_single_file();
        }
        let free = disk.measure(&need.folder)?.expected;
        if !need.is_due(free) {
            return Ok(None);
        }
        let key = (disk.device, need.reserve);
        let config = self.files.config.load_full();
        let proven = self.proven_storages();
        self.spares.lock().retain(|_, spares| {
            Arc::ptr_eq(&spares.config, &config)
                && spares.proven == proven
                && spares.found_at.elapsed() < SPARES_LIFETIME
        });
        let earlier = self.spares.lock().remove(&key);
        if let Some(mut spares) = earlier {
            let chosen = take_evictions(&mut spares.candidates, need, free, &config);
            let is_unchanged = |it: &Candidate| Path::new(&it.file).exists() && !self.is_pinned(&it.file);
            if !chosen.is_empty() && chosen.iter().all(is_unchanged) {
                self.spares.lock().insert(key, spares);
                return Ok(Some((chosen, config)));
            }
        }
        let goal = ScanGoal::Space { device: disk.device, bytes: need.wanted() };
        let (mut candidates, _, config) = self.survey(&self.timekeeper.read(), goal);
        // A small archive is searched quickly.
        let is_large = candidates.len() >= FILES_MIN;
        let chosen = take_evictions(&mut candidates, need, disk.measure(&need.folder)?.expected, &config);
        if is_large {
            let spares = SpareCandidates { candidates, config: config.clone(), proven, found_at: Instant::now() };
            self.spares.lock().insert(key, spares);
        }
        Ok(Some((chosen, config)))
    }

    /// Blocks.
    fn dates_of(&self, Candidate { file, date, .. }: &Candidate) -> Range<i64> {
        let start = WallClock::from_unix_micros(*date);
        let segment = FoundSegment { start, file: file.clone(), is_linked: false, is_fallback: false };
        *date..date.saturating_add(self.files.length_of(&segment).max(1))
    }

    /// Returns the number of files that it has deleted. Blocks.
    fn delete_for_space(&self, request: &SpaceRequest, files: &[Candidate], judged_by: &Config) -> io::Result<u64> {
        let mut by_kind = BTreeMap::<&str, Deletions>::new();
        request.disk.measure_deletion(&request.need, || {
            for file in files {
                let kind = match file.rank {
                    _ if file.awaits_upload => ", which were never uploaded",
                    EvictionRank::Expired => ", which had expired",
                    EvictionRank::Oldest => "",
                };
                // The storage keeps what it has confirmed.
                let is_lost = file.rank == EvictionRank::Oldest && file.confirmed_by.is_none();
                let dates = is_lost.then(|| self.dates_of(file));
                if self.delete_file(file, judged_by, by_kind.entry(kind).or_default())
                    && let Some(dates) = dates
                {
                    self.files.gaps.note(&file.series.path, dates, GapCause::Evicted);
                    request.disk.add_loss(file.bytes);
                }
            }
            by_kind.values().map(|deletions| deletions.done.total()).sum()
        })?;
        let mut count = 0;
        for (kind, Deletions { done, failed, first_error }) in by_kind {
            if let Some(error) = first_error {
                self.metrics.errors.inc_by(failed.total().segments);
                debug!("cannot delete {failed}: {error}");
            }
            let Amount { segments, bytes } = done.total();
            if segments > 0 {
                info!(segments, bytes, "the oldest recordings were deleted to keep `recordMinFree` free: {done}{kind}");
            }
            count += segments;
        }
        self.metrics.evicted.inc_by(count);
        Ok(count)
    }
}
