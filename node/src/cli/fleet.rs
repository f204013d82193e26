//! `weft cluster`: join tokens, and the scopes of edges.

use std::time::{Duration, SystemTime};

use axum::http::Method;
use serde_json::{Value, json};
use weft_base::clock::from_unix_micros;
use weft_base::exit::Exit;
use weft_proto::time::parse_iso8601;

use super::args::TokenArgs;
use super::client::ApiClient;
use super::cluster::change;
use super::table::{table, text};

const TOKEN_SECONDS_DEFAULT: u64 = 3600;

/// Parses a date, and returns the end of that day in UTC.
pub(super) fn end_of_day(date: &str) -> Result<SystemTime, &'static str> {
    let start = parse_iso8601(&format!("{date}T00:00:00Z")).ok_or("expected a date like 2030-12-31")?;
    let end = from_unix_micros(start.unix_micros()) + Duration::from_secs(86_400);
    (end > SystemTime::now()).then_some(end).ok_or("that day has passed")
}

pub(super) fn token(client: &ApiClient, args: &TokenArgs) -> Exit {
    let left = args.until.map(|until| until.duration_since(SystemTime::now()).unwrap_or_default().as_secs());
    let seconds = left.or(args.valid_for);
    let request =
        if args.pool { json!({"pool": true, "validForSeconds": seconds}) } else { member_request(args, seconds) };
    change(client, Method::POST, "/cluster/tokens", Some(request), |token| text(&token["token"]))
}

/// Builds the request for the token of a core node or an edge.
fn member_request(args: &TokenArgs, seconds: Option<u64>) -> Value {
    let mut request = json!({"validForSeconds": seconds.unwrap_or(TOKEN_SECONDS_DEFAULT)});
    if args.edge {
        request["edge"] = true.into();
    }
    if !args.paths.is_empty() {
        request["paths"] = json!(args.paths);
    }
    if let Some(uses) = args.uses {
        request["uses"] = uses.into();
    }
    request
}

pub(super) fn tokens(tokens: &Value) -> String {
    let row = |token: &Value| {
        if token["pool"] == true {
            return vec![
                text(&token["id"]),
                "pool".into(),
                token["used"].to_string(),
                text(&token["expires"]),
                "-".into(),
            ];
        }
        let (role, paths) =
            if token["edge"] == true { ("edge", patterns(&token["paths"])) } else { ("core", "-".into()) };
        vec![
            text(&token["id"]),
            role.into(),
            format!("{} of {}", token["used"], token["uses"]),
            text(&token["expires"]),
            paths,
        ]
    };
    table(&["ID", "FOR", "USED", "EXPIRES", "PATHS"], tokens.as_array().into_iter().flatten().map(row))
}

pub(super) fn scope(edge: &Value) -> String {
    format!("edge {} ({}) has the paths: {}", text(&edge["name"]), text(&edge["id"]), patterns(&edge["paths"]))
}

/// Formats a table of the edges, if there are any.
pub(super) fn edges(nodes: &Value) -> Option<String> {
    let edges: Vec<_> = nodes.as_array()?.iter().filter(|node| node["scope"].is_array()).collect();
    let row = |edge: &&Value| {
        let line = if edge["metered"] == true { "metered" } else { "flat" };
        vec![text(&edge["name"]), text(&edge["remoteAddress"]), line.into(), patterns(&edge["scope"])]
    };
    (!edges.is_empty()).then(|| table(&["EDGE", "CONNECTS FROM", "LINE", "SCOPE"], edges.iter().map(row)))
}

fn patterns(list: &Value) -> String {
    let patterns: Vec<_> = list.as_array().into_iter().flatten().map(text).collect();
    if patterns.is_empty() { "none".into() } else { patterns.join(" ") }
}
