//! Application-level queries between nodes, opaque to the fabric. The application handles them on its own thread; the
//! cluster thread only forwards requests and responses.

use tokio::sync::{mpsc, oneshot};
use weft_proto::wire::control::ControlResponse;
use weft_proto::wire::entry::NodeId;

use super::incoming::IncomingQuery;
use super::{Mesh, Shared};
use crate::limits::QUERIES_WAITING_MAX;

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
