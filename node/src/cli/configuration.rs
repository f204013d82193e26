//! `weft config import|export|diff|history|rollback`: manages the shared configuration through any node.

use std::path::Path;

use axum::http::Method;
use serde_json::{Value, json};
use weft_base::exit::Exit;
use weft_config::LoadSource;

use super::args::{ApiArgs, ChangeArgs};
use super::change_summary::ChangeSummary;
use super::client::{ApiClient, ApiClientError, CHANGE_TIMEOUT};
use super::data_folder::StoppedNode;
use super::prompt::{confirm, is_terminal};
use super::table::{some, table, text, time};
use super::{complain, say};

/// Imports a file's shared keys into the cluster.
pub(super) fn import(client: &ApiClient, source: &LoadSource, file: &Path, merge: bool, args: ChangeArgs) -> Exit {
    let contents = match source.read_file(file) {
        Ok(saved) => saved.text,
        Err(error) => {
            complain(&format!("cannot read {}: {error}", file.display()));
            return Exit::Configuration;
        }
    };
    let request = json!({"name": file.display().to_string(), "text": contents, "merge": merge});
    let answer =
        confirmed(args, |is_dry_run, revision| post(client, "/cluster/config/import", &request, is_dry_run, revision));
    report(client, answer)
}

/// Prints the settings in effect.
pub(super) fn export(client: &ApiClient, has_secrets: bool) -> Exit {
    let path = if has_secrets { "/cluster/config/export?secrets=true" } else { "/cluster/config/export" };
    match client.get_within::<Value>(path, CHANGE_TIMEOUT) {
        Ok(answer) => {
            show(client, &answer, answer["text"].as_str().unwrap_or_default().trim_end());
            Exit::Ok
        }
        Err(error) => failed(&error),
    }
}

/// Rolls back to an earlier revision. Revision 0 is also within reach if the node on this machine is stopped.
pub(super) fn rollback(api: ApiArgs, source: &LoadSource, revision: u64, args: ChangeArgs) -> Exit {
    let may_be_stopped = revision == 0 && api.api.is_none();
    let client = &ApiClient::new(api, source);
    let request = json!({"revision": revision});
    let online = || {
        confirmed(args, |is_dry_run, expected| post(client, "/cluster/config/rollback", &request, is_dry_run, expected))
    };
    let names_node = source.file.is_some() || !source.overrides.is_empty();
    let is_another_running =
        || !matches!(client.ask(Method::GET, "/ready", None), Err(ApiClientError::Unreachable(..)));
    let answer = match if may_be_stopped { StoppedNode::open(source) } else { Ok(None) } {
        Ok(Some(node)) if !names_node && is_another_running() => Err(ApiClientError::Refused(format!(
            "a node is running, and {} belongs to another one that is stopped: name the first with --api, or the second \
             with --data",
            node.folder().display()
        ))),
        Ok(Some(node)) => confirmed(args, |is_dry_run, _| node.roll_back(is_dry_run).map_err(ApiClientError::Refused)),
        Ok(None) => online(),
        Err(why) => online().map_err(|error| match error {
            ApiClientError::Unreachable(..) => ApiClientError::Refused(format!("{error}\nwithout the API: {why}")),
            other => other,
        }),
    };
    report(client, answer)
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

fn post(
    client: &ApiClient,
    path: &str,
    request: &Value,
    is_dry_run: bool,
    revision: Option<u64>,
) -> Result<Value, ApiClientError> {
    let mut request = request.clone();
    request["dryRun"] = is_dry_run.into();
    parse(&client.post_change(path, request, revision)?)
}

/// Makes an import or a rollback. `send` takes whether it is a dry run, and the revision that must still be current. Without
/// `--yes`, the effects are looked at first; `None` if they are not agreed to.
fn confirmed(
    args: ChangeArgs,
    send: impl Fn(bool, Option<u64>) -> Result<Value, ApiClientError>,
) -> Result<Option<Value>, ApiClientError> {
    if args.dry_run || args.yes {
        return send(args.dry_run, None).map(Some);
    }
    let answer = send(true, None)?;
    let summary = ChangeSummary::of(&answer["differences"]);
    let warnings = answer["warnings"].as_array().into_iter().flatten();
    let warnings: Vec<_> = warnings.map(|warning| format!("warning: {}\n", text(warning))).collect();
    let plan: String = plan(&answer).map(|effect| effect + "\n").collect();
    let question = format!("{}\n{plan}{}This {summary}.", differences(&answer["differences"]), warnings.concat());
    let has_effects = answer["expiresFootage"] == true || answer["plan"][0].is_object();
    let asks = is_terminal() && (summary.removes_something() || has_effects);
    if (asks || is_dangerous(&answer)) && !confirm(&question) {
        return Ok(None);
    }
    // A path that was added since the dry run must not be removed unseen.
    send(false, Some(answer["revision"].as_u64().unwrap_or_default())).map(Some)
}

/// Whether a change removes users, opens access or deletes footage.
fn is_dangerous(answer: &Value) -> bool {
    let plan = answer["plan"].as_array().map_or(&[][..], Vec::as_slice);
    let is_dangerous_effect = |effect: &Value| match effect["kind"].as_str().unwrap_or_default() {
        "userRemoved" | "passwordRemoved" | "footageOpened" | "footageExpires" | "footageUnknown" => true,
        "accessGained" => effect["user"] == "any" && !plan.iter().any(|other| narrows(effect, other)),
        "renditionOpened" => effect["user"] == "any",
        _ => false,
    };
    plan.iter().any(is_dangerous_effect) || answer["differences"].as_array().into_iter().flatten().any(may_open_access)
}

/// Judges the keys that decide access besides the internal users, which are all that a plan covers.
fn may_open_access(difference: &Value) -> bool {
    let key = difference["key"].as_str().and_then(|key| key.rsplit('.').next()).unwrap_or_default();
    let (from, to) = (&difference["from"], &difference["to"]);
    match key {
        "publishIPs" | "readIPs" => !is_unset(from) || !is_unset(to),
        "clientAddressHeader" => true,
        "compatibility" => to == "mediamtx",
        "playback" => to == true,
        _ if key.ends_with("TrustedProxies") => !is_unset(to),
        _ => RESTRICTIONS.contains(&key) && !is_unset(from) && is_unset(to),
    }
}

/// Whether a `gained` permission only takes the place of a `lost` one that held for every address.
fn narrows(gained: &Value, lost: &Value) -> bool {
    let had_action = |action: &Value| lost["actions"].as_array().is_some_and(|actions| actions.contains(action));
    lost["kind"] == "accessLost"
        && lost["user"] == gained["user"]
        && lost["ips"].is_null()
        && (lost["path"] == "" || lost["path"] == gained["path"])
        && gained["actions"].as_array().into_iter().flatten().all(had_action)
}

fn is_unset(value: &Value) -> bool {
    value.is_null() || value == "" || *value == json!([])
}

/// The keys outside `authInternalUsers` without which more clients get in.
const RESTRICTIONS: [&str; 6] =
    ["authJWTIssuer", "authJWTAudience", "publishPass", "readPass", "srtPublishPassphrase", "srtReadPassphrase"];

fn report(client: &ApiClient, answer: Result<Option<Value>, ApiClientError>) -> Exit {
    let answer = match answer {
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
        let keys = list("own").join(", ");
        complain(&format!("not imported, because these keys are node-local: {keys}; set them in the node's own file"));
    }
    if is_dry && !(is_same && list("own").is_empty()) { Exit::Differs } else { Exit::Ok }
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
        (from, to) => {
            let [from, to] = without_common_entries([from, to]);
            format!("~ {}: {from} -> {to}", text(&one["key"]))
        }
    };
    differences.as_array().into_iter().flatten().map(line).collect::<Vec<_>>().join("\n")
}

/// Shortens two long lists to the entries in which they differ.
fn without_common_entries(sides: [&Value; 2]) -> [String; 2] {
    let [Value::Array(from), Value::Array(to)] = sides else { return sides.map(Value::to_string) };
    if from.len().max(to.len()) <= ENTRIES_SHOWN_MAX {
        return sides.map(Value::to_string);
    }
    [(from, to), (to, from)].map(|(ours, theirs)| {
        let own: Vec<_> = ours.iter().filter(|entry| !theirs.contains(entry)).collect();
        format!("{} and {} more", json!(own), ours.len() - own.len())
    })
}

/// Lists up to this length are printed whole.
const ENTRIES_SHOWN_MAX: usize = 8;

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
    fn long_lists_show_only_what_changes() {
        let all = json!([{"key": "a", "from": Vec::from_iter(0..300), "to": Vec::from_iter(1..300)}]);
        assert_eq!(differences(&all), "~ a: [0] and 299 more -> [] and 299 more");
    }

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
