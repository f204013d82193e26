//! Traffic on a control connection. Each call uses its own stream, with one frame in each direction. Signals are
//! datagrams.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use quinn::{Connection, ConnectionError, RecvStream, SendStream, VarInt};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};
use tokio::time::{Instant, timeout};
use weft_proto::wire::control::{ControlRequest, ControlResponse, Goodbye, Signal};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::{WireFrame, WireFrameHead};

use super::hello::{read_body, read_head};
use super::refusal::ConnectionRefusal;
use super::sockets::canonical;
use super::{CallError, Incoming, Shared, overtime};
use crate::limits::{
    ANSWER_DEADLINE, CALL_BYTES_MAX, INCOMING_FOR_SIGNALS, LINK_BYTES_MIN, QUERY_RESPONSE_BYTES_MAX, REQUEST_DEADLINE,
    SMALL_CALL_BYTES_MAX,
};
use crate::task::spawn_on;

/// Granularity of memory accounting for requests, in bytes.
pub(super) const MEMORY_UNIT: usize = 1 << 10;

/// Request kinds that can be large: `Append`, `Snapshot`, `Propose`, `Links`, `Forward` and `Forwarded`.
const LARGE_KINDS: [u16; 6] = [1, 4, 16, 26, 27, 28];

/// Larger requests yield to smaller ones. Raft's heartbeats are of the same kind as its batches of entries.
const URGENT_BYTES_MAX: usize = 1024;

/// Response kinds that can be large: `QueryResult`.
const LARGE_RESPONSE_KINDS: [u16; 1] = [25];

/// A datagram never exceeds one packet.
const SIGNAL_BYTES_MAX: usize = 64 << 10;

fn request_bytes_max(kind: u16) -> usize {
    if LARGE_KINDS.contains(&kind) { CALL_BYTES_MAX } else { SMALL_CALL_BYTES_MAX }
}

fn response_bytes_max(kind: u16) -> usize {
    // Allow for the length prefix.
    if LARGE_RESPONSE_KINDS.contains(&kind) { QUERY_RESPONSE_BYTES_MAX + 16 } else { request_bytes_max(kind) }
}

/// Reserves memory for a message body, waiting if necessary. This bounds the memory that all peers together can make
/// this node hold. Small messages never wait behind large ones.
async fn reserve_memory(memory: &Semaphore, length: usize) -> Option<SemaphorePermit<'_>> {
    let units = if length > SMALL_CALL_BYTES_MAX { u32::try_from(length.div_ceil(MEMORY_UNIT)).ok()? } else { 0 };
    memory.acquire_many(units).await.ok()
}

/// Sends a request to a peer and waits for the response.
pub(super) async fn call(
    shared: &Shared,
    connection: Option<Connection>,
    request: ControlRequest,
    within: Duration,
) -> Result<ControlResponse, CallError> {
    let connection = connection.ok_or(CallError::Unreachable)?;
    let begun = Instant::now();
    let start = async {
        let (question, answer, head) = ask(&connection, &request).await?;
        let memory = reserve_memory(&shared.answer_memory, head.length).await.ok_or(CallError::TimedOut)?;
        Ok((question, answer, head, memory))
    };
    let (_question, mut answer, head, _memory) = timeout(within, start).await.unwrap_or(Err(CallError::TimedOut))?;
    let left = within.saturating_sub(begun.elapsed());
    let is_query = matches!(request, ControlRequest::Query(_) | ControlRequest::Forward(_));
    let frame = match is_query && LARGE_RESPONSE_KINDS.contains(&head.kind) {
        true => overtime::read_body(&mut answer, head, left, overtime::limit(within)).await,
        false => timeout(left, read_body(&mut answer, head)).await.ok().flatten(),
    };
    ControlResponse::decode(&frame.ok_or(CallError::TimedOut)?).ok().flatten().ok_or(CallError::BadAnswer)
}

/// A request in flight. Dropping it cancels any unsent data, which would otherwise compete with the retry for
/// bandwidth.
struct PendingCall(SendStream);

impl Drop for PendingCall {
    fn drop(&mut self) {
        // Fails harmlessly if the whole request has been delivered.
        let _ = self.0.reset(VarInt::from_u32(CANCELLED));
    }
}

const CANCELLED: u32 = 0;

/// Sends a request, and reads the header of the response.
async fn ask(
    connection: &Connection,
    request: &ControlRequest,
) -> Result<(PendingCall, RecvStream, WireFrameHead), CallError> {
    let (question, mut answer) = connection.open_bi().await.map_err(|_| CallError::Unreachable)?;
    let mut question = PendingCall(question);
    let frame = request.encode();
    if frame.len() > URGENT_BYTES_MAX {
        // Let small, urgent messages go first.
        let _ = question.0.set_priority(-1);
    }
    // From here on, a failure leaves it unknown whether the peer has read the request.
    question.0.write_all(&frame).await.map_err(|_| CallError::TimedOut)?;
    question.0.finish().map_err(|_| CallError::TimedOut)?;
    match read_head(&mut answer, response_bytes_max).await {
        Some(head) => Ok((question, answer, head)),
        None => Err(no_answer(&mut answer).await),
    }
}

/// Determines why a stream ended without a response: the peer rejected the request, or the connection was lost.
async fn no_answer(answer: &mut RecvStream) -> CallError {
    let is_refused = matches!(answer.received_reset().await, Ok(Some(code)) if code == unreadable());
    if is_refused { CallError::BadAnswer } else { CallError::TimedOut }
}

fn unreadable() -> VarInt {
    VarInt::from_u32(ConnectionRefusal::BadRequest as u32)
}

/// Handles a peer's calls and signals until the connection closes. Returns the close reason.
pub(super) async fn serve(shared: &Arc<Shared>, node: NodeId, connection: &Connection) -> ConnectionError {
    loop {
        tokio::select! {
            datagram = connection.read_datagram() => match datagram {
                Ok(datagram) => shared.take_signal(node, datagram, connection),
                Err(error) => return error,
            },
            stream = connection.accept_bi() => match stream {
                Ok((answer, question)) => {
                    spawn_on(&shared.runtime, handle_call(shared.clone(), node, connection.clone(), answer, question));
                }
                Err(error) => return error,
            },
        }
    }
}

async fn handle_call(
    shared: Arc<Shared>,
    node: NodeId,
    connection: Connection,
    mut answer: SendStream,
    mut question: RecvStream,
) {
    let response = match read_request(&shared, node, &mut question).await {
        Some(Some(request)) => tokio::select! {
            response = shared.take_call(node, request) => response,
            // The peer has stopped waiting.
            _ = answer.stopped() => return,
        },
        Some(None) => {
            shared.counts.calls_unknown.fetch_add(1, Ordering::Relaxed);
            ControlResponse::Unsupported(())
        }
        None => {
            if connection.close_reason().is_none() && !is_cancelled(&mut question).await {
                shared.refusal_log.note(ConnectionRefusal::BadRequest, canonical(connection.remote_address()), "call");
            }
            // Both fail only when the peer has ended the stream itself.
            let _ = question.stop(unreadable());
            let _ = answer.reset(unreadable());
            return;
        }
    };
    if LARGE_RESPONSE_KINDS.contains(&response.kind()) || matches!(response, ControlResponse::ViewPart(_)) {
        // Let small, urgent messages go first.
        let _ = answer.set_priority(-1);
    }
    // If the peer does not read the response, it no longer needs it.
    let _ = timeout(ANSWER_DEADLINE, answer.write_all(&response.encode())).await;
}

/// Whether the peer has cancelled its request, as it does on a timeout.
async fn is_cancelled(question: &mut RecvStream) -> bool {
    let reset = timeout(Duration::ZERO, question.received_reset()).await;
    matches!(reset, Ok(Ok(Some(code))) if code == VarInt::from_u32(CANCELLED))
}

/// Reads a request. Returns `None` if it is malformed or late, and `Some(None)` if its kind is unknown.
async fn read_request(shared: &Shared, node: NodeId, from: &mut RecvStream) -> Option<Option<ControlRequest>> {
    // An edge has nothing large to send, so it gets no share of the memory for large requests.
    let is_edge = shared.topology.read().is_edge(node);
    let bytes_max = |kind| if is_edge { SMALL_CALL_BYTES_MAX } else { request_bytes_max(kind) };
    let head: WireFrameHead = timeout(REQUEST_DEADLINE, read_head(from, bytes_max)).await.ok()??;
    let body = async {
        let _room = reserve_memory(&shared.request_memory, head.length).await?;
        read_body(from, head).await
    };
    let frame =
        timeout(REQUEST_DEADLINE + Duration::from_secs(head.length as u64 / LINK_BYTES_MIN), body).await.ok()??;
    ControlRequest::decode(&frame).ok()
}

impl Shared {
    async fn take_call(&self, from: NodeId, request: ControlRequest) -> ControlResponse {
        let unwrapped = match request {
            ControlRequest::Forwarded(call) => self.unwrap_forwarded(from, call),
            request => Some((from, request)),
        };
        let Some((from, request)) = unwrapped else { return ControlResponse::Unable(()) };
        let request = match request {
            ControlRequest::Forward(call) => return self.forward(from, call).await,
            ControlRequest::Query(question) => return self.take_query(from, question).await,
            other => other,
        };
        let (reply, response) = oneshot::channel();
        let is_full = self.incoming.capacity() <= INCOMING_FOR_SIGNALS;
        if is_full || self.incoming.try_send(Incoming::Call { from, request, reply }).is_err() {
            self.counts.calls_busy.fetch_add(1, Ordering::Relaxed);
            return ControlResponse::Busy(());
        }
        match timeout(ANSWER_DEADLINE, response).await {
            Ok(Ok(response)) => response,
            Ok(Err(_)) | Err(_) => ControlResponse::Unable(()),
        }
    }

    fn take_signal(&self, from: NodeId, datagram: Bytes, connection: &Connection) {
        crate::message_log::received(&datagram);
        let signal = WireFrame::read(datagram, SIGNAL_BYTES_MAX).map(|frame| Signal::decode(&frame));
        let Ok(Ok(signal)) = signal else {
            return self.refusal_log.note(
                ConnectionRefusal::BadRequest,
                canonical(connection.remote_address()),
                "signal",
            );
        };
        let Some(signal) = signal else {
            self.counts.signals_unknown.fetch_add(1, Ordering::Relaxed);
            return;
        };
        if let Err(TrySendError::Full(_)) = self.incoming.try_send(Incoming::Signal { from, signal }) {
            self.counts.signals_dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Reports a goodbye for a peer that closed its connection in order to leave. Its goodbye datagram may have been lost.
pub(super) async fn goodbye(shared: &Shared, from: NodeId, incarnation: u64) {
    let signal = Signal::Goodbye(Goodbye { incarnation });
    // Fails when the cluster thread is shutting down.
    let _ = shared.incoming.send(Incoming::Signal { from, signal }).await;
}
