//! An edge's requests to the core nodes, for work that needs a secret which it does not have.

use std::time::Duration;

use tokio::time::Instant;
use weft_base::query::{self, PeerQuery};
use weft_cluster::membership::Cluster;

/// Sends requests to the nearest core node. The default reaches none. Cheap to clone.
#[derive(Clone, Default)]
pub struct Uplink(Option<Cluster>);

/// The error for a request that got no response.
pub(crate) const NO_CORE: &str = "this edge needs a core node for it, and none responds";

impl Uplink {
    /// Uses the cluster's mesh.
    pub const fn new(cluster: Cluster) -> Self {
        Self(Some(cluster))
    }

    /// Whether a core node is within reach.
    pub(crate) fn is_up(&self) -> bool {
        self.0.as_ref().is_some_and(|cluster| !cluster.query_client().nearest_cores().is_empty())
    }

    /// Tries one core node after another. The request must be safe to repeat.
    pub(crate) async fn ask<Q: PeerQuery>(&self, request: &Q, within: Duration) -> Option<Q::Response> {
        let cluster = self.0.as_ref()?;
        let deadline = Instant::now() + within;
        for core in cluster.query_client().nearest_cores() {
            let left = deadline.checked_duration_since(Instant::now())?;
            if let Ok(response) = query::ask_slowly(cluster, core, request, left).await {
                return Some(response);
            }
        }
        None
    }
}
