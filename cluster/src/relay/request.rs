//! Requests to other nodes for data that they have already derived from a path, to avoid producing it again.
//!
//! Responses can be large, so they use relay connections. Requests and responses are opaque to this module.

use std::rc::Rc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::{LocalBoxFuture, try_join};
use futures_util::{FutureExt as _, Stream, StreamExt as _, stream};
use quinn::{SendStream, VarInt};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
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

/// The origin of a request that is not known to be a core node or a pool node.
#[derive(Clone, Debug)]
pub struct CallingEdge {
    /// Its id.
    pub node: NodeId,
    /// The paths that it may use.
    pub scope: PathScope,
}

impl CallingEdge {
    /// Returns `None` for a core node or a pool node.
    pub fn of(state: &State, node: NodeId) -> Option<Self> {
        (!state.is_trusted(node)).then(|| Self { node, scope: state.scope(node).clone() })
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

/// A request that is forwarded for an edge fails after this long without progress.
const EDGE_FORWARD_STALL: Duration = Duration::from_secs(30);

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
    let (next, request) = match shard.relays.detour(node) {
        Some(via) => (via, ToParent::Forward(ForwardedCall { node, frame: question })),
        None => (node, ToParent::Ask(question)),
    };
    let mut answer = BytesMut::new();
    exchange(shard, next, request, bytes_max, |piece| answer.extend_from_slice(piece)).await?;
    crate::message_log::received(&answer);
    Some(answer.freeze())
}

/// Sends a request, and reports the pieces of the response as they arrive. Fails if they exceed `bytes_max`.
async fn exchange(
    shard: &Rc<Shard>,
    node: NodeId,
    request: ToParent,
    bytes_max: usize,
    mut on_piece: impl FnMut(&[u8]),
) -> Option<()> {
    let origin = if let ToParent::Forward(call) = &request { call.node } else { node };
    let _place = shard.asking.acquire().await.ok()?;
    let peer = shard.peer(node).await?;
    let (mut send, mut recv) = peer.connection()?.open_bi().await.ok()?;
    framing::write(&mut send, request.encode()).await.ok()?;
    send.finish().ok()?;
    let message = framing::read(&mut recv, TRANSFER_TIME_MAX).await.ok()?;
    let Ok(Some(ToChild::Answered(()))) = ToChild::decode(&message) else { return None };
    let mut allowed = bytes_max;
    while let Some(chunk) = recv.read_chunk(CHUNK_BYTES, true).await.ok()? {
        allowed = allowed.checked_sub(chunk.bytes.len())?;
        shard.relays.0.progress.note(origin);
        on_piece(&chunk.bytes);
    }
    Some(())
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
    let is_trusted = shard.relays.0.state.read().is_trusted(child);
    let stopped = send.stopped();
    // A trusted node decides how long it waits, because a repair responds only after it has fetched a whole segment.
    let abandoned = async {
        sleep(RELAY_DEADLINE).await;
        let _ = timeout(if is_trusted { Duration::MAX } else { TRANSFER_TIME_MAX }, stopped).await;
    };
    let response = async {
        let pieces = match request {
            ToParent::Ask(question) => handle(shard, child, question).await?,
            ToParent::Forwarded(call) if is_trusted => handle(shard, call.node, call.frame).await?,
            ToParent::Forward(call) => return forward(shard, child, call, is_trusted, send).await,
            _ => return None,
        };
        write(send, stream::iter(pieces)).await
    };
    let sent = tokio::select! {
        sent = response => sent,
        () = abandoned => None,
    };
    if sent.is_none() {
        // A stream that is only dropped would end like a complete response.
        let _ = send.reset(VarInt::from_u32(0));
    }
    sent.and_then(|()| send.finish().ok())
}

/// Passes a response on while it arrives, so that the child sees its progress.
async fn forward(
    shard: &Rc<Shard>,
    child: NodeId,
    ForwardedCall { node, frame }: ForwardedCall,
    is_trusted: bool,
    send: &mut SendStream,
) -> Option<()> {
    // A slow child must not fill the receive window of the other connection, which carries media too.
    let (queue, mut queued) = mpsc::unbounded_channel();
    let request = ToParent::Forwarded(ForwardedCall { node: child, frame });
    let response = exchange(shard, node, request, RELAY_FORWARDED_BYTES_MAX, move |piece| {
        let _ = queue.send(Bytes::copy_from_slice(piece));
    });
    let received = async {
        match is_trusted {
            true => response.await,
            false => shard.relays.0.progress.unless_stalled(node, EDGE_FORWARD_STALL, response).await?,
        }
    };
    let written = write(send, stream::poll_fn(|cx| queued.poll_recv(cx)));
    try_join(received.map(|done| done.ok_or(())), written.map(|done| done.ok_or(()))).await.ok().map(drop)
}

/// Writes a response without finishing the stream.
async fn write(send: &mut SendStream, mut pieces: impl Stream<Item = Bytes> + Unpin) -> Option<()> {
    send.set_priority(RESPONSE_PRIORITY).ok()?;
    framing::write(send, ToChild::Answered(()).encode()).await.ok()?;
    while let Some(piece) = pieces.next().await {
        timeout(TRANSFER_TIME_MAX, send.write_chunk(piece)).await.ok()?.ok()?;
    }
    Some(())
}
