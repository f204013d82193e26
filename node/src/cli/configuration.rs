//! `weft config import|diff|history|rollback`: manages the shared configuration through any node.

use std::path::Path;

use axum::http::Method;
use serde_json::{Value, json};
use weft_base::exit::Exit;
use weft_config::encoding;

use super::args::ChangeArgs;
use super::change_summary::ChangeSummary;
use super::client::{ApiClient, ApiClientError};
use super::prompt::{confirm, is_terminal};
use super::table::{some, table, text, time};
use super::{complain, say};

/// Imports a file's shared keys into the cluster.
pub(super) fn import(client: &ApiClient, file: &Path, merge: bool, args: ChangeArgs) -> Exit {
    let contents = match encoding::read(file) {
        Ok(saved) => saved.text,
        Err(error) => {
            complain(&format!("cannot read {}: {error}", file.display()));
            return Exit::Configuration;
        }
    };
    let mut request = json!({"name": file.display().to_string(), "text": contents});
    // Earlier releases refuse the field.
    if merge {
        request["merge"] = true.into();
    }
    change(client, "/cluster/config/import", request, args)
}

/// Rolls back to an earlier revision.
pub(super) fn rollback(client: &ApiClient, revision: u64, args: ChangeArgs) -> Exit {
    change(client, "/cluster/config/rollback", json!({"revision": revision}), args)
}

/// Compares two revisions. `to` defaults to the current one; without `from`, that is compared with the node's file.
pub(super) fn diff(client: &ApiClient, from: Option<u64>, to: Option<u64>) -> Exit {
    let query = match (from, to) {
        (None, _) => String::new(),
        (Some(from), None) => format!("?from={from}"),
        (Some(from), Some(to)) => format!("?from={from}&to={to}"),
    };
    match get(client, Method::GET, &format!("/cluster/config/diff{query}"), None) {
        Ok(answer) => {
            let is_same = answer["differences"].as_array().is_none_or(Vec::is_empty);
            show(
                client,
                &answer,
                &if is_same { "no differences".to_owned() } else { differences(&answer["differences"]) },
            );
            if is_same { Exit::Ok } else { Exit::Differs }
        }
        Err(error) => failed(&error),
    }
}

/// Prints the list of revisions.
pub(super) fn history(client: &ApiClient) -> Exit {
    match get(client, Method::GET, "/cluster/config/history", None) {
        Ok(answer) => {
            let row = |revision: &Value| {
                let mut changed: Vec<String> = revision["changed"].as_array().into_iter().flatten().map(text).collect();
                if let Some(more) = revision["more"].as_u64().filter(|more| *more > 0) {
                    changed.push(format!("{more} more"));
                }
                let [number, node, user, what] = ["revision", "node", "user", "what"].map(|key| text(&revision[key]));
                vec![number, time(&revision["time"]), node, user, what, some(&changed, 16)]
            };
            let rows = answer.as_array().into_iter().flatten().map(row);
            show(client, &answer, &table(&["NO.", "TIME", "NODE", "USER", "WHAT", "CHANGED"], rows));
            Exit::Ok
        }
        Err(error) => failed(&error),
    }
}

/// Sends an import or a rollback. On a terminal it first asks about removals, access and expiring footage; `None` if the user declines.
fn send_change(
    client: &ApiClient,
    path: &str,
    mut request: Value,
    args: ChangeArgs,
) -> Result<Option<Value>, ApiClientError> {
    let is_interactive = !args.dry_run && !args.yes && is_terminal();
    request["dryRun"] = (args.dry_run || is_interactive).into();
    let answer = parse(&client.post_change(path, request.clone(), None)?)?;
    if !is_interactive {
        return Ok(Some(answer));
    }
    let summary = ChangeSummary::of(&answer["differences"]);
    let warnings = answer["warnings"].as_array().into_iter().flatten();
    let warnings: Vec<_> = warnings.map(|warning| format!("warning: {}\n", text(warning))).collect();
    let plan: String = plan(&answer).map(|effect| effect + "\n").collect();
    let question = format!("{}\n{plan}{}This {summary}.", differences(&answer["differences"]), warnings.concat());
    let has_effects = answer["expiresFootage"] == true || answer["plan"][0].is_object();
    if (summary.removes_something() || has_effects) && !confirm(&question) {
        return Ok(None);
    }
    request["dryRun"] = false.into();
    // A path that was added since the dry run must not be removed unseen.
    parse(&client.post_change(path, request, Some(answer["revision"].as_u64().unwrap_or_default()))?).map(Some)
}

fn change(client: &ApiClient, path: &str, request: Value, args: ChangeArgs) -> Exit {
    let answer = match send_change(client, path, request, args) {
        Ok(Some(answer)) => answer,
        Ok(None) => {
            complain("nothing was changed");
            return Exit::Failure;
        }
        Err(error) => return failed(&error),
    };
    let list = |key: &str| answer[key].as_array().into_iter().flatten().map(text).collect::<Vec<_>>();
    if !client.json {
        list("warnings").iter().for_each(|warning| complain(&format!("warning: {warning}")));
    }
    let is_same = answer["differences"].as_array().is_none_or(Vec::is_empty);
    let is_dry = answer["dryRun"] == true;
    let lines = if is_same { "nothing changes".to_owned() } else { differences(&answer["differences"]) };
    let end = if is_dry { "nothing was changed".to_owned() } else { format!("revision {}", answer["revision"]) };
    show(client, &answer, &format!("{lines}\n{end}"));
    // Use standard error, so that the output that scripts parse stays the same.
    if !client.json && !is_same {
        plan(&answer).for_each(|effect| complain(&effect));
        complain(&format!("this {}", ChangeSummary::of(&answer["differences"])));
    }
    if !client.json && !list("own").is_empty() {
        complain(&format!("not imported, because these keys are node-local: {}", list("own").join(", ")));
    }
    if is_dry && !is_same { Exit::Differs } else { Exit::Ok }
}

/// The sentences of a change's plan, without those that are among its warnings.
fn plan(answer: &Value) -> impl Iterator<Item = String> {
    let is_warning = |sentence: &Value| answer["warnings"].as_array().is_some_and(|all| all.contains(sentence));
    let sentences = answer["plan"].as_array().into_iter().flatten().map(|effect| &effect["text"]);
    sentences.filter(move |sentence| !is_warning(sentence)).map(text)
}

fn differences(differences: &Value) -> String {
    let line = |one: &Value| match (&one["from"], &one["to"]) {
        (Value::Null, to) => format!("+ {}: {to}", text(&one["key"])),
        (from, Value::Null) => format!("- {}: {from}", text(&one["key"])),
        (from, to) => format!("~ {}: {from} -> {to}", text(&one["key"])),
    };
    differences.as_array().into_iter().flatten().map(line).collect::<Vec<_>>().join("\n")
}

fn get(client: &ApiClient, method: Method, path: &str, body: Option<Value>) -> Result<Value, ApiClientError> {
    parse(&client.ask(method, path, body)?)
}

fn parse(body: &[u8]) -> Result<Value, ApiClientError> {
    serde_json::from_slice(body).map_err(|error| ApiClientError::BadAnswer(error.to_string()))
}

fn show(client: &ApiClient, answer: &Value, rendered: &str) {
    if client.json { say(&answer.to_string()) } else { say(rendered) }
}

/// Prints the error. An invalid request has a different exit code from a cluster failure.
fn failed(error: &ApiClientError) -> Exit {
    complain(&error.to_string());
    if matches!(error, ApiClientError::Wrong(_)) { Exit::Configuration } else { Exit::Failure }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differences_print_one_per_line() {
        let all = json!([
            {"key": "paths.a", "from": null, "to": {}},
            {"key": "paths.b.source", "from": "rtsp://a/b", "to": null},
            {"key": "paths.c.maxReaders", "from": 1, "to": 2},
        ]);
        assert_eq!(differences(&all), "+ paths.a: {}\n- paths.b.source: \"rtsp://a/b\"\n~ paths.c.maxReaders: 1 -> 2");
    }
}
