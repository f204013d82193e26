//! Checks a running node's view of its peers: reachability and clock offsets.

use serde_json::Value;

use super::addresses::OPEN_PORTS;
use super::{CheckStatus, Diagnosis, or_ok};
use crate::cli::client::ApiClient;
use crate::cli::table::text;

pub(super) fn check(api: Option<&ApiClient>) -> Vec<Diagnosis> {
    match api.map(|api| api.get("/cluster/status")) {
        Some(Ok(status)) => judge(&status),
        Some(Err(error)) => vec![(CheckStatus::Warning, error.to_string())],
        None => vec![(CheckStatus::Note, "members and clocks are checked once the node runs with its API on".into())],
    }
}

fn judge(status: &Value) -> Vec<Diagnosis> {
    let list = |field: &str| status[field].as_array().into_iter().flatten();
    let mut found: Vec<Diagnosis> = list("troubles").map(|trouble| (CheckStatus::Warning, text(trouble))).collect();
    if status["quorum"] != true {
        found.push((CheckStatus::Error, "no quorum: start or reconnect a majority of the voters".into()));
    }
    let mut offset_max: f64 = 0.0;
    for node in list("nodes") {
        let [name, state, address] = ["name", "state", "address"].map(|field| text(&node[field]));
        if matches!(state.as_str(), "down" | "suspect") {
            found.push((CheckStatus::Error, format!("node {name} is {state} at {address}: {OPEN_PORTS}")));
        }
        let offset = node["clockOffsetMs"].as_f64().unwrap_or(0.0).abs();
        offset_max = offset_max.max(offset);
        if offset > OFFSET_MS_MAX {
            let harm = "which shifts dates, traces and the expiry of tokens: run NTP on both";
            found.push((CheckStatus::Warning, format!("the clock of {name} differs by {:.1} s, {harm}", offset / 1e3)));
        }
    }
    let good = match list("nodes").count() {
        1 => "this is the only node".to_owned(),
        count => format!("all {count} nodes answer; their clocks are within {offset_max:.0} ms"),
    };
    or_ok(found, good)
}

/// NTP keeps clocks within a tenth of this.
const OFFSET_MS_MAX: f64 = 500.0;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_offset_is_reported() {
        let with = |offset| {
            judge(
                &serde_json::json!({"quorum": true, "nodes": [{"name": "a"}, {"name": "b", "clockOffsetMs": offset}]}),
            )
        };
        assert_eq!(with(-3), [(CheckStatus::Ok, "all 2 nodes answer; their clocks are within 3 ms".into())]);
        assert!(matches!(&with(-2500)[..], [(CheckStatus::Warning, text)] if text.contains("of b differs by 2.5 s")));
    }
}
