//! Adds to a backup what the replicated state lacks: the earlier storages, and the file of a standalone node.
//!
//! They follow the state, where older releases ignore them.

use std::io;
use std::sync::Arc;

use weft_admin::api::WriteRequest;
use weft_base::state::DataFolder;
use weft_base::state::files::{Backup, STORAGES};
use weft_cluster::Clock;
use weft_cluster::ownership::{Entry, EntryResponse, State};
use weft_config::{Edit, EffectiveConfig, LoadedConfig, RevisionInfo, SharedConfig};
use weft_proto::wire::SCALE_LEVEL;

use super::commit_plan::{CommitPlan, CommitStep, PlanBasis, RequestedChange};
use super::stored::stored_config;

/// The first line of the section with the keys of the file.
const FILE_SECTION: Backup = Backup::Section("weft file 1");

/// Appends the registry of second storages, before the file. Without it, the footage in earlier ones would vanish.
pub(in crate::app) fn append_storages(backup: &mut Vec<u8>, registry: &[u8]) {
    append_section(backup, STORAGES.backup, registry);
}

/// Writes that registry into a new data folder.
pub(crate) fn restore_storages(backup: &[u8], folder: &DataFolder) -> io::Result<()> {
    section(backup, STORAGES.backup).map_or(Ok(()), |registry| weft_recording::restore_registry(registry, folder))
}

/// Sections are JSON, and so contain no zero byte. A zero also ends the optional parts of the state.
fn append_section(backup: &mut Vec<u8>, kind: Backup, json: &[u8]) {
    if let Backup::Section(line) = kind {
        backup.extend(format!("\0{line}\n").as_bytes());
        backup.extend(json);
    }
}

fn section(backup: &[u8], kind: Backup) -> Option<&[u8]> {
    let Backup::Section(line) = kind else { return None };
    let mut sections = backup.rsplit(|byte| *byte == 0).take(2);
    sections.find_map(|section| section.strip_prefix(line.as_bytes())?.strip_prefix(b"\n"))
}

/// Appends the node's file to a backup, if the file is in effect.
pub(in crate::app) fn append_file(backup: &mut Vec<u8>, config: &EffectiveConfig) {
    if config.document.whole.is_none() {
        // Cannot fail: all map keys are strings.
        append_section(backup, FILE_SECTION, &serde_json::to_vec(&config.local.shared).unwrap_or_default());
    }
}

/// Adds to a restored state what the file in its backup had, and the `loaded` one lacks. Returns whether there was any.
pub(crate) fn restore_file(backup: &[u8], state: &mut State, loaded: &LoadedConfig) -> Result<bool, String> {
    let Some(json) = section(backup, FILE_SECTION) else { return Ok(false) };
    let earlier: SharedConfig = serde_json::from_slice(json).map_err(|_| "the backup is damaged")?;
    let config = Arc::new(stored_config(state, loaded).ok_or("the backup needs a newer version of Weft")?);
    // Users and links must not end because the new file lacks what they were based on.
    let access = config.document.edits.stored_access(&earlier);
    let wanted = config.document.over(&config.local.shared.completed_from(earlier));
    if wanted == config.shared && access.iter().all(|(key, value)| wanted.global.get(key) == Some(value)) {
        return Ok(false);
    }
    let access = (!access.is_empty()).then(|| Edit::Global(access.into_iter().collect()));
    let edits = [Edit::Import("the file in the backup".into(), wanted)].into_iter().chain(access);
    let request = WriteRequest { is_privileged: true, ..WriteRequest::default() };
    let changes: Vec<_> = edits.map(|edit| Arc::new(RequestedChange { edit, request: request.clone() })).collect();
    let id = uuid::Uuid::new_v4().simple().to_string();
    let info = RevisionInfo { at_micros: Clock::start().wall().unix_micros(), ..RevisionInfo::default() };
    loop {
        let basis = PlanBasis::new(config.clone(), false, state, std::iter::empty());
        let plan = basis.plan(&changes, (&id, info.clone()), |_| Ok(()));
        let CommitPlan { outcomes, step } = plan.map_err(|error| error.to_string())?;
        if let Some(error) = outcomes.into_iter().find_map(Result::err) {
            return Err(format!("its settings conflict with this node's file: {error}"));
        }
        let entry = match step {
            CommitStep::Nothing => return Ok(false),
            CommitStep::Propose(entry) => *entry,
            CommitStep::RaiseLevel(_) => Entry::RaiseLevel { level: SCALE_LEVEL },
        };
        match state.apply(config.revision + 1, &entry) {
            EntryResponse::Revision(_) => return Ok(true),
            EntryResponse::Done => {}
            refusal => return Err(format!("cannot store its settings: {refusal}")),
        }
    }
}
