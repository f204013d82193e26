//! `weft paths`: what is published and read, in the whole cluster.

use axum::http::Method;
use serde_json::{Value, json};

use super::client::{ApiClient, ApiClientError};
use super::table::{age, bytes, table, text, time};
use super::{complain, say};
use crate::exit::Exit;

/// Items of one answer. The nodes have 200 ms for each.
const PAGE: usize = 1000;

/// Prints it. Nodes that did not answer are named on standard error, and in JSON.
pub(super) fn run(how: &ApiClient) -> Exit {
    let list = match all(how) {
        Ok(list) => list,
        Err(error) => {
            complain(&error.to_string());
            return Exit::Failure;
        }
    };
    if how.json {
        say(&list.to_string());
        return Exit::Ok;
    }
    say(&people(&list));
    if let Some(missing) = list["missingNodes"].as_array() {
        let names: Vec<String> = missing.iter().map(text).collect();
        complain(&format!("no answer from: {}", names.join(", ")));
    }
    Exit::Ok
}

/// All pages as one.
fn all(how: &ApiClient) -> Result<Value, ApiClientError> {
    let (mut items, mut missing) = (Vec::new(), std::collections::BTreeSet::new());
    for page in 0.. {
        let path = format!("/v3/paths/list?itemsPerPage={PAGE}&page={page}");
        let bytes = how.ask(Method::GET, &path, None)?;
        let mut list: Value =
            serde_json::from_slice(&bytes).map_err(|error| ApiClientError::BadAnswer(error.to_string()))?;
        let names = list["missingNodes"].as_array().into_iter().flatten();
        missing.extend(names.filter_map(Value::as_str).map(str::to_owned));
        items.extend(list["items"].as_array_mut().map(std::mem::take).unwrap_or_default());
        if page + 1 >= list["pageCount"].as_u64().unwrap_or(0) {
            break;
        }
    }
    let mut whole = json!({"itemCount": items.len(), "items": items});
    if !missing.is_empty() {
        whole["missingNodes"] = missing.into_iter().collect();
    }
    Ok(whole)
}

fn people(list: &Value) -> String {
    let paths = || list["items"].as_array().into_iter().flatten();
    let row = |path: &Value| {
        let tracks: Vec<String> = path["tracks"].as_array().into_iter().flatten().map(codec).collect();
        let readers =
            path["readers"].as_array().map_or(0, Vec::len) as u64 + path["readersOmitted"].as_u64().unwrap_or(0);
        let (received, sent) = (bytes(&path["inboundBytes"]), bytes(&path["outboundBytes"]));
        // One that is only configured has none.
        let node = Some(text(&path["node"])).filter(|node| !node.is_empty()).unwrap_or_else(|| "-".to_owned());
        let (name, tracks) = (text(&path["name"]), tracks.join(", "));
        vec![name, node, state(path), source(path), tracks, readers.to_string(), received, sent]
    };
    let heads = ["PATH", "NODE", "STATE", "SOURCE", "TRACKS", "READERS", "IN", "OUT"];
    let troubles: Vec<String> = paths().filter(|path| path["online"] != true).filter_map(trouble).collect();
    [vec![table(&heads, paths().map(row))], troubles].concat().join("\n")
}

/// What a path does, and for how long.
fn state(path: &Value) -> String {
    let (state, since) = if path["online"] == true {
        ("online", &path["onlineTime"])
    } else if path["available"] == true {
        ("held", &Value::Null)
    } else if path["sourceError"].is_string() {
        ("failing", &path["sourceErrorTime"])
    } else {
        ("waiting", &Value::Null)
    };
    if since.is_null() { state.to_owned() } else { format!("{state} {}", age(since)) }
}

/// The protocol of a publisher or source: `rtsp` for `rtspSession`.
fn source(path: &Value) -> String {
    let kind = text(&path["source"]["type"]);
    let ends = ["Session", "Conn", "Source"];
    ends.iter().find_map(|end| kind.strip_suffix(end)).map_or(kind.clone(), str::to_owned)
}

/// A codec by its short name.
fn codec(label: &Value) -> String {
    match text(label).as_str() {
        "MPEG-4 Audio" => "AAC".to_owned(),
        label => label.to_owned(),
    }
}

/// What is wrong with a path's source, for whoever owns the camera.
fn trouble(path: &Value) -> Option<String> {
    Some(format!(
        "{}: {} (since {})",
        text(&path["name"]),
        path["sourceError"].as_str()?,
        time(&path["sourceErrorTime"])
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_that_fails_has_its_reason_below() {
        let path = |online: bool| {
            json!({"name": "cam", "node": "b", "online": online, "sourceError": "closed by the server",
                "sourceErrorTime": "2026-12-01T08:00:00.123456Z"})
        };
        let shown = people(&json!({"items": [path(false)]}));
        assert!(shown.lines().any(|line| line.contains(" failing ")), "{shown}");
        assert_eq!(shown.lines().last(), Some("cam: closed by the server (since 2026-12-01T08:00:00Z)"));
        assert!(!people(&json!({"items": [path(true)]})).contains("closed"), "it is over");
    }

    #[test]
    fn a_line_says_what_a_path_is_and_fits() {
        let path = |node: &str| {
            json!({"name": "front-door", "node": node, "online": true, "source": {"type": "webRTCSession"},
                "tracks": ["H264", "MPEG-4 Audio"], "readers": [{}, {}], "inboundBytes": 123_400_000_000_u64,
                "outboundBytes": 123_400_000_000_u64, "onlineTime": "2026-12-01T08:00:00.123456Z"})
        };
        let alone = people(&json!({"items": [path("weft-1")]}));
        let line: Vec<&str> = alone.lines().last().unwrap().split_whitespace().collect();
        assert_eq!(line[..3], ["front-door", "weft-1", "online"]);
        assert_eq!(line[line.len() - 8..], ["webRTC", "H264,", "AAC", "2", "123.4", "GB", "123.4", "GB"]);
        let idle = json!({"name": "yard", "node": "", "online": false, "source": {"type": "rtspSource"}});
        let cluster = people(&json!({"items": [path("weft-1"), path("weft-2"), idle]}));
        assert!(cluster.lines().all(|line| line.chars().count() <= 80), "{cluster}");
        assert!(cluster.lines().last().unwrap().starts_with("yard        -       waiting"), "{cluster}");
    }
}
