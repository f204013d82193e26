//! The step of a start in which the node becomes a member of its cluster, which may be a cluster of one.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use tokio::sync::{oneshot, watch};
use weft_admin::problems::ProblemFinding;
use weft_cluster::membership::{BootstrapProgress, Cluster, MemberExit, OwnershipHistory};
use weft_cluster::mesh::faults::Faults;
use weft_cluster::{Clock, Storage};
use weft_config::{Config, EffectiveConfig, LoadedConfig};
use weft_serve::io::telemetry::traces::Traces;
use weft_serve::io::worker::admission::Admission;
use weft_serve::server::Sockets;

use super::setup::{BoundPorts, NodeSetup};
use crate::app::configuration::{self, CommitObserver, DeferredOwnershipEvents, NewcomerGuard};
use crate::app::lone_node::{self, StartMode};
use crate::app::storage::{self, NodeStorage};
use crate::app::{StartError, cluster, control};

/// A node that is a member of its cluster, and serves nothing yet.
pub(super) struct JoinedNode {
    pub(super) cluster: Cluster,
    pub(super) ended: oneshot::Receiver<MemberExit>,
    pub(super) clock: Clock,
    pub(super) traces: Traces,
    pub(super) start_mode: StartMode,
    pub(super) newcomer: NewcomerGuard,
    pub(super) progress: BootstrapProgress,
    pub(super) host: Arc<DeferredOwnershipEvents>,
    pub(super) history: Arc<OwnershipHistory>,
    /// The latest committed revision of the configuration.
    pub(super) agreed: watch::Receiver<u64>,
    agreed_tx: watch::Sender<u64>,
    /// The revision that this node has applied.
    pub(super) in_force_tx: watch::Sender<u64>,
    /// The faults of the mesh, with `chaos`.
    pub(super) mesh_faults: Option<Faults>,
    /// `None` if the node writes no log.
    pub(super) storage: Option<Storage>,
    /// Set if it should write one, but cannot.
    pub(super) unwritable: Option<ProblemFinding>,
}

impl JoinedNode {
    /// Starts the cluster thread, and waits until the node is a member.
    pub(super) async fn join(
        setup: &NodeSetup,
        ports: &BoundPorts,
        storage: NodeStorage,
        clock: Clock,
    ) -> Result<Self, StartError> {
        let NodeSetup { loaded, data_folder, .. } = setup;
        let config = &loaded.config;

        // The cluster thread reports to these, so they exist before it, and before the fabric that `host` forwards to.
        let (in_force_tx, in_force) = watch::channel(0);
        let (agreed_tx, agreed) = watch::channel(0);
        let host = Arc::new(DeferredOwnershipEvents::new(agreed.clone(), in_force));
        let history = Arc::new(OwnershipHistory::new(clock));
        let has_settings = Arc::new(AtomicBool::new(false));
        let observer = Arc::new(CommitObserver {
            history: history.clone(),
            revision: agreed_tx.clone(),
            has_settings: has_settings.clone(),
        });

        let mesh_faults = config.chaos.then(|| Faults::new(clock));
        let mut bootstrap =
            cluster::bootstrap_options(config, storage.state, storage.writer.clone(), mesh_faults.clone())?;
        let replaced = bootstrap.replace_if_outdated(storage::draw_node_id()).await;
        replaced.map_err(|error| StartError::Cluster(error.to_string()))?;
        let start_mode = lone_node::prepare(loaded, data_folder, &mut bootstrap, clock, has_settings).await?;
        // The guard reads the options once they are final, and before joining changes the data folder.
        let newcomer = NewcomerGuard::start(&bootstrap, loaded, data_folder);
        let newcomer = newcomer.map_err(|error| StartError::data(&config.data_dir, error))?;

        let progress = bootstrap.progress.clone();
        let joining = cluster::start(config, bootstrap, storage.disk, clock, host.clone(), observer);
        let joining = start_mode.join(data_folder, joining);
        let (cluster, ended) =
            answering_probes(joining, config, &ports.api, &ports.admission, progress.clone()).await?;
        let traces = Traces::start(&cluster::name(config), &cluster);
        Ok(Self {
            cluster,
            ended,
            clock,
            traces,
            start_mode,
            newcomer,
            progress,
            host,
            history,
            agreed,
            agreed_tx,
            in_force_tx,
            mesh_faults,
            storage: storage.writer,
            unwritable: storage.problem,
        })
    }

    /// Returns the latest revision that the node knows, on top of its own configuration.
    pub(super) fn latest_config(&mut self, loaded: &LoadedConfig) -> EffectiveConfig {
        let mut effective = configuration::begin(loaded, &self.cluster, &self.agreed_tx);
        self.newcomer.apply(&mut effective);
        effective
    }
}

/// Waits until the node has joined its cluster. If that is slow, serves `/health` and `/ready` in the meantime.
async fn answering_probes<T>(
    joining: impl Future<Output = Result<T, StartError>>,
    config: &Config,
    sockets: &Sockets,
    admission: &Arc<Admission>,
    progress: BootstrapProgress,
) -> Result<T, StartError> {
    let (begun, mut joining) = (Instant::now(), pin!(joining));
    if let Ok(joined) = tokio::time::timeout(PROBE_DELAY, &mut joining).await {
        return joined;
    }
    let reason = Arc::new(move || format!("this node is not in a cluster yet: {}", progress.reason()));
    let _serving = control::serve_probes(config, sockets, admission.clone(), begun, reason)?;
    joining.await
}

/// Delay before probes are served. A standalone or rejoining node becomes a member sooner than this.
const PROBE_DELAY: Duration = Duration::from_millis(500);
