//! Queries between nodes, for the API, the console, hooks and certificates.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use serde::Deserialize;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::{NodeId, OwnershipClient as _};
use weft_cluster::query::QueryResponses;
use weft_proto::id::PathName;

use super::control::ApiBackends;
use super::hooks::ReaderQueryRequest;
use crate::admin::acme::{AcmeQuery, AcmeState};
use crate::admin::api::{self, AuthPeerRequest, Console, PeerNodes, PeerRequest, ReportRequest};
use crate::hooks::Hooks;

/// Any query. Only the inner value is on the wire, so the inner names must be unique.
#[derive(Deserialize)]
#[serde(untagged)]
enum PeerQuery {
    Api(PeerRequest),
    Console(ReportRequest),
    Acme(AcmeQuery),
    Hooks(ReaderQueryRequest),
    Auth(AuthPeerRequest),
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
}

/// Spawns a task on this thread that serves peers' queries. They are handled in sequence because none of them has
/// to wait. The console's reports take longer and get their own task.
pub(super) fn answer(
    backends: &ApiBackends,
    console: Arc<Console>,
    acme: Rc<AcmeState>,
    hooks: Arc<Hooks>,
    cluster: &Cluster,
) {
    let (source, auth) = (backends.node.clone(), backends.auth.clone());
    let mut queries = cluster.queries();
    actix_rt::spawn(async move {
        while let Some(inquiry) = queries.recv().await {
            // Skip queries whose sender has given up.
            if !inquiry.is_wanted() {
                continue;
            }
            let answer = match serde_json::from_slice(&inquiry.question) {
                Ok(PeerQuery::Api(request)) => api::answer(&*source, request).await,
                Ok(PeerQuery::Console(request)) => {
                    let report = console.clone().answer(request);
                    actix_rt::spawn(report.map(|answer| answer.map(|answer| inquiry.answer(answer))));
                    continue;
                }
                Ok(PeerQuery::Acme(query)) => acme.answer(query),
                Ok(PeerQuery::Hooks(request)) => super::hooks::answer(&hooks, &request),
                Ok(PeerQuery::Auth(request)) => api::answer_auth(&auth, request),
                // A query from a newer node.
                Err(_) => None,
            };
            if let Some(answer) = answer {
                inquiry.answer(answer);
            }
        }
    });
}
