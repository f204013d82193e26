//! Replaces a damaged file by an intact one: from the second storage, from a copy, or the other way round.
//!
//! The node that has the damaged file fetches the intact one. An object is replaced by the node that has its file.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::Arc;

use tracing::{debug, info};
use uuid::Uuid;
use weft_base::sys;
use weft_cluster::task::spawn_blocking;
use weft_proto::id::PathName;
use weft_proto::recording::{Coverage, RecordingFormat, SegmentSummary};
use weft_proto::wire::recording::{RepairTarget, SegmentHealth, VerifyProgress};

use crate::archive::{Archive, ArchiveError, ArchiveScope, Gathered, HolderKind, LabelledHolder, LocatedSegment};
use crate::files::NAME_ERROR_MICROS;
use crate::files::verify::{self, is_damaged};
use crate::holder::{HolderResult, OverlapQuery};
use crate::local::LocalSegment;
use crate::retention::may_replace;

/// The state of one holder's file after a repair.
#[derive(Debug)]
pub struct RepairOutcome {
    /// The holder's label.
    pub node: String,
    /// The state of the file.
    pub health: SegmentHealth,
    /// Whether it has been replaced.
    pub is_repaired: bool,
}

/// A download beside the damaged file. It is removed when dropped, unless it has been renamed.
struct RepairDownload {
    name: String,
    file: Arc<File>,
}

impl Archive {
    /// Checks a segment and its copies, and replaces the damaged files for which an intact one exists.
    pub async fn repair(
        &self,
        path: &PathName,
        start_micros: i64,
    ) -> Result<Gathered<Vec<RepairOutcome>>, ArchiveError> {
        let mut all = Gathered::<Vec<RepairOutcome>>::default();
        for name in self.names_at(path, start_micros) {
            all.extend(self.repair_under(&name, start_micros).await?);
        }
        Ok(all)
    }

    async fn repair_under(&self, path: &PathName, start_micros: i64) -> HolderResult<Gathered<Vec<RepairOutcome>>> {
        let Gathered { found: files, missing } = self.check_files(ArchiveScope::Cluster, path, start_micros).await?;
        let mut outcomes = Vec::new();
        for file in &files {
            let start = file.start_micros;
            let attempt = match (&file.health, file.holder.is_storage()) {
                (SegmentHealth::Damaged(_), false) => Some((&file.holder, RepairTarget::Disk)),
                (SegmentHealth::Damaged(_), true) => files
                    .iter()
                    .find(|it| {
                        it.start_micros == start && it.health == SegmentHealth::Intact && !it.holder.is_storage()
                    })
                    .map(|intact| (&intact.holder, RepairTarget::Storage)),
                _ => None,
            };
            let mut outcome =
                RepairOutcome { node: file.holder.label.clone(), health: file.health.clone(), is_repaired: false };
            if let (Some((node, target)), SegmentHealth::Damaged(damage)) = (attempt, &file.health) {
                let repaired = self.repair_on(node, path, start, target).await;
                // In a shared folder, another node has just repaired the same file.
                let is_intact =
                    async || matches!(file.holder.health(path, start).await, Ok(Some(SegmentHealth::Intact)));
                let has_repaired = outcomes.iter().any(|earlier: &RepairOutcome| earlier.is_repaired);
                outcome.is_repaired = matches!(repaired, Ok(true)) || has_repaired && is_intact().await;
                outcome.health = match repaired {
                    _ if outcome.is_repaired => SegmentHealth::Intact,
                    Ok(_) => SegmentHealth::Damaged(format!("{damage}; no holder has it intact")),
                    Err(error) => SegmentHealth::Damaged(format!("{damage}; the repair failed: {error}")),
                };
            }
            outcomes.push(outcome);
        }
        if outcomes.iter().any(|outcome| outcome.is_repaired) {
            self.damage.clear();
        }
        Ok(Gathered { found: outcomes, missing })
    }

    /// Repairs this node's file of a segment, or its object. Returns whether that has been replaced.
    pub(crate) async fn repair_here(
        &self,
        path: &PathName,
        start_micros: i64,
        target: RepairTarget,
    ) -> HolderResult<bool> {
        let own_path = path.clone();
        let local = self.local.on_disk(move |files, places| {
            let found = files.starting_at(places, &own_path, start_micros)?.filter(|found| !files.is_open(&found.file));
            found.map(|found| LocalSegment::read(files, places, &own_path, &found.file)).transpose()
        });
        let Some(local) = local.await? else { return Ok(false) };
        let is_damaged = is_damaged(&local.summary.file).await?;
        let is_replaced = match target {
            RepairTarget::Disk => self.restore_file(&local, is_damaged).await?,
            RepairTarget::Storage => !is_damaged && self.restore_object(&local).await?,
        };
        if is_replaced {
            self.damage.clear();
            info!(%path, file = local.summary.file, ?target, "a damaged recording was repaired");
        }
        Ok(is_replaced)
    }

    async fn repair_on(
        &self,
        node: &LabelledHolder,
        path: &PathName,
        start: i64,
        target: RepairTarget,
    ) -> HolderResult<bool> {
        match &node.kind {
            HolderKind::Node(node) => node.repair(path.clone(), start, target).await,
            _ => self.repair_here(path, start, target).await,
        }
    }

    /// A file whose structure shows no damage is only replaced by a longer one.
    async fn restore_file(&self, local: &LocalSegment, is_damaged: bool) -> HolderResult<bool> {
        let mut failure = None;
        for source in self.sources_for(local).await? {
            let replacement = match self.download(&source, local).await {
                Ok(replacement) => replacement,
                Err(error) => {
                    debug!(file = source.summary.file, "cannot fetch a segment for a repair: {error}");
                    failure = Some(error);
                    continue;
                }
            };
            let own = local.clone();
            if spawn_blocking(move || replacement.install(&own, is_damaged)).await.map_err(io::Error::other)?? {
                if let Some(target) = self.config().record(&local.path).upload() {
                    self.local.files.ledger.add_finished(&target.identity(), &local.path, &local.summary.file);
                }
                return Ok(true);
            }
        }
        failure.map_or(Ok(false), Err)
    }

    /// The files of other holders that begin with a local one and have all of its footage, the best first.
    async fn sources_for(&self, local: &LocalSegment) -> HolderResult<Vec<LocatedSegment>> {
        let own = &local.summary;
        let start = own.start_micros;
        let query = OverlapQuery::new(&local.path, start - NAME_ERROR_MICROS..start + NAME_ERROR_MICROS);
        let rule = self.twin_rule(&local.path);
        let has_all = |other: &SegmentSummary| {
            own.duration_micros == 0 || Coverage::of([other].into_iter(), i64::MAX).includes(own, &(i64::MIN..i64::MAX))
        };
        let mut sources = self.segments_by_holder(&query).await?.found;
        sources.retain(|source| {
            let is_itself = source.summary.file == own.file && source.first_source().0.is_here();
            !is_itself
                && source.format() == RecordingFormat::of_name(&own.file)
                && rule.begin_together(source.summary.start_micros, start)
                && has_all(&source.summary)
        });
        sources.sort_by_key(|source| {
            (source.summary.sort_key() != own.sort_key(), source.summary.start_micros.abs_diff(start))
        });
        Ok(sources)
    }

    async fn download(&self, source: &LocatedSegment, local: &LocalSegment) -> HolderResult<RepairDownload> {
        let (holder, stored) = source.first_source();
        let name = format!("{}.{}", local.summary.file, Uuid::new_v4().simple());
        let access = self.config().record(&local.path).access;
        let create = move || {
            sys::fs::file_for(access)
                .create_new(true)
                .open(&name)
                .map(|file| RepairDownload { name, file: Arc::new(file) })
        };
        let replacement = spawn_blocking(create).await.map_err(io::Error::other)??;
        let mut offset = 0;
        loop {
            let (bytes, length) = holder.block(stored.clone(), offset).await?;
            offset += bytes.len() as u64;
            let is_last = bytes.is_empty() || offset >= length;
            let file = replacement.file.clone();
            spawn_blocking(move || (&*file).write_all(&bytes)).await.map_err(io::Error::other)??;
            if is_last {
                return Ok(replacement);
            }
        }
    }

    async fn restore_object(&self, local: &LocalSegment) -> io::Result<bool> {
        let Some(bucket) = self.config().record(&local.path).upload().map(|target| self.buckets.of(target)) else {
            return Ok(false);
        };
        bucket.check_own().await?;
        let damaged = bucket.objects_of(local).await?;
        if damaged.iter().any(|object| object.bytes != local.bytes && !may_replace(object.bytes, local.bytes)) {
            return Err(io::Error::other("the object is longer than the intact file"));
        }
        let is_protected = local.is_protected || damaged.iter().any(|object| object.is_protected);
        let is_misdated = damaged.iter().any(|object| object.is_misdated);
        bucket.upload(&LocalSegment { is_protected, ..local.clone() }, is_misdated).await?;
        for other in damaged.iter().filter(|object| object.key() != local.key && !object.is_protected) {
            bucket.delete_segment(other.key(), other.is_misdated).await?;
        }
        Ok(true)
    }
}

impl RepairDownload {
    /// Checks the download, and gives it the damaged file's name and time. Blocks.
    fn install(self, local: &LocalSegment, is_damaged: bool) -> io::Result<bool> {
        let format = RecordingFormat::of_name(&local.summary.file);
        let health = verify::check_whole(&self.name, format);
        let is_better = is_damaged || may_replace(local.bytes, self.file.metadata()?.len());
        // The file may have been deleted meanwhile.
        if health != VerifyProgress::Done(SegmentHealth::Intact)
            || !is_better
            || !Path::new(&local.summary.file).exists()
        {
            return Ok(false);
        }
        self.file.set_modified(local.modified)?;
        sys::fs::sync_file(&self.file)?;
        fs::rename(&self.name, &local.summary.file).map(|()| true)
    }
}

impl Drop for RepairDownload {
    fn drop(&mut self) {
        // It does not exist if it has been installed.
        let _ = fs::remove_file(&self.name);
    }
}
