//! `weft cluster drain` and `weft cluster undrain`.

use std::thread::sleep;
use std::time::{Duration, Instant};

use axum::http::Method;
use serde_json::{Value, json};

use super::client::ApiClient;
use super::cluster::finish;
use super::say;
use super::table::text;
use crate::exit::Exit;

/// How often the drain's progress is polled.
const LOOK: Duration = Duration::from_millis(250);

/// How long after the deadline a node may take to become empty.
const GRACE: Duration = Duration::from_secs(10);

/// Starts a drain. With `wait`, blocks until the node has no publishers or readers.
pub(super) fn begin(how: &ApiClient, node: Option<String>, deadline: Option<Duration>, wait: bool) -> Exit {
    finish(named(how, node).and_then(|node| {
        let path = format!("/cluster/nodes/{node}/drain");
        let request = deadline.map(|deadline| json!({"deadlineSeconds": deadline.as_secs_f64()}));
        let view = told(how, Method::POST, &path, request)?;
        let view = if wait { until_empty(how, &path, deadline)? } else { view };
        Ok(if how.json { view.to_string() } else { sentence(&view) })
    }))
}

/// Ends a drain.
pub(super) fn end(how: &ApiClient, node: Option<String>) -> Exit {
    finish(named(how, node).and_then(|node| {
        let view = told(how, Method::POST, &format!("/cluster/nodes/{node}/undrain"), None)?;
        Ok(if how.json { view.to_string() } else { sentence(&view) })
    }))
}

/// Returns the given name, or else that of the node at `--api`.
fn named(how: &ApiClient, node: Option<String>) -> Result<String, String> {
    match node {
        Some(node) => Ok(node),
        None => Ok(text(&told(how, Method::GET, "/cluster/status", None)?["node"])),
    }
}

fn told(how: &ApiClient, method: Method, path: &str, body: Option<Value>) -> Result<Value, String> {
    let bytes = how.ask(method, path, body).map_err(|error| error.to_string())?;
    serde_json::from_slice(&bytes).map_err(|error| format!("invalid API response: {error}"))
}

fn until_empty(how: &ApiClient, path: &str, deadline: Option<Duration>) -> Result<Value, String> {
    let begun = Instant::now();
    let mut said = String::new();
    loop {
        let view = told(how, Method::GET, path, None)?;
        if view["draining"] != true {
            return Err(format!("the drain of node {} was cancelled", text(&view["node"])));
        }
        if view["publishers"] == 0 && view["readers"] == 0 {
            return Ok(view);
        }
        if deadline.is_some_and(|deadline| begun.elapsed() > deadline + GRACE) {
            return Err(format!("{} The drain deadline has passed.", sentence(&view)));
        }
        let now = sentence(&view);
        if !how.json && now != said {
            say(&now);
            said = now;
        }
        sleep(LOOK);
    }
}

fn sentence(view: &Value) -> String {
    let node = text(&view["node"]);
    match (view["draining"] == true, view["publishers"].as_u64(), view["readers"].as_u64()) {
        (false, ..) => format!("Node {node} accepts publishers and readers."),
        (true, Some(0), Some(0)) => format!("Node {node} is empty."),
        (true, publishers, readers) => {
            let [publishers, readers] = [publishers, readers].map(Option::unwrap_or_default);
            format!("Node {node} is draining: {publishers} publishers and {readers} readers are still connected.")
        }
    }
}
