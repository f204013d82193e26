//! Finds the spans of an interval one by one, and follows a recording that grows.
//!
//! A replay may last for days, during which files move and nodes fail. So it lists only minutes at a time.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use weft_proto::id::PathName;
use weft_proto::recording::{GapPolicy, Span};

use super::error::PlaybackError;
use super::timeline::PathTimeline;
use crate::archive::{Archive, LocatedSegment};
use crate::holder::OverlapQuery;

/// The length of a listing. It doubles while it finds nothing.
const WINDOW_MICROS: i64 = 600_000_000;

/// A listing repeats this much of the one before it, because audio and messages may be stored after their video.
const OVERLAP_MICROS: i64 = 10_000_000;

/// How often a growing recording is listed while it has nothing new.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// How far ahead of this node's clock an interval may begin.
const CLOCK_SKEW_MICROS: i64 = 2_000_000;

/// A position in the timeline of a path.
pub(super) struct SpanWalk {
    archive: Archive,
    path: PathName,
    dates: Range<i64>,
    /// The footage before this date has been returned.
    position: i64,
    /// Whether the last listing found nothing new in a recording that may grow.
    is_waiting: bool,
    /// The nodes that did not respond to a listing.
    pub(super) missing: BTreeSet<String>,
}

/// The result of looking for footage after the position.
pub(super) enum WalkStep {
    /// [`SpanWalk::take`] finds a span in it.
    Footage(PathTimeline),
    /// Nothing yet.
    CaughtUp,
    End,
}

impl SpanWalk {
    /// Begins at `position`, or else at the start of the dates.
    pub(super) fn new(archive: Archive, path: PathName, dates: Range<i64>, position: Option<i64>) -> Self {
        let position = position.unwrap_or(i64::MIN).max(dates.start);
        Self { archive, path, dates, position, is_waiting: false, missing: BTreeSet::new() }
    }

    pub(super) async fn next(&mut self) -> Result<WalkStep, PlaybackError> {
        if !self.archive.config().playback.enabled {
            return Err(PlaybackError::Off);
        }
        if self.dates.start > self.archive.now_micros() + CLOCK_SKEW_MICROS {
            return Err(PlaybackError::NoSegments);
        }
        if std::mem::take(&mut self.is_waiting) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let mut window = WINDOW_MICROS;
        while self.position < self.dates.end {
            let growing_after = self.archive.growing_after(&self.path);
            let start = self.position.saturating_sub(OVERLAP_MICROS).max(self.dates.start);
            let reach = self.position.saturating_add(window);
            let end = if reach < growing_after { reach.min(self.dates.end) } else { self.dates.end };
            let may_grow = self.position >= growing_after;
            let query = OverlapQuery { is_poll: may_grow, ..OverlapQuery::new(&self.path, start..end) };
            let timeline = PathTimeline::load(&self.archive, query).await?;
            self.missing.extend(timeline.missing.iter().cloned());
            if self.find(&timeline).is_some() {
                return Ok(WalkStep::Footage(timeline));
            }
            if may_grow {
                self.is_waiting = true;
                return Ok(WalkStep::CaughtUp);
            }
            self.position = end;
            window = window.saturating_mul(2);
        }
        Ok(WalkStep::End)
    }

    /// Moves past the next span. Returns it, and whether it begins after the footage before it.
    pub(super) fn take<'a>(&mut self, timeline: &'a PathTimeline) -> Option<(Span<'a, LocatedSegment>, bool)> {
        let span = self.find(timeline)?;
        let follows_gap = span.interval().start >= self.position;
        self.position = span.interval().end;
        Some((span, follows_gap))
    }

    fn find<'a>(&self, timeline: &'a PathTimeline) -> Option<Span<'a, LocatedSegment>> {
        timeline.spans(GapPolicy::Stop).into_iter().find(|span| span.interval().end > self.position)
    }
}
