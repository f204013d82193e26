//! Deletes segments from this node's disks.
//!
//! Before a file goes, its second storage is asked whether it still has it, because somebody may have emptied that.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use tracing::debug;
use weft_base::sys;
use weft_cluster::task::spawn_blocking;
use weft_config::Config;

use super::clock::ClockView;
use super::findings::Deletions;
use super::memory::Tier;
use super::rules::may_replace;
use super::scan::{Candidate, ScanGoal};
use super::{Release, Retention};
use crate::amount::Amount;
use crate::bucket::Lookup;
use crate::files::verify::is_damaged;
use crate::local::{LocalSegment, Safety, UploadLedger};
use crate::problems::DISKS;

pub(super) const CHECKS_AT_ONCE: usize = 8;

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
        let survey = move || retention.survey(&clock, ScanGoal::Expired(release.as_ref()));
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

    /// Asks the storage about a confirmed file, and has a missing one uploaded again. Fails if it does not respond.
    pub(super) async fn is_still_stored(&self, file: &Candidate) -> io::Result<bool> {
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
            for file in &files {
                retention.delete_file(file, &judged_by, &mut deletions);
            }
            deletions
        };
        Ok(spawn_blocking(delete).await?)
    }

    /// Returns whether it has deleted the file. Blocks.
    pub(super) fn delete_file(
        &self,
        Candidate { series, follows, file, bytes, has_twin, .. }: &Candidate,
        judged_by: &Config,
        deletions: &mut Deletions,
    ) -> bool {
        let path = &series.path;
        if self.files.config.load().record(follows) != judged_by.record(follows) || self.is_pinned(file) {
            return false;
        }
        match self.files.remove(&series.place.template, file, has_twin.then_some(path)) {
            Ok(()) => {
                deletions.done.add(path, Amount::of(*bytes));
                debug!(%path, file, "segment deleted");
                return true;
            }
            // Another node that shares the folder was faster.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            // A player has it open. The next round tries again.
            Err(error) if sys::fs::is_in_use(&error) => debug!(%path, file, "expired segment is in use"),
            Err(error) => {
                deletions.fail(path, *bytes, format!("{file}: {error}: let this node's user write its folder"));
            }
        }
        false
    }
}
