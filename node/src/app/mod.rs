//! Ties the node's components together: `start` wires them, `reload` reconfigures them, and this file runs and
//! stops them.

mod access;
mod api;
mod camera_news;
mod cameras;
pub(crate) mod certificates;
mod cluster;
mod cluster_api;
mod configuration;
mod console;
mod control;
mod drain;
mod faults;
mod fleet_api;
mod hooks;
mod inspect_url;
mod key_holders;
mod last_folder;
mod load;
mod lone_node;
mod memory;
mod moves;
mod node_plan;
mod peer_queries;
mod pool;
mod preflight;
mod problems;
mod reload;
mod reload_guard;
mod routing;
mod servers;
mod service_drain;
mod show_news;
mod sites;
mod sources;
mod standby_sources;
mod start;
mod startup_log;
mod storage;
mod transcoders;
mod watch;

use std::io;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch as channel};
use tracing::{error, info, warn};
use weft_admin::acme::AcmeService;
use weft_admin::metrics::MetricsServer;
use weft_base::exit::Exit;
use weft_base::state::DataFolder;
use weft_base::sys::{machine, service, signal};
use weft_cluster::Fabric;
use weft_cluster::membership::{Cluster, MemberExit};
use weft_config::policy::ConfigPolicy;
use weft_config::{EffectiveConfig, LoadSource, LoadedConfig, Mode};
use weft_recording::Recording;
use weft_recording::playback::PlaybackServer;
use weft_serve::audit::AuditTrail;
use weft_serve::auth::AuthManager;
use weft_serve::forward::Forwarder;
use weft_serve::hooks::Hooks;
use weft_serve::io::telemetry::logs::LogLevels;
use weft_serve::io::telemetry::traces::Traces;
use weft_serve::io::worker::WorkerPool;
use weft_serve::io::worker::admission::Admission;
use weft_serve::io::worker::bind::BindError;
use weft_serve::server::{RunningServer, ServerError};

pub(crate) use self::access::summary as access_summary;
pub(crate) use self::cluster::secret;
pub(crate) use self::configuration::{
    OfflineChange, has_ended_secret, own_edits, restore_contents, restore_storages, stored_config,
};
pub(crate) use self::inspect_url::inspect_source;
pub use self::memory::ReleasingAllocator;
pub(crate) use self::preflight::{doubtful, missing};
pub(crate) use self::problems::machine::FREE_BYTES_MIN;
pub(crate) use self::problems::voters::describe_spare;
pub use self::startup_log::greet;

use self::configuration::{ConfigManager, DeferredOwnershipEvents, LocalEditRequest, NewcomerGuard};
use crate::limits::{HANDOVER_TIMEOUT, SHUTDOWN_TIMEOUT};

/// Runs a node until a termination signal arrives. The configuration is reloaded from `source` when it changes.
pub fn serve(loaded: LoadedConfig, source: LoadSource, levels: LogLevels) -> Exit {
    if rustls::crypto::aws_lc_rs::default_provider().install_default().is_err() {
        warn!("a TLS crypto provider is already installed");
    }
    machine::prepare_process();
    let system = actix_rt::System::new();
    system.block_on(async move {
        // A pool node may wait long for its cluster, and the first process of a container ignores unhandled signals.
        let is_pool = loaded.config.mode == Mode::Pool;
        let mut end = pin!(signal::terminated());
        let started = tokio::select! {
            biased;
            () = &mut end, if is_pool => {
                info!("stopped before it served");
                return Exit::Ok;
            }
            started = Node::start(loaded, source, levels) => started,
        };
        match started {
            Ok(node) => node.run(end).await,
            Err(failure) => {
                error!("{failure}");
                failure.exit()
            }
        }
    })
}

/// Why a node failed to start.
#[derive(Debug, thiserror::Error)]
enum StartError {
    #[error(transparent)]
    Server(#[from] ServerError),
    #[error("data folder {folder}: {error}")]
    Data { folder: String, error: io::Error },
    #[error(
        "another process uses the data folder {0}: stop it, give this node its own folder with --data, or run it without \
         one with --ephemeral"
    )]
    Locked(String),
    /// The error names the file and the remedy.
    #[error(transparent)]
    State(io::Error),
    #[error("{0}")]
    Cluster(String),
}

impl StartError {
    fn data(folder: &Path, error: io::Error) -> Self {
        let folder = folder.display().to_string();
        if error.kind() == io::ErrorKind::ResourceBusy { Self::Locked(folder) } else { Self::Data { folder, error } }
    }

    const fn exit(&self) -> Exit {
        match self {
            Self::Server(ServerError::Bind(BindError::Taken { .. })) => Exit::PortTaken,
            Self::Server(ServerError::Bind(_)) | Self::Cluster(_) => Exit::Failure,
            Self::Data { .. } | Self::Locked(_) | Self::State(_) => Exit::DataFolder,
            Self::Server(_) => Exit::Configuration,
        }
    }
}

/// A running node.
struct Node {
    /// The applied configuration.
    effective: EffectiveConfig,
    configuration: Arc<ConfigManager>,
    /// The latest committed revision of the configuration.
    agreed: channel::Receiver<u64>,
    /// Changes to node-local keys from the API.
    edit_requests: mpsc::Receiver<LocalEditRequest>,
    host: Arc<DeferredOwnershipEvents>,
    newcomer: NewcomerGuard,
    start_mode: lone_node::StartMode,
    source: LoadSource,
    data_folder: DataFolder,
    last_folder: last_folder::LastFolder,
    /// A reload that relaxes access, delayed in case the file is incomplete.
    delayed_reload: Option<reload::DelayedReload>,
    /// The latest reload, if it has failed and is to be repeated.
    failed_reload: Option<reload::FailedReload>,
    /// Why the latest reload has changed nothing.
    reload_failure: problems::SharedFindings,
    taken_ports: problems::SharedFindings,
    levels: LogLevels,
    fabric: Fabric,
    policy: Arc<ConfigPolicy>,
    auth: Arc<AuthManager>,
    pool: WorkerPool,
    /// One for each of [`servers::PROTOCOLS`].
    servers: Vec<RunningServer>,
    control: control::ApiServer,
    acme: AcmeService,
    metrics: MetricsServer,
    playback: PlaybackServer,
    recording: Arc<Recording>,
    traces: Traces,
    sources: sources::SourceManager,
    forwarder: Forwarder,
    hooks: Arc<Hooks>,
    audit: Arc<AuditTrail>,
    admission: Arc<Admission>,
    cluster: Cluster,
    /// Fires when the node stops being a member of its cluster.
    ended: tokio::sync::oneshot::Receiver<MemberExit>,
}

impl Node {
    async fn run(mut self, mut end: impl Future<Output = ()> + Unpin) -> Exit {
        let mut watch = watch::ConfigWatcher::start();
        watch.set(self.files());
        self.report_file();
        loop {
            let reload_at = self.delayed_reload.as_ref().map(|delayed| delayed.due);
            let retry_at = self.failed_reload.as_ref().map(|failed| failed.retry_at);
            tokio::select! {
                () = &mut end => break,
                Ok(why) = &mut self.ended => {
                    error!("{why}");
                    if why == MemberExit::Outdated && weft_base::sys::restart_on_exit() {
                        info!("restarting to join as a new member");
                    }
                    self.stop().await;
                    return Exit::Failure;
                }
                search = self.start_mode.search_end() => return self.restart_for_peers(search).await,
                Ok(()) = self.agreed.changed() => self.follow().await,
                Some(request) = self.edit_requests.recv() => {
                    self.take_edit_request(request).await;
                    watch.set(self.files());
                }
                () = tokio::time::sleep_until(reload_at.unwrap_or_else(tokio::time::Instant::now)), if reload_at.is_some() => {
                    self.reload(watch::ReloadTrigger::Change).await;
                    watch.set(self.files());
                }
                trigger = watch.changed(retry_at) => {
                    self.reload(trigger).await;
                    watch.set(self.files());
                }
            }
        }
        if service::is_service() {
            self.drain_before_stop().await;
        } else if self.cluster.is_pool() {
            tokio::select! {
                () = self.drain_before_stop() => {}
                () = signal::terminated() => info!("a second signal ends the drain"),
            }
        }
        self.stop().await
    }

    async fn stop(self) -> Exit {
        info!("stopping");
        // Resign first, so that the new leader replicates the remaining changes. Then promote standbys before their
        // publishers are disconnected.
        let hand_over = async {
            self.cluster.resign().await;
            self.cluster.hand_to_standbys(HANDOVER_TIMEOUT).await
        };
        if let Ok(Ok(paths @ 1..)) = tokio::time::timeout(HANDOVER_TIMEOUT, hand_over).await {
            info!(paths, "paths handed over to standbys on other nodes");
        }
        self.hooks.stop_paths();
        tokio::join!(self.forwarder.stop(), self.sources.stop());
        self.fabric.shut_down();
        let deadline = tokio::time::Instant::now() + SHUTDOWN_TIMEOUT;
        // Do not wait for relays: they reopen as long as they have readers.
        while self
            .fabric
            .list()
            .iter()
            .any(|path| self.fabric.is_published_here(&path.name) || !path.readers.is_empty())
        {
            if tokio::time::Instant::now() >= deadline {
                warn!("some sessions did not end in time; closing their connections");
                break;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        self.fabric.close_relays().await;
        // An edge's last events need a core node to sign them.
        if self.cluster.is_edge() {
            self.hooks.finish().await;
        }
        self.cluster.leave().await;
        self.pool.stop();
        self.recording.finish().await;
        self.audit.finish().await;
        self.hooks.finish().await;
        self.traces.finish().await;
        info!("stopped");
        Exit::Ok
    }
}
