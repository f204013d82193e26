//! Checks a running node's view of its peers: roles, reachability, detours and clock offsets.

use serde_json::Value;

use super::addresses::OPEN_PORTS;
use super::{CheckStatus, Diagnosis, or_ok};
use crate::cli::client::ApiClient;
use crate::cli::reach;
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
    let mut found: Vec<Diagnosis> =
        list("troubles").chain(list("warnings")).map(|trouble| (CheckStatus::Warning, text(trouble))).collect();
    let is_edge = list("nodes").any(|node| node["name"] == status["node"] && node["role"] == "edge");
    if status["quorum"] != true && is_edge {
        found.push((CheckStatus::Error, "this edge has no contact with a leader: check its uplink".into()));
    } else if status["quorum"] != true {
        found.push((CheckStatus::Error, "no quorum: start or reconnect a majority of the voters".into()));
    }
    let mut offset_max: f64 = 0.0;
    for node in list("nodes") {
        let [name, state, address] = ["name", "state", "address"].map(|field| text(&node[field]));
        let is_away = matches!(state.as_str(), "down" | "suspect");
        if is_away && node["role"] == "edge" {
            found.push((CheckStatus::Warning, format!("the edge {name} is {state}: {EDGE_ADVICE}")));
        } else if is_away {
            found.push((CheckStatus::Error, format!("node {name} is {state} at {address}: {OPEN_PORTS}")));
        } else if node["lagging"] == true {
            found.push((CheckStatus::Warning, format!("node {name} lags behind the leader: check its line and disk")));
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
    let mut found = or_ok(found, good);
    found.extend(list("nodes").filter_map(describe_role).map(|note| (CheckStatus::Note, note)));
    found.extend(reach::detours(status).into_iter().map(|detour| (CheckStatus::Note, detour)));
    found
}

/// Describes a node that does not vote or that accepts no connections.
fn describe_role(node: &Value) -> Option<String> {
    let (name, role, dials_only) = (text(&node["name"]), node["role"].as_str()?, node["acceptsConnections"] == false);
    let peers: Vec<String> = node["reaches"].as_array()?.iter().map(text).collect();
    let peers = if peers.is_empty() { "no other node".to_owned() } else { peers.join(", ") };
    let inbound = if dials_only { " accepts no connections and" } else { "" };
    (role != "voter" || dials_only).then(|| format!("the {role} {name}{inbound} reaches {peers}"))
}

const EDGE_ADVICE: &str = "check its power and uplink, and that it may connect to the core nodes' cluster ports";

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

    #[test]
    fn edges_and_detours_are_reported() {
        let with = |state: &str| {
            judge(&serde_json::json!({
                "quorum": true,
                "nodes": [
                    {"name": "a", "role": "voter", "reaches": ["d"], "acceptsConnections": true},
                    {"name": "d", "role": "edge", "state": state, "reaches": ["a"], "acceptsConnections": false},
                ],
                "detours": [{"from": "b", "to": "d", "via": "a"}],
            }))
        };
        let notes: Vec<String> = with("up").into_iter().skip(1).map(|(_, note)| note).collect();
        assert_eq!(notes, ["the edge d accepts no connections and reaches a", "b reaches d only through a"]);
        assert_eq!((with("up")[0].0, with("down")[0].0), (CheckStatus::Ok, CheckStatus::Warning));
    }
}
