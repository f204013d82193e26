//! Gathers the gaps that the nodes have noted for a camera, and leaves out what another holder has after all.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use weft_base::query::{Caller, Callers, PeerQuery, QueryRouter};
use weft_cluster::ownership::State;
use weft_proto::id::PathName;

use super::{Archive, ArchiveError, ArchiveScope, Gathered};
use crate::files::END_SLACK_MICROS;
use crate::holder::OverlapQuery;
use crate::intervals::{overlap, subtract};
use crate::local::{FootageGap, GAP_MICROS_MIN, GapCause, RECONNECT_MICROS};

/// Asks for the gaps under one name.
#[derive(Serialize, Deserialize)]
struct RecordingGaps(String);

impl PeerQuery for RecordingGaps {
    const NAME: &str = "recordingGaps";
    const CALLERS: Callers = Callers::Any;
    type Response = Vec<FootageGap>;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        caller.scope.contains(&self.0)
    }
}

impl Archive {
    /// The gaps of a camera within an interval, oldest first, each with the label of the node that has noted it.
    pub async fn gaps(
        &self,
        path: &PathName,
        interval: &Range<i64>,
    ) -> Result<Gathered<Vec<(FootageGap, String)>>, ArchiveError> {
        // Older footage would be gone anyway, and the newest may be on its way to the disk.
        let now = self.fabric.clock().wall().unix_micros();
        let oldest = self.retention_of(path).map_or(i64::MIN, |kept| now.saturating_sub(kept.as_micros() as i64));
        let mut noted = Gathered::<Vec<(FootageGap, String)>>::default();
        for footage in self.config().paths.footage_of(path) {
            let Some(dates) = footage.clip(&(oldest..i64::MAX)).filter(|dates| overlap(dates, interval)) else {
                continue;
            };
            let Gathered { found, missing } = self.noted_gaps(&footage.name).await?;
            noted.missing.extend(missing);
            noted.found.extend(within(found, &dates).filter(|(gap, _)| overlap(&gap.dates, interval)));
        }
        let dates = noted.found.iter().map(|(gap, _)| gap.dates.clone());
        let Some(dates) = dates.reduce(|all, next| all.start.min(next.start)..all.end.max(next.end)) else {
            return Ok(noted);
        };
        let stored = self.camera_segments(&OverlapQuery::new(path, dates)).await?;
        let footage = stored.found.iter().map(|it| it.summary.start_micros..it.summary.end_micros());
        // A gap after a start is noted before its end is known.
        let gaps = holes(noted.found, footage.chain(std::iter::once(now..i64::MAX)).collect());
        // This comes last, so that the request's interval does not decide what counts as a gap.
        Ok(Gathered { found: within(gaps, interval).collect(), missing: &noted.missing | &stored.missing })
    }

    pub(crate) fn add_gap_queries(&self, router: &mut QueryRouter) {
        router.add(&self.local.files, async |files, _, RecordingGaps(name)| {
            Some(files.gaps.of(&PathName::new(&name).ok()?))
        });
    }

    async fn noted_gaps(&self, name: &PathName) -> Result<Gathered<Vec<(FootageGap, String)>>, ArchiveError> {
        let nodes = self.nodes(ArchiveScope::Cluster, Some(name));
        let query = RecordingGaps(name.to_string());
        let answers = self.query_nodes(&nodes, &query, || async { Ok(self.local.files.gaps.of(name)) });
        Ok(answers.await?.map(|answers| {
            let labelled = answers
                .into_iter()
                .flat_map(|(holder, gaps)| gaps.into_iter().map(move |gap| (gap, holder.label.clone())));
            labelled.collect()
        }))
    }
}

/// Cuts gaps to an interval.
fn within(gaps: Vec<(FootageGap, String)>, interval: &Range<i64>) -> impl Iterator<Item = (FootageGap, String)> {
    gaps.into_iter().filter(|(gap, _)| overlap(&gap.dates, interval)).map(|(gap, node)| {
        let dates = gap.dates.start.max(interval.start)..gap.dates.end.min(interval.end);
        (FootageGap { dates, ..gap }, node)
    })
}

/// Returns the parts of the noted gaps that are not yet `explained`, oldest first, each with one cause.
fn holes(mut noted: Vec<(FootageGap, String)>, mut explained: Vec<Range<i64>>) -> Vec<(FootageGap, String)> {
    // The dates of `NodeOff` are only an estimate, so the other causes take their share first.
    noted.sort_by_key(|(gap, _)| (gap.cause == GapCause::NodeOff, gap.dates.start));
    let mut gaps = Vec::new();
    for (gap, node) in noted {
        let holes = subtract(&gap.dates, &mut explained).into_iter();
        // A deleted segment counts even if it was short.
        let shortest = if gap.cause == GapCause::Evicted { END_SLACK_MICROS } else { GAP_MICROS_MIN };
        let holes = holes.filter(|hole| hole.end.saturating_sub(hole.start) > shortest);
        // Footage that begins after a node's start ends its gap, and a later hole has another cause.
        let started = gap.dates.end.saturating_sub(RECONNECT_MICROS).max(gap.dates.start + END_SLACK_MICROS);
        let holes = holes.filter(|hole| gap.cause != GapCause::NodeOff || hole.start <= started);
        for dates in holes {
            explained.push(dates.clone());
            gaps.push((FootageGap { dates, ..gap }, node.clone()));
        }
    }
    gaps.sort_by_key(|(gap, _)| gap.dates.start);
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measured_cause_wins_over_a_restart() {
        let gap = |seconds: Range<i64>, cause| {
            let dates = seconds.start * 1_000_000..seconds.end * 1_000_000;
            (FootageGap { dates, cause, noted_at: 0 }, String::new())
        };
        let found = holes(vec![gap(0..50, GapCause::NodeOff), gap(22..90, GapCause::DiskFull)], Vec::new());
        assert_eq!(found, [gap(0..22, GapCause::NodeOff), gap(22..90, GapCause::DiskFull)]);
    }
}
