//! `weft cluster`: tables for people, JSON for programs.

use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;

use axum::http::Method;
use serde_json::{Value, json};
use weft_base::exit::Exit;
use weft_config::LoadSource;

use super::args::ClusterCommand;
use super::client::{ApiClient, ApiClientError};
use super::data_folder::{leave, offline, recover, restore};
use super::table::{age, some, table, text};
use super::{balance, complain, drain, fleet, node_plan, problems, reach, retire, say};
use crate::app::describe_spare;

/// Runs a `weft cluster` subcommand.
pub(super) fn run(task: ClusterCommand, source: &LoadSource) -> Exit {
    let api = |args| ApiClient::new(args, source);
    match task {
        ClusterCommand::Status(client) => {
            let api = api(client);
            show(&api, "/cluster/status", |answer| status(answer, &problems::lines(&problems::fetch(&api))))
        }
        ClusterCommand::Nodes(client) => show(&api(client), "/cluster/nodes", table_of_nodes),
        ClusterCommand::Paths(client) => show(&api(client), "/cluster/paths", paths),
        ClusterCommand::Why { path, ask: client } => {
            show(&api(client), &format!("/cluster/why/{path}"), |why| text(&why["why"]))
        }
        ClusterCommand::Move { path, node, ask: client } => {
            let request = json!({"path": path, "node": node});
            let message = |path: &Value| format!("node {} pulls {}", text(&path["node"]), text(&path["name"]));
            change(&api(client), Method::POST, "/cluster/paths/move", Some(request), message)
        }
        ClusterCommand::Rebalance { dry_run, ask: client } => {
            let method = if dry_run { Method::GET } else { Method::POST };
            change(&api(client), method, "/cluster/rebalance", None, |plan| balance::plan(plan, !dry_run))
        }
        ClusterCommand::Token { token, ask: client } => fleet::token(&api(client), &token),
        ClusterCommand::Tokens(client) => show(&api(client), "/cluster/tokens", fleet::tokens),
        ClusterCommand::Revoke { id, ask: client } => {
            let message = |token: &Value| {
                let effect = if token["pool"] == true { ", and its pool nodes are removed" } else { "" };
                format!("token {} is revoked{effect}", text(&token["id"]))
            };
            change(&api(client), Method::DELETE, &format!("/cluster/tokens/{id}"), None, message)
        }
        ClusterCommand::Scope { node, paths, plan, ask: client, .. } => {
            let request = json!({"paths": paths});
            let api = &api(client);
            plan.run(api, &node_plan::route(&node, "scope", &paths), || {
                change(api, Method::POST, &format!("/cluster/nodes/{node}/scope"), Some(request), fleet::scope)
            })
        }
        ClusterCommand::Approve { node, paths, ask: client } => {
            let request = (!paths.is_empty()).then(|| json!({"paths": paths}));
            change(&api(client), Method::POST, &format!("/cluster/nodes/{node}/approve"), request, fleet::scope)
        }
        ClusterCommand::Rekey(client) => {
            let message = |done: &Value| {
                format!("{} nodes have new keys; earlier join tokens and the old secret are now invalid", done["nodes"])
            };
            change(&api(client), Method::POST, "/cluster/rekey", None, message)
        }
        ClusterCommand::Retire { node, deadline, plan, ask: client } => {
            retire::run(&api(client), &node, deadline, plan)
        }
        ClusterCommand::Remove { node, force, plan, ask: client } => {
            let path = format!("/cluster/nodes/{node}{}", if force { "?force=true" } else { "" });
            let message = |node: &Value| format!("node {} ({}) is removed", text(&node["name"]), text(&node["id"]));
            let api = &api(client);
            plan.run(api, &node_plan::route(&node, "remove", &[]), || change(api, Method::DELETE, &path, None, message))
        }
        ClusterCommand::Drain { node, wait, deadline, dry_run, ask: client } => {
            drain::begin(&api(client), node, deadline, wait, dry_run)
        }
        ClusterCommand::Undrain { node, ask: client } => drain::end(&api(client), node),
        ClusterCommand::Backup { file, ask: client } if file == Path::new("-") => {
            backup_to_stdout(&api(client)).map_or_else(|error| finish(Err(error)), |()| Exit::Ok)
        }
        ClusterCommand::Backup { file, ask: client } => finish(backup(&api(client), &file)),
        ClusterCommand::Restore { file } => offline(source, |loaded| restore(loaded, &file)),
        ClusterCommand::Recover { .. } => offline(source, |loaded| recover(&loaded.config)),
        ClusterCommand::Leave { yes, force } => offline(source, |loaded| leave(loaded, yes, force)),
    }
}

fn show(client: &ApiClient, path: &str, render: impl Fn(&Value) -> String) -> Exit {
    change(client, Method::GET, path, None, render)
}

pub(super) fn change(
    client: &ApiClient,
    method: Method,
    path: &str,
    body: Option<Value>,
    render: impl Fn(&Value) -> String,
) -> Exit {
    let answer = client.ask(method, path, body).and_then(|bytes| {
        serde_json::from_slice::<Value>(&bytes).map_err(|error| ApiClientError::BadAnswer(error.to_string()))
    });
    match answer {
        Ok(answer) if client.json => say(&answer.to_string()),
        Ok(answer) => say(&render(&answer)),
        Err(error) => {
            complain(&error.to_string());
            return Exit::Failure;
        }
    }
    Exit::Ok
}

pub(super) fn finish(result: Result<String, String>) -> Exit {
    match result {
        Ok(message) => {
            say(&message);
            Exit::Ok
        }
        Err(error) => {
            complain(&error);
            Exit::Failure
        }
    }
}

fn status(status: &Value, problems: &[String]) -> String {
    let quorum = if status["quorum"] == true { "yes" } else { "NO: running streams continue, new publishers wait" };
    let mut lines = vec![
        format!("leader: {}", text(&status["leader"])),
        format!("quorum: {quorum}"),
        format!("term: {}, log index {}, applied {}", status["term"], status["log"][0], status["log"][1]),
        format!("level: {}", status["level"]),
    ];
    if let Some(spare) = status["spareVoters"].as_i64().filter(|_| status["quorum"] == true) {
        lines.insert(2, format!("voters: the cluster {}", describe_spare(spare as i32)));
    }
    let revision = status["configuration"]["revision"].as_u64();
    lines.extend(revision.map(|revision| format!("configuration: revision {revision}")));
    lines.extend(reach::detours(status).into_iter().map(|detour| format!("detour: {detour}")));
    lines.push(if problems.is_empty() { "problems: none".to_owned() } else { format!("\n{}", problems.join("\n")) });
    format!("{}\n\n{}", lines.join("\n"), table_of_nodes(&status["nodes"]))
}

/// Formats tables of the members, of their load, of the responding node's links to them, and of whom each reaches.
fn table_of_nodes(nodes: &Value) -> String {
    let [loads, links, edges] = [balance::loads(nodes), reach::links(nodes), fleet::edges(nodes)]
        .map(|table| table.map(|table| format!("\n\n{table}")).unwrap_or_default());
    let millis = |value: &Value| value.as_f64().map_or_else(|| "-".to_owned(), |ms| format!("{ms:.1} ms"));
    let nodes = || nodes.as_array().into_iter().flatten();
    let who =
        |node: &Value| ["name", "state", "role", "zone", "paths", "version", "id"].map(|key| text(&node[key])).to_vec();
    let way = |node: &Value| {
        let [from, to] = ["from", "to"].map(|way| relayed(&node["relayLinks"], way));
        let [round_trip, clock] = [&node["roundTripMs"], &node["clockOffsetMs"]].map(millis);
        vec![text(&node["name"]), text(&node["address"]), from, to, round_trip, clock]
    };
    let who = table(&["NAME", "STATE", "ROLE", "ZONE", "PATHS", "VERSION", "ID"], nodes().map(who));
    let ways = table(&["NAME", "ADDRESS", "FROM IT", "TO IT", "ROUND TRIP", "CLOCK"], nodes().map(way));
    format!("{who}{loads}\n\n{ways}{links}{edges}")
}

/// Formats the total bitrate in one direction over all connections to a node.
fn relayed(links: &Value, way: &str) -> String {
    let key = if way == "from" { "receivedBitsPerSecond" } else { "sentBitsPerSecond" };
    let links = links.as_array().into_iter().flatten().filter(|link| link["way"] == way);
    let bits: Vec<f64> = links.filter_map(|link| link[key].as_f64()).collect();
    if bits.is_empty() { "-".to_owned() } else { format!("{:.1} Mbit/s", bits.iter().sum::<f64>() / 1e6) }
}

fn paths(paths: &Value) -> String {
    let row = |path: &Value| {
        let standbys: Vec<String> = path["standbys"].as_array().into_iter().flatten().map(text).collect();
        let [name, node, kind, epoch] = ["name", "node", "kind", "epoch"].map(|key| text(&path[key]));
        vec![name, node, kind, some(&standbys, 20), age(&path["born"]), epoch]
    };
    table(&["PATH", "NODE", "KIND", "STANDBYS", "AGE", "EPOCH"], paths.as_array().into_iter().flatten().map(row))
}

fn fetch_backup(client: &ApiClient) -> Result<Vec<u8>, String> {
    client.ask(Method::GET, "/cluster/backup", None).map_err(|error| error.to_string())
}

/// Writes the backup to standard output, which is useful when the command runs in a container.
fn backup_to_stdout(client: &ApiClient) -> Result<(), String> {
    let mut out = io::stdout().lock();
    if out.is_terminal() {
        return Err(
            "a backup is binary: redirect the output to a file, and give `docker compose exec` the flag -T".into()
        );
    }
    let written = out.write_all(&fetch_backup(client)?).and_then(|()| out.flush());
    written.map_err(|error| format!("cannot write the backup: {error}"))
}

fn backup(client: &ApiClient, file: &Path) -> Result<String, String> {
    let bytes = fetch_backup(client)?;
    let cannot = |error: io::Error| match error.kind() {
        io::ErrorKind::AlreadyExists => {
            format!(
                "{} exists, and a backup never overwrites a file: choose another name, or remove it",
                file.display()
            )
        }
        _ => format!("cannot write {}: {error}", file.display()),
    };
    let out = weft_base::sys::fs::private_file().create_new(true).open(file);
    let mut out = out.map_err(cannot)?;
    out.write_all(&bytes).and_then(|()| weft_base::sys::fs::sync_file(&out)).map_err(cannot)?;
    Ok(format!("{} bytes written to {}", bytes.len(), file.display()))
}
