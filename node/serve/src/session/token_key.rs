//! The cluster-wide key for signing viewer tokens.

use std::sync::Arc;
use std::time::Duration;

use tracing::debug;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::{Entry, TokenSigningKey};

use super::Services;

/// Timeout for one proposal of the key.
const SIGNING_KEY_WAIT: Duration = Duration::from_secs(2);

/// Delay before checking for the key again.
const SIGNING_KEY_RETRY: Duration = Duration::from_millis(20);

/// Poll interval for the key.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Keeps the cluster's key installed. An edge has a key of its own instead.
pub async fn share(services: Arc<Services>, cluster: Cluster) {
    let mut installed = None;
    loop {
        let key = agree(&cluster).await;
        if installed.replace(key) != Some(key) {
            services.signer.share(&key.0);
        }
        if cluster.identity().is_none() {
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the cluster's key, and proposes one if there is none.
async fn agree(cluster: &Cluster) -> TokenSigningKey {
    loop {
        if let Some(key) = cluster.state().read().signing_key() {
            return key;
        }
        // The first proposal wins, and later ones have no effect. Only a core node may make one.
        let seal = Entry::Seal { key: TokenSigningKey(random()) };
        if cluster.is_core()
            && let Err(error) = cluster.propose(seal, SIGNING_KEY_WAIT).await
        {
            debug!(%error, "the cluster's key for session tokens is not available yet");
        }
        // This node applies the committed entry a moment later.
        tokio::time::sleep(if cluster.is_edge() { POLL_INTERVAL } else { SIGNING_KEY_RETRY }).await;
    }
}

/// Generates a random key.
pub(super) fn random() -> [u8; 32] {
    let mut key = [0; 32];
    if aws_lc_rs::rand::fill(&mut key).is_err() {
        // Fall back to two UUIDs, which hold 244 bits from the system's generator through a different API.
        let ids = [uuid::Uuid::new_v4(), uuid::Uuid::new_v4()];
        key = ids.map(uuid::Uuid::into_bytes).concat().try_into().unwrap_or(key);
    }
    key
}
