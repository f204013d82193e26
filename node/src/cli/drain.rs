//! `weft cluster drain` and `weft cluster undrain`.

use std::thread::sleep;
use std::time::{Duration, Instant};

use axum::http::Method;
use serde_json::{Value, json};
use weft_base::exit::Exit;
use weft_base::text::count;

use super::client::ApiClient;
use super::cluster::finish;
use super::say;
use super::table::text;

/// How often the drain's progress is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How long after the deadline a node may take to become empty.
const GRACE: Duration = Duration::from_secs(10);

/// Starts a drain. With `wait`, blocks until the node refuses clients and has no publishers or readers.
pub(super) fn begin(client: &ApiClient, node: Option<String>, deadline: Option<Duration>, wait: bool) -> Exit {
    finish(named(client, node).and_then(|node| {
        let path = format!("/cluster/nodes/{node}/drain");
        let request = deadline.map(|deadline| json!({"deadlineSeconds": deadline.as_secs_f64()}));
        let view = request_json(client, Method::POST, &path, request)?;
        let view = if wait { until_empty(client, &path, deadline)? } else { view };
        Ok(if client.json { view.to_string() } else { sentence(&view) })
    }))
}

/// Ends a drain.
pub(super) fn end(client: &ApiClient, node: Option<String>) -> Exit {
    finish(named(client, node).and_then(|node| {
        let view = request_json(client, Method::POST, &format!("/cluster/nodes/{node}/undrain"), None)?;
        Ok(if client.json { view.to_string() } else { sentence(&view) })
    }))
}

/// Returns the given name, or else that of the node at `--api`.
fn named(client: &ApiClient, node: Option<String>) -> Result<String, String> {
    match node {
        Some(node) => Ok(node),
        None => Ok(text(&request_json(client, Method::GET, "/cluster/status", None)?["node"])),
    }
}

fn request_json(client: &ApiClient, method: Method, path: &str, body: Option<Value>) -> Result<Value, String> {
    let bytes = client.ask(method, path, body).map_err(|error| error.to_string())?;
    serde_json::from_slice(&bytes).map_err(|error| format!("invalid API response: {error}"))
}

fn until_empty(client: &ApiClient, path: &str, deadline: Option<Duration>) -> Result<Value, String> {
    let begun = Instant::now();
    let mut printed = String::new();
    loop {
        let view = request_json(client, Method::GET, path, None)?;
        if view["draining"] != true {
            return Err(format!("the drain of node {} was cancelled", text(&view["node"])));
        }
        if view["publishers"] == 0 && view["readers"] == 0 && view["delaySecondsLeft"].is_null() {
            return Ok(view);
        }
        if deadline.is_some_and(|deadline| begun.elapsed() > deadline + GRACE) {
            return Err(format!("{} The drain deadline has passed.", sentence(&view)));
        }
        let now = sentence(&view);
        if !client.json && now != printed {
            say(&now);
            printed = now;
        }
        sleep(POLL_INTERVAL);
    }
}

fn sentence(view: &Value) -> String {
    let node = text(&view["node"]);
    match (view["draining"] == true, view["publishers"].as_u64(), view["readers"].as_u64()) {
        (false, ..) => format!("Node {node} accepts publishers and readers."),
        _ if view["delaySecondsLeft"].is_number() => {
            format!("Node {node} is not ready, and accepts clients until load balancers have noticed.")
        }
        (true, Some(0), Some(0)) => format!("Node {node} is empty."),
        (true, publishers, readers) => {
            let [publishers, readers] = [(publishers, "publisher"), (readers, "reader")]
                .map(|(number, what)| count(number.unwrap_or_default() as usize, what));
            format!("Node {node} is draining: {publishers} and {readers} are still connected.")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_agree_with_their_nouns() {
        let view = json!({"node": "a", "draining": true, "publishers": 1, "readers": 2});
        assert_eq!(sentence(&view), "Node a is draining: 1 publisher and 2 readers are still connected.");
    }
}
