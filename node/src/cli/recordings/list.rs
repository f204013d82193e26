//! `weft recordings list`.

use serde_json::{Value, json};
use weft_proto::id::PathName;
use weft_proto::time::parse_iso8601;

use super::{IntervalArgs, RecordingSelection, SegmentRows};
use crate::cli::client::{ApiClient, ApiClientError};
use crate::cli::list::ItemList;
use crate::cli::table::{bytes, table, text, time};

pub(super) fn run(selection: &RecordingSelection, api: &ApiClient) -> Result<(), ApiClientError> {
    match &selection.path {
        Some(path) => segments(api, path, selection.interval)?.print(api.json, render_segments),
        None => paths(api, selection.interval)?.print(api.json, render_paths),
    }
    Ok(())
}

/// Lists the paths that have segments in the interval, with their number and the first and last start.
pub(super) fn paths(api: &ApiClient, interval: IntervalArgs) -> Result<ItemList, ApiClientError> {
    let wanted = interval.start.unwrap_or(i64::MIN)..interval.end_micros().unwrap_or(i64::MAX);
    let is_wanted =
        |start: &&Value| start.as_str().and_then(parse_iso8601).is_some_and(|at| wanted.contains(&at.unix_micros()));
    let summarize = |path: &Value| {
        let starts: Vec<_> = path["segments"].as_array()?.iter().map(|it| &it["start"]).filter(is_wanted).collect();
        Some(json!({"name": path["name"], "segments": starts.len(), "first": starts.first()?, "last": starts.last()?}))
    };
    let mut list = ItemList::fetch(api, "recordings")?;
    list.items = list.items.iter().filter_map(summarize).collect();
    Ok(list)
}

fn segments(api: &ApiClient, path: &PathName, interval: IntervalArgs) -> Result<ItemList, ApiClientError> {
    let (rows, mut list) = (SegmentRows::fetch(api, path, interval)?, ItemList::default());
    (list.items, list.missing_nodes) = (rows.items.iter().map(|row| json!(row)).collect(), rows.missing_nodes);
    Ok(list)
}

fn render_paths(paths: &[Value]) -> String {
    let row = |it: &Value| vec![text(&it["name"]), text(&it["segments"]), time(&it["first"]), time(&it["last"])];
    table(&["PATH", "SEGMENTS", "FIRST", "LAST"], paths.iter().map(row))
}

/// Starts are shown in full, so that they can be passed to `--start`.
fn render_segments(segments: &[Value]) -> String {
    let row = |segment: &Value| {
        let duration = segment["duration"].as_f64().map_or("-".to_owned(), |seconds| format!("{seconds:.1} s"));
        let nodes: Vec<_> = segment["nodes"].as_array().into_iter().flatten().map(text).collect();
        let protected = if segment["protected"] == true { "yes" } else { "no" };
        vec![text(&segment["start"]), duration, bytes(&segment["bytes"]), protected.to_owned(), nodes.join(", ")]
    };
    table(&["START", "DURATION", "SIZE", "PROTECTED", "NODE"], segments.iter().map(row))
}
