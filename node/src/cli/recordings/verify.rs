//! `weft recordings verify`. The nodes read their own files, so only a repair sends media over the network.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::http::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use weft_base::text::count;

use super::{DISK_TIMEOUT, RecordingSelection, SegmentRows, list, path_name, require_all, size};
use crate::cli::client::{ApiClient, ApiClientError};
use crate::cli::progress::ProgressBar;
use crate::cli::say;
use crate::cli::table::{table, text};

/// A repair may fetch a whole segment over a slow link. The node ends one that stalls.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(12 * 3600);

/// The API's answer about one segment.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SegmentVerdicts {
    items: Vec<Value>,
    missing_nodes: BTreeSet<String>,
}

pub(super) fn run(selection: &RecordingSelection, repairs: bool, api: &ApiClient) -> Result<(), ApiClientError> {
    let (paths, mut missing) = match &selection.path {
        Some(path) => (vec![path.clone()], BTreeSet::new()),
        None => {
            let list = list::paths(api, selection.interval)?;
            let names: Result<_, _> = list.items.iter().map(|path| path_name(&text(&path["name"]))).collect();
            (names.map_err(ApiClientError::BadAnswer)?, list.missing_nodes)
        }
    };
    let mut segments = Vec::new();
    for path in &paths {
        let rows = SegmentRows::fetch(api, path, selection.interval)?;
        segments.extend(rows.items.into_iter().map(|segment| (path, segment)));
        missing.extend(rows.missing_nodes);
    }
    let mut bar = ProgressBar::new("Verifying", segments.iter().map(|(_, segment)| segment.bytes).sum(), size);
    let (mut intact, mut unfinished, mut damaged) = (0, 0, Vec::new());
    let mut repaired = 0;
    let mut remuxed = 0;
    let (method, action, within) =
        if repairs { (Method::POST, "repair", REPAIR_TIMEOUT) } else { (Method::GET, "verify", DISK_TIMEOUT) };
    for (path, segment) in &segments {
        let route = format!("/v3/recordings/{action}/{path}?start={}", segment.start);
        let SegmentVerdicts { items, missing_nodes } = api.send_within(method.clone(), &route, within)?;
        missing.extend(missing_nodes);
        let has = |state: &str| items.iter().any(|item| item["state"] == state);
        match items.iter().find(|item| item["state"] == "damaged") {
            Some(it) => {
                damaged.push(
                    json!({"path": path.as_str(), "start": segment.start, "node": it["node"], "error": it["error"]}),
                );
            }
            None if has("repaired") => repaired += 1,
            None if has("remuxed") => remuxed += 1,
            None if has("unfinished") => unfinished += 1,
            // A segment that no node has was deleted meanwhile.
            None => intact += usize::from(has("intact")),
        }
        bar.advance(segment.bytes);
    }
    drop(bar);
    if api.json {
        let mut summary = json!({"intact": intact, "unfinished": unfinished, "remuxed": remuxed, "damaged": damaged});
        if repairs {
            summary["repaired"] = repaired.into();
        }
        say(&summary.to_string());
    } else {
        if !damaged.is_empty() {
            let row = |it: &Value| ["path", "start", "node", "error"].map(|field| text(&it[field])).to_vec();
            say(&table(&["PATH", "START", "NODE", "DAMAGE"], damaged.iter().map(row)));
        }
        let total = count(intact + unfinished + repaired + remuxed + damaged.len(), "segment");
        let repaired = if repairs { format!(" {repaired} repaired,") } else { String::new() };
        say(&format!(
            "Verified {total}: {intact} intact, {unfinished} unfinished,{repaired} {} damaged.",
            damaged.len()
        ));
        if remuxed > 0 {
            say(&format!("Remuxed to plain MP4, which only other players can play: {}.", count(remuxed, "segment")));
        }
    }
    require_all(&missing)?;
    if damaged.is_empty() {
        return Ok(());
    }
    let advice = if repairs { "restore or delete them" } else { "try --repair, or restore or delete them" };
    Err(ApiClientError::Refused(format!("Damaged segments play only up to the damage: {advice}.")))
}
