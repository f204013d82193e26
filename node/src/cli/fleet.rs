//! `weft cluster`: join tokens, and the scopes of edges.

use std::time::{Duration, SystemTime};

use axum::http::Method;
use serde_json::{Value, json};
use weft_base::clock::from_unix_micros;
use weft_base::exit::Exit;
use weft_proto::time::parse_iso8601;
use weft_proto::wire::join::JoinRefusal;
use weft_serve::http::ErrorCode;

use super::args::TokenArgs;
use super::client::{ApiClient, ApiClientError};
use super::cluster::{change, finish};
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
    if args.pool {
        return finish(pool_token(client, seconds));
    }
    let mut request = json!({"validForSeconds": seconds.unwrap_or(TOKEN_SECONDS_DEFAULT)});
    // Older nodes do not know these fields.
    if args.edge {
        request["edge"] = true.into();
    }
    if !args.paths.is_empty() {
        request["paths"] = json!(args.paths);
    }
    if let Some(uses) = args.uses {
        request["uses"] = uses.into();
    }
    // Such a node would ignore the limit, and create a token for all paths.
    if !args.paths.is_empty() || args.uses.is_some() {
        match client.get::<Value>("/cluster/tokens") {
            Ok(_) => {}
            Err(ApiClientError::Refused(why)) => {
                return finish(Err(format!("{why}; --paths and --uses need a core node of this release")));
            }
            Err(error) => return finish(Err(error.to_string())),
        }
    }
    change(client, Method::POST, "/cluster/tokens", Some(request), |token| text(&token["token"]))
}

fn pool_token(client: &ApiClient, seconds: Option<u64>) -> Result<String, String> {
    let request = json!({"pool": true, "validForSeconds": seconds});
    let too_old = || JoinRefusal::PoolLevel.to_string();
    let response =
        client.ask_with_code(Method::POST, "/cluster/tokens", Some(request)).map_err(|failure| match failure.code {
            Some(ErrorCode::NoRoute) => too_old(),
            _ => failure.error.to_string(),
        })?;
    let token: Value = serde_json::from_slice(&response).map_err(|error| error.to_string())?;
    // An older node ignores `pool`, and creates a token for a core node. Nobody can use that unless it is printed.
    if token["pool"] != true {
        return Err(too_old());
    }
    Ok(if client.json { token.to_string() } else { text(&token["token"]) })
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
