//! Node-local keys set through the API. They are stored in the data folder and override the file.

use std::io;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use tracing::{error, warn};
use weft_admin::api::ConfigError;
use weft_base::sys;
use weft_cluster::task::spawn_blocking;
use weft_config::{Config, ConfigErrors, EditError, KeyValues, LoadSource, LoadedConfig};

use super::LocalEditRequest;
use crate::app::Node;
use crate::app::reload_guard::ReloadRisk;

/// The file's name in the data folder.
const FILE: &str = "edits.json";

/// Stores node-local edits on disk.
#[derive(Clone, Debug)]
pub(in crate::app) struct LocalEditStore {
    folder: PathBuf,
}

impl LocalEditStore {
    /// Creates a store in a data folder.
    pub(in crate::app) fn in_folder(folder: &Path) -> Self {
        Self { folder: folder.to_owned() }
    }

    /// Reads the stored edits. A missing file means that there are none.
    fn read(&self) -> io::Result<KeyValues> {
        match std::fs::read(self.folder.join(FILE)) {
            Ok(bytes) => Ok(serde_json::from_slice(&bytes)?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(KeyValues::new()),
            Err(error) => Err(error),
        }
    }

    /// Renames an unusable file, because the next edit would overwrite it.
    fn set_aside(&self) {
        let (file, aside) = (self.folder.join(FILE), self.folder.join(format!("{FILE}.unused")));
        match std::fs::rename(&file, &aside) {
            Ok(()) => warn!("the unused API changes were moved to {}", aside.display()),
            Err(error) => error!("cannot rename the file of unused API changes: {error}"),
        }
    }

    /// Stores the edits atomically.
    fn save(&self, edits: &KeyValues) -> io::Result<()> {
        let (file, new) = (self.folder.join(FILE), self.folder.join(format!("{FILE}.new")));
        weft_cluster::DiskReserve::in_folder(&self.folder).retry(|| {
            let mut out = sys::fs::private_file().create(true).truncate(true).open(&new)?;
            out.write_all(serde_json::to_string_pretty(edits)?.as_bytes())?;
            out.sync_all()
        })?;
        sys::fs::replace_file(&new, &file)
    }
}

/// Reloads the configuration with the stored edits, if there are any. Edits that conflict with a changed file are
/// set aside, and the node logs an error and starts without them.
pub(in crate::app) fn read(loaded: LoadedConfig, source: &mut LoadSource) -> LoadedConfig {
    let store = LocalEditStore::in_folder(&loaded.config.data_dir);
    let edits = match store.read() {
        Ok(edits) if edits.is_empty() => return loaded,
        Ok(edits) => edits,
        Err(error) => {
            error!("cannot read the saved API changes, ignoring them: {error}");
            store.set_aside();
            return loaded;
        }
    };
    let with = LoadSource { edits, ..source.clone() };
    match Config::load(&with) {
        Ok(edited) => {
            *source = with;
            edited
        }
        Err(errors) => {
            errors.0.iter().for_each(|problem| error!("{problem}"));
            error!("the saved API changes conflict with the configuration file and are ignored");
            store.set_aside();
            loaded
        }
    }
}

impl Node {
    /// Applies a change of node-local keys.
    pub(in crate::app) async fn take_edit_request(&mut self, request: LocalEditRequest) {
        let LocalEditRequest { set, unset, reply } = request;
        let mut edits = self.source.edits.clone();
        edits.extend(set);
        unset.iter().for_each(|key| drop(edits.remove(key)));
        let done = self.edit_own(edits).await;
        // The caller may have disconnected.
        let _ = reply.send(done);
    }

    async fn edit_own(&mut self, edits: KeyValues) -> Result<(), ConfigError> {
        let internal = |error: tokio::task::JoinError| ConfigError::Internal(error.to_string());
        let source = LoadSource { edits, ..self.source.clone() };
        let with = source.clone();
        let loaded = spawn_blocking(move || Config::load(&with)).await.map_err(internal)?;
        let loaded = loaded.map_err(|errors| invalid(&errors))?;
        let effective = self.over(&loaded);
        // The file was read again, and may be half written.
        if let Some(risk) = ReloadRisk::of(&self.effective, &effective).filter(|risk| {
            // `api: yes` opens the API on purpose, without any change to the file.
            *risk != ReloadRisk::Opens || effective.local.shared != self.effective.local.shared
        }) {
            return Err(ConfigError::Unavailable(format!("{risk}: try again when it has been reloaded")));
        }
        let prepared = self
            .prepare(&effective.config)
            .map_err(|failure| ConfigError::Edit(EditError::Invalid(failure.to_string())))?;
        let (store, edits) = (LocalEditStore::in_folder(&self.effective.config.data_dir), source.edits.clone());
        match spawn_blocking(move || store.save(&edits)).await.map_err(internal)? {
            Ok(()) => {}
            Err(error) if super::super::start::is_read_only(&error) || error.kind() == io::ErrorKind::NotFound => {
                warn!("the data folder cannot be written ({error}): the change is lost when the node stops");
            }
            Err(error) => return Err(ConfigError::Internal(format!("cannot save the change: {error}"))),
        }
        self.source = source;
        self.take(effective, prepared, "API change");
        Ok(())
    }
}

fn invalid(errors: &ConfigErrors) -> ConfigError {
    let lines: Vec<&str> = errors.0.iter().map(|problem| problem.message.as_str()).collect();
    ConfigError::Edit(EditError::Invalid(lines.join("; ")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn loaded(folder: &Path, text: &str) -> (LoadedConfig, LoadSource) {
        let file = folder.join("weft.yml");
        std::fs::write(&file, format!("dataDir: {}\n{text}", folder.display())).unwrap();
        let source = LoadSource::file(file);
        (Config::load(&source).unwrap(), source)
    }

    #[test]
    fn edits_override_file_after_restart() {
        let folder = tempfile::tempdir().unwrap();
        let edits = LocalEditStore::in_folder(folder.path());
        assert_eq!(edits.read().unwrap(), KeyValues::new());
        edits.save(&KeyValues::from([("readTimeout".to_owned(), json!("7s"))])).unwrap();
        let (first, mut source) = loaded(folder.path(), "readTimeout: 3s\n");
        assert_eq!(first.config.read_timeout.as_secs(), 3);
        assert_eq!(read(first, &mut source).config.read_timeout.as_secs(), 7);
        assert_eq!(source.edits.len(), 1);
    }

    #[test]
    fn conflicting_edits_are_ignored() {
        let folder = tempfile::tempdir().unwrap();
        LocalEditStore::in_folder(folder.path())
            .save(&KeyValues::from([("rtpAddress".to_owned(), json!(":9001"))]))
            .unwrap();
        let (first, mut source) = loaded(folder.path(), "");
        assert_eq!(read(first, &mut source).config.protocol_keys.address("rtpAddress").port, 8000);
        assert!(source.edits.is_empty());
    }
}
