//! `weft cluster drain` and `weft cluster undrain`.

use std::thread::sleep;
use std::time::{Duration, Instant};

use axum::http::Method;
use serde_json::{Value, json};
use weft_base::exit::Exit;
use weft_base::text::count;

use super::client::ApiClient;
use super::cluster::finish;
use super::node_plan::{self, PlanArgs};
use super::table::text;
use super::{complain, say};

/// How often the drain's progress is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How long after the deadline a node may take to become empty.
const GRACE: Duration = Duration::from_secs(10);

/// How long the only voter may take to hand its vote on.
const VOTE_HANDOVER: Duration = Duration::from_secs(2);

/// Starts a drain. With `wait`, blocks until the node refuses clients and has no publishers or readers.
pub(super) fn begin(
    client: &ApiClient,
    node: Option<String>,
    deadline: Option<Duration>,
    wait: bool,
    dry_run: bool,
) -> Exit {
    let node = match named(client, node) {
        Ok(node) => node,
        Err(error) => return finish(Err(error)),
    };
    // A drain can be undone, so nobody is asked.
    let plan = PlanArgs { dry_run, yes: true };
    plan.run(client, &node_plan::route(&node, "drain", &[]), || finish(drain(client, &node, deadline, wait)))
}

fn drain(client: &ApiClient, node: &str, deadline: Option<Duration>, wait: bool) -> Result<String, String> {
    let path = format!("/cluster/nodes/{node}/drain");
    let request = deadline.map(|deadline| json!({"deadlineSeconds": deadline.as_secs_f64()}));
    let view = request_json(client, Method::POST, &path, request)?;
    let view = if wait { until_empty(client, &path, deadline)? } else { view };
    if stays_needed(client, node) {
        complain(&format!(
            "warning: if node {node} stops now, the others have no quorum; `weft cluster status` shows the voters"
        ));
    }
    Ok(if client.json { view.to_string() } else { sentence(&view) })
}

/// Whether the cluster needs a node's vote. The only voter hands it on when it drains, which takes a moment.
fn stays_needed(client: &ApiClient, node: &str) -> bool {
    let begun = Instant::now();
    loop {
        let nodes: Vec<Value> = client.get("/cluster/nodes").unwrap_or_default();
        let drained = nodes.iter().find(|it| it["name"] == node || it["id"] == node);
        let is_needed = drained.is_some_and(|it| it["neededForQuorum"] == true);
        let has_heir = nodes
            .iter()
            .any(|it| it["state"] == "up" && it["role"] != "edge" && it["role"] != "pool" && Some(it) != drained);
        if !is_needed || !has_heir || begun.elapsed() >= VOTE_HANDOVER {
            return is_needed;
        }
        sleep(POLL_INTERVAL);
    }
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

pub(super) fn request_json(
    client: &ApiClient,
    method: Method,
    path: &str,
    body: Option<Value>,
) -> Result<Value, String> {
    let bytes = client.ask(method, path, body).map_err(|error| error.to_string())?;
    serde_json::from_slice(&bytes).map_err(|error| format!("invalid API response: {error}"))
}

/// Polls the drain at `path` until the node is empty, and prints its progress.
pub(super) fn until_empty(client: &ApiClient, path: &str, deadline: Option<Duration>) -> Result<Value, String> {
    let begun = Instant::now();
    let mut printed = String::new();
    loop {
        let view = request_json(client, Method::GET, path, None)?;
        if view["draining"] != true {
            return Err(format!("the drain of node {} was cancelled", text(&view["node"])));
        }
        if is_empty(&view) {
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

pub(super) fn is_empty(view: &Value) -> bool {
    view["draining"] == true && view["publishers"] == 0 && view["readers"] == 0 && view["delaySecondsLeft"].is_null()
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
