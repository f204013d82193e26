//! The key under which all nodes of a cluster sign the tokens of viewers.

use std::sync::Arc;
use std::time::Duration;

use tracing::debug;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::{Entry, TokenSigningKey};
use weft_proto::wire::ROAMING_LEVEL;

use super::HlsServer;

/// How long an agreement on the key of all nodes may take before it is tried again.
const SIGNING_KEY_WAIT: Duration = Duration::from_secs(2);

/// How soon an agreement is looked for again.
const SIGNING_KEY_RETRY: Duration = Duration::from_millis(20);

/// How soon the cluster's level is looked at again, while it has nodes of an older release.
const LEVEL_AGAIN: Duration = Duration::from_secs(1);

/// Has the cluster agree on a key, and signs with it from then on. Tokens become good for every address once all nodes understand that.
pub(super) async fn share(server: Arc<HlsServer>, cluster: Cluster) {
    let key = loop {
        if let Some(key) = cluster.state().read().signing_key() {
            break key;
        }
        // Whichever node comes first: the others' keys change nothing.
        let proposed = cluster.propose(Entry::Seal { key: TokenSigningKey(random()) }, SIGNING_KEY_WAIT).await;
        if let Err(error) = proposed {
            debug!(%error, "the cluster's key for HLS session tokens is not available yet");
        }
        // What was agreed is known here a moment later.
        tokio::time::sleep(SIGNING_KEY_RETRY).await;
    };
    server.signer.share(&key.0);
    let others_may_not_know = || {
        let state = cluster.state().read();
        state.members().iter().len() > 1 && state.level() < ROAMING_LEVEL
    };
    while others_may_not_know() {
        tokio::time::sleep(LEVEL_AGAIN).await;
    }
    server.signer.roam();
}

/// A new key.
pub(super) fn random() -> [u8; 32] {
    let mut key = [0; 32];
    if aws_lc_rs::rand::fill(&mut key).is_err() {
        // Two ids are 244 random bits from the same source of the system, asked in another way.
        let ids = [uuid::Uuid::new_v4(), uuid::Uuid::new_v4()];
        key = ids.map(uuid::Uuid::into_bytes).concat().try_into().unwrap_or(key);
    }
    key
}
