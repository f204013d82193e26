//! Application-level queries between nodes, opaque to the fabric. The application handles them on its own thread; the
//! cluster thread only forwards requests and responses.

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use weft_proto::wire::control::ControlResponse;
use weft_proto::wire::entry::NodeId;

use super::{Mesh, Shared};
use crate::limits::{QUERIES_WAITING_MAX, QUERY_RESPONSE_BYTES_MAX};

/// A query from another node. Dropping it without a response tells that node that this one is unable to answer.
#[derive(Debug)]
pub struct IncomingQuery {
    /// The querying node.
    pub from: NodeId,
    /// The request, encoded by the application.
    pub question: Bytes,
    reply: oneshot::Sender<ControlResponse>,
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

impl Mesh {
    /// Returns a receiver for future queries from other nodes. Queries fail before this is called and after the
    /// receiver is dropped.
    pub fn queries(&self) -> mpsc::Receiver<IncomingQuery> {
        let (to, queries) = mpsc::channel(QUERIES_WAITING_MAX);
        *self.0.queries.lock() = Some(to);
        queries
    }
}

impl Shared {
    pub(super) async fn take_query(&self, from: NodeId, question: Vec<u8>) -> ControlResponse {
        let Some(to) = self.queries.lock().clone() else { return ControlResponse::Unable(()) };
        let (reply, answer) = oneshot::channel();
        if let Err(error) = to.try_send(IncomingQuery { from, question: question.into(), reply }) {
            return match error {
                mpsc::error::TrySendError::Full(_) => ControlResponse::Busy(()),
                mpsc::error::TrySendError::Closed(_) => ControlResponse::Unable(()),
            };
        }
        answer.await.unwrap_or(ControlResponse::Unable(()))
    }
}
