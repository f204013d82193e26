//! The steps of a start that need no cluster: reading the configuration, binding the ports and opening the data folder.

use std::sync::Arc;

use tracing::info;
use weft_admin::acme::AcmeService;
use weft_admin::metrics::MetricsServer;
use weft_base::state::DataFolder;
use weft_cluster::Clock;
use weft_config::{LoadSource, LoadedConfig};
use weft_recording::playback::PlaybackServer;
use weft_serve::io::worker::admission::Admission;
use weft_serve::server::Sockets;

use crate::app::last_folder::LastFolder;
use crate::app::servers::PROTOCOLS;
use crate::app::storage::{self, NodeStorage};
use crate::app::{StartError, configuration, control};

/// The node's own configuration and its data folder.
pub(super) struct NodeSetup {
    /// The file, with the edits that are stored in the folder.
    pub(super) loaded: LoadedConfig,
    pub(super) source: LoadSource,
    pub(super) data_folder: DataFolder,
    pub(super) last_folder: LastFolder,
}

impl NodeSetup {
    /// Finds the data folder, and applies the edits that are stored in it.
    pub(super) fn read(loaded: LoadedConfig, mut source: LoadSource) -> Result<Self, StartError> {
        let data_folder = storage::find_folder(&loaded.config, &source)?;
        let last_folder = LastFolder::of(&loaded, &data_folder);
        last_folder.check().map_err(StartError::State)?;
        let loaded = configuration::read(loaded, &mut source, &data_folder).map_err(StartError::State)?;
        Ok(Self { loaded, source, data_folder, last_folder })
    }

    /// Locks the data folder, and records this start in it.
    pub(super) async fn open_storage(&self, clock: Clock) -> Result<NodeStorage, StartError> {
        let storage = storage::open(&self.loaded.config, &self.data_folder, clock).await?;
        info!(id = %storage.state.id, incarnation = storage.state.incarnation, "node starting");
        Ok(storage)
    }
}

/// The sockets of all servers, which accept no clients yet.
pub(super) struct BoundPorts {
    /// The number of workers that the protocols' sockets are bound for.
    pub(super) workers: usize,
    pub(super) admission: Arc<Admission>,
    pub(super) acme: AcmeService,
    /// One for each of [`PROTOCOLS`].
    pub(super) protocols: Vec<Sockets>,
    pub(super) api: Sockets,
    pub(super) metrics: Sockets,
    pub(super) playback: Sockets,
}

impl BoundPorts {
    pub(super) fn bind(setup: &NodeSetup) -> Result<Self, StartError> {
        let config = &setup.loaded.config;
        let cores = || std::thread::available_parallelism().map_or(1, usize::from);
        let workers = config.workers.unwrap_or_else(cores).max(1);
        let admission = Admission::start();
        // ACME comes first, because the other ports may serve its certificate.
        let acme = AcmeService::bind(config, &setup.data_folder, admission.clone())?;
        let protocols = PROTOCOLS.iter().map(|protocol| protocol.bind(config, &acme.unbound(), workers));
        let protocols = protocols.collect::<Result<Vec<_>, _>>()?;
        let api = control::bind(config, &acme.unbound())?;
        let metrics = MetricsServer::bind(config, &acme.unbound())?;
        let playback = PlaybackServer::bind(config, &acme.unbound())?;
        Ok(Self { workers, admission, acme, protocols, api, metrics, playback })
    }

    /// Logs the addresses.
    pub(super) fn announce(&self) {
        self.protocols.iter().chain([&self.api, &self.metrics, &self.playback]).for_each(Sockets::announce);
    }
}
