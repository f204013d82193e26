//! Calls and signals.

use std::ops::Deref;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use weft_proto::wire::control::{ControlRequest, ControlResponse, Echo, Heartbeat, ProposeResponse, ReadIndex, Signal};
use weft_proto::wire::entry::Entry;
use weft_proto::wire::{WireFrame, WireFrameHead};

use super::{MeshNode, TIMEOUT, authority, pair, until};
use crate::limits::{INCOMING_FOR_SIGNALS, INCOMING_MAX, QUERIES_WAITING_MAX, QUERY_RESPONSE_BYTES_MAX};
use crate::mesh::{CallError, ConnectionRefusal, Incoming, Transport as _};

/// A node that responds to read index requests with a counter, and to proposals with `NotLeader`.
pub(super) struct EchoNode {
    node: MeshNode,
    task: JoinHandle<()>,
}

impl Deref for EchoNode {
    type Target = MeshNode;

    fn deref(&self) -> &MeshNode {
        &self.node
    }
}

impl Drop for EchoNode {
    fn drop(&mut self) {
        self.task.abort();
    }
}

pub(super) fn echoing(mut node: MeshNode) -> EchoNode {
    let (_, nothing) = mpsc::channel(1);
    let mut incoming = std::mem::replace(&mut node.output.incoming, nothing);
    let task = tokio::spawn(async move {
        let mut number = 0;
        while let Some(one) = incoming.recv().await {
            let Incoming::Call { request, reply, .. } = one else { continue };
            number += 1;
            let _ = reply.send(match request {
                ControlRequest::Propose(_) => ControlResponse::Proposed(ProposeResponse::NotLeader(None)),
                _ => ControlResponse::ReadIndex(ReadIndex::At(Some(number))),
            });
        }
    });
    EchoNode { node, task }
}

fn question() -> ControlRequest {
    ControlRequest::ReadIndex(())
}

pub(super) async fn call_many(from: &MeshNode, count: usize) {
    let peer = from.mesh.peers()[0].node;
    let calls = (0..count).map(|_| from.mesh.call(peer, question(), TIMEOUT));
    for answer in join_all(calls).await {
        assert!(matches!(answer, Ok(ControlResponse::ReadIndex(_))), "{answer:?}");
    }
}

#[tokio::test]
async fn concurrent_calls_get_distinct_responses() {
    let (a, b) = pair(&authority()).await;
    let b = echoing(b);
    let calls = (0..2000).map(|_| a.mesh.call(b.id, question(), TIMEOUT));
    let mut numbers: Vec<u64> = Vec::new();
    for answer in join_all(calls).await {
        let Ok(ControlResponse::ReadIndex(ReadIndex::At(Some(number)))) = answer else { panic!("{answer:?}") };
        numbers.push(number);
    }
    numbers.sort_unstable();
    assert_eq!(numbers, (1..=2000).collect::<Vec<_>>());
}

#[tokio::test]
async fn large_requests_do_not_block_small_ones() {
    let (a, b) = pair(&authority()).await;
    let b = echoing(b);
    let document = "x".repeat(8 << 20);
    let propose = || ControlRequest::Propose(Entry::Configure { expected: 0, document: document.clone() });
    // Twelve requests of 8 MB exceed the memory limit.
    let large = join_all((0..12).map(|_| a.mesh.call(b.id, propose(), TIMEOUT)));
    let (large, ()) = tokio::join!(large, call_many(&a, 50));
    assert!(
        large.iter().all(|one| *one == Ok(ControlResponse::Proposed(ProposeResponse::NotLeader(None)))),
        "{large:?}"
    );
}

#[tokio::test]
async fn call_errors_identify_the_cause() {
    let authority = authority();
    let (a, mut b) = pair(&authority).await;
    let short = Duration::from_millis(100);
    assert_eq!(a.mesh.call(super::NodeId(77), question(), short).await, Err(CallError::Unreachable));
    // Long enough for the request to arrive before it times out, even on a busy machine.
    assert_eq!(a.mesh.call(b.id, question(), Duration::from_secs(2)).await, Err(CallError::TimedOut));
    // The timed-out call is still queued. Take it, then drop the next call without responding.
    let calls: Vec<Incoming> = vec![b.next(Some).await];
    let (answer, ()) = tokio::join!(a.mesh.call(b.id, question(), TIMEOUT), async { drop(b.next(Some).await) });
    assert_eq!(answer, Ok(ControlResponse::Unable(())));
    drop(calls);
    b.kill();
    let answer = a.mesh.call(super::NodeId(2), question(), short).await;
    assert_eq!(answer, Err(CallError::TimedOut), "QUIC has not noticed yet");
    until("noticed", || a.mesh.peers()[0].link.is_none()).await;
    assert_eq!(a.mesh.call(super::NodeId(2), question(), short).await, Err(CallError::Unreachable));
}

#[tokio::test]
async fn busy_node_still_receives_signals() {
    let (a, mut b) = pair(&authority()).await;
    let count = INCOMING_MAX - INCOMING_FOR_SIGNALS;
    // Fill the queue directly, because a single peer cannot make enough concurrent calls to fill it.
    for from in 0..count {
        let (reply, _) = tokio::sync::oneshot::channel();
        let one = Incoming::Call { from: super::NodeId(from as u64), request: question(), reply };
        b.mesh.0.incoming.try_send(one).unwrap();
    }
    assert_eq!(a.mesh.call(b.id, question(), TIMEOUT).await, Ok(ControlResponse::Busy(())));
    let signal = heartbeat(1);
    a.mesh.signal(b.id, signal.clone());
    let found = b.next(|incoming| match incoming {
        Incoming::Signal { from, signal } => Some((from, signal)),
        _ => None,
    });
    assert_eq!(found.await, (a.id, signal));
}

fn heartbeat(number: u64) -> Signal {
    let echo = Some(Echo { number, wall_micros: 5, held_micros: 6 });
    Signal::Heartbeat(Heartbeat { incarnation: 1, number, wall_micros: 7, echo, reports: vec![] })
}

#[tokio::test]
async fn unknown_messages_are_skipped_and_malformed_refused() {
    let (a, mut b) = pair(&authority()).await;
    let connection = a.mesh.0.table.lock().link(b.id).unwrap().connection.clone();
    let ask = |bytes: Vec<u8>| {
        let connection = connection.clone();
        async move {
            let (mut question, mut answer) = connection.open_bi().await.unwrap();
            let _ = question.write_all(&bytes).await;
            let _ = question.finish();
            answer.read_to_end(1 << 20).await
        }
    };
    assert_eq!(ask(WireFrame::write(999, &5_u8)).await.unwrap(), ControlResponse::Unsupported(()).encode());
    let head = |kind: u16, length: u32| [&[1][..], &kind.to_be_bytes(), &length.to_be_bytes(), &[0xff; 64]].concat();
    assert!(WireFrameHead::read(*head(1, 64).first_chunk().unwrap(), 64).is_ok());
    for bad in [head(1, 64), head(17, 1 << 20), head(1, u32::MAX), head(1, 1000), vec![2; 100], vec![1], vec![]] {
        assert!(ask(bad.clone()).await.is_err(), "{bad:?}");
    }
    assert_eq!(b.mesh.refusals()[&ConnectionRefusal::BadRequest], 7);
    for datagram in [WireFrame::write(999, &5_u8), vec![0; 100], heartbeat(3).encode()] {
        connection.send_datagram(datagram.into()).unwrap();
    }
    b.next(|incoming| matches!(incoming, Incoming::Signal { .. }).then_some(())).await;
    assert_eq!(b.mesh.refusals()[&ConnectionRefusal::BadRequest], 8);
    assert_eq!(b.mesh.counts().signals_unknown, 1);
    assert_eq!(b.mesh.counts().calls_unknown, 1);
    assert_eq!(a.mesh.counts().links, 1, "the connection stays open");
}

#[tokio::test]
async fn queries_reach_handler_with_limits() {
    let (a, b) = pair(&authority()).await;
    let ask = |bytes: &[u8]| a.mesh.call(b.id, ControlRequest::Query(bytes.to_vec()), TIMEOUT);
    assert_eq!(ask(b"?").await, Ok(ControlResponse::Unable(())), "no handler is registered yet");
    let mut queries = b.mesh.queries();
    let from = a.id;
    let answering = tokio::spawn(async move {
        while let Some(query) = queries.recv().await {
            assert!(query.from == from && query.is_wanted());
            match query.question.as_ref() {
                b"long" => query.answer(vec![7; QUERY_RESPONSE_BYTES_MAX]),
                b"too long" => query.answer(vec![7; QUERY_RESPONSE_BYTES_MAX + 1]),
                b"not understood" => {}
                b"forbidden" => query.refuse(),
                b"the last" => return,
                other => {
                    let other = other.to_vec();
                    query.answer(other);
                }
            }
        }
    });
    assert_eq!(ask(b"forbidden").await, Ok(ControlResponse::Unsupported(())));
    assert_eq!(ask(b"echo").await, Ok(ControlResponse::QueryResult(b"echo".to_vec())));
    let long = ask(b"long").await;
    assert!(matches!(long, Ok(ControlResponse::QueryResult(bytes)) if bytes.len() == QUERY_RESPONSE_BYTES_MAX));
    for question in [&b"too long"[..], b"not understood", b"the last", b"anything"] {
        assert_eq!(ask(question).await, Ok(ControlResponse::Unable(())), "{question:?}");
    }
    answering.await.unwrap();
    let _ignored = b.mesh.queries();
    let (mesh, to) = (a.mesh.clone(), b.id);
    let waiting = tokio::spawn(async move {
        let call = |_| mesh.call(to, ControlRequest::Query(vec![]), TIMEOUT);
        join_all((0..QUERIES_WAITING_MAX).map(call)).await
    });
    until("the queue to be full", || b.mesh.0.queries.lock().as_ref().is_some_and(|to| to.capacity() == 0)).await;
    assert_eq!(ask(b"one more").await, Ok(ControlResponse::Busy(())));
    waiting.abort();
}
