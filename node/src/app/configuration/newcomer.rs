//! Keeps a node from opening up because it has joined a cluster that is more open than its own file.
//!
//! The guard starts with an empty data folder and survives restarts. It ends for good once the cluster restricts what the
//! file does, so that an administrator can open the cluster later.

use std::io;
use std::path::PathBuf;

use tracing::warn;
use weft_cluster::membership::{BootstrapMode, BootstrapOptions};
use weft_config::{EffectiveConfig, LocalConfig};

/// Exists in the data folder while the guard applies.
const MARKER: &str = "newcomer";

/// Has the marker's path while the guard applies.
pub(in crate::app) struct NewcomerGuard(Option<PathBuf>);

impl NewcomerGuard {
    /// Call it before the node joins.
    pub(in crate::app) async fn start(options: &BootstrapOptions, local: &LocalConfig) -> io::Result<Self> {
        let joins_as_core = match &options.mode {
            BootstrapMode::Token(token) => !token.is_edge,
            BootstrapMode::Bootstrap { .. } => true,
            BootstrapMode::Alone | BootstrapMode::Found => false,
        };
        if let Some(storage) = &options.storage
            && joins_as_core
            && options.state.cluster.is_none()
            && !local.restricted.is_empty()
            && !storage.has_log()?
        {
            storage.replace(MARKER, Vec::new()).await.map_err(io::Error::other)??;
        }
        let marker = options.folder.join(MARKER);
        Ok(Self(marker.exists().then_some(marker)))
    }

    /// Restricts a configuration that may take effect.
    pub(in crate::app) fn restrict(&self, config: &mut EffectiveConfig) {
        if self.0.is_some() && config.document.whole.is_some() {
            config.uphold_restrictions();
        }
    }

    /// Restricts a configuration that takes effect now, or ends the guard if there is no need.
    pub(in crate::app) fn apply(&mut self, config: &mut EffectiveConfig) {
        self.restrict(config);
        if config.document.whole.is_some()
            && config.withheld.is_empty()
            && let Some(marker) = self.0.take()
        {
            tokio::task::spawn_blocking(move || {
                std::fs::remove_file(&marker).inspect_err(|error| warn!("cannot remove {}: {error}", marker.display()))
            });
        }
    }
}
