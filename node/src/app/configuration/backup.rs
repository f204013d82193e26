//! Adds to a backup what the replicated state lacks: whether the secret has ended, the earlier storages, and the file of a
//! standalone node.
//!
//! They follow the state, each as an optional section, in an order that stored backups fix.

use std::io;
use std::sync::Arc;

use weft_admin::api::ConfigSource as _;
use weft_base::state::DataFolder;
use weft_base::state::files::{Backup, EXTRA_AUTHORITIES, STORAGES};
use weft_cluster::membership::has_rotated_keys;
use weft_cluster::ownership::State;
use weft_config::auth::AccessLink;
use weft_config::{Edit, LoadedConfig, Records, SharedConfig};

use super::peers::HasRotatedKeys;
use super::stored::stored_config;
use super::{ConfigManager, OfflineChange};

/// The first line of the section with the keys of the file.
const FILE_SECTION: Backup = Backup::Section("weft file 1");

/// The number of sections that a backup can have.
const SECTIONS_MAX: usize = 3;

/// The effects of a restore on the configuration.
pub(crate) struct RestoredContents {
    /// Whether the file in the backup had settings that this node's lacks.
    pub(crate) has_added_settings: bool,
    pub(crate) ended_logins: usize,
    /// The links that work again, although they may have been revoked since the backup.
    pub(crate) links: Vec<AccessLink>,
}

impl ConfigManager {
    pub(in crate::app) async fn backup(&self) -> Vec<u8> {
        // A node that has joined after a rotation does not know of it.
        let has_rotated = self.ask_cores(&HasRotatedKeys).await.contains(&true);
        let (mut backup, config) = (self.cluster.backup(), self.in_force());
        if has_rotated || has_rotated_keys(&config.config.data_dir) {
            append_section(&mut backup, EXTRA_AUTHORITIES.backup, b"{}");
        }
        // Without the registry, the footage in earlier storages would vanish.
        if let Some(registry) = self.recording.storage_registry() {
            append_section(&mut backup, STORAGES.backup, &registry);
        }
        if config.document.whole.is_none() {
            // Cannot fail: all map keys are strings.
            append_section(&mut backup, FILE_SECTION, &serde_json::to_vec(&config.local.shared).unwrap_or_default());
        }
        backup
    }
}

/// Whether a key rotation had ended the bootstrap secret.
pub(crate) fn has_ended_secret(backup: &[u8]) -> bool {
    section(backup, EXTRA_AUTHORITIES.backup).is_some()
}

/// Writes the registry of second storages into a new data folder.
pub(crate) fn restore_storages(backup: &[u8], folder: &DataFolder) -> io::Result<()> {
    section(backup, STORAGES.backup).map_or(Ok(()), |registry| weft_recording::restore_registry(registry, folder))
}

/// Ends the saved logins of a restored state, and adds what the file in its backup had and the `loaded` one lacks.
pub(crate) fn restore_contents(
    backup: &[u8],
    state: &mut State,
    loaded: &LoadedConfig,
) -> Result<RestoredContents, String> {
    let read = |state: &State| stored_config(state, loaded).ok_or("the backup needs a newer version of Weft");
    let config = Arc::new(read(state)?);
    let mut wanted = config.document.over(&config.local.shared);
    if let Some(json) = section(backup, FILE_SECTION) {
        let mut earlier: SharedConfig = serde_json::from_slice(json).map_err(|_| "the backup is damaged")?;
        // A file may have had the keys of records.
        Records::take_from(&mut earlier.global);
        // Links must not end because the new file lacks what they were based on. Users follow that file as they would after
        // a reload, so one whom it has dismissed stays out.
        let records = config.document.over(&earlier).records;
        wanted = config.document.over(&config.local.shared.completed_from(earlier));
        wanted.records = records;
    }
    let ended_logins = std::mem::take(&mut wanted.records.logins).len();
    let change = OfflineChange::apply(state, &config, Edit::Restore(wanted.into()));
    let change = change.map_err(|error| format!("its settings conflict with this node's file: {error}"))?;
    let links = read(state)?.records.links.into_iter().filter(|link| !link.time_left().is_zero()).collect();
    Ok(RestoredContents { has_added_settings: !change.differences.is_empty(), ended_logins, links })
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
    let mut sections = backup.rsplit(|byte| *byte == 0).take(SECTIONS_MAX);
    sections.find_map(|section| section.strip_prefix(line.as_bytes())?.strip_prefix(b"\n"))
}
