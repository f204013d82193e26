//! The requests that the mesh passes on to other parts of the node, besides those for the member.

use std::net::SocketAddr;

use bytes::Bytes;
use tokio::sync::oneshot;
use weft_proto::wire::control::ControlResponse;
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::join::{JoinMessage, JoinResponse};

use crate::limits::QUERY_RESPONSE_BYTES_MAX;

/// A join or renewal request from another node.
#[derive(Debug)]
pub struct IncomingJoin {
    /// The request.
    pub ask: JoinMessage,
    /// The sender's address.
    pub from: SocketAddr,
    /// Receives the response, which is due within five seconds.
    pub reply: oneshot::Sender<JoinResponse>,
}

/// A query from another node. Dropping it without a response tells that node that this one is unable to answer.
#[derive(Debug)]
pub struct IncomingQuery {
    /// The querying node.
    pub from: NodeId,
    /// The request, encoded by the application.
    pub question: Bytes,
    pub(super) reply: oneshot::Sender<ControlResponse>,
}

impl IncomingQuery {
    /// Sends the response. One that exceeds [`QUERY_RESPONSE_BYTES_MAX`] is reported as a failure.
    pub fn answer(self, answer: Vec<u8>) {
        if answer.len() <= QUERY_RESPONSE_BYTES_MAX {
            // The caller may have stopped waiting.
            let _ = self.reply.send(ControlResponse::QueryResult(answer));
        }
    }

    /// Tells the caller that this node does not know the query, or does not take it from that caller. No release takes
    /// this for a result.
    pub fn refuse(self) {
        let _ = self.reply.send(ControlResponse::Unsupported(()));
    }

    /// Whether the caller is still waiting for the response.
    pub fn is_wanted(&self) -> bool {
        !self.reply.is_closed()
    }
}
