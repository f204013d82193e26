//! Tries a source that is not saved yet, on a thread and a fabric of its own.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, oneshot};
use weft_admin::api::{ConfigError, SourceTrial};
use weft_base::query::{self, Callers, PeerQuery};
use weft_cluster::fitness::Task;
use weft_cluster::ownership::{NodeId, SourceRule};
use weft_config::{Config, Draft, Edit, LoadSource, Mode, Override, OverrideValue};
use weft_proto::id::PathName;

use super::commit_plan::invalid;
use super::{ConfigManager, blocking};
use crate::app::cluster_api::label;
use crate::app::inspect_url;

/// Sources that are tried at once.
const TRIALS_MAX: usize = 4;

/// Somebody is waiting for the result.
const READ_TIMEOUT_MAX: Duration = Duration::from_secs(8);

/// How long another node has for it.
const PEER_TIMEOUT: Duration = Duration::from_secs(40);

/// Asks the node that would pull a source to try it.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TrySource {
    try_source: String,
    fingerprint: Option<[u8; 32]>,
}

impl PeerQuery for TrySource {
    const NAME: &str = "trySource";
    const CALLERS: Callers = Callers::Trusted;
    const IS_FLAT: bool = true;
    type Response = SourceTrial;
}

impl ConfigManager {
    pub(super) async fn trial(
        &self,
        edit: Edit,
        path: PathName,
        is_privileged: bool,
    ) -> Result<SourceTrial, ConfigError> {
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
        let found = config.path(&path).and_then(|(_, path)| Some((path.pulled()?.clone(), path.node_rule())));
        let (source, rule) = found.ok_or_else(|| invalid("only a `source` with a URL can be tried".into()))?;
        let is_standalone = config.mode == Mode::Standalone;
        let Some(node) = self.node_for(&rule).filter(|_| !is_standalone) else { return try_here(config, path).await };
        let request = TrySource { try_source: source.url, fingerprint: source.fingerprint };
        let trial = query::ask(&self.cluster, node, &request, PEER_TIMEOUT).await;
        let name = label(&self.cluster.state().read(), node);
        Ok(trial.unwrap_or_else(|error| SourceTrial::failed(format!("node {name} {error}"))))
    }

    /// Another node that may pull a source, if this one may not.
    fn node_for(&self, rule: &SourceRule) -> Option<NodeId> {
        let state = self.cluster.state().read();
        let permitted = state.members().iter().map(|(node, _)| node).filter(|node| rule.permits(&state, *node));
        let best = permitted.min_by_key(|node| (*node != self.cluster.id(), !Task::Own.is_open_to(&state, *node)));
        best.filter(|node| *node != self.cluster.id())
    }
}

impl TrySource {
    pub(super) async fn run(self) -> Option<SourceTrial> {
        let fingerprint: String = self.fingerprint.iter().flatten().map(|byte| format!("{byte:02x}")).collect();
        let keys = [
            ("paths.url.source", self.try_source),
            ("paths.url.sourceFingerprint", fingerprint),
            ("readTimeout", format!("{}s", READ_TIMEOUT_MAX.as_secs())),
        ];
        let set =
            |(key, value): (&str, String)| Override { flag: key.into(), change: OverrideValue::Set(key.into(), value) };
        let overrides = keys.into_iter().filter(|(_, value)| !value.is_empty()).map(set).collect();
        let loaded = blocking(move || Config::load(&LoadSource { overrides, ..LoadSource::default() })).await.ok()?;
        let trial = try_here(loaded.ok()?.config, PathName::new("url").ok()?).await;
        Some(trial.unwrap_or_else(|error| SourceTrial::failed(error.to_string())))
    }
}

async fn try_here(config: Config, path: PathName) -> Result<SourceTrial, ConfigError> {
    static RUNNING: Semaphore = Semaphore::const_new(TRIALS_MAX);
    let busy = || ConfigError::Unavailable("too many sources are being tried: try again later".into());
    let slot = RUNNING.try_acquire().map_err(|_| busy())?;
    let (sender, trial) = oneshot::channel();
    let thread = std::thread::Builder::new().name("source trial".into()).spawn(move || {
        let _ = sender.send(inspect_url::try_source(&config, path));
        drop(slot);
    });
    thread.map_err(|_| busy())?;
    trial.await.map_err(|_| ConfigError::Internal("trying the source has failed".into()))
}
