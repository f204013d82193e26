//! Lists and checks the segments of all holders.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use futures_util::future::join_all;
use weft_proto::id::PathName;
use weft_proto::wire::recording::{ListedSegment, ListedStart, SegmentHealth};

use super::holders::{Answers, LabelledHolder};
use super::twins::{HeldSegment, TwinRule};
use super::{Archive, ArchiveError, ArchiveScope, Gathered};

/// One page of a path's segments.
#[derive(Debug, Default)]
pub struct SegmentList {
    /// Oldest first, each with the labels of the nodes that have it.
    pub segments: Vec<(ListedSegment, Vec<String>)>,
    /// The start from which the list continues, or `None` if it is complete.
    pub next: Option<i64>,
}

/// The state of one holder's file.
pub(crate) struct CheckedFile {
    pub(crate) holder: Arc<LabelledHolder>,
    pub(crate) start_micros: i64,
    pub(crate) health: SegmentHealth,
}

impl Archive {
    /// The paths that have segments.
    pub async fn paths(&self, scope: ArchiveScope) -> Result<Gathered<BTreeSet<PathName>>, ArchiveError> {
        let answers = self.holders(scope, None).ask(|holder| async move { holder.paths().await }).await?;
        Ok(answers.map(|all| all.into_iter().flat_map(|(_, paths)| paths).collect()))
    }

    /// Returns the segment starts in Unix microseconds of the paths from `first` to `last` inclusive.
    pub async fn starts(
        &self,
        scope: ArchiveScope,
        first: &PathName,
        last: &PathName,
    ) -> Result<Gathered<BTreeMap<PathName, BTreeSet<i64>>>, ArchiveError> {
        let holders = self.holders(scope, None);
        let answers = holders.ask(|holder| async move { holder.all_starts(first, last).await }).await?;
        Ok(answers.map(|answers| {
            let mut all = BTreeMap::<PathName, Vec<ListedStart>>::new();
            for (path, starts) in answers.into_iter().flat_map(|(_, paths)| paths) {
                all.entry(path).or_default().extend(starts);
            }
            let merged = |(path, starts): (PathName, Vec<ListedStart>)| {
                let starts = self.twin_rule(&path).merge_starts(&starts);
                (path, starts)
            };
            all.into_iter().map(merged).collect()
        }))
    }

    /// Returns up to `limit` segments that start in an interval. A page may be shorter although more follow.
    pub async fn list(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        starts: Range<i64>,
        limit: u32,
    ) -> Result<Gathered<SegmentList>, ArchiveError> {
        let Gathered { found: (by_start, next), missing } = self.listed(scope, path, &starts, limit).await?;
        let segments = self.twin_rule(path).merge(by_start.into_values());
        // The page ends where the first holder's does, because that holder's later segments are unknown.
        let next = next.into_iter().chain(segments.get(limit as usize).map(|(it, _)| it.start_micros)).min();
        let segments = segments.into_iter().take_while(|(it, _)| next.is_none_or(|next| it.start_micros < next));
        Ok(Gathered { found: SegmentList { segments: segments.collect(), next }, missing })
    }

    /// Checks a segment and its copies wherever they are. Returns each holder's label and result.
    pub async fn verify(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        start_micros: i64,
    ) -> Result<Gathered<Vec<(String, SegmentHealth)>>, ArchiveError> {
        let checked = self.check_files(scope, path, start_micros).await?;
        Ok(checked.map(|files| files.into_iter().map(|file| (file.holder.label.clone(), file.health)).collect()))
    }

    /// Checks the files of a segment and of its copies.
    pub(crate) async fn check_files(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        start_micros: i64,
    ) -> Result<Gathered<Vec<CheckedFile>>, ArchiveError> {
        let Gathered { found: files, mut missing } = self.with_copies(scope, path, start_micros).await?;
        let results = join_all(files.iter().map(|(holder, file)| holder.health(path, file.start_micros))).await;
        let mut checked = Vec::new();
        for ((holder, file), result) in files.iter().zip(results) {
            let Ok(health) = result else {
                missing.insert(holder.label.clone());
                continue;
            };
            // A file can be cut where its structure does not show it.
            let is_longer_upload = |(other, stored): &&(Arc<LabelledHolder>, ListedSegment)| {
                other.is_storage() && stored.start_micros == file.start_micros && stored.bytes > file.bytes
            };
            let health = match (health, files.iter().find(is_longer_upload)) {
                (Some(SegmentHealth::Intact | SegmentHealth::Unfinished), Some((_, stored))) => {
                    Some(SegmentHealth::Damaged(format!(
                        "it has {} of the {} bytes that were uploaded",
                        file.bytes, stored.bytes
                    )))
                }
                (health, _) => health,
            };
            let start_micros = file.start_micros;
            checked.extend(health.map(|health| CheckedFile { holder: holder.clone(), start_micros, health }));
        }
        Ok(Gathered { found: checked, missing })
    }

    /// Returns the files of a segment and those of its copies, whatever `recordCopies` is today.
    pub(super) async fn with_copies(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        start_micros: i64,
    ) -> Result<Answers<ListedSegment>, ArchiveError> {
        let rule = self.twin_rule(path);
        let near = &rule.starts_near(start_micros);
        let holders = self.holders(scope, Some(path));
        let answers = holders.ask(|holder| async move { holder.first_segments(path, near, u32::MAX).await }).await?;
        Ok(answers.map(|answers| {
            let mut files = Vec::new();
            for (holder, (segments, _)) in answers {
                files.extend(segments.into_iter().map(|segment| (holder.clone(), segment)));
            }
            let named = files.iter().map(|(_, file)| file).filter(|file| file.start_micros == start_micros);
            let longest = named.max_by_key(|file| file.duration_micros).cloned();
            files.retain(|(_, file)| {
                longest.as_ref().is_some_and(|it| file.start_micros == start_micros || rule.is_copy_of(file, it))
            });
            files.sort_by_key(|(_, file)| (file.start_micros != start_micros, file.start_micros));
            files.dedup_by(|(one, next), (other, kept)| {
                Arc::ptr_eq(one, other) && next.start_micros == kept.start_micros
            });
            files
        }))
    }

    pub(crate) fn twin_rule(&self, path: &PathName) -> TwinRule {
        TwinRule::of(&self.config().record(path).options)
    }

    /// The segments that start in an interval with the labels of their holders, and the first cursor of any holder.
    async fn listed(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        starts: &Range<i64>,
        limit: u32,
    ) -> Result<Gathered<(BTreeMap<i64, HeldSegment>, Option<i64>)>, ArchiveError> {
        let holders = self.holders(scope, Some(path));
        let answers = holders.ask(|holder| async move { holder.first_segments(path, starts, limit).await }).await?;
        Ok(answers.map(|answers| {
            let next = answers.iter().filter_map(|(_, (_, next))| *next).min();
            let mut by_start: BTreeMap<i64, HeldSegment> = BTreeMap::new();
            for (holder, (segments, _)) in answers {
                for segment in segments {
                    let (known, labels) = by_start.entry(segment.start_micros).or_insert((segment.clone(), Vec::new()));
                    let is_protected = known.is_protected || segment.is_protected;
                    // One of the files may have been cut short.
                    if segment.bytes > known.bytes {
                        *known = segment;
                    }
                    known.is_protected = is_protected;
                    if !labels.contains(&holder.label) {
                        labels.push(holder.label.clone());
                    }
                }
            }
            (by_start, next)
        }))
    }
}
