//! Keeps a node from opening up because it has joined a cluster that is more open than its own file.
//!
//! The guard starts with an empty data folder and survives restarts. It ends for good once the cluster restricts what the
//! file does, so that an administrator can open the cluster later.

use std::io;

use tracing::warn;
use weft_base::state::files::NEWCOMER;
use weft_base::state::{DataFolder, StateFile};
use weft_cluster::membership::{BootstrapMode, BootstrapOptions};
use weft_cluster::task::spawn_blocking;
use weft_config::auth::{Action, JoinPrecaution};
use weft_config::{EffectiveConfig, LoadedConfig, LocalConfig};
use weft_recording::has_footage;

/// The marker's content if the node had footage when it joined.
const WITH_FOOTAGE: &[u8] = b"footage";

pub(in crate::app) struct NewcomerGuard {
    /// Exists in the data folder while the guard applies.
    marker: Option<StateFile<[u8]>>,
    joins_as_core: bool,
    has_brought_footage: bool,
}

impl NewcomerGuard {
    /// Call it before the node joins. Blocks.
    pub(in crate::app) fn start(
        options: &BootstrapOptions,
        loaded: &LoadedConfig,
        folder: &DataFolder,
    ) -> io::Result<Self> {
        let marker = StateFile::<[u8]>::new(folder, NEWCOMER);
        let joins_as_core = match &options.mode {
            BootstrapMode::Token(token) => !token.is_edge,
            BootstrapMode::Bootstrap { .. } => true,
            BootstrapMode::Alone | BootstrapMode::Found => false,
        };
        if let Some(storage) = &options.storage
            && joins_as_core
            && options.state.cluster.is_none()
            && !LocalConfig::of(loaded).restricted.is_empty()
            && !storage.has_log()?
        {
            marker.write(if has_footage(&loaded.config) { WITH_FOOTAGE } else { b"" })?;
        }
        let content = marker.read()?;
        let has_brought_footage = content.as_deref() == Some(WITH_FOOTAGE);
        Ok(Self { marker: content.is_some().then_some(marker), joins_as_core, has_brought_footage })
    }

    /// Restricts a configuration that may take effect.
    pub(in crate::app) fn restrict(&self, config: &mut EffectiveConfig) {
        config.config.auth.precaution = if config.document.whole.is_none() {
            self.joins_as_core.then_some(JoinPrecaution::HoldClients)
        } else if self.marker.is_some() {
            config.uphold_restrictions();
            let is_exposed = self.has_brought_footage && config.withheld.contains(&Action::Playback);
            is_exposed.then_some(JoinPrecaution::HideFootage)
        } else {
            None
        };
    }

    /// Restricts a configuration that takes effect now, or ends the guard if there is no need.
    pub(in crate::app) fn apply(&mut self, config: &mut EffectiveConfig) {
        self.restrict(config);
        if config.document.whole.is_some()
            && config.withheld.is_empty()
            && let Some(marker) = self.marker.take()
        {
            spawn_blocking(move || {
                marker
                    .remove()
                    .inspect_err(|error| warn!("cannot remove `{}` from the data folder: {error}", NEWCOMER.name))
            });
        }
    }
}
