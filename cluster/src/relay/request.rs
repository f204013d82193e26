//! Requests to other nodes for data that they have already derived from a path, to avoid producing it again.
//!
//! Responses can be large, so they use relay connections. Requests and responses are opaque to this module.

use std::rc::Rc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::LocalBoxFuture;
use quinn::{RecvStream, SendStream};
use tokio::sync::oneshot;
use tokio::time::timeout;
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::links::ForwardedCall;
use weft_proto::wire::relay::{ToChild, ToParent};

use super::framing;
use super::progress::TRANSFER_TIME_MAX;
use super::shard::Shard;
use crate::limits::{RELAY_DEADLINE, RELAY_FORWARDED_BYTES_MAX};
use crate::ownership::{PathScope, State};

/// Handles requests from other nodes.
pub trait RequestHandler: Send + Sync {
    /// Handles a request on the worker that received it. Returns `None` if this handler has no response.
    fn answer(&self, question: Bytes) -> LocalBoxFuture<'static, Option<Vec<Bytes>>>;

    /// Whether an edge may make this request. An edge can be stolen, so it may only read.
    fn permits_edge(&self, _question: &Bytes) -> bool {
        false
    }

    /// Handles a request of an edge. By default, only one without a limit on its paths gets a response.
    fn answer_edge(&self, edge: &CallingEdge, question: Bytes) -> LocalBoxFuture<'static, Option<Vec<Bytes>>> {
        match edge.scope.is_all() && self.permits_edge(&question) {
            true => self.answer(question),
            false => Box::pin(std::future::ready(None)),
        }
    }
}

/// The origin of a request that is not known to be a core node.
#[derive(Clone, Debug)]
pub struct CallingEdge {
    /// Its id.
    pub node: NodeId,
    /// The paths that it may use.
    pub scope: PathScope,
}

impl CallingEdge {
    /// Returns `None` for a core node.
    pub fn of(state: &State, node: NodeId) -> Option<Self> {
        (!state.is_core(node)).then(|| Self { node, scope: state.scope(node).clone() })
    }
}

/// An outgoing request.
pub(super) struct PendingRequest {
    pub(super) node: NodeId,
    pub(super) question: Vec<u8>,
    pub(super) bytes_max: usize,
    pub(super) answer: oneshot::Sender<Option<Bytes>>,
}

/// Maximum bytes per read.
const CHUNK_BYTES: usize = 64 << 10;

/// Stream priority of responses. Media goes first, because the requested data is stored and can wait.
const RESPONSE_PRIORITY: i32 = 0;

/// A forwarded request fails after this long without progress.
const FORWARD_STALL: Duration = Duration::from_secs(30);

impl PendingRequest {
    /// Sends the request, unless the caller has given up.
    pub(super) async fn ask(mut self, shard: Rc<Shard>) {
        let answer = tokio::select! {
            () = self.answer.closed() => return,
            answer = answer(&shard, self.node, self.question, self.bytes_max) => answer,
        };
        // Fails if the caller has stopped waiting.
        let _ = self.answer.send(answer);
    }
}

async fn answer(shard: &Rc<Shard>, node: NodeId, question: Vec<u8>, bytes_max: usize) -> Option<Bytes> {
    match shard.relays.detour(node) {
        Some(via) => exchange(shard, via, ToParent::Forward(ForwardedCall { node, frame: question }), bytes_max).await,
        None => exchange(shard, node, ToParent::Ask(question), bytes_max).await,
    }
}

async fn exchange(shard: &Rc<Shard>, node: NodeId, request: ToParent, bytes_max: usize) -> Option<Bytes> {
    let origin = if let ToParent::Forward(call) = &request { call.node } else { node };
    let _place = shard.asking.acquire().await.ok()?;
    let peer = shard.peer(node).await?;
    let (mut send, mut recv) = peer.connection()?.open_bi().await.ok()?;
    framing::write(&mut send, request.encode()).await.ok()?;
    send.finish().ok()?;
    let message = framing::read(&mut recv, TRANSFER_TIME_MAX).await.ok()?;
    match ToChild::decode(&message) {
        Ok(Some(ToChild::Answered(()))) => read(&mut recv, bytes_max, || shard.relays.0.progress.note(origin)).await,
        _ => None,
    }
}

/// Reads the rest of the stream, or returns `None` if it exceeds `bytes_max`.
async fn read(recv: &mut RecvStream, bytes_max: usize, on_progress: impl Fn()) -> Option<Bytes> {
    let mut answer = BytesMut::new();
    while let Some(chunk) = recv.read_chunk(CHUNK_BYTES, true).await.ok()? {
        if answer.len() + chunk.bytes.len() > bytes_max {
            return None;
        }
        on_progress();
        answer.extend_from_slice(&chunk.bytes);
    }
    crate::message_log::received(&answer);
    Some(answer.freeze())
}

/// Passes a request to the first handler that has a response.
async fn handle(shard: &Shard, origin: NodeId, question: Vec<u8>) -> Option<Vec<Bytes>> {
    let (handlers, question) = (shard.relays.0.answers.lock().clone(), Bytes::from(question));
    let edge = CallingEdge::of(&shard.relays.0.state.read(), origin);
    for handler in handlers {
        let response = match &edge {
            Some(edge) => handler.answer_edge(edge, question.clone()),
            None => handler.answer(question.clone()),
        };
        if let Some(pieces) = response.await {
            return Some(pieces);
        }
    }
    None
}

/// Responds to a child's request, or gets the response from the node that it is for.
pub(super) async fn reply(shard: &Rc<Shard>, child: NodeId, request: ToParent, send: &mut SendStream) -> Option<()> {
    let is_from_core = shard.relays.0.state.read().is_core(child);
    let pieces = match request {
        ToParent::Ask(question) => timeout(RELAY_DEADLINE, handle(shard, child, question)).await.ok()??,
        ToParent::Forwarded(call) if is_from_core => {
            timeout(RELAY_DEADLINE, handle(shard, call.node, call.frame)).await.ok()??
        }
        ToParent::Forward(ForwardedCall { node, frame }) => {
            let request = ToParent::Forwarded(ForwardedCall { node: child, frame });
            let response = exchange(shard, node, request, RELAY_FORWARDED_BYTES_MAX);
            vec![shard.relays.0.progress.unless_stalled(node, FORWARD_STALL, response).await??]
        }
        _ => return None,
    };
    send.set_priority(RESPONSE_PRIORITY).ok()?;
    framing::write(send, ToChild::Answered(()).encode()).await.ok()?;
    let written = async {
        for piece in pieces {
            send.write_chunk(piece).await.ok()?;
        }
        send.finish().ok()
    };
    timeout(TRANSFER_TIME_MAX, written).await.ok()?
}
