//! The output of `weft cluster rebalance`, and the table of the nodes' load.

use serde_json::Value;
use weft_base::text::count;

use super::table::{bit_rate, table, text};

/// Formats a plan. `is_started` means that it was requested, and not only shown.
pub(super) fn plan(plan: &Value, is_started: bool) -> String {
    let rows = |list: &str, keys: [&str; 3]| {
        let items = plan[list].as_array().into_iter().flatten();
        items.map(|item| keys.map(|key| text(&item[key])).to_vec()).collect::<Vec<_>>()
    };
    let nodes = table(&["NODE", "PATHS", "PLANNED"], rows("nodes", ["name", "paths", "planned"]));
    let moves = rows("moves", ["path", "from", "to"]);
    if moves.is_empty() {
        return format!("{nodes}\n\nNo source needs to move, or none can.");
    }
    let sources = count(moves.len(), "source");
    let summary = if is_started || plan["running"] == true {
        format!("Moving {sources}, a few at a time. `weft cluster rebalance --dry-run` shows what is left.")
    } else {
        format!("`weft cluster rebalance` would move {sources}.")
    };
    format!("{}\n\n{nodes}\n\n{summary}", table(&["PATH", "FROM", "TO"], moves))
}

/// Formats the load of the nodes. `None` if none reports it.
pub(super) fn loads(nodes: &Value) -> Option<String> {
    let percent = |value: &Value| value.as_f64().map_or_else(|| "-".to_owned(), |percent| format!("{percent:.0} %"));
    let row = |node: &Value| {
        let load = &node["load"];
        let egress = bit_rate(load["egressBitsPerSecond"].as_f64()?);
        let capacity = percent(&load["capacityPercent"]) + if load["full"] == true { ", full" } else { "" };
        let [name, publishers, readers] = [&node["name"], &load["publishers"], &load["readers"]].map(text);
        Some(vec![name, publishers, readers, egress, percent(&load["cpuPercent"]), capacity])
    };
    let rows: Vec<_> = nodes.as_array()?.iter().filter_map(row).collect();
    (!rows.is_empty()).then(|| table(&["NAME", "PUBLISHERS", "READERS", "EGRESS", "CPU", "CAPACITY"], rows))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn nodes_without_load_are_left_out() {
        let old = json!({"name": "old"});
        let load = json!({"egressBitsPerSecond": 0, "cpuPercent": 12.3, "capacityPercent": 100.0, "full": true});
        let shown = loads(&json!([old, {"name": "new", "load": load}])).unwrap();
        assert!(shown.contains("12 %") && shown.ends_with("100 %, full") && !shown.contains("old"), "{shown}");
        assert_eq!(loads(&json!([old])), None);
    }
}
