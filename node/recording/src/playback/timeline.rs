//! The recorded segments of a path around an interval, on all nodes, and the spans that they form.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use axum::response::Response;
use futures_util::{StreamExt as _, stream};
use hyper::header::{HeaderMap, HeaderValue};
use weft_base::clock::{from_unix_micros, rfc3339};
use weft_proto::mp4::{Movie, TrackEntry};
use weft_proto::recording::{GapPolicy, SegmentSummary, Span, spans};

use crate::archive::{Archive, ArchiveError, Gathered, LocatedSegment};
use crate::holder::OverlapQuery;
use crate::limits::PLAYBACK_HEADER_GAPS_MAX;

/// The response headers that scripts on other origins may read.
pub(super) const EXPOSED_HEADERS: &str = "Weft-Start, Weft-End, Weft-Gaps, Weft-Gap-Count, Weft-Missing-Nodes, Accept-Ranges, Content-Range, ETag, Weft-Date, Weft-Languages, Weft-Now";

const HEADER_READS_AT_ONCE: usize = 4;

/// The segments that may overlap an interval.
pub(super) struct PathTimeline {
    interval: Range<i64>,
    segments: Vec<LocatedSegment>,
    /// The labels of the nodes that did not respond.
    pub(super) missing: BTreeSet<String>,
    /// The tracks by their checksum. Empty if all segments have the same.
    tracks: BTreeMap<u32, Vec<TrackEntry>>,
}

impl PathTimeline {
    pub(super) async fn load(archive: &Archive, query: OverlapQuery) -> Result<Self, ArchiveError> {
        let Gathered { found: segments, missing } = archive.segments(&query).await?;
        let examples: BTreeMap<u32, &LocatedSegment> =
            segments.iter().map(|segment| (segment.summary.tracks_checksum, segment)).collect();
        let mut tracks = BTreeMap::new();
        if examples.len() > 1 {
            let mut movies = stream::iter(examples.into_values()).map(read_movie).buffered(HEADER_READS_AT_ONCE);
            // Segments whose tracks cannot be read join only those with the same checksum.
            while let Some(movie) = movies.next().await {
                tracks.extend(movie.ok().map(|movie| (movie.tracks_checksum(), movie.tracks)));
            }
        }
        Ok(Self { interval: query.interval, segments, missing, tracks })
    }

    /// The spans in the interval, oldest first.
    pub(super) fn spans(&self, policy: GapPolicy) -> Vec<Span<'_, LocatedSegment>> {
        spans(&self.segments, &self.interval, policy, |one, other| self.can_join(one, other))
    }

    /// The start of the segment that the same recorder wrote after this one.
    pub(super) fn start_after(&self, own: &SegmentSummary) -> Option<i64> {
        let own = own.link?;
        let next = self.segments.iter().find(|segment| segment.summary.link.is_some_and(|link| link.follows(&own)))?;
        Some(next.summary.start_micros)
    }

    /// Whether another file has footage on both sides of a date, as after a takeover.
    pub(super) fn is_covered_by_other(&self, own: &SegmentSummary, date: i64) -> bool {
        let mut others = self.segments.iter().map(|it| &it.summary).filter(|other| other.file != own.file);
        others.any(|other| other.start_micros <= date && date < other.end_micros())
    }

    fn can_join(&self, one: &SegmentSummary, other: &SegmentSummary) -> bool {
        let both = self.tracks.get(&one.tracks_checksum).zip(self.tracks.get(&other.tracks_checksum));
        one.tracks_checksum == other.tracks_checksum
            || both.is_some_and(|(one, other)| {
                one.len() == other.len() && one.iter().zip(other).all(|(one, other)| one.describes(other))
            })
    }
}

/// Reads the header of an MP4 segment.
pub(super) async fn read_movie(segment: &LocatedSegment) -> Result<Movie, ArchiveError> {
    let summary = &segment.summary;
    let movie = Movie::parse(&segment.header().await?).ok();
    let movie = movie.filter(|movie| movie.tracks_checksum() == summary.tracks_checksum);
    movie.ok_or_else(|| ArchiveError::Failed(format!("{} has been replaced", summary.file)))
}

/// Formats Unix microseconds as RFC 3339.
pub(super) fn date(micros: i64) -> String {
    rfc3339(from_unix_micros(micros))
}

/// Returns the headers that name the dates that a response covers, and the gaps in them.
pub(super) fn interval_headers(interval: &Range<i64>, gaps: impl Iterator<Item = Range<i64>>) -> HeaderMap {
    let gaps: Vec<_> = gaps.collect();
    let named = gaps.iter().take(PLAYBACK_HEADER_GAPS_MAX).map(|gap| format!("{}/{}", date(gap.start), date(gap.end)));
    let mut headers = HeaderMap::new();
    for (name, value) in [
        ("weft-start", date(interval.start)),
        ("weft-end", date(interval.end)),
        ("weft-gap-count", gaps.len().to_string()),
        ("weft-gaps", named.collect::<Vec<_>>().join(",")),
    ] {
        if let Some(value) = HeaderValue::from_str(&value).ok().filter(|value| !value.is_empty()) {
            headers.insert(name, value);
        }
    }
    headers
}

/// Adds a header that names the nodes whose recordings may be missing, as the API does.
pub(super) fn name_missing(missing: &BTreeSet<String>, mut response: Response) -> Response {
    let labels = HeaderValue::from_bytes(Vec::from_iter(missing.clone()).join(",").as_bytes());
    if let Some(labels) = labels.ok().filter(|labels| !labels.is_empty()) {
        response.headers_mut().insert("weft-missing-nodes", labels);
    }
    response
}
