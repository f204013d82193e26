//! Describes which nodes reach each other, and the detours between the others.

use serde_json::Value;

use super::table::{table, text};

/// Formats a table of whom each node reaches. Returns `None` for a single node.
pub(super) fn links(nodes: &Value) -> Option<String> {
    let nodes = nodes.as_array().filter(|nodes| nodes.len() > 1)?;
    let yes_or_no = |value: &Value| value.as_bool().map_or("-", |is| if is { "yes" } else { "no" }).to_owned();
    let row = |node: &Value| {
        let names: Vec<String> = node["reaches"].as_array().into_iter().flatten().map(text).collect();
        let reaches = if names.is_empty() { "-".to_owned() } else { names.join(", ") };
        let (inbound, lagging) = (yes_or_no(&node["acceptsConnections"]), yes_or_no(&node["lagging"]));
        vec![text(&node["name"]), inbound, lagging, text(&node["via"]), reaches]
    };
    Some(table(&["NAME", "INBOUND", "LAGGING", "VIA", "REACHES"], nodes.iter().map(row)))
}

/// Describes each pair of nodes that should have a link and has none.
pub(super) fn detours(status: &Value) -> Vec<String> {
    let describe = |detour: &Value| {
        let (from, to) = (text(&detour["from"]), text(&detour["to"]));
        match detour["via"].as_str() {
            Some(via) => format!("{from} reaches {to} only through {via}"),
            None => format!("{from} cannot reach {to}, even through another node"),
        }
    };
    status["detours"].as_array().into_iter().flatten().map(describe).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn links_are_listed_for_several_nodes() {
        let shown = links(&json!([
            {"name": "a", "reaches": ["b", "c"], "acceptsConnections": true, "via": null, "lagging": false},
            {"name": "d", "reaches": [], "acceptsConnections": null, "via": "b", "lagging": true},
        ]));
        let words: Vec<&str> = shown.as_deref().unwrap().split_whitespace().skip(5).collect();
        assert_eq!(words.join(" "), "a yes no - b, c d - yes b -");
        assert_eq!(links(&json!([{"name": "a", "reaches": []}])), None);
    }
}
