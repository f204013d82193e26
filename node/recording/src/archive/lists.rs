//! Lists and checks the segments of all holders.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use weft_proto::id::PathName;
use weft_proto::wire::recording::{ListedSegment, ListedStart, SegmentHealth};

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
        let holders = self.holders(scope, Some(first).filter(|_| first == last));
        let answers = holders.ask(|holder| async move { holder.all_starts(first, last).await }).await?;
        Ok(answers.map(|answers| {
            let mut all = BTreeMap::<PathName, Vec<ListedStart>>::new();
            for (path, starts) in answers.into_iter().flat_map(|(_, paths)| paths) {
                all.entry(path).or_default().extend(starts);
            }
            let merged = |(path, starts): (PathName, Vec<ListedStart>)| {
                let starts = self.twin_rule(&path)?.merge_starts(&starts);
                Some((path, starts))
            };
            all.into_iter().filter_map(merged).collect()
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
        let segments = self.twin_rule(path).map_or_else(Vec::new, |rule| rule.merge(by_start.into_values()));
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
        let holders = self.holders(scope, Some(path));
        let mut all = Gathered::<Vec<_>>::default();
        for start in self.with_copies(scope, path, start_micros).await.0 {
            let one = holders.ask(|holder| async move { holder.health(path, start).await }).await?;
            all.found
                .extend(one.found.into_iter().filter_map(|(holder, health)| Some((holder.label.clone(), health?))));
            all.missing.extend(one.missing);
        }
        Ok(all)
    }

    /// Returns the start of a segment and those of its copies, and whether any of them is protected.
    pub(super) async fn with_copies(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        start_micros: i64,
    ) -> (Vec<i64>, bool) {
        let settings = self.config().path(path).map(|(_, path)| path.record.clone());
        let mut all = (vec![start_micros], false);
        if let Some(settings) = settings.filter(|settings| settings.has_copy || settings.upload().is_some())
            && let rule = TwinRule::of(&settings.options)
            && let Ok(listed) = self.listed(scope, path, &rule.starts_near(start_micros), u32::MAX).await
            && let (listed, _) = listed.found
            && let Some((segment, _)) = listed.get(&start_micros)
        {
            all.1 = segment.is_protected;
            for (copy, _) in listed.values().filter(|(copy, _)| rule.is_copy_of(copy, segment)) {
                all.0.push(copy.start_micros);
                all.1 |= copy.is_protected;
            }
        }
        all
    }

    fn twin_rule(&self, path: &PathName) -> Option<TwinRule> {
        self.config().path(path).map(|(_, path)| TwinRule::of(&path.record.options))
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
                    by_start.entry(segment.start_micros).or_insert((segment, Vec::new())).1.push(holder.label.clone());
                }
            }
            (by_start, next)
        }))
    }
}
