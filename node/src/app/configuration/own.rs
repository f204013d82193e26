//! Node-local keys set through the API. They are stored in the data folder and override the file until it agrees.

use std::io;

use tracing::{error, warn};
use weft_admin::api::ConfigError;
use weft_base::state::files::EDITS;
use weft_base::state::{DataFolder, StateFile};
use weft_cluster::task::spawn_blocking;
use weft_config::{Config, ConfigErrors, EditError, KeyValues, LoadSource, LoadedConfig};

use super::LocalEditRequest;
use crate::app::Node;
use crate::app::reload_guard::ReloadRisk;

pub(crate) fn store(folder: &DataFolder) -> StateFile<KeyValues> {
    StateFile::new(folder, EDITS)
}

/// Reloads the configuration with the stored edits, if there are any. Edits that conflict with a changed file are
/// set aside, and the node logs an error and starts without them. Fails if they cannot be read, because they may close
/// ports or require TLS.
pub(in crate::app) fn read(
    loaded: LoadedConfig,
    source: &mut LoadSource,
    folder: &DataFolder,
) -> io::Result<LoadedConfig> {
    let edits = store(folder).read()?.unwrap_or_default();
    if edits.is_empty() {
        return Ok(loaded);
    }
    let with = LoadSource { edits, ..source.clone() };
    match Config::load(&with) {
        Ok(edited) => {
            *source = with;
            if end_agreed(&mut source.edits, &edited) {
                store(folder).save(&source.edits);
            }
            Ok(edited)
        }
        Err(errors) => {
            errors.0.iter().for_each(|problem| error!("{problem}"));
            error!("the saved API changes conflict with the configuration file and are ignored");
            match store(folder).set_aside("unused") {
                Ok(()) => warn!("the unused API changes were moved to {}.unused in the data folder", EDITS.name),
                Err(error) => error!("cannot rename the file of unused API changes: {error}"),
            }
            Ok(loaded)
        }
    }
}

/// Removes the edits that the file agrees with. Returns whether there were any.
fn end_agreed(edits: &mut KeyValues, loaded: &LoadedConfig) -> bool {
    loaded.agreed_edits().filter_map(|key| edits.remove(key)).count() > 0
}

impl Node {
    /// Ends the edits that a reloaded file agrees with.
    pub(in crate::app) async fn end_agreed_edits(&mut self, loaded: &LoadedConfig) {
        if end_agreed(&mut self.source.edits, loaded) {
            // A failure is listed as a problem, and the next start tries again.
            let _ = store(&self.data_folder).save_in_background(&self.source.edits).await;
        }
    }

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
        let mut source = LoadSource { edits, ..self.source.clone() };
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
        end_agreed(&mut source.edits, &loaded);
        let file = store(&self.data_folder);
        let edits = source.edits.clone();
        let written = spawn_blocking(move || file.write(&edits)).await.map_err(internal)?;
        written.map_err(|error| ConfigError::Unavailable(format!("cannot save the change: {error}")))?;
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
    use std::path::Path;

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
        let place = tempfile::tempdir().unwrap();
        let folder = DataFolder::at(place.path());
        store(&folder).write(&KeyValues::from([("readTimeout".to_owned(), json!("7s"))])).unwrap();
        let (first, mut source) = loaded(place.path(), "readTimeout: 3s\n");
        assert_eq!(first.config.read_timeout.as_secs(), 3);
        assert_eq!(read(first, &mut source, &folder).unwrap().config.read_timeout.as_secs(), 7);
        assert_eq!(source.edits.len(), 1);
    }

    #[test]
    fn conflicting_edits_are_ignored() {
        let place = tempfile::tempdir().unwrap();
        let folder = DataFolder::at(place.path());
        store(&folder).write(&KeyValues::from([("rtpAddress".to_owned(), json!(":9001"))])).unwrap();
        let (first, mut source) = loaded(place.path(), "");
        assert_eq!(read(first, &mut source, &folder).unwrap().config.protocol_keys.address("rtpAddress").port, 8000);
        assert!(source.edits.is_empty());
    }

    #[test]
    fn damaged_edits_stop_the_start() {
        let place = tempfile::tempdir().unwrap();
        std::fs::write(place.path().join(EDITS), r#"{"rtmp": false,"#).unwrap();
        let (first, mut source) = loaded(place.path(), "");
        let error = read(first, &mut source, &DataFolder::at(place.path())).unwrap_err().to_string();
        assert!(error.contains("edits.json") && error.contains("repair it"), "{error}");
    }
}
