//! Finds out who has the CA key, so that its last holder is not removed.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use weft_base::query::{self, Callers, PeerQuery, QueryRouter};
use weft_cluster::membership::{Cluster, has_authority};
use weft_cluster::ownership::NodeId;
use weft_cluster::task::spawn_blocking;

const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_EVERY: Duration = Duration::from_millis(200);

/// A node that has just joined fetches the key within this time.
const FETCH_TIME: Duration = Duration::from_secs(5);

#[derive(Serialize, Deserialize)]
struct HoldsCaKey;

impl PeerQuery for HoldsCaKey {
    const NAME: &str = "holdsCaKey";
    const CALLERS: Callers = Callers::Core;
    type Response = bool;
}

pub(super) fn add_queries(data_dir: &Path, router: &mut QueryRouter) {
    router.add(&data_dir.to_owned(), async |data_dir, _, HoldsCaKey| Some(holds_key(data_dir).await));
}

/// Whether a node has the key, and all other core nodes still report after a while that they lack it.
pub(super) async fn is_last_holder(cluster: &Cluster, data_dir: &Path, node: NodeId) -> bool {
    let deadline = Instant::now() + FETCH_TIME;
    loop {
        let holds_it = holds_key(data_dir.to_owned()).await;
        if holds_it && node != cluster.id() {
            return false;
        }
        let responses = query::ask_trusted(cluster, &HoldsCaKey, QUERY_TIMEOUT).await;
        let others = responses.parts.iter().filter(|part| part.answer).map(|part| part.node);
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
