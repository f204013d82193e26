//! The cluster-wide key for signing viewer tokens.

use std::sync::Arc;
use std::time::Duration;

use tracing::debug;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::{Entry, TokenSigningKey};
use weft_proto::wire::ROAMING_LEVEL;

use super::HlsServer;

/// Timeout for one proposal of the key.
const SIGNING_KEY_WAIT: Duration = Duration::from_secs(2);

/// Delay before checking for the key again.
const SIGNING_KEY_RETRY: Duration = Duration::from_millis(20);

/// Poll interval for the cluster's level while it has nodes of an older release.
const LEVEL_POLL: Duration = Duration::from_secs(1);

/// Agrees on a key with the cluster and installs it, then enables roaming tokens once all nodes support them.
pub(super) async fn share(server: Arc<HlsServer>, cluster: Cluster) {
    let key = loop {
        if let Some(key) = cluster.state().read().signing_key() {
            break key;
        }
        // The first proposal wins, and later ones have no effect.
        let proposed = cluster.propose(Entry::Seal { key: TokenSigningKey(random()) }, SIGNING_KEY_WAIT).await;
        if let Err(error) = proposed {
            debug!(%error, "the cluster's key for HLS session tokens is not available yet");
        }
        // This node applies the committed entry a moment later.
        tokio::time::sleep(SIGNING_KEY_RETRY).await;
    };
    server.signer.share(&key.0);
    let may_have_old_nodes = || {
        let state = cluster.state().read();
        state.members().iter().len() > 1 && state.level() < ROAMING_LEVEL
    };
    while may_have_old_nodes() {
        tokio::time::sleep(LEVEL_POLL).await;
    }
    server.signer.roam();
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
