//! `weft paths`: lists the paths of the whole cluster, the state of their recordings, and their problems.

use std::collections::BTreeSet;

use clap::Args;
use serde_json::Value;
use weft_admin::problems::{ProblemEntry, ProblemSubject, SubjectKind};
use weft_base::text::sanitize;
use weft_cluster::relay::RELAY_KIND;

use super::client::{ApiClient, ApiClientError};
use super::filter::ListFilter;
use super::list::ItemList;
use super::problems;
use super::recordings::status;
use super::table::{age, bytes, table, text, time};

#[derive(Debug, Args)]
pub(super) struct PathFilter {
    #[command(flatten)]
    common: ListFilter,
    /// Only paths in this state; a held one has readers or a filler, but no publisher
    #[arg(long, value_parser = ["online", "held", "failing", "waiting", "disabled"])]
    state: Option<String>,
}

pub(super) fn run(filter: &PathFilter, api: &ApiClient) -> Result<(), ApiClientError> {
    let mut list = ItemList::fetch(api, "paths")?;
    let wanted = filter.state.as_deref().unwrap_or_default();
    list.items.retain(|path| filter.common.matches(path, "name") && is_in_state(path, wanted));
    let details = if api.json { String::new() } else { details(&list.items, api) };
    list.print(api.json, |paths| render(paths) + &details);
    Ok(())
}

/// A camera whose events fail is both online and failing.
fn is_in_state(path: &Value, wanted: &str) -> bool {
    state(path).starts_with(wanted) || wanted == "failing" && path["cameraEvents"]["state"] == "failing"
}

/// Formats the recordings and the problems of the listed paths, and the problems that may affect any path.
fn details(paths: &[Value], api: &ApiClient) -> String {
    let listed: BTreeSet<&str> = paths.iter().filter_map(|path| path["name"].as_str()).collect();
    let mut text = String::new();
    // The list of paths is still useful if a disk hangs.
    if paths.iter().any(|path| path["recordState"].is_object())
        && let Ok(mut recordings) = status::fetch(api)
    {
        recordings.paths.retain(|path| listed.contains(path.name.as_str()));
        recordings.problems.clear();
        text += &format!("\n\n{}", status::render(&recordings));
    }
    let mut found = problems::fetch(api);
    if let Ok(found) = &mut found {
        let concerns = |subject: &ProblemSubject| subject.names.iter().any(|name| listed.contains(name.as_str()));
        found.retain(|problem| problem.subject.kind != SubjectKind::Path || concerns(&problem.subject));
    }
    let lines = [problems::lines(&found), source_errors(paths, found.as_deref().unwrap_or_default())].concat();
    if !lines.is_empty() {
        text += &format!("\n\n{}", lines.join("\n"));
    }
    text
}

/// Formats the errors of sources that the problems do not show: they have just begun, or the list is too short for them.
fn source_errors(paths: &[Value], problems: &[ProblemEntry]) -> Vec<String> {
    let describe = |path: &Value| {
        let name = path["name"].as_str()?;
        let error = path["sourceError"].as_str()?;
        let shows = |problem: &ProblemEntry| {
            problem.cause.ends_with(error) && problem.subject.names.iter().any(|it| it == name)
        };
        if path["online"] == true || problems.iter().any(shows) {
            return None;
        }
        Some(sanitize(&format!("{name}: {error} (since {})", time(&path["sourceErrorTime"]))))
    };
    paths.iter().filter_map(describe).collect()
}

pub(super) fn reader_count(path: &Value) -> u64 {
    path["readers"].as_array().map_or(0, Vec::len) as u64 + path["readersOmitted"].as_u64().unwrap_or(0)
}

fn render(paths: &[Value]) -> String {
    let row = |path: &Value| {
        let tracks: Vec<String> = path["tracks"].as_array().into_iter().flatten().map(codec).collect();
        let (received, sent) = (bytes(&path["inboundBytes"]), bytes(&path["outboundBytes"]));
        // A path that is only configured has no node.
        let node = Some(text(&path["node"])).filter(|node| !node.is_empty()).unwrap_or_else(|| "-".to_owned());
        let (name, tracks) = (text(&path["name"]), tracks.join(", "));
        vec![name, node, state(path), source(path), tracks, reader_count(path).to_string(), received, sent]
    };
    let heads = ["PATH", "NODE", "STATE", "SOURCE", "TRACKS", "READERS", "IN", "OUT"];
    table(&heads, paths.iter().map(row))
}

/// Whether a path has a publisher. A relay shows as its source only if the owner is silent, and outlasts a dead owner.
pub(super) fn is_online(path: &Value) -> bool {
    path["online"] == true && path["source"]["type"] != RELAY_KIND
}

/// Formats a path's state and its duration.
pub(super) fn state(path: &Value) -> String {
    let (state, since) = if path["disabled"] == true {
        ("disabled", &Value::Null)
    } else if is_online(path) {
        ("online", &path["onlineTime"])
    } else if path["sourceError"].is_string() {
        ("failing", &path["sourceErrorTime"])
    } else if path["available"] == true || path["tracks"].as_array().is_some_and(|tracks| !tracks.is_empty()) {
        ("held", &Value::Null)
    } else {
        ("waiting", &Value::Null)
    };
    if since.is_null() { state.to_owned() } else { format!("{state} {}", age(since)) }
}

/// The protocol of a publisher or source: `rtsp` for `rtspSession`.
pub(super) fn source(path: &Value) -> String {
    let kind = text(&path["source"]["type"]);
    let ends = ["Session", "Conn", "Source"];
    ends.iter().find_map(|end| kind.strip_suffix(end)).map_or(kind.clone(), str::to_owned)
}

/// Returns a codec's short name.
fn codec(label: &Value) -> String {
    match text(label).as_str() {
        "MPEG-4 Audio" => "AAC".to_owned(),
        label => label.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn source_error_is_shown_below_table() {
        let path = |online: bool| {
            json!({"name": "cam", "node": "b", "online": online, "sourceError": "closed by the server",
                "sourceErrorTime": "2026-12-01T08:00:00.123456Z"})
        };
        let shown = render(&[path(false)]);
        assert!(shown.lines().any(|line| line.contains(" failing ")), "{shown}");
        assert_eq!(source_errors(&[path(false)], &[]), ["cam: closed by the server (since 2026-12-01T08:00:00Z)"]);
        assert_eq!(source_errors(&[path(true)], &[]), [""; 0], "the error is hidden once the path is online");
        let subject = ProblemSubject { names: vec!["cam".into()], ..ProblemSubject::default() };
        let problem = ProblemEntry { subject, cause: "closed by the server".into(), ..ProblemEntry::default() };
        assert_eq!(source_errors(&[path(false)], &[problem]), [""; 0], "the list shows it");
    }

    #[test]
    fn path_of_silent_owner_is_held() {
        assert_eq!(state(&json!({"online": true, "source": {"type": RELAY_KIND}, "tracks": ["H264"]})), "held");
    }

    #[test]
    fn camera_that_has_died_is_failing() {
        assert_eq!(state(&json!({"online": false, "tracks": ["H264"], "sourceError": "refused"})), "failing");
    }

    #[test]
    fn path_rows_fit_80_columns() {
        let path = |node: &str| {
            json!({"name": "front-door", "node": node, "online": true, "source": {"type": "webRTCSession"},
                "tracks": ["H264", "MPEG-4 Audio"], "readers": [{}, {}], "inboundBytes": 123_400_000_000_u64,
                "outboundBytes": 123_400_000_000_u64, "onlineTime": "2026-12-01T08:00:00.123456Z"})
        };
        let alone = render(&[path("weft-1")]);
        let line: Vec<&str> = alone.lines().last().unwrap().split_whitespace().collect();
        assert_eq!(line[..3], ["front-door", "weft-1", "online"]);
        assert_eq!(line[line.len() - 8..], ["webRTC", "H264,", "AAC", "2", "123.4", "GB", "123.4", "GB"]);
        let idle = json!({"name": "yard", "node": "", "online": false, "source": {"type": "rtspSource"}});
        let cluster = render(&[path("weft-1"), path("weft-2"), idle]);
        assert!(cluster.lines().all(|line| line.chars().count() <= 80), "{cluster}");
        assert!(cluster.lines().last().unwrap().starts_with("yard        -       waiting"), "{cluster}");
    }
}
