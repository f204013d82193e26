//! The response to `GET /list`: the spans that can each be downloaded as one file.

use serde::Serialize;
use url::form_urlencoded;
use weft_proto::id::PathName;
use weft_proto::recording::Span;

use crate::base::clock::{from_unix_micros, rfc3339};
use crate::recording::record::LocatedSegment;

/// One span, in MediaMTX's shape.
#[derive(Serialize)]
pub(super) struct ListEntry {
    start: String,
    /// In seconds.
    duration: f64,
    url: String,
}

/// Builds the list. `base_url` is the URL up to `/get`.
pub(super) fn entries(spans: &[Span<'_, LocatedSegment>], base_url: &str, path: &PathName) -> Vec<ListEntry> {
    let entry = |span: &Span<'_, _>| {
        let (start, duration) =
            (rfc3339(from_unix_micros(span.start_micros)), (span.end_micros - span.start_micros) as f64 / 1e6);
        let pairs = [("duration", &*duration.to_string()), ("path", path.as_str()), ("start", &start)];
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
        ListEntry { url: format!("{base_url}/get?{query}"), start, duration }
    };
    spans.iter().map(entry).collect()
}
