//! Adds to a backup what the replicated state lacks: the earlier storages, and the file of a standalone node.
//!
//! They follow the state, where older releases ignore them.

use std::io;
use std::path::Path;
use std::sync::Arc;

use weft_admin::api::WriteRequest;
use weft_cluster::Clock;
use weft_cluster::ownership::{Entry, EntryResponse, State};
use weft_config::{Edit, EffectiveConfig, LoadedConfig, RevisionInfo, SharedConfig};
use weft_proto::wire::SCALE_LEVEL;

use super::commit_plan::{CommitPlan, CommitStep, PlanBasis, RequestedChange};
use super::stored::stored_config;

/// Precedes the keys, which are JSON and so contain no zero byte. A zero also ends the optional parts of the state.
const FILE_MARK: &[u8] = b"\0weft file 1\n";

/// Precedes the registry of second storages, which comes before the file.
const STORAGES_MARK: &[u8] = b"\0weft storages 1\n";

/// Appends the registry of second storages. Without it, the footage in earlier ones would vanish.
pub(in crate::app) fn append_storages(backup: &mut Vec<u8>, registry: &[u8]) {
    backup.extend([STORAGES_MARK, registry].concat());
}

/// Writes that registry into a new data folder.
pub(crate) fn restore_storages(backup: &[u8], data_dir: &Path) -> io::Result<()> {
    section(backup, STORAGES_MARK).map_or(Ok(()), |registry| weft_recording::restore_registry(registry, data_dir))
}

fn section<'a>(backup: &'a [u8], mark: &[u8]) -> Option<&'a [u8]> {
    backup.rsplit(|byte| *byte == 0).take(2).find_map(|section| section.strip_prefix(&mark[1..]))
}

/// Appends the node's file to a backup, if the file is in effect.
pub(in crate::app) fn append_file(backup: &mut Vec<u8>, config: &EffectiveConfig) {
    if config.document.whole.is_none() {
        backup.extend(FILE_MARK);
        // Cannot fail: all map keys are strings.
        backup.extend(serde_json::to_vec(&config.local.shared).unwrap_or_default());
    }
}

/// Adds to a restored state what the file in its backup had, and the `loaded` one lacks. Returns whether there was any.
pub(crate) fn restore_file(backup: &[u8], state: &mut State, loaded: &LoadedConfig) -> Result<bool, String> {
    let Some(json) = section(backup, FILE_MARK) else { return Ok(false) };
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
