//! Questions of those above the fabric, who alone know what is asked and how it is answered. The answers are made on a
//! thread of theirs: the cluster thread only passes both on.

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use weft_proto::wire::control::ControlResponse;
use weft_proto::wire::entry::NodeId;

use super::{Mesh, Shared};
use crate::limits::{QUERIES_WAITING_MAX, QUERY_RESPONSE_BYTES_MAX};

/// What another node wants to know. Dropped without an answer, it is told that this node cannot say.
#[derive(Debug)]
pub struct IncomingQuery {
    /// Who asks.
    pub from: NodeId,
    /// What, in words of those above.
    pub question: Bytes,
    reply: oneshot::Sender<Vec<u8>>,
}

impl IncomingQuery {
    /// Answers. More than [`QUERY_RESPONSE_BYTES_MAX`] is no answer.
    pub fn answer(self, answer: Vec<u8>) {
        // Who asked may not wait any more.
        let _ = self.reply.send(answer);
    }

    /// Whether somebody still waits for the answer.
    pub fn is_wanted(&self) -> bool {
        !self.reply.is_closed()
    }
}

impl Mesh {
    /// The questions of other nodes from now on. Until somebody takes them, and when nobody does any more, others are told
    /// that this node cannot say.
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
        match answer.await {
            Ok(answer) if answer.len() <= QUERY_RESPONSE_BYTES_MAX => ControlResponse::QueryResult(answer),
            Ok(_) | Err(_) => ControlResponse::Unable(()),
        }
    }
}
