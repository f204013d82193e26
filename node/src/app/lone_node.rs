//! Decides what a node that has run alone does when it is configured for a cluster.
//!
//! With footage, changes through the API or a past member, it keeps its own cluster, and the others join that. Otherwise it
//! has nothing to lose: it sets its log aside and starts like a new node. If its bootstrap peers are not there yet, it
//! serves alone, and restarts when they come.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::timeout;
use tracing::{error, info};
use weft_base::exit::Exit;
use weft_base::state::files::AWAITS_PEERS;
use weft_base::state::{DataFolder, StateFile};
use weft_base::sys;
use weft_cluster::membership::{BootstrapMode, BootstrapOptions, PeerSearch, set_cluster_aside};
use weft_cluster::{Clock, Storage};
use weft_config::{LoadedConfig, Mode};
use weft_recording::has_footage;

use super::configuration::has_only_file;
use super::{Node, StartError, cluster};

/// The marker's content once the peers are there. They may be restarting too, so the next start does not look again.
const FOUND: &[u8] = b"found";

/// Peers that respond within this time save the node a restart.
const FIRST_LOOK: Duration = Duration::from_millis(2500);

/// How long a node that has found its peers goes without serving. They may have to restart too.
const FORMATION_MAX: Duration = Duration::from_secs(15);

/// A search for peers beside a node that serves alone.
pub(super) struct PeerWait {
    search: PeerSearch,
}

/// How a node starts.
pub(super) enum StartMode {
    /// As configured, however long that takes.
    Configured,
    /// It serves alone, and looks for its peers.
    Alone(PeerWait),
    /// It has found its peers, and serves alone again if they do not form a cluster with it.
    WithPeers,
}

/// Prepares the data folder. If the node is to serve alone for now, also changes the mode in `options`.
/// `has_settings` turns true with the first change of a setting. Blocks, before anything else runs on this thread.
pub(super) async fn prepare(
    loaded: &LoadedConfig,
    folder: &DataFolder,
    options: &mut BootstrapOptions,
    clock: Clock,
    has_settings: Arc<AtomicBool>,
) -> Result<StartMode, StartError> {
    let Some(storage) = options.storage.clone() else { return Ok(StartMode::Configured) };
    let failed = |error| StartError::data(&loaded.config.data_dir, error);
    let mark = marker(folder).read().map_err(StartError::State)?;
    let has_waited = mark.is_some() && expects_peers(options);
    // The last start has set the log aside, and then no cluster has formed.
    let has_failed_to_form = has_waited && options.state.cluster.is_none() && !storage.has_log().map_err(failed)?;
    let is_unused = has_failed_to_form || is_unused(loaded, options, has_waited);
    if !is_unused || !expects_peers(options) || loaded.config.mode != Mode::Cluster {
        if is_unused {
            set_aside(&storage, options).await.map_err(failed)?;
        }
        marker(folder).remove().map_err(failed)?;
        return Ok(StartMode::Configured);
    }

    marker(folder).write(b"").map_err(failed)?;
    if mark.as_deref() != Some(FOUND) {
        let has_changes = move || has_settings.load(Ordering::Relaxed);
        let search = options.look_for_peers(cluster::facts(&loaded.config), clock, has_changes).map_err(failed)?;
        let mut wait = PeerWait { search };
        let Ok(found) = timeout(FIRST_LOOK, wait.search()).await else {
            // Without cluster keys, the node leaves the cluster port to the search.
            if options.state.cluster.is_some() || has_failed_to_form {
                set_aside(&storage, options).await.map_err(failed)?;
            }
            info!("this node serves alone until its bootstrap peers are there");
            options.mode = BootstrapMode::Alone;
            return Ok(StartMode::Alone(wait));
        };
        found?;
    }
    set_aside(&storage, options).await.map_err(failed)?;
    Ok(StartMode::WithPeers)
}

const fn expects_peers(options: &BootstrapOptions) -> bool {
    matches!(options.mode, BootstrapMode::Bootstrap { expect: 2.., .. })
}

/// Whether the node has run alone, is to enter a cluster, and loses nothing by that.
fn is_unused(loaded: &LoadedConfig, options: &BootstrapOptions, has_waited: bool) -> bool {
    (expects_peers(options) || matches!(options.mode, BootstrapMode::Token(_)))
        && options.solitary_state().is_some_and(|state| has_only_file(&state, loaded))
        && (has_waited || !has_footage(&loaded.config))
}

impl StartMode {
    /// Waits for `joining`. If this node has served alone, and its peers have gone again, it restarts to serve alone.
    pub(super) async fn join<T>(
        &self,
        folder: &DataFolder,
        joining: impl Future<Output = Result<T, StartError>>,
    ) -> Result<T, StartError> {
        if !matches!(self, Self::WithPeers) {
            return joining.await;
        }
        let Ok(joined) = timeout(FORMATION_MAX, joining).await else {
            let next = if sys::restart_on_exit() { "restarting" } else { "start this node again" };
            return Err(StartError::Cluster(format!("the cluster has not formed in time: {next}")));
        };
        let joined = joined?;
        marker(folder).remove().map_err(StartError::State)?;
        Ok(joined)
    }

    /// Completes when the search for peers ends; never if there is none. Safe to cancel.
    pub(super) async fn search_end(&mut self) -> Result<(), StartError> {
        match self {
            Self::Alone(wait) => wait.search().await,
            Self::Configured | Self::WithPeers => std::future::pending().await,
        }
    }
}

async fn set_aside(storage: &Storage, options: &mut BootstrapOptions) -> io::Result<()> {
    let aside = set_cluster_aside(storage, &mut options.state).await?;
    info!("this node has only run alone, and can join a cluster; its former log is in {}", aside.display());
    Ok(())
}

/// Exists from the start of the wait. Footage from after that does not count, or nodes that record while they wait would
/// each keep a cluster.
fn marker(folder: &DataFolder) -> StateFile<[u8]> {
    StateFile::new(folder, AWAITS_PEERS)
}

impl PeerWait {
    async fn search(&mut self) -> Result<(), StartError> {
        let ended =
            (&mut self.search).await.map_err(|_| StartError::Cluster("the search for peers has stopped".into()))?;
        ended.map_err(|error| StartError::Cluster(error.to_string()))
    }
}

impl Node {
    /// Stops a node that has served alone, so that its next start enters the cluster.
    pub(super) async fn restart_for_peers(self, search: Result<(), StartError>) -> Exit {
        if search.is_ok() {
            // Without this mark, the next start only looks for the peers again.
            let _ = marker(&self.data_folder).save_in_background(FOUND).await;
        }
        match search {
            Ok(()) if sys::restart_on_exit() => info!("the bootstrap peers are there: restarting as a cluster node"),
            Ok(()) => error!("the bootstrap peers are there: start this node again, unless it is a service"),
            Err(error) => error!("{error}"),
        }
        self.stop().await;
        // A service manager restarts the node only after a failure.
        Exit::Failure
    }
}
