//! Tells the nodes that may take a path over when it last had a publisher, for the forwards with `fillerFor`.
//!
//! Nothing waits for this. A node that has heard nothing forwards no filler.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tokio::time::sleep;
use weft_base::query::{Callers, PeerQuery, QueryRouter};
use weft_cluster::membership::Cluster;
use weft_proto::id::PathName;
use weft_serve::forward::ForwardRegistry;
use weft_serve::session::Services;

use super::camera_news::send;

/// After an owner's death, the filler may end this much too early.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The sender's paths whose forwards may still carry the filler.
#[derive(Serialize, Deserialize)]
struct RecentShows(Vec<RecentShow>);

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct RecentShow {
    path: String,
    /// For how long it has had no publisher. A date would depend on the nodes' clocks.
    absent_millis: u64,
}

impl PeerQuery for RecentShows {
    const NAME: &str = "recentShows";
    const CALLERS: Callers = Callers::Any;
    type Response = bool;
}

/// Reports this node's shows for as long as it runs.
pub(super) async fn share(services: Arc<Services>, forwards: ForwardRegistry, cluster: Cluster) {
    let fabric = &services.fabric;
    loop {
        sleep(REPORT_INTERVAL).await;
        let config = services.config.load_full();
        let limit = |path: &PathName| config.path(path)?.1.forward.longest_filler();
        let mut absences = forwards.shows().update(Instant::now(), |path| fabric.is_online_here(path), limit);
        absences.retain(|(path, _)| fabric.is_published_here(path));
        let reports = absences
            .into_iter()
            .map(|(path, absence)| RecentShow { path: path.to_string(), absent_millis: absence.as_millis() as u64 });
        send(&cluster, reports.collect(), |show| &show.path, RecentShows);
    }
}

/// Takes the reports of other nodes in.
pub(super) fn add_queries(forwards: &ForwardRegistry, cluster: &Cluster, router: &mut QueryRouter) {
    router.add(&(forwards.clone(), cluster.clone()), async |(forwards, cluster), caller, RecentShows(shows)| {
        let state = cluster.state().read();
        // A node that was frozen or cut off may still have a publisher, and must not restart a broadcast.
        for show in shows.iter().filter(|show| caller.owns(&state, &show.path)) {
            let online_at = Instant::now().checked_sub(Duration::from_millis(show.absent_millis));
            if let (Ok(path), Some(online_at)) = (PathName::new(&show.path), online_at) {
                forwards.shows().note(&path, online_at);
            }
        }
        Some(true)
    });
}
