//! Sends typed queries. [`QueryClient`](weft_cluster::query::QueryClient) describes how each variant waits.

use std::fmt;
use std::time::Duration;

use weft_cluster::membership::Cluster;
use weft_cluster::ownership::NodeId;
use weft_cluster::query::QueryResponses;

use super::{PeerQuery, decode_responses, encode, encode_each};

/// The reason that a node gave no response. It is displayed as what that node does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryError {
    /// It is unreachable, late, or unable.
    NoResponse,
    /// It does not know the query, or does not take it from this node.
    Refused,
}

impl fmt::Display for QueryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoResponse => "does not answer",
            Self::Refused => "does not take this request from this node",
        })
    }
}

/// Asks one node.
pub async fn ask<Q: PeerQuery>(
    cluster: &Cluster,
    node: NodeId,
    query: &Q,
    within: Duration,
) -> Result<Q::Response, QueryError> {
    only_response::<Q>(cluster.query_client().query_each(vec![(node, encode(query))], within).await)
}

/// Like [`ask`], for a query that takes seconds and has a small response.
pub async fn ask_slowly<Q: PeerQuery>(
    cluster: &Cluster,
    node: NodeId,
    query: &Q,
    within: Duration,
) -> Result<Q::Response, QueryError> {
    only_response::<Q>(cluster.query_client().query_slowly(vec![(node, encode(query))], within).await)
}

/// Sends each of the given nodes its own query.
pub async fn ask_each<Q: PeerQuery>(
    cluster: &Cluster,
    queries: Vec<(NodeId, Q)>,
    within: Duration,
) -> QueryResponses<Q::Response> {
    decode_responses::<Q>(cluster.query_client().query_each(encode_each(queries), within).await)
}

/// Like [`ask_each`], for queries that take seconds and have small responses.
pub async fn ask_each_slowly<Q: PeerQuery>(
    cluster: &Cluster,
    queries: Vec<(NodeId, Q)>,
    within: Duration,
) -> QueryResponses<Q::Response> {
    decode_responses::<Q>(cluster.query_client().query_slowly(encode_each(queries), within).await)
}

/// Asks all other members.
pub async fn ask_all<Q: PeerQuery>(cluster: &Cluster, query: &Q, within: Duration) -> QueryResponses<Q::Response> {
    decode_responses::<Q>(cluster.query_client().query_all(&encode(query), within).await)
}

/// Asks all other core and pool nodes. An edge asks nobody.
pub async fn ask_trusted<Q: PeerQuery>(cluster: &Cluster, query: &Q, within: Duration) -> QueryResponses<Q::Response> {
    decode_responses::<Q>(cluster.query_client().query_core(&encode(query), within).await)
}

fn only_response<Q: PeerQuery>(responses: QueryResponses) -> Result<Q::Response, QueryError> {
    let mut responses = decode_responses::<Q>(responses);
    match responses.parts.pop() {
        Some(part) => Ok(part.answer),
        None if responses.refused.is_empty() => Err(QueryError::NoResponse),
        None => Err(QueryError::Refused),
    }
}
