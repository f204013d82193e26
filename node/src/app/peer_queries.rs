//! Connects the API to the other nodes: how it asks them, and what it answers.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use weft_admin::api::{self, ApiSource, PeerNodes};
use weft_base::query::QueryRouter;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::{MemberState, NodeId, OwnershipClient as _};
use weft_cluster::query::{MeteredResponses, QueryResponses};
use weft_proto::id::PathName;

use super::control::ApiBackends;
use super::{camera_news, hooks, show_news};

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

/// Adds the queries of the API's backends, and of the services that all sessions share.
pub(super) fn add_queries(backends: &ApiBackends, cluster: &Cluster, router: &mut QueryRouter) {
    let services = &backends.node.services;
    let source: Arc<dyn ApiSource> = backends.node.clone();
    api::add_queries(&source, &backends.auth, &services.audit, router);
    backends.config.add_queries(router);
    backends.finder.add_queries(router);
    backends.problems.add_queries(router);
    backends.recordings.add_queries(router);
    services.cameras.add_queries(router);
    services.snapshots.add_queries(router, &services.fabric);
    camera_news::add_queries(services, router);
    hooks::add_queries(&services.hooks, router);
    show_news::add_queries(&backends.node.forwards, cluster, router);
    // An edge lacks the secrets for these itself.
    if !cluster.is_edge() {
        backends.auth.add_queries(router);
        services.hooks.add_queries(router, cluster);
    }
}
