//! Sets and removes the marks of protected segments on all holders. Users protect intervals, and several of those may share
//! a segment, so a mark goes only with the last of them.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use weft_base::query::{Callers, PeerQuery, QueryRouter};
use weft_cluster::task::spawn_blocking;
use weft_config::{NamedFootage, Paths};
use weft_proto::id::PathName;
use weft_proto::wire::recording::ListedSegment;

use super::holders::Audience;
use super::{Archive, ArchiveError, ArchiveScope, Gathered};
use crate::holder::{Holder, HolderResult, OverlapQuery};
use crate::intervals::{overlap, subtract};
use crate::limits::SEGMENT_MICROS_MAX;

/// Marked segments with a shorter gap between them count as one stretch.
const STRETCH_GAP_MICROS: i64 = 2_000_000;

/// A name may lack the fraction of its second, so a segment may end this much later than its listing says.
const NAME_ROUNDING_MICROS: i64 = 1_000_000;

/// The newest segment may be open if its file ends this recently. The recorder then holds units that it has yet to write.
const UNWRITTEN_MICROS_MAX: i64 = 5_000_000;

const SEGMENTS_PER_PAGE: u32 = 1000;

/// Asks whether a node marks the segments that it records during a protection. 0.5.0 does not know the query.
#[derive(Serialize, Deserialize)]
struct ProtectsAhead;

impl PeerQuery for ProtectsAhead {
    const NAME: &str = "protectsAhead";
    const CALLERS: Callers = Callers::Core;
    type Response = bool;
}

/// A protected interval, and the path that it was requested for.
pub type PathInterval = (PathName, Range<i64>);

impl Archive {
    /// Marks a camera's segments that overlap an interval. Returns their starts.
    pub async fn protect(
        &self,
        path: &PathName,
        interval: &Range<i64>,
    ) -> Result<Gathered<BTreeSet<i64>>, ArchiveError> {
        let mut all = Gathered::<BTreeSet<i64>>::default();
        for footage in self.config().paths.footage_of(path) {
            if let Some(dates) = footage.clip(interval) {
                let holders = self.holders(ArchiveScope::Cluster, Some(&footage.name));
                all.extend(mark(&holders, &OverlapQuery::new(&footage.name, dates)).await?);
            }
        }
        Ok(all)
    }

    /// Removes the marks of a camera's segments that overlap an interval, unless they overlap one that is `kept`.
    /// Returns their starts.
    pub async fn unprotect(
        &self,
        path: &PathName,
        interval: &Range<i64>,
        kept: &[PathInterval],
    ) -> Result<Gathered<BTreeSet<i64>>, ArchiveError> {
        if self.cluster.is_edge() {
            return Err(ArchiveError::NotFromEdge);
        }
        let now = self.fabric.clock().wall().unix_micros();
        let mut all = Gathered::<BTreeSet<i64>>::default();
        for footage in &self.config().paths.footage_of(path) {
            let Some(dates) = &footage.clip(interval) else { continue };
            let kept = &self.intervals_under(&footage.name, kept);
            let holders = self.holders(ArchiveScope::Cluster, Some(&footage.name));
            let answers =
                holders.ask(|holder| async move { unmark(&**holder, footage, dates, kept, now).await }).await?;
            all.extend(answers.map(|all| all.into_iter().flat_map(|(_, starts)| starts).collect::<Vec<_>>()));
        }
        Ok(all)
    }

    /// Returns a test for whether a protection covers any footage of a camera.
    pub fn protection_filter(&self, path: &PathName) -> impl Fn(&PathInterval) -> bool {
        let footage = self.config().paths.footage_of(path);
        move |protection| {
            footage.iter().any(|NamedFootage { name, dates }| {
                self.intervals_under(name, std::slice::from_ref(protection)).iter().any(|part| overlap(part, dates))
            })
        }
    }

    /// The stretches of marked segments that no protection explains, in one page of segments, and the start of the next page.
    pub async fn bare_marks(
        &self,
        path: &PathName,
        starts: Range<i64>,
        protected: &[Range<i64>],
    ) -> Result<Gathered<(Vec<Range<i64>>, Option<i64>)>, ArchiveError> {
        let page = self.list(ArchiveScope::Cluster, path, starts, SEGMENTS_PER_PAGE).await?;
        Ok(page.map(|page| {
            let mut stretches: Vec<Range<i64>> = Vec::new();
            let mut follows_bare = false;
            for (segment, _) in &page.segments {
                let start = segment.start_micros;
                // A file that cannot be read has no duration, but must be listed too.
                let end = start.saturating_add(segment.duration_micros.unwrap_or(STRETCH_GAP_MICROS));
                let reach = start..end.saturating_add(NAME_ROUNDING_MICROS);
                let is_bare = segment.is_protected && !protected.iter().any(|interval| overlap(interval, &reach));
                match stretches.last_mut() {
                    _ if !is_bare => {}
                    Some(last) if follows_bare && start.saturating_sub(last.end) < STRETCH_GAP_MICROS => {
                        last.end = last.end.max(end);
                    }
                    _ => stretches.push(start..end),
                }
                follows_bare = is_bare;
            }
            (stretches, page.next)
        }))
    }

    /// The stretches of [bare marks](Self::bare_marks) that share a segment with an interval.
    pub async fn bare_marks_at(
        &self,
        path: &PathName,
        interval: &Range<i64>,
        protected: &[Range<i64>],
    ) -> Result<Vec<Range<i64>>, ArchiveError> {
        let near = widened(interval);
        let mut all = Vec::new();
        let mut cursor = Some(near.start);
        while let Some(start) = cursor {
            let stretches;
            (stretches, cursor) = self.bare_marks(path, start..near.end, protected).await?.found;
            all.extend(stretches);
        }
        all.retain(|stretch| overlap(&(stretch.start..stretch.end.saturating_add(NAME_ROUNDING_MICROS)), interval));
        Ok(all)
    }

    /// The protected events of a camera that may share a segment with an interval, as this node has noted them.
    pub async fn protected_events_at(&self, path: &PathName, interval: &Range<i64>) -> Vec<PathInterval> {
        let footage = self.config().paths.footage_of(path);
        let log = self.events.clone();
        let near = widened(interval);
        let path = path.clone();
        let read = move || {
            let events = footage.iter().filter_map(|it| Some(log.protected_within(&it.name, &it.clip(&near)?)));
            events.flatten().map(|dates| (path.clone(), dates)).collect()
        };
        spawn_blocking(read).await.unwrap_or_default()
    }

    /// The labels of the nodes that may record a path, and would not mark its future segments.
    pub async fn nodes_that_cannot_protect_ahead(&self, path: &PathName) -> Result<BTreeSet<String>, ArchiveError> {
        let nodes = self.nodes(ArchiveScope::Cluster, Some(path));
        Ok(self.query_nodes(&nodes, &ProtectsAhead, || async { Ok(true) }).await?.missing)
    }

    pub(crate) fn add_protection_queries(router: &mut QueryRouter) {
        router.add(&(), async |(), _, ProtectsAhead| Some(true));
    }

    /// The parts of some protections that concern the footage under a name.
    fn intervals_under(&self, name: &PathName, protections: &[PathInterval]) -> Vec<Range<i64>> {
        let paths = &self.config().paths;
        let mut all = Vec::new();
        for (path, interval) in protections {
            // Most are other cameras', which this rules out cheaply.
            if path == name || paths.cameras_under(name).any(|(_, camera)| camera == path) {
                all.extend(
                    paths.footage_of(path).iter().filter(|it| it.name == *name).filter_map(|it| it.clip(interval)),
                );
            }
        }
        all
    }
}

/// A holder that was away when an interval was protected has no marks for it.
pub(super) fn is_protected(paths: &Paths, name: &PathName, segment: &ListedSegment) -> bool {
    segment.is_protected || paths.protects(name, segment.start_micros, || segment.duration_micros.unwrap_or(0))
}

/// The interval that contains every segment which overlaps this one.
pub const fn widened(interval: &Range<i64>) -> Range<i64> {
    interval.start.saturating_sub(SEGMENT_MICROS_MAX)..interval.end.saturating_add(SEGMENT_MICROS_MAX)
}

pub(super) async fn mark(holders: &Audience, query: &OverlapQuery) -> HolderResult<Gathered<BTreeSet<i64>>> {
    let answers = holders.ask(|holder| async move { holder.protect_all(query, true).await }).await?;
    Ok(answers.map(|all| all.into_iter().flat_map(|(_, starts)| starts).collect()))
}

/// Holders cut their segments at different times, so each gets its own requests. They leave out the segments that keep their
/// marks, because a cleanup may run at any moment.
async fn unmark(
    holder: &(dyn Holder + 'static),
    footage: &NamedFootage,
    dates: &Range<i64>,
    kept: &[Range<i64>],
    now: i64,
) -> HolderResult<Vec<i64>> {
    let name = &footage.name;
    let near = widened(dates);
    let kept: Vec<_> = kept.iter().filter(|interval| overlap(interval, &near)).collect();
    let listed = holder.all_listed(name, near.start..dates.end).await?;
    let summaries = holder.all_summaries(&OverlapQuery::new(name, dates.clone())).await?;
    let mut spared = Vec::new();
    for (index, segment) in listed.iter().enumerate().filter(|(_, segment)| segment.is_protected) {
        let start = segment.start_micros;
        let header = summaries.iter().find(|it| (start..start + NAME_ROUNDING_MICROS).contains(&it.start_micros));
        let by_name = segment.duration_micros.map(|duration| start.saturating_add(duration));
        // An unreadable file may last until the next.
        let until_next = || listed.get(index + 1).map_or(i64::MAX, |next| next.start_micros);
        let end = by_name.max(header.map(|summary| summary.end_micros())).unwrap_or_else(until_next);
        let is_open = index + 1 == listed.len() && now.abs_diff(end) < UNWRITTEN_MICROS_MAX.unsigned_abs();
        let extent = start..end.max(if is_open { now } else { start } + 1);
        if !footage.dates.contains(&start) || kept.iter().any(|interval| overlap(interval, &extent)) {
            spared.push(extent);
        }
    }
    let mut starts = Vec::new();
    for part in subtract(dates, &mut spared) {
        starts.extend(holder.protect_all(&OverlapQuery::new(name, part), false).await?);
    }
    // An open segment may have grown into one of the parts since it was listed.
    for interval in kept {
        let both = interval.start.max(near.start)..interval.end.min(near.end);
        holder.protect_all(&OverlapQuery::new(name, both), true).await?;
    }
    Ok(starts)
}
