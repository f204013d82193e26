//! Keeps a configuration file from starting without the users that were added while it ran.
//!
//! The data folder is relative to the working folder by default, so the same command elsewhere finds none. The new folder
//! cannot know of the old one, so the link between a file and its folder is kept in the system user's home.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

use tracing::debug;
use weft_base::state::DataFolder;
use weft_base::sys::{self, ReadAccess};
use weft_config::users::id_of;
use weft_config::{EffectiveConfig, LoadedConfig, Origin};

/// The record of the data folder that has the users of this node's file.
pub(super) struct LastFolder {
    /// `None` without a file, a data folder or a home.
    record: Option<PathBuf>,
    folder: DataFolder,
    /// Whether a flag or a variable names the folder, which then is no accident.
    is_named: bool,
    /// What this process has last recorded.
    has_users: Option<bool>,
}

impl LastFolder {
    /// Blocks.
    pub(super) fn of(loaded: &LoadedConfig, folder: &DataFolder) -> Self {
        let record = match &loaded.file {
            Some(file) if folder.path().is_some() => record_of(file),
            _ => None,
        };
        Self {
            record,
            folder: folder.clone(),
            is_named: matches!(loaded.place("dataDir"), Origin::CommandLine(_) | Origin::Environment(_)),
            has_users: None,
        }
    }

    /// Fails if the node is about to leave its users behind in another folder. Blocks.
    pub(super) fn check(&self) -> io::Result<()> {
        let (Some(record), Some(new)) = (&self.record, self.folder.path()) else { return Ok(()) };
        if self.is_named || self.folder.has_state() {
            return Ok(());
        }
        // A folder that was deleted or moved has been given up on purpose.
        let Some(last) = fs::read_to_string(record).ok().filter(|last| DataFolder::at(Path::new(last)).has_state())
        else {
            return Ok(());
        };
        Err(io::Error::other(format!(
            "this configuration file last ran with the data folder {last}, which has users that the file lacks, and \
             {0} is new: start with `--data {last}` to keep them, or with `--data {0}` to do without them",
            new.display()
        )))
    }

    /// Records whether the folder has users or other rules of access that the file does not have. Blocks if that has changed.
    pub(super) fn update(&mut self, config: &EffectiveConfig) {
        let (Some(record), Some(folder)) = (&self.record, self.folder.path()) else { return };
        let has_users = config.has_own_access_rules();
        if self.has_users.replace(has_users) == Some(has_users) {
            return;
        }
        let result = if has_users { write(record, folder) } else { remove(record, folder) };
        if let Err(error) = result {
            // Services and containers often have no home that can be written, and name their folder anyway.
            debug!(%error, "cannot remember the data folder in {}", record.display());
        }
    }
}

/// The place follows the XDG Base Directory Specification on all systems.
fn record_of(file: &Path) -> Option<PathBuf> {
    let named = env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|state| state.is_absolute());
    let state = named.or_else(|| Some(env::home_dir()?.join(".local/state")))?;
    let name = id_of(&file.canonicalize().ok()?.to_string_lossy());
    Some(state.join("weft/data-folders").join(name.to_string()))
}

fn write(record: &Path, folder: &Path) -> io::Result<()> {
    sys::fs::create_folders(record.parent().unwrap_or(record), ReadAccess::Owner)?;
    fs::write(record, folder.to_string_lossy().as_bytes())
}

/// A trial with another folder must not end the protection of the real one.
fn remove(record: &Path, folder: &Path) -> io::Result<()> {
    let is_own = fs::read_to_string(record).is_ok_and(|last| Path::new(&last) == folder);
    if is_own { fs::remove_file(record) } else { Ok(()) }
}
