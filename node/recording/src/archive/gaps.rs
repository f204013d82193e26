//! Gathers the gaps that the nodes have noted for a camera, and leaves out what another holder has after all.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use weft_base::query::{self, Caller, Callers, PeerQuery, QueryRouter};
use weft_cluster::ownership::State;
use weft_proto::id::PathName;

use super::intervals::subtract;
use super::{Archive, ArchiveError, ArchiveScope, Gathered};
use crate::files::END_SLACK_MICROS;
use crate::holder::OverlapQuery;
use crate::local::{FootageGap, GAP_MICROS_MIN, GapCause, RECONNECT_MICROS};

const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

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
        let interval = interval.start.max(oldest)..interval.end;
        let mut noted = Gathered::<Vec<(FootageGap, String)>>::default();
        for footage in self.config().paths.footage_of(path) {
            let Some(dates) = footage.clip(&interval) else { continue };
            let Gathered { found, missing } = self.noted_gaps(&footage.name).await?;
            noted.missing.extend(missing);
            for (mut gap, node) in found {
                gap.dates = gap.dates.start.max(dates.start)..gap.dates.end.min(dates.end);
                noted.found.extend((!gap.dates.is_empty()).then_some((gap, node)));
            }
        }
        noted.found.sort_by_key(|(gap, _)| gap.dates.start);
        let Some(end) = noted.found.iter().map(|(gap, _)| gap.dates.end).max() else { return Ok(noted) };

        let stored = self.camera_segments(&OverlapQuery::new(path, noted.found[0].0.dates.start..end)).await?;
        let mut explained: Vec<_> =
            stored.found.iter().map(|it| it.summary.start_micros..it.summary.end_micros()).collect();
        // A gap after a start is noted before its end is known.
        explained.push(now..i64::MAX);
        let mut gaps = Vec::new();
        for (gap, node) in noted.found {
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
        Ok(Gathered { found: gaps, missing: &noted.missing | &stored.missing })
    }

    pub(crate) fn add_gap_queries(&self, router: &mut QueryRouter) {
        router.add(&self.local.files, async |files, _, RecordingGaps(name)| {
            Some(files.gaps.of(&PathName::new(&name).ok()?))
        });
    }

    async fn noted_gaps(&self, name: &PathName) -> Result<Gathered<Vec<(FootageGap, String)>>, ArchiveError> {
        let nodes = self.nodes(ArchiveScope::Cluster, Some(name));
        let answers = nodes.ask(|holder| async move {
            let Some(node) = holder.node.filter(|_| !holder.is_here()) else {
                return Ok(self.local.files.gaps.of(name));
            };
            let gaps = query::ask_slowly(&self.cluster, node, &RecordingGaps(name.to_string()), QUERY_TIMEOUT).await;
            gaps.map_err(|_| ArchiveError::NoAnswer)
        });
        Ok(answers.await?.map(|answers| {
            let labelled = answers
                .into_iter()
                .flat_map(|(holder, gaps)| gaps.into_iter().map(move |gap| (gap, holder.label.clone())));
            labelled.collect()
        }))
    }
}
