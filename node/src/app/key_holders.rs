//! Finds out who has the CA key, so that its last holder is not removed.

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::time::{Instant, sleep};
use weft_cluster::membership::{Cluster, has_authority};
use weft_cluster::ownership::NodeId;
use weft_cluster::task::spawn_blocking;
use weft_serve::server::PeerResponder;

const QUERY: &[u8] = br#""holdsCaKey""#;
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_EVERY: Duration = Duration::from_millis(200);

/// A node that has just joined fetches the key within this time.
const FETCH_TIME: Duration = Duration::from_secs(5);

pub(super) fn responder(cluster: Cluster, data_dir: PathBuf) -> PeerResponder {
    Box::new(move |from, query| {
        let is_asked = query == QUERY && cluster.state().read().is_core(from);
        is_asked.then(|| holds_key(data_dir.clone()).map(|holds| holds.to_string().into_bytes()).boxed_local())
    })
}

/// Whether a node has the key, and all other core nodes still report after a while that they lack it.
pub(super) async fn is_last_holder(cluster: &Cluster, data_dir: &Path, node: NodeId) -> bool {
    let deadline = Instant::now() + FETCH_TIME;
    loop {
        let holds_it = holds_key(data_dir.to_owned()).await;
        if holds_it && node != cluster.id() {
            return false;
        }
        let responses = cluster.query_client().query_core(QUERY, QUERY_TIMEOUT).await;
        let others = responses.parts.iter().filter(|part| part.answer == "true").map(|part| part.node);
        let is_last = responses.missing.is_empty() && others.chain(holds_it.then(|| cluster.id())).eq([node]);
        if !is_last || Instant::now() >= deadline {
            return is_last;
        }
        sleep(POLL_EVERY).await;
    }
}

async fn holds_key(data_dir: PathBuf) -> bool {
    spawn_blocking(move || has_authority(&data_dir)).await.unwrap_or(false)
}
