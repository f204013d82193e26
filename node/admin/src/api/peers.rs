//! The API's way to the other nodes. It is a trait, so that tests can stand in for them.

use std::time::Duration;

use futures_util::future::BoxFuture;
use weft_base::query::{self, PeerQuery};
use weft_cluster::ownership::NodeId;
use weft_cluster::query::QueryResponses;

/// Sends encoded requests to the other nodes.
pub trait PeerNodes: Send + Sync {
    /// Sends the same request to every peer.
    fn query_all(&self, request: Vec<u8>, within: Duration) -> BoxFuture<'_, QueryResponses>;

    /// Like [`Self::query_all`], for the console's reports. A metered edge is asked less often.
    fn poll_all(&self, request: Vec<u8>, within: Duration) -> BoxFuture<'_, QueryResponses> {
        self.query_all(request, within)
    }

    /// Like [`Self::query_all`], without the metered edges.
    fn query_unmetered(&self, request: Vec<u8>, within: Duration) -> BoxFuture<'_, QueryResponses> {
        self.query_all(request, within)
    }

    /// Sends a separate request to each of the given peers.
    fn query_each(&self, questions: Vec<(NodeId, Vec<u8>)>, within: Duration) -> BoxFuture<'_, QueryResponses>;

    /// Returns the label of a path's committed owner.
    fn owner(&self, path: &str) -> Option<String>;

    /// Whether a node is an edge that is down. Its sessions are gone as far as the cluster is concerned.
    fn is_absent_edge(&self, _label: &str) -> bool {
        false
    }

    /// If this node is an edge, returns a message that refers changes to the core nodes.
    fn referral(&self) -> Option<String> {
        None
    }
}

/// How long peers have to respond.
pub(super) const PEER_TIMEOUT: Duration = Duration::from_millis(200);

impl dyn PeerNodes + '_ {
    pub(super) async fn ask<Q: PeerQuery>(&self, node: NodeId, query: Q) -> Option<Q::Response> {
        self.ask_each(vec![(node, query)], PEER_TIMEOUT).await.parts.pop().map(|part| part.answer)
    }

    pub(super) async fn ask_all<Q: PeerQuery>(&self, query: &Q, within: Duration) -> QueryResponses<Q::Response> {
        query::decode_responses::<Q>(self.query_all(query::encode(query), within).await)
    }

    pub(super) async fn ask_each<Q: PeerQuery>(
        &self,
        queries: Vec<(NodeId, Q)>,
        within: Duration,
    ) -> QueryResponses<Q::Response> {
        query::decode_responses::<Q>(self.query_each(query::encode_each(queries), within).await)
    }

    pub(super) async fn ask_unmetered<Q: PeerQuery>(&self, query: &Q, within: Duration) -> QueryResponses<Q::Response> {
        query::decode_responses::<Q>(self.query_unmetered(query::encode(query), within).await)
    }

    pub(super) async fn poll<Q: PeerQuery>(&self, query: &Q, within: Duration) -> QueryResponses<Q::Response> {
        query::decode_responses::<Q>(self.poll_all(query::encode(query), within).await)
    }
}
