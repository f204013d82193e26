//! The response to `GET /list`: the spans that can each be downloaded as one file.

use std::ops::Range;

use serde::Serialize;
use url::form_urlencoded;
use weft_proto::id::PathName;
use weft_proto::recording::{GapPolicy, RecordingFormat, Span};

use super::timeline::date;
use crate::archive::LocatedSegment;

/// One span, in MediaMTX's shape.
#[derive(Serialize)]
pub(super) struct ListEntry {
    #[serde(flatten)]
    interval: ListedInterval,
    url: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    gaps: Vec<ListedInterval>,
    /// The seconds of footage that repeat earlier dates. A download is that much longer.
    #[serde(skip_serializing_if = "Option::is_none")]
    overlap: Option<f64>,
}

#[derive(Serialize)]
struct ListedInterval {
    start: String,
    /// In seconds.
    duration: f64,
}

/// Builds the list. `base_url` is the URL up to `/get`.
pub(super) fn entries(
    spans: &[Span<'_, LocatedSegment>],
    base_url: &str,
    path: &PathName,
    policy: GapPolicy,
) -> Vec<ListEntry> {
    let entry = |span: &Span<'_, LocatedSegment>| {
        let interval = ListedInterval::of(&span.interval());
        let duration = interval.duration.to_string();
        let pairs = [("duration", &*duration), ("path", path.as_str()), ("start", &interval.start)];
        let more = match span.first().format() {
            RecordingFormat::Mpegts => Some(("format", "hls")),
            RecordingFormat::Fmp4 => (policy == GapPolicy::Skip).then_some(("gaps", "skip")),
        };
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).extend_pairs(more).finish();
        let gaps = span.gaps().map(|gap| ListedInterval::of(&gap)).collect();
        let overlap = Some(span.overlap_micros()).filter(|micros| *micros > 0).map(|micros| micros as f64 / 1e6);
        ListEntry { url: format!("{base_url}/get?{query}"), interval, gaps, overlap }
    };
    spans.iter().map(entry).collect()
}

impl ListedInterval {
    fn of(micros: &Range<i64>) -> Self {
        Self { start: date(micros.start), duration: micros.end.saturating_sub(micros.start) as f64 / 1e6 }
    }
}
