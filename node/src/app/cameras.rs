//! Connects cameras to the recorder, and searches for them on any node.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use tracing::warn;
use weft_admin::api::{ApiError, CameraSearch};
use weft_base::query::{self, Callers, PeerQuery, QueryRouter};
use weft_base::text::sanitize;
use weft_cluster::membership::Cluster;
use weft_cluster::task::spawn_local_on;
use weft_proto::id::PathName;
use weft_recording::archive::Archive;
use weft_serve::camera::{Cameras, ClipCause, DiscoveredCamera};

use super::sources::ProtocolClients;

/// How long another node has for a search, which may wait for others.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(15);

/// Asks a node to search its networks.
#[derive(Serialize, Deserialize)]
struct DiscoverCameras;

impl PeerQuery for DiscoverCameras {
    const NAME: &str = "discoverCameras";
    const CALLERS: Callers = Callers::Trusted;
    type Response = SearchResult;
}

type SearchResult = Result<Vec<DiscoveredCamera>, String>;

/// Searches for cameras.
pub(super) struct CameraFinder {
    cluster: Cluster,
    clients: ProtocolClients,
    /// One search runs at a time, because cheap cameras crash under many probes.
    turn: Mutex<()>,
}

/// Lets cameras start clips and take commands from other nodes. Call it on the control thread.
pub(super) fn start(cameras: &Cameras, cluster: &Cluster, archive: Archive) {
    let control_thread = actix_rt::Arbiter::current();
    cameras.start(cluster.clone(), move |path, cause, length| {
        let archive = archive.clone();
        spawn_local_on(&control_thread, async move || record_clip(archive, path, cause, length).await);
    });
}

async fn record_clip(archive: Archive, path: PathName, cause: ClipCause, length: Duration) {
    match cause {
        ClipCause::Fallback => archive.record_fallback(&path, length),
        ClipCause::Event => {
            if let Err(error) = archive.camera_event(&path, length).await {
                warn!(%path, "a camera's event is not recorded: {error}");
            }
        }
        ClipCause::Label(label) => {
            if let Err(error) = archive.label_camera_event(&path, label, length).await {
                warn!(%path, "searches will not find a camera's event: {error}");
            }
        }
    }
}

impl CameraFinder {
    pub(super) fn new(cluster: Cluster, clients: ProtocolClients) -> Self {
        Self { cluster, clients, turn: Mutex::default() }
    }

    pub(super) fn add_queries(self: &Arc<Self>, router: &mut QueryRouter) {
        router.add(self, async |finder, _, DiscoverCameras| Some(finder.search().await));
    }

    async fn search(&self) -> SearchResult {
        let _turn =
            tokio::time::timeout(SEARCH_TIMEOUT / 2, self.turn.lock()).await.map_err(|_| "it is busy with others")?;
        let search =
            self.clients.values().find_map(|client| client.discover()).ok_or("it has no client for cameras")?;
        search.await.map_err(|error| error.to_string())
    }

    async fn search_on(&self, name: Option<String>) -> Result<SearchResult, ApiError> {
        let Some(name) = name else { return Ok(self.search().await) };
        let node = self.cluster.state().read().named(&name);
        let node = node.ok_or_else(|| ApiError::NotFound(format!("no node is named `{}`", sanitize(&name))))?;
        if node == self.cluster.id() {
            return Ok(self.search().await);
        }
        let result = query::ask(&self.cluster, node, &DiscoverCameras, SEARCH_TIMEOUT).await;
        Ok(result.unwrap_or_else(|error| Err(format!("it {error}"))))
    }
}

impl CameraSearch for CameraFinder {
    fn discover(&self, node: Option<String>) -> BoxFuture<'_, Result<Vec<DiscoveredCamera>, ApiError>> {
        let failed = |why| ApiError::Unavailable(format!("the node cannot search for cameras: {why}"));
        self.search_on(node).map(move |result| result?.map_err(failed)).boxed()
    }
}
