//! `weft cluster restore`, `recover` and `leave`, and `weft config rollback 0`, which work on the data folder of a stopped node.

use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use serde_json::{Value, json};
use weft_base::clock::rfc3339;
use weft_base::exit::Exit;
use weft_base::state::DataFolder;
use weft_base::state::files::NODE;
use weft_base::text::{count, sanitize};
use weft_base::unreadable;
use weft_cluster::membership::{accept_outdated, is_edge_folder, levels, mark_rotated_keys, set_cluster_aside};
use weft_cluster::ownership::{MemberInfo, NodeId, State};
use weft_cluster::raft::{Disk, begin_alone, read_backup, replay_log};
use weft_cluster::{NodeState, Storage};
use weft_config::{Config, Document, Edit, EffectiveConfig, LoadSource, LoadedConfig, LocalConfig, Records};

use super::cluster::finish;
use super::{complain, prompt, refuse};
use crate::app::{OfflineChange, has_ended_secret, own_edits, restore_contents, restore_storages, stored_config};

/// Runs a command directly on the data folder. The node must be stopped.
pub(super) fn offline(source: &LoadSource, work: impl FnOnce(&LoadedConfig) -> Result<String, String>) -> Exit {
    match Config::load(source) {
        Ok(loaded) => finish(work(&loaded)),
        Err(errors) => refuse(&errors),
    }
}

fn open(config: &Config) -> Result<Storage, String> {
    let folder = &config.data_dir;
    DataFolder::at(folder).check().map_err(|error| error.to_string())?;
    Storage::start(folder).map_err(|error| match error.kind() {
        io::ErrorKind::ResourceBusy => format!("data folder {}: {error}; stop the node first", folder.display()),
        _ => unreadable::explain("use the data folder", folder, &error),
    })
}

/// Returns the current time in microseconds, as the base for new epochs.
fn base() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_micros()).unwrap_or(u64::MAX)
}

pub(super) fn restore(loaded: &LoadedConfig, file: &Path) -> Result<String, String> {
    let config = &loaded.config;
    let bytes = fs::read(file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    let mut state = read_backup(&bytes).map_err(|error| format!("{}: {error}", file.display()))?;
    let restored =
        restore_contents(&bytes, &mut state, loaded).map_err(|error| format!("{}: {error}", file.display()))?;
    let storage = open(config)?;
    if storage.recall().is_ok() {
        return Err(format!("{} already holds a node's data: restore into a new folder", config.data_dir.display()));
    }
    restore_storages(&bytes, &DataFolder::at(&config.data_dir))
        .map_err(|error| format!("cannot restore the list of storages: {error}"))?;
    if has_ended_secret(&bytes) {
        block_on(mark_rotated_keys(&storage))?.map_err(|error| error.to_string())?;
        complain("`weft cluster rekey` had ended the bootstrap secret, so only tokens admit other nodes.");
    }
    begin(&storage, &state, draw_id(), (0, 0), None)?;
    if restored.ended_logins > 0 {
        complain(&format!("Ended: {}. Those browsers must log in again.", count(restored.ended_logins, "saved login")));
    }
    if !restored.links.is_empty() {
        complain("These links work, even if they were revoked after the backup. Revoke them in the console:");
    }
    for link in &restored.links {
        let until = if link.is_stream_key() { "it is replaced".to_owned() } else { rfc3339(link.expires) };
        let (action, note) = (link.action.as_str(), sanitize(&link.note));
        complain(format!("  {}  {action} {}  until {until}  {note}", link.id, link.path).trim_end());
    }
    if restored.has_added_settings {
        complain("The backup has settings that this node's file lacks. They now count as changes through the API.");
    }
    let edges = if state.edges().is_empty() { "" } else { ". Let each edge in with `weft cluster approve`" };
    Ok(format!("restored: start this node, and invite others with `weft cluster token`{edges}"))
}

pub(super) fn recover(config: &Config) -> Result<String, String> {
    if is_edge_folder(&config.data_dir) {
        return Err("this is the data folder of an edge: recover from a core node, or restore a backup".to_owned());
    }
    let storage = open(config)?;
    let known = storage.recall().map_err(|error| format!("{}: {error}", config.data_dir.display()))?;
    let image = storage.load().map_err(|error| error.to_string())?;
    let (state, term, last) = replay_log(&image).map_err(|error| error.to_string())?;
    let others = state.members().iter().filter(|(node, _)| *node != known.id && state.is_core(*node)).count();
    let edges = if state.edges().is_empty() { "" } else { ". The edges stay members, and return by themselves" };
    let (node, was_clustered) = (known.id, known.cluster.is_some());
    if was_clustered {
        // Do this first, so that a failure leaves the data unchanged.
        authorize(config, storage.clone(), node)?;
    }
    begin(&storage, &state, node, (term, last), Some(known))?;
    accept_outdated(&storage).map_err(|error| error.to_string())?;
    Ok(format!(
        "recovered: this node is now the only member, without {others} others. They must not rejoin with their \
         logs: run `weft cluster leave --force` on each, then invite them with `weft cluster token`{edges}"
    ))
}

/// The data folder of a stopped node, locked.
pub(super) struct StoppedNode {
    source: LoadSource,
    loaded: LoadedConfig,
    storage: Storage,
}

impl StoppedNode {
    /// Returns `None` if the configuration names no data folder that a node has used.
    pub(super) fn open(source: &LoadSource) -> Result<Option<Self>, String> {
        let loaded = Config::load(source).map_err(|errors| errors.to_string())?;
        if source.is_ephemeral || unreadable::is_absent(&loaded.config.data_dir.join(NODE)) {
            return Ok(None);
        }
        Ok(Some(Self { source: source.clone(), storage: open(&loaded.config)?, loaded }))
    }

    pub(super) fn folder(&self) -> &Path {
        self.storage.folder()
    }

    /// Ends all changes that were made through the API; in a cluster only those of node keys. Answers like the API.
    pub(super) fn roll_back(&self, is_dry_run: bool) -> Result<Value, String> {
        let Self { source, loaded, storage } = self;
        let failed = |error: io::Error| format!("{}: {error}", loaded.config.data_dir.display());
        let own_file = own_edits(&DataFolder::at(&loaded.config.data_dir));
        // Edits that are damaged, or that conflict with the file, are removed unseen.
        let edited = Config::load(&LoadSource { edits: own_file.load().unwrap_or_default(), ..source.clone() });
        let mut differences = edited.map(|edited| LocalConfig::of(&edited).own_differences()).unwrap_or_default();
        let known = storage.recall().map_err(failed)?;
        let mut answer =
            json!({"status": "ok", "revision": 0, "dryRun": is_dry_run, "own": [], "warnings": [], "plan": []});
        if known.cluster.is_some() || is_edge_folder(&loaded.config.data_dir) {
            answer["warnings"] = json!(["this node is in a cluster, so only its node keys return to the file"]);
        } else if storage.has_log().map_err(failed)? {
            let (mut state, term, last) = replay_log(&storage.load().map_err(failed)?).map_err(failed)?;
            let config =
                Arc::new(stored_config(&state, loaded).ok_or("the stored settings need a newer version of Weft")?);
            let credentials = |records: &Records| records.links.len() + records.logins.len();
            let lost = credentials(&config.document.records).saturating_sub(credentials(&config.records));
            if lost > 0 {
                answer["warnings"] = json!([format!(
                    "links and saved logins whose user, password or path this file lacks end too ({lost}): if the node \
                     runs with another file or with variables, give this command the same"
                )]);
            }
            let file_alone = Edit::Rollback(0, Document::default().over(&config.local.shared).into());
            let change = OfflineChange::apply(&mut state, &config, file_alone)?;
            if !is_dry_run && state.revision() != config.revision {
                begin(storage, &state, known.id, (term, last.max(state.revision())), Some(known))?;
            }
            differences.extend(change.differences);
            answer["plan"] = json!(change.outcome.plan);
            answer["revision"] = if is_dry_run { config.settings_revision } else { state.settings_revision() }.into();
        }
        if !is_dry_run {
            own_file.remove().map_err(failed)?;
        }
        answer["differences"] = json!(differences);
        Ok(answer)
    }
}

/// Ensures that the node has a CA key. Non-voters have none, and could not admit new members without it.
fn authorize(config: &Config, storage: Storage, node: NodeId) -> Result<(), String> {
    let secret = config.cluster.bootstrap.as_ref().map(crate::app::secret).transpose()?;
    let now = weft_cluster::Clock::start().wall();
    let done = block_on(weft_cluster::membership::authorize(storage, node, secret.as_deref(), now))?;
    done.map(drop).map_err(|error| error.to_string())
}

fn begin(
    storage: &Storage,
    state: &State,
    node: NodeId,
    at: (u64, u64),
    known: Option<NodeState>,
) -> Result<(), String> {
    let failed = |error: io::Error| error.to_string();
    let facts = MemberInfo { level: levels().1, ..MemberInfo::default() };
    begin_alone(storage, state, (node, &facts), at, base()).map_err(failed)?;
    let fresh = NodeState { id: node, incarnation: 0, epoch_base: base(), cluster: None, founder: false };
    // Use a new cluster id, so that nodes that return with old data are refused.
    let cluster = known.as_ref().and_then(|known| known.cluster).map(|_| weft_cluster::draw_cluster_id());
    let next = NodeState { cluster, founder: false, ..known.unwrap_or(fresh) };
    storage.remember_now(&next).map_err(failed)
}

/// Takes the node out of its cluster. It gets a new id, because its cluster may have removed the old one.
pub(super) fn leave(loaded: &LoadedConfig, is_confirmed: bool, force: bool) -> Result<String, String> {
    let folder = &loaded.config.data_dir;
    let failed = |error: io::Error| format!("{}: {error}", folder.display());
    if !folder.is_dir() {
        return Err(format!("there is no data folder {}: name the node's with --data", folder.display()));
    }
    if is_edge_folder(folder) {
        return Err(
            "this is the data folder of an edge: remove it with `weft cluster remove`, and delete the folder".into()
        );
    }
    let storage = open(&loaded.config)?;
    if !storage.has_log().map_err(failed)? {
        accept_outdated(&storage).map_err(failed)?;
        return Ok("this node is in no cluster".to_owned());
    }
    let mut known = storage.recall().map_err(failed)?;
    let (state, ..) = replay_log(&storage.load().map_err(failed)?).map_err(failed)?;

    let stored = stored_config(&state, loaded);
    let mut effects = describe_loss(stored.as_ref(), loaded);
    if state.members().get(known.id).is_some() && state.members().iter().len() > 1 {
        let removal = format!("`weft cluster remove {}`", known.id);
        let cores = state.members().iter().filter(|(node, _)| state.is_core(*node)).count();
        if cores <= 2 && !force {
            return Err(format!(
                "the other members may have no quorum without this node: start it, and run {removal} first. If that \
                 is done already, or they are gone, add --force"
            ));
        }
        effects.push(format!("Unless it was removed already, run {removal} on another member."));
    }
    let effects = effects.join("\n");
    let keeps_access = stored.is_some_and(|stored| stored.config.auth.admits_like(&loaded.config.auth));
    if is_confirmed || keeps_access && !prompt::is_terminal() {
        complain(&effects);
    } else if !prompt::confirm(&effects) {
        return Err("nothing was changed".to_owned());
    }
    known.id = draw_id();
    let aside = block_on(set_cluster_aside(&storage, &mut known))?.map_err(failed)?;
    accept_outdated(&storage).map_err(failed)?;
    Ok(format!("this node has left its cluster, whose log and keys are now in {}", aside.display()))
}

/// Describes what ends when a node leaves, in sentences.
fn describe_loss(stored: Option<&EffectiveConfig>, loaded: &LoadedConfig) -> Vec<String> {
    let mut effects =
        vec!["This node will use its own file, until it joins a cluster, whose paths and users replace it.".to_owned()];
    match stored {
        Some(stored) => {
            let file = &loaded.config;
            let lost = stored.shared.paths.keys().filter(|name| !stored.local.shared.paths.contains_key(*name));
            let paths = count(lost.count(), "path");
            let lost = stored.config.auth.users().iter().filter(|user| !file.auth.users().contains(user));
            let users = count(lost.count(), "user");
            effects
                .push(format!("It loses all links and stored changes, with {paths} and {users} that its file lacks."));
        }
        None => effects.push("It loses its stored configuration, which this release cannot read.".to_owned()),
    }
    effects.push(format!("With its file alone, {}.", crate::app::access_summary(&loaded.config)));
    effects.push(
        "Its recordings stay. The next cluster's permissions apply to them, and so does the retention of a path of \
         the same name there."
            .to_owned(),
    );
    effects
}

fn draw_id() -> NodeId {
    NodeId(uuid::Uuid::new_v4().as_u64_pair().1)
}

fn block_on<T>(work: impl Future<Output = T>) -> Result<T, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().build().map_err(|error| error.to_string())?;
    Ok(runtime.block_on(work))
}
