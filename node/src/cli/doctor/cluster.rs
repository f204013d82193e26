//! Shows a running node's list of problems, and describes its cluster and its recordings.

use serde_json::Value;
use weft_admin::problems::{ProblemCode, ProblemEntry, ProblemSeverity};

use super::{CheckStatus, Diagnosis, recordings};
use crate::cli::client::ApiClient;
use crate::cli::table::text;
use crate::cli::{problems, reach};

/// The findings about a running node.
#[derive(Default)]
pub(super) struct RunningNodeChecks {
    pub(super) cluster: Vec<Diagnosis>,
    pub(super) recordings: Vec<Diagnosis>,
}

/// `is_checked_here` says that the other checks have looked at the machine and the file of the node behind `api`.
pub(super) fn check(api: Option<&ApiClient>, is_checked_here: bool) -> RunningNodeChecks {
    let only = |status, message: String| RunningNodeChecks {
        cluster: vec![(status, message)],
        ..RunningNodeChecks::default()
    };
    let Some(api) = api else {
        return only(CheckStatus::Note, "problems are listed once the node runs with its API on".into());
    };
    let status: Value = match api.get("/cluster/status") {
        Ok(status) => status,
        Err(error) => return only(CheckStatus::Warning, error.to_string()),
    };
    let mut problems = match problems::fetch(api) {
        Ok(problems) => problems,
        Err(error) if status["quorum"] == true => return only(CheckStatus::Warning, error.to_string()),
        Err(error) => return only(CheckStatus::Error, format!("no quorum; {error}")),
    };
    if is_checked_here {
        problems.retain(|problem| !is_repeated(problem, &text(&status["node"])));
    }
    let is_about_recordings =
        |it: &ProblemEntry| ProblemCode::parse(&it.code).is_some_and(ProblemCode::is_about_recordings);
    let (of_recordings, others): (Vec<_>, Vec<_>) = problems.into_iter().partition(is_about_recordings);

    let mut report = RunningNodeChecks { cluster: diagnose(&others), recordings: diagnose(&of_recordings) };
    report.cluster.extend(describe(&status, has_error(&others)));
    report.recordings.extend(recordings::describe(api, has_error(&of_recordings)));
    report
}

/// Whether the checks of this machine have found the problem too.
fn is_repeated(problem: &ProblemEntry, node: &str) -> bool {
    let codes = [ProblemCode::DiskAlmostFull, ProblemCode::CertificateExpiring, ProblemCode::CertificateInvalid];
    problem.nodes == [node] && codes.iter().any(|code| code.name() == problem.code)
}

fn has_error(problems: &[ProblemEntry]) -> bool {
    problems.iter().any(|problem| problem.severity == ProblemSeverity::Error)
}

fn diagnose(problems: &[ProblemEntry]) -> Vec<Diagnosis> {
    let status = |severity| match severity {
        ProblemSeverity::Error => CheckStatus::Error,
        ProblemSeverity::Warning => CheckStatus::Warning,
        ProblemSeverity::Note => CheckStatus::Note,
    };
    problems.iter().map(|problem| (status(problem.severity), format!("{problem} [{}]", problem.code))).collect()
}

/// Counts the members, and describes their roles and detours.
fn describe(status: &Value, has_error: bool) -> Vec<Diagnosis> {
    // It is normal for a pool node to come and go.
    let is_expected = |node: &&Value| node["role"] != "pool" || node["state"] == "up";
    let nodes: Vec<&Value> = status["nodes"].as_array().into_iter().flatten().filter(is_expected).collect();
    let answering = nodes.iter().filter(|node| node["state"] == "up" || node["state"] == "draining").count();
    let summary = match nodes.len() {
        1 => "this is the only node".to_owned(),
        all if answering == all => format!("all {all} nodes answer"),
        all => format!("{answering} of {all} nodes answer"),
    };
    let is_fine = answering == nodes.len() && status["quorum"] == true && !has_error;
    let mut found = vec![(if is_fine { CheckStatus::Ok } else { CheckStatus::Note }, summary)];
    let notes =
        nodes.into_iter().filter(|node| node["role"] != "pool").filter_map(describe_role).chain(reach::detours(status));
    found.extend(notes.map(|note| (CheckStatus::Note, note)));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pool_nodes_need_no_note() {
        let node = |role, state| serde_json::json!({"name": "n", "role": role, "state": state, "reaches": []});
        let nodes = [node("voter", "up"), node("pool", "up"), node("pool", "down")];
        let found = describe(&serde_json::json!({"quorum": true, "nodes": nodes}), false);
        assert_eq!(found, [(CheckStatus::Ok, "all 2 nodes answer".to_owned())]);
    }

    #[test]
    fn edges_and_detours_are_described() {
        let with = |state: &str| {
            let status = serde_json::json!({
                "quorum": true,
                "nodes": [
                    {"name": "a", "role": "voter", "state": "up", "reaches": ["d"], "acceptsConnections": true},
                    {"name": "d", "role": "edge", "state": state, "reaches": ["a"], "acceptsConnections": false},
                ],
                "detours": [{"from": "b", "to": "d", "via": "a"}],
            });
            describe(&status, false)
        };
        let notes: Vec<String> = with("up").into_iter().skip(1).map(|(_, note)| note).collect();
        assert_eq!(notes, ["the edge d accepts no connections and reaches a", "b reaches d only through a"]);
        assert_eq!(with("up")[0], (CheckStatus::Ok, "all 2 nodes answer".into()));
        assert_eq!(with("down")[0], (CheckStatus::Note, "1 of 2 nodes answer".into()));
    }
}
