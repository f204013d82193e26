//! Lists and checks the segments of all holders.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use futures_util::future::join_all;
use weft_config::NamedFootage;
use weft_proto::id::PathName;
use weft_proto::wire::recording::{ListedSegment, ListedStart, SegmentHealth};

use super::holders::{Answers, LabelledHolder};
use super::protection::is_protected;
use super::twins::{HeldSegment, TwinRule};
use super::{Archive, ArchiveError, ArchiveScope, Gathered};

/// How many segments of each holder are listed at first in the search for copies.
const NEAR_SEGMENTS_USUAL: u32 = 16;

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
    /// The cameras that have segments, by their present names.
    pub async fn paths(&self, scope: ArchiveScope) -> Result<Gathered<BTreeSet<PathName>>, ArchiveError> {
        let paths = &self.config().paths;
        let holders = self.holders(scope, None);
        let answers = holders.ask(|holder| async move {
            let (renamed, mut cameras): (BTreeSet<_>, _) =
                holder.paths().await?.into_iter().partition(|name| paths.was_renamed(name));
            for name in &renamed {
                let starts = holder.all_starts(name, name).await?.into_iter().flat_map(|(_, starts)| starts);
                cameras.extend(starts.map(|start| paths.camera_of(name, start.micros).clone()));
            }
            Ok(cameras)
        });
        Ok(answers.await?.map(|all| all.into_iter().flat_map(|(_, cameras)| cameras).collect()))
    }

    /// Returns the segment starts of some cameras in Unix microseconds. They must be sorted, and should be neighbours.
    pub async fn starts(
        &self,
        scope: ArchiveScope,
        cameras: &[&PathName],
    ) -> Result<Gathered<BTreeMap<PathName, BTreeSet<i64>>>, ArchiveError> {
        let Some((&first, &last)) = cameras.first().zip(cameras.last()) else { return Ok(Gathered::default()) };
        let config = self.config();
        let footage: Vec<_> = cameras.iter().map(|camera| config.paths.footage_of(camera)).collect();
        let names = footage.iter().flatten().map(|footage| &footage.name);
        let outside: &BTreeSet<_> = &names.filter(|name| !(first..=last).contains(name)).collect();
        let holders = self.holders(scope, None);
        let answers = holders.ask(|holder| async move {
            let mut starts = holder.all_starts(first, last).await?;
            for name in outside {
                starts.extend(holder.all_starts(name, name).await?);
            }
            Ok(starts)
        });
        Ok(answers.await?.map(|answers| {
            let mut by_name = BTreeMap::<PathName, Vec<ListedStart>>::new();
            for (name, starts) in answers.into_iter().flat_map(|(_, paths)| paths) {
                by_name.entry(name).or_default().extend(starts);
            }
            let merged = |(&camera, footage): (&&PathName, &Vec<NamedFootage>)| {
                let mut starts = Vec::new();
                for NamedFootage { name, dates } in footage {
                    starts
                        .extend(by_name.get(name).into_iter().flatten().filter(|start| dates.contains(&start.micros)));
                }
                (camera.clone(), self.twin_rule(camera).merge_starts(&starts))
            };
            cameras.iter().zip(&footage).map(merged).collect()
        }))
    }

    /// Returns up to `limit` of a camera's segments that start in an interval. A page may be shorter although more follow.
    pub async fn list(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        starts: Range<i64>,
        limit: u32,
    ) -> Result<Gathered<SegmentList>, ArchiveError> {
        let mut all = Gathered::<BTreeMap<i64, HeldSegment>>::default();
        let mut cursors = Vec::new();
        for footage in self.config().paths.footage_of(path) {
            let Some(starts) = footage.clip(&starts) else { continue };
            all.extend(self.listed(scope, &footage.name, &starts, limit).await?.map(|(by_start, next)| {
                cursors.extend(next);
                by_start
            }));
        }
        Ok(all.map(|by_start| {
            let segments = self.twin_rule(path).merge(by_start.into_values());
            // The page ends where the first holder's does, because that holder's later segments are unknown.
            let next = cursors.into_iter().chain(segments.get(limit as usize).map(|(it, _)| it.start_micros)).min();
            let segments = segments.into_iter().take_while(|(it, _)| next.is_none_or(|next| it.start_micros < next));
            SegmentList { segments: segments.collect(), next }
        }))
    }

    /// The names under which a camera may have a segment with this start.
    pub(crate) fn names_at(&self, path: &PathName, start_micros: i64) -> Vec<PathName> {
        let footage = self.config().paths.footage_of(path).into_iter();
        footage.filter(|footage| footage.dates.contains(&start_micros)).map(|footage| footage.name).collect()
    }

    /// Checks a segment and its copies wherever they are. Returns each holder's label and result.
    pub async fn verify(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        start_micros: i64,
    ) -> Result<Gathered<Vec<(String, SegmentHealth)>>, ArchiveError> {
        let mut checked = Gathered::<Vec<CheckedFile>>::default();
        for name in self.names_at(path, start_micros) {
            checked.extend(self.check_files(scope, &name, start_micros).await?);
        }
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
        let ask = |limit| holders.ask(move |holder| async move { holder.first_segments(path, near, limit).await });
        // Files may be far shorter than `recordSegmentDuration`, and thousands of them are then near.
        let mut answers = ask(NEAR_SEGMENTS_USUAL).await?;
        let named = answers.found.iter().flat_map(|(_, (files, _))| files).filter(|it| it.start_micros == start_micros);
        let length = named.filter_map(|it| it.duration_micros).max().unwrap_or(0);
        let may_hide_copy =
            |next: i64| next < start_micros.saturating_add(length) || rule.begin_together(next, start_micros);
        if answers.found.iter().any(|(_, (_, next))| next.is_some_and(may_hide_copy)) {
            answers = ask(u32::MAX).await?;
        }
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
    pub(crate) async fn listed(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        starts: &Range<i64>,
        limit: u32,
    ) -> Result<Gathered<(BTreeMap<i64, HeldSegment>, Option<i64>)>, ArchiveError> {
        let holders = self.holders(scope, Some(path));
        let answers = holders.ask(|holder| async move { holder.first_segments(path, starts, limit).await }).await?;
        let config = self.config();
        Ok(answers.map(|answers| {
            let next = answers.iter().filter_map(|(_, (_, next))| *next).min();
            let mut by_start: BTreeMap<i64, HeldSegment> = BTreeMap::new();
            for (holder, (segments, _)) in answers {
                for segment in segments {
                    let (known, labels) = by_start.entry(segment.start_micros).or_insert((segment.clone(), Vec::new()));
                    let is_protected = known.is_protected || is_protected(&config.paths, path, &segment);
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
