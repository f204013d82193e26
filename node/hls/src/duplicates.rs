//! Agrees with the other nodes on which of them counts a viewer.
//!
//! Behind a load balancer, one viewer has a session on several nodes. The node that admitted it counts it. If that node
//! no longer has it, the one with the lowest id does. Only nodes that resumed a session from its token have to ask, so
//! viewers that stay on one node cause no queries.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use weft_base::query::{self, Callers, PeerQuery, QueryRouter};
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::NodeId;

use super::server::HlsServer;
use super::session::Session;

/// How soon a newly resumed session is checked. Until then it is counted here too.
const NEW_INTERVAL: Duration = Duration::from_secs(1);

/// How often all resumed sessions are checked, because the node that counted one may have lost it.
const ALL_INTERVAL: Duration = Duration::from_secs(5);

/// Ids per query, which is limited to 64 KB.
const IDS_MAX: usize = 1500;

/// How long the other nodes have to respond. Without a response, the viewer is counted here.
const QUERY_TIMEOUT: Duration = Duration::from_millis(500);

/// The response lists the positions of the sessions that the receiver counts in place of the sender.
#[derive(Serialize, Deserialize)]
struct HlsViewers(Vec<Uuid>);

impl PeerQuery for HlsViewers {
    const NAME: &str = "hlsViewers";
    const CALLERS: Callers = Callers::Trusted;
    type Response = Vec<usize>;
}

/// Marks the sessions that another node counts, until the node stops.
pub(super) async fn mark(server: Arc<HlsServer>, cluster: Cluster) {
    let (mut checked, mut all_checked) = (HashSet::new(), Instant::now());
    loop {
        tokio::time::sleep(NEW_INTERVAL).await;
        if all_checked.elapsed() >= ALL_INTERVAL {
            (checked, all_checked) = (HashSet::new(), Instant::now());
        }
        let mut due = server.sessions.resumed();
        due.retain(|session| checked.insert(session.record.id));
        // A session leaves its path when it is dropped, which must not wait for the responses.
        let ids: Vec<Uuid> = due.into_iter().map(|session| session.record.id).collect();
        for ids in ids.chunks(IDS_MAX) {
            check(&server, &cluster, ids).await;
        }
    }
}

async fn check(server: &HlsServer, cluster: &Cluster, ids: &[Uuid]) {
    // An edge accepts only its own tokens.
    let responses = query::ask_trusted(cluster, &HlsViewers(ids.to_vec()), QUERY_TIMEOUT).await;
    let elsewhere: HashSet<usize> = responses.parts.into_iter().flat_map(|part| part.answer).collect();
    for (position, id) in ids.iter().enumerate() {
        if let Some(session) = server.sessions.peek(id) {
            session.set_counted_elsewhere(elsewhere.contains(&position));
        }
    }
}

pub(super) fn add_queries(server: &Arc<HlsServer>, router: &mut QueryRouter) {
    router.add(server, async |server, caller, HlsViewers(ids)| counted_here(&server, caller.node, &ids));
}

fn counted_here(server: &HlsServer, from: NodeId, ids: &[Uuid]) -> Option<Vec<usize>> {
    let own = *server.node.get()?;
    let has_precedence = |session: Arc<Session>| !session.record.details.is_resumed || own < from;
    let counted = (0..ids.len()).filter(|at| server.sessions.peek(&ids[*at]).is_some_and(has_precedence));
    Some(counted.collect())
}
