//! `weft doctor`: finds problems on this machine that keep a node from starting or working well. The node does not
//! have to be running.

mod addresses;
mod certificates;
mod cluster;
mod data_folder;
mod firewall;
mod machine;

use serde::Serialize;

use super::args::{API_DEFAULT, ApiArgs};
use super::client::ApiClient;
use super::table::wrapped;
use super::{local_node, refuse, say};
use crate::app;
use crate::base::exit::Exit;
use crate::base::sys::resources::HAS_KERNEL_LIMITS;
use crate::config::{Config, LoadSource};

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

/// Fails if any check finds an error.
pub(super) fn run(mut api: ApiArgs, source: &LoadSource) -> Exit {
    let loaded = match Config::load(source) {
        Ok(loaded) => loaded,
        Err(errors) => return refuse(&errors),
    };
    let config = &loaded.config;
    let is_named = loaded.settings.is_set("dataDir");
    let found = local_node::folders(source).into_iter().find(|folder| !is_named && folder.is_dir());
    let folder = found.unwrap_or_else(|| config.data_dir.clone());
    let node = machine::running_node(config, &folder);
    let asks_node = node.is_some() && config.api.enabled || api.api != API_DEFAULT;
    if api.api == API_DEFAULT {
        api.api = addresses::own_api(config);
    }
    let api = ApiClient::new(api, source);

    let errors = app::missing(&loaded).into_iter().map(|problem| (CheckStatus::Error, problem.to_string()));
    let warnings = loaded.warnings.iter().map(|problem| (CheckStatus::Note, problem.to_string()));
    let file =
        loaded.file.as_ref().map_or_else(|| "no file: defaults".into(), |file| format!("{} is valid", file.display()));
    let kernel_limits = |found: Vec<Diagnosis>| if HAS_KERNEL_LIMITS { found } else { Vec::new() };
    let subjects = [
        ("configuration", or_ok(errors.chain(warnings).collect(), file)),
        ("ports", machine::ports(config, node)),
        (FIREWALL, firewall::rules(config)),
        ("open files", kernel_limits(vec![machine::descriptors(node)])),
        ("UDP buffers", kernel_limits(machine::udp_buffers(config))),
        ("backlog", kernel_limits(vec![machine::backlog()])),
        ("certificates", certificates::check(config, &folder)),
        ("data folder", data_folder::check(&folder)),
        ("browsers", addresses::for_browsers(config)),
        ("other nodes", addresses::for_nodes(config)),
        ("cluster", cluster::check(asks_node.then_some(&api))),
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
