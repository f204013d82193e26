//! `weft doctor`: finds problems on this machine that keep a node from starting or working well. The node does not
//! have to be running; if it is, its list of problems is shown too.

mod addresses;
mod certificates;
mod cluster;
mod data_folder;
mod firewall;
mod machine;
mod recordings;
mod transcoding;

use std::path::PathBuf;

use serde::Serialize;
use weft_base::exit::Exit;
use weft_base::sys::resources::HAS_KERNEL_LIMITS;
use weft_config::{Config, LoadSource, LoadedConfig};

use super::args::ApiArgs;
use super::client::ApiClient;
use super::table::wrapped;
use super::{local_node, refuse, say};
use crate::app;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
enum CheckStatus {
    Ok,
    /// May be intentional, or could not be checked.
    Note,
    Warning,
    Error,
}

/// A finding, including the fix if it is a problem.
type Diagnosis = (CheckStatus, String);

#[derive(Serialize)]
struct CheckResult {
    subject: &'static str,
    status: CheckStatus,
    message: String,
}

const FIREWALL: &str = "firewall";

const OTHER_NODE: &str = "not checked: the node at `--api` runs with other settings or as another user; \
    run this as its user, with its `--config`, `--data` and port flags";

const PORTS_OF_OTHER_NODE: &str = "a node with another data folder, or of another user, is running on these ports; to check \
    it, run this as its user with its `--data`; to start a second node, give that one other ports";

/// Fails if any check finds an error.
pub(super) fn run(api: ApiArgs, source: &LoadSource) -> Exit {
    let loaded = match Config::load(source) {
        Ok(loaded) => loaded,
        Err(errors) => return refuse(&errors),
    };
    let config = &loaded.config;
    let (folder, node) = find_node(&loaded, source);
    let is_api_named = api.api.is_some();
    let asks_node = node.is_some() && config.api.enabled || is_api_named;
    let api = ApiClient::new(api, source);
    let is_api_here = local_node::is_local(api.address());
    // The configuration does not describe the node that the user means, so neither do its ports.
    let is_other_node = || is_api_here && node.is_none() && api.get::<serde_json::Value>("/health").is_ok();
    let mut ports = machine::ports(config, node);
    if is_api_named && is_other_node() {
        ports = vec![(CheckStatus::Note, OTHER_NODE.into())];
    } else if !is_api_named && ports.iter().any(|(status, _)| *status == CheckStatus::Error) && is_other_node() {
        ports = vec![(CheckStatus::Warning, PORTS_OF_OTHER_NODE.into())];
    }

    let errors = app::missing(&loaded).into_iter().map(|problem| (CheckStatus::Error, problem.to_string()));
    let is_grave = |message: &str| config.auth.ignored_paths.iter().any(|(_, warning)| warning == message);
    let warnings = loaded.warnings.iter().map(|problem| {
        (if is_grave(&problem.message) { CheckStatus::Warning } else { CheckStatus::Note }, problem.to_string())
    });
    let mut running = cluster::check(asks_node.then_some(&api), node.is_some() && is_api_here);
    // The running node repeats what its file has.
    let grave = || config.auth.ignored_paths.iter().map(|(_, warning)| warning.as_str());
    running.cluster.retain(|(_, message)| !grave().any(|warning| message.contains(warning)));
    let file =
        loaded.file.as_ref().map_or_else(|| "no file: defaults".into(), |file| format!("{} is valid", file.display()));
    let kernel_limits = |found: Vec<Diagnosis>| if HAS_KERNEL_LIMITS { found } else { Vec::new() };
    let subjects = [
        ("configuration", or_ok(errors.chain(warnings).collect(), file)),
        ("ports", ports),
        (FIREWALL, firewall::rules(config)),
        ("open files", kernel_limits(vec![machine::descriptors(node)])),
        ("UDP buffers", kernel_limits(machine::udp_buffers(config))),
        ("backlog", kernel_limits(vec![machine::backlog()])),
        ("certificates", certificates::check(config, &folder)),
        ("data folder", data_folder::check(&folder)),
        ("browsers", addresses::for_browsers(config)),
        ("transcoding", transcoding::check(config, asks_node.then_some(&api))),
        ("other nodes", addresses::for_nodes(config)),
        ("cluster", running.cluster),
        ("recordings", running.recordings),
    ];
    let results = subjects.into_iter().flat_map(|(subject, found)| {
        found.into_iter().map(move |(status, message)| CheckResult { subject, status, message })
    });
    let results: Vec<CheckResult> = results.collect();
    match api.json {
        true => say(&serde_json::json!({"items": results}).to_string()),
        false => results.iter().for_each(|result| say(&result.line())),
    }
    if results.iter().any(|result| result.status == CheckStatus::Error) { Exit::Failure } else { Exit::Ok }
}

/// Returns the data folder, and the process of the node if it runs.
fn find_node(loaded: &LoadedConfig, source: &LoadSource) -> (PathBuf, Option<u32>) {
    let config = &loaded.config;
    let is_named = loaded.settings.is_set("dataDir");
    let found = local_node::folders(source).into_iter().find(|folder| !is_named && folder.is_dir());
    let folder = found.unwrap_or_else(|| config.data_dir.clone());
    // A relative folder depends on the node's working directory, which is often that of its file.
    let beside_file = loaded.file.as_ref().and_then(|file| Some(file.parent()?.join(&config.data_dir)));
    let running = [folder.clone()].into_iter().chain(beside_file).find_map(|folder| {
        let node = machine::running_node(config, &folder)?;
        Some((folder, Some(node)))
    });
    running.unwrap_or((folder, None))
}

impl CheckResult {
    fn line(&self) -> String {
        let status = match self.status {
            CheckStatus::Ok => "ok",
            CheckStatus::Note => "note",
            CheckStatus::Warning => "WARN",
            CheckStatus::Error => "ERROR",
        };
        let prefix = format!("{status:<6}{:<15}", self.subject);
        // Commands must stay on one line, so that they can be copied.
        if self.subject == FIREWALL {
            return prefix.clone() + &self.message.replace('\n', &format!("\n{}", " ".repeat(prefix.len())));
        }
        wrapped(&prefix, &self.message)
    }
}

fn or_ok(found: Vec<Diagnosis>, otherwise: String) -> Vec<Diagnosis> {
    if found.is_empty() { vec![(CheckStatus::Ok, otherwise)] } else { found }
}
