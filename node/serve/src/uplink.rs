//! An edge's requests to the core nodes, for work that needs a secret which it does not have.

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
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
    pub(crate) async fn ask<R: DeserializeOwned>(&self, request: &impl Serialize, within: Duration) -> Option<R> {
        let (client, deadline) = (self.0.as_ref()?.query_client(), Instant::now() + within);
        let question = serde_json::to_vec(request).ok()?;
        for core in client.nearest_cores() {
            let left = deadline.checked_duration_since(Instant::now())?;
            let responses = client.query_slowly(vec![(core, question.clone())], left).await;
            if let Some(response) = responses.parts.first().and_then(|it| serde_json::from_slice(&it.answer).ok()) {
                return Some(response);
            }
        }
        None
    }
}
