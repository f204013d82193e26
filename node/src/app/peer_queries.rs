//! Queries between nodes, for the API, the console, hooks, certificates and protocol servers.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use serde::Deserialize;
use weft_admin::acme::{AcmeQuery, AcmeState};
use weft_admin::api::{self, AuthPeerRequest, Console, HistoryRequest, PeerNodes, PeerRequest, ReportRequest};
use weft_cluster::membership::Cluster;
use weft_cluster::mesh::IncomingQuery;
use weft_cluster::ownership::{MemberState, NodeId, OwnershipClient as _};
use weft_cluster::query::QueryResponses;
use weft_media::snapshot::SnapshotQuery;
use weft_proto::id::PathName;
use weft_serve::hooks::Hooks;
use weft_serve::server::PeerResponder;

use super::control::ApiBackends;
use super::hooks::ReaderQueryRequest;
use super::moves::{MoveQuery, RebalanceRequest};
use super::offers::{OfferRequest, SourceOffers};

/// Any query. Only the inner value is on the wire, so the inner names must be unique.
#[derive(Deserialize)]
#[serde(untagged)]
enum PeerQuery {
    Api(PeerRequest),
    Console(ReportRequest),
    History(HistoryRequest),
    Acme(AcmeQuery),
    Hooks(ReaderQueryRequest),
    Auth(AuthPeerRequest),
    Offer(OfferRequest),
    Move(MoveQuery),
    Rebalance(RebalanceRequest),
    Snapshot(SnapshotQuery),
}

impl PeerQuery {
    /// Returns the query as an edge may make it. An edge can be stolen, so it gets no keys and changes nothing.
    fn for_edge(self, cluster: &Cluster, edge: NodeId) -> Option<Self> {
        let is_its =
            |path| cluster.state().read().paths().get(&path).is_some_and(|record| record.owner_node() == Some(edge));
        match self {
            Self::Api(request) => request.for_edge().map(Self::Api),
            Self::Hooks(ref request) => request.path().is_some_and(is_its).then_some(self),
            // An offer is only taken from the path's owner.
            Self::Console(_) | Self::History(_) | Self::Auth(AuthPeerRequest::AuthCounters) | Self::Offer(_) => {
                Some(self)
            }
            // An edge may read any stream.
            Self::Snapshot(_) => Some(self),
            // The owner checks that the edge may pull the source.
            Self::Move(MoveQuery::SuspendSource { .. } | MoveQuery::ResumeSource { .. }) => Some(self),
            Self::Move(_) | Self::Rebalance(_) | Self::Acme(_) | Self::Auth(AuthPeerRequest::RefreshJwks) => None,
        }
    }
}

/// The other nodes, over the mesh.
pub(super) struct MeshPeers {
    cluster: Cluster,
}

impl MeshPeers {
    pub(super) const fn new(cluster: Cluster) -> Self {
        Self { cluster }
    }
}

impl PeerNodes for MeshPeers {
    fn query_all(&self, question: Vec<u8>, within: Duration) -> BoxFuture<'_, QueryResponses> {
        async move { self.cluster.query_client().query_all(&question, within).await }.boxed()
    }

    fn query_each(&self, questions: Vec<(NodeId, Vec<u8>)>, within: Duration) -> BoxFuture<'_, QueryResponses> {
        self.cluster.query_client().query_each(questions, within).boxed()
    }

    fn owner(&self, path: &str) -> Option<String> {
        let path = PathName::new(path).ok()?;
        self.cluster.owner(&path).map(|(node, _)| node)
    }

    fn is_absent_edge(&self, label: &str) -> bool {
        let state = self.cluster.state().read();
        let mut named = state.members().iter().filter(|(_, member)| member.facts.name == label).peekable();
        named.peek().is_some() && named.all(|(node, member)| state.is_edge(node) && member.state == MemberState::Down)
    }

    fn referral(&self) -> Option<String> {
        super::sites::referral(&self.cluster)
    }
}

/// Spawns a task on this thread that serves peers' queries. They are handled in sequence because none of them has
/// to wait. The console's reports, offers and moves of sources, and the servers' queries take longer, and get their
/// own tasks.
pub(super) fn answer(
    backends: &ApiBackends,
    console: Arc<Console>,
    acme: Rc<AcmeState>,
    hooks: Arc<Hooks>,
    offers: Arc<SourceOffers>,
    servers: Vec<PeerResponder>,
    cluster: &Cluster,
) {
    let (source, auth, balance) = (backends.node.clone(), backends.auth.clone(), backends.balance.clone());
    let (snapshots, fabric) = (backends.node.services.snapshots.clone(), backends.node.fabric.clone());
    let (mut queries, cluster) = (cluster.queries(), cluster.clone());
    actix_rt::spawn(async move {
        while let Some(inquiry) = queries.recv().await {
            // Skip queries whose sender has given up.
            if !inquiry.is_wanted() {
                continue;
            }
            let query = serde_json::from_slice::<PeerQuery>(&inquiry.question).ok();
            // A sender that is not in this node's log yet may be an edge.
            let is_core = cluster.state().read().is_core(inquiry.from);
            let answer = match query
                .and_then(|query| if is_core { Some(query) } else { query.for_edge(&cluster, inquiry.from) })
            {
                Some(PeerQuery::Offer(request)) => {
                    reply_later(offers.clone().answer(inquiry.from, request), inquiry);
                    continue;
                }
                Some(PeerQuery::Move(query)) => {
                    reply_later(balance.moves.clone().answer(inquiry.from, query), inquiry);
                    continue;
                }
                Some(PeerQuery::Rebalance(request)) => {
                    reply_later(balance.rebalancer.clone().answer(request), inquiry);
                    continue;
                }
                Some(PeerQuery::Snapshot(query)) => {
                    reply_later(snapshots.clone().answer(fabric.clone(), query), inquiry);
                    continue;
                }
                Some(PeerQuery::Api(request)) => api::answer(&*source, request).await,
                Some(PeerQuery::Console(request)) => {
                    reply_later(console.clone().answer(request), inquiry);
                    continue;
                }
                Some(PeerQuery::History(request)) => {
                    reply_later(console.clone().answer_history(request), inquiry);
                    continue;
                }
                Some(PeerQuery::Acme(query)) => acme.answer(query),
                Some(PeerQuery::Hooks(request)) => super::hooks::answer(&hooks, &request),
                Some(PeerQuery::Auth(request)) => api::answer_auth(&auth, request),
                None => {
                    // Otherwise it is a query from a newer node, or one that an edge may not make.
                    if let Some(answer) = servers.iter().find_map(|server| server(inquiry.from, &inquiry.question)) {
                        actix_rt::spawn(answer.map(|answer| inquiry.answer(answer)));
                    }
                    continue;
                }
            };
            if let Some(answer) = answer {
                inquiry.answer(answer);
            }
        }
    });
}

/// Responds from a new task, once `answer` is ready.
fn reply_later(answer: impl Future<Output = Option<Vec<u8>>> + 'static, inquiry: IncomingQuery) {
    actix_rt::spawn(answer.map(|answer| answer.map(|answer| inquiry.answer(answer))));
}
