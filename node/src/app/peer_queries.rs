//! Queries between nodes, for the API, the console, hooks, certificates and protocol servers.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use serde::Deserialize;
use weft_admin::acme::{AcmeQuery, AcmeState};
use weft_admin::api::{
    self, AuditPeerRequest, AuthPeerRequest, Console, HistoryRequest, PeerNodes, PeerRequest, ReportRequest,
};
use weft_cluster::membership::Cluster;
use weft_cluster::mesh::IncomingQuery;
use weft_cluster::ownership::{MemberState, NodeId, OwnershipClient as _, PathScope};
use weft_cluster::query::{MeteredResponses, QueryResponses};
use weft_cluster::relay::CallingEdge;
use weft_cluster::task::spawn_local;
use weft_media::snapshot::SnapshotQuery;
use weft_proto::id::PathName;
use weft_serve::auth::AuthDelegation;
use weft_serve::camera::CameraQuery;
use weft_serve::hooks::{Hooks, WebhookDelegation};
use weft_serve::server::PeerResponder;

use super::camera_news::CameraNewsQuery;
use super::cameras::DiscoveryRequest;
use super::cluster_api::label;
use super::configuration::{ConfigQuery, TrialRequest};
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
    Audit(AuditPeerRequest),
    Offer(OfferRequest),
    Move(MoveQuery),
    Rebalance(RebalanceRequest),
    Snapshot(SnapshotQuery),
    Login(AuthDelegation),
    Webhook(WebhookDelegation),
    Camera(CameraQuery),
    CameraNews(CameraNewsQuery),
    Discovery(DiscoveryRequest),
    Trial(TrialRequest),
    Config(ConfigQuery),
}

impl PeerQuery {
    /// Returns the query as an edge may make it. An edge can be stolen, so it gets no keys, changes no setting, and
    /// reaches only its own paths.
    fn for_edge(self, cluster: &Cluster, edge: &CallingEdge) -> Option<Self> {
        let owns =
            |path| cluster.state().read().paths().get(&path).is_some_and(|it| it.owner_node() == Some(edge.node));
        let is_permitted = match &self {
            Self::Api(_) | Self::Console(_) => true,
            Self::CameraNews(news) => news.paths().all(|path| edge.scope.contains(path)),
            Self::Hooks(request) => request.path().is_some_and(owns),
            Self::History(_) | Self::Auth(AuthPeerRequest::AuthCounters) => !edge.scope.is_empty(),
            Self::Login(_) | Self::Webhook(_) => !cluster.is_edge(),
            // An offer is only taken from the path's owner, and the owner checks that the edge may pull the source.
            Self::Offer(OfferRequest::OfferSource { path, .. } | OfferRequest::SourceAttempts { path })
            | Self::Move(MoveQuery::SuspendSource { path } | MoveQuery::ResumeSource { path })
            | Self::Camera(CameraQuery { camera_of: path, .. })
            | Self::Snapshot(SnapshotQuery::Snapshot { path, .. }) => edge.scope.contains(path),
            Self::Offer(OfferRequest::ListenForSources { paths }) => paths.iter().all(|path| edge.scope.contains(path)),
            Self::Discovery(_) | Self::Trial(_) | Self::Config(_) | Self::Audit(_) => false,
            Self::Move(_) | Self::Rebalance(_) | Self::Acme(_) | Self::Auth(AuthPeerRequest::RefreshJwks) => false,
        };
        match self {
            Self::Api(request) => request.for_edge().map(Self::Api),
            query => is_permitted.then_some(query),
        }
    }
}

/// How long the console shows a metered edge's report before it asks for another.
const METERED_REPORT_LIFETIME: Duration = Duration::from_secs(30);

/// The other nodes, over the mesh.
pub(super) struct MeshPeers {
    cluster: Cluster,
    reports: MeteredResponses,
}

impl MeshPeers {
    pub(super) const fn new(cluster: Cluster) -> Self {
        Self { cluster, reports: MeteredResponses::new(METERED_REPORT_LIFETIME) }
    }
}

impl PeerNodes for MeshPeers {
    fn query_all(&self, question: Vec<u8>, within: Duration) -> BoxFuture<'_, QueryResponses> {
        async move { self.cluster.query_client().query_all(&question, within).await }.boxed()
    }

    fn poll_all(&self, question: Vec<u8>, within: Duration) -> BoxFuture<'_, QueryResponses> {
        async move { self.cluster.query_client().poll_all(&question, within, &self.reports).await }.boxed()
    }

    fn query_unmetered(&self, question: Vec<u8>, within: Duration) -> BoxFuture<'_, QueryResponses> {
        async move { self.cluster.query_client().query_unmetered(&question, within).await }.boxed()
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
    let (cameras, finder) = (backends.node.services.cameras.clone(), backends.finder.clone());
    let configuration = backends.config.clone();
    let (mut queries, cluster) = (cluster.queries(), cluster.clone());
    spawn_local(async move {
        while let Some(inquiry) = queries.recv().await {
            // Skip queries whose sender has given up.
            if !inquiry.is_wanted() {
                continue;
            }
            let query = serde_json::from_slice::<PeerQuery>(&inquiry.question).ok();
            // A sender that is not in this node's log yet may be an edge.
            let edge = CallingEdge::of(&cluster.state().read(), inquiry.from);
            let query = match &edge {
                Some(edge) => query.and_then(|query| query.for_edge(&cluster, edge)),
                None => query,
            };
            let is_from_edge = edge.is_some();
            let scope = edge.map_or_else(|| PathScope::all().clone(), |edge| edge.scope);
            let answer = match query {
                Some(PeerQuery::Login(request)) => {
                    let (auth, edge) = (auth.clone(), CallingEdge { node: inquiry.from, scope });
                    reply_later(async move { auth.answer_edge(&edge, request).await }, inquiry);
                    continue;
                }
                Some(PeerQuery::Webhook(request)) => {
                    let edge = label(&cluster.state().read(), inquiry.from);
                    reply_later(hooks.clone().answer_edge(edge, scope, request), inquiry);
                    continue;
                }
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
                Some(PeerQuery::Camera(query)) => {
                    reply_later(cameras.clone().answer(query), inquiry);
                    continue;
                }
                Some(PeerQuery::Discovery(DiscoveryRequest::DiscoverCameras)) => {
                    reply_later(finder.clone().answer(), inquiry);
                    continue;
                }
                Some(PeerQuery::Trial(request)) => {
                    reply_later(request.answer(), inquiry);
                    continue;
                }
                Some(PeerQuery::Config(query)) => {
                    reply_later(configuration.clone().answer(query), inquiry);
                    continue;
                }
                Some(PeerQuery::Api(request)) => api::answer(&*source, &scope, request).await,
                Some(PeerQuery::Console(request)) => {
                    reply_later(console.clone().answer(scope, request), inquiry);
                    continue;
                }
                Some(PeerQuery::History(request)) => {
                    reply_later(console.clone().answer_history(request), inquiry);
                    continue;
                }
                Some(PeerQuery::Audit(request)) => request.answer(&source.services.audit),
                Some(PeerQuery::CameraNews(news)) => news.answer(&source.services, is_from_edge),
                Some(PeerQuery::Acme(query)) => acme.answer(query),
                Some(PeerQuery::Hooks(request)) => super::hooks::answer(&hooks, &request),
                Some(PeerQuery::Auth(request)) => api::answer_auth(&auth, request),
                None => {
                    // Otherwise it is a query from a newer node, or one that an edge may not make.
                    if let Some(answer) = servers.iter().find_map(|server| server(inquiry.from, &inquiry.question)) {
                        spawn_local(answer.map(|answer| inquiry.answer(answer)));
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
    spawn_local(answer.map(|answer| answer.map(|answer| inquiry.answer(answer))));
}
