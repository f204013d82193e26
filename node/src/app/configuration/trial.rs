//! Tries a source that is not saved yet, on a thread and a fabric of its own.

use std::time::Duration;

use tokio::sync::{Semaphore, oneshot};
use weft_admin::api::{ConfigError, SourceTrial};
use weft_config::{Config, Draft, Edit, PathSource};
use weft_proto::id::PathName;

use super::plan::invalid;
use super::{ConfigManager, blocking};
use crate::app::inspect_url;

/// Sources that are tried at once.
const TRIALS_MAX: usize = 4;

/// Somebody is waiting for the result.
const READ_TIMEOUT_MAX: Duration = Duration::from_secs(8);

impl ConfigManager {
    pub(super) async fn trial(
        &self,
        edit: Edit,
        path: PathName,
        is_privileged: bool,
    ) -> Result<SourceTrial, ConfigError> {
        static RUNNING: Semaphore = Semaphore::const_new(TRIALS_MAX);
        let busy = || ConfigError::Unavailable("too many sources are being tried: try again later".into());
        let slot = RUNNING.try_acquire().map_err(|_| busy())?;
        let base = self.newest().await?;
        let mut draft = Draft::new(base.clone());
        let prepared = draft.prepare(&edit)?;
        if !is_privileged {
            let protected = draft.protected_key(&prepared);
            self.guesses.lock().admit(protected.is_some(), self.clock.now())?;
            protected.map_or(Ok(()), |key| Err(ConfigError::Protected(key)))?;
        }
        let paths = blocking(move || draft.accept(prepared).map(|_| draft.paths().clone())).await??;
        let config =
            Config { paths, read_timeout: base.config.read_timeout.min(READ_TIMEOUT_MAX), ..base.config.clone() };
        if !config.path(&path).is_some_and(|(_, path)| matches!(path.source, PathSource::Pulled(_))) {
            return Err(invalid("only a `source` with a URL can be tried".into()));
        }
        let (sender, trial) = oneshot::channel();
        let thread = std::thread::Builder::new().name("source trial".into()).spawn(move || {
            let _ = sender.send(inspect_url::try_source(&config, path));
            drop(slot);
        });
        thread.map_err(|_| busy())?;
        trial.await.map_err(|_| ConfigError::Internal("trying the source has failed".into()))
    }
}
