//! Tests real connections over impaired networks.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use weft_proto::wire::control::{ControlRequest, ControlResponse, ProposeResponse, Signal};
use weft_proto::wire::control::{Goodbye, Heartbeat};
use weft_proto::wire::entry::Entry;

use super::{MeshNode, TIMEOUT, authority, introduce, until};
use crate::clock::Clock;
use crate::identity::Authority;
use crate::mesh::faults::{Bandwidth, Fault, FaultDirection, FaultTarget, Faults};
use crate::mesh::{CallError, Incoming, Transport as _};

const PARTITION: Fault = Fault {
    reset: false,
    partition: true,
    delay: Duration::ZERO,
    jitter: Duration::ZERO,
    jitter_correlation: 0.0,
    loss: 0.0,
    loss_correlation: 0.0,
    bursts: None,
    duplicate: 0.0,
    reorder: 0.0,
    reorder_by: Duration::ZERO,
    corrupt: 0.0,
    bandwidth: None,
};

/// Starts a connected pair, with fault injection on the first node.
async fn pair(authority: &Authority) -> (MeshNode, MeshNode, Faults) {
    let faults = Faults::new(Clock::start());
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    let a = MeshNode::start_with(authority, 1, 1, any, Some(faults.clone()));
    let b = MeshNode::start(authority, 2);
    introduce([&a, &b]);
    until("connected", || a.is_connected_with(1) && b.is_connected_with(1)).await;
    (a, b, faults)
}

async fn send_documents(a: &MeshNode, b: &MeshNode, count: usize) {
    let document = "x".repeat(1 << 20);
    let propose = || ControlRequest::Propose(Entry::Configure { expected: 0, document: document.clone() });
    let answers = join_all((0..count).map(|_| a.mesh.call(b.id, propose(), TIMEOUT))).await;
    assert!(
        answers.iter().all(|one| *one == Ok(ControlResponse::Proposed(ProposeResponse::NotLeader(None)))),
        "{answers:?}"
    );
}

#[tokio::test]
async fn calls_survive_impaired_network() {
    let (a, b, faults) = pair(&authority()).await;
    let b = super::traffic::echoing(b);
    let ms = Duration::from_millis;
    let bad = Fault {
        loss: 0.2,
        duplicate: 0.05,
        corrupt: 0.02,
        reorder: 0.05,
        reorder_by: ms(5),
        delay: ms(3),
        jitter: ms(2),
        ..Fault::default()
    };
    faults.add(FaultTarget::Node(b.id), None, bad, 1, TIMEOUT).unwrap();
    let start = Instant::now();
    send_documents(&a, &b, 1).await;
    assert!(start.elapsed() > ms(12), "expected two round trips of 6 ms: {:?}", start.elapsed());
    let link = a.mesh.peers()[0].link.clone().unwrap();
    assert!(link.packets.1 * 10 > link.packets.0, "expected about 20 % loss: {link:?}");
    assert_eq!((a.mesh.counts().links, b.mesh.counts().links), (1, 1));
}

#[tokio::test]
async fn large_response_outlasts_the_timeout() {
    let (a, b, faults) = pair(&authority()).await;
    let mut queries = b.mesh.queries();
    tokio::spawn(async move { queries.recv().await.unwrap().answer(vec![7; 250_000]) });
    let bandwidth = Some(Bandwidth { bits_per_second: 500_000, queue_bytes: 16_000 });
    faults.add(FaultTarget::Node(b.id), None, Fault { bandwidth, ..Fault::default() }, 1, TIMEOUT).unwrap();
    let response = a.mesh.call(b.id, ControlRequest::Query(Vec::new()), Duration::from_secs(2)).await;
    assert!(response == Ok(ControlResponse::QueryResult(vec![7; 250_000])));
}

#[tokio::test]
async fn bandwidth_limit_slows_transfer() {
    let (a, b, faults) = pair(&authority()).await;
    let b = super::traffic::echoing(b);
    let bandwidth = Some(Bandwidth { bits_per_second: 16_000_000, queue_bytes: 100_000 });
    faults
        .add(FaultTarget::Everyone, Some(FaultDirection::Out), Fault { bandwidth, ..Fault::default() }, 1, TIMEOUT)
        .unwrap();
    let start = Instant::now();
    send_documents(&a, &b, 1).await;
    assert!(start.elapsed() > Duration::from_millis(450), "1 MB at 2 MB/s took {:?}", start.elapsed());
}

fn heartbeat(number: u64) -> Signal {
    Signal::Heartbeat(Heartbeat { incarnation: 1, number, wall_micros: 0, echo: None, reports: vec![] })
}

#[tokio::test]
async fn one_way_partition_expires_with_lease() {
    let (mut a, mut b, faults) = pair(&authority()).await;
    // Long enough for all checks below, even on a busy machine.
    faults.add(FaultTarget::Node(b.id), Some(FaultDirection::Out), PARTITION, 1, Duration::from_secs(15)).unwrap();
    a.mesh.signal(b.id, heartbeat(1));
    b.mesh.signal(a.id, heartbeat(2));
    let heard = a.next(|incoming| match incoming {
        Incoming::Signal { signal, .. } => Some(signal),
        _ => None,
    });
    assert_eq!(heard.await, heartbeat(2), "the other direction is open");
    let answer = a.mesh.call(b.id, ControlRequest::ReadIndex(()), Duration::from_millis(300)).await;
    assert_eq!(answer, Err(CallError::TimedOut));
    assert!(b.output.incoming.try_recv().is_err(), "nothing arrived");
    // Only `b` is sure to notice: `a` still receives packets and may not time out before the lease ends.
    until("the cut-off end disconnects", || b.mesh.peers()[0].link.is_none()).await;
    assert_eq!(faults.list().len(), 1);
    until("connected again", || a.is_linked_with(&b) && b.is_linked_with(&a)).await;
    assert!(faults.list().is_empty(), "the fault expired by itself");
    for node in [&mut a, &mut b] {
        let told = std::iter::from_fn(|| node.output.incoming.try_recv().ok());
        assert!(!told.into_iter().any(|one| matches!(one, Incoming::Cut { .. })), "no process has died");
    }
}

#[tokio::test]
async fn cut_is_reported_after_partition_lifts() {
    let (mut a, b, faults) = pair(&authority()).await;
    let number = faults.add(FaultTarget::Node(b.id), None, PARTITION, 1, TIMEOUT).unwrap();
    b.kill();
    until("the lifeline is closed", || !a.mesh.peers()[0].lifeline).await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert!(a.output.incoming.try_recv().is_err(), "a partition lets nothing through");
    faults.remove(number).unwrap();
    let cut = a.next(|incoming| match incoming {
        Incoming::Cut { node, incarnation } => Some((node.0, incarnation)),
        _ => None,
    });
    assert_eq!(cut.await, (2, 1));
}

#[tokio::test]
async fn partition_leaves_other_peers_connected() {
    let ours = authority();
    let (a, b, faults) = pair(&ours).await;
    let c = MeshNode::start(&ours, 3);
    introduce([&a, &b, &c]);
    until("connected", || [&a, &b, &c].into_iter().all(|node| node.is_connected_with(2))).await;
    faults.add(FaultTarget::Socket(b.mesh.address()), None, PARTITION, 1, TIMEOUT).unwrap();
    until("noticed", || !a.is_linked_with(&b) && !b.is_linked_with(&a) || a.mesh.peers()[0].link.is_none()).await;
    a.mesh.signal(c.id, Signal::Goodbye(Goodbye { incarnation: 1 }));
    let mut c = c;
    c.next(|incoming| matches!(incoming, Incoming::Signal { .. }).then_some(())).await;
    assert!(a.is_linked_with(&c) && b.is_linked_with(&c));
    assert_eq!(c.mesh.counts().links, 2);
    faults.clear();
    until("connected again", || a.is_linked_with(&b) && b.is_linked_with(&a)).await;
}

#[tokio::test]
async fn only_a_dead_endpoint_raises_the_port_failure() {
    use futures_util::FutureExt as _;

    let authority = authority();
    let [dying, leaving] = [1, 2].map(|id| MeshNode::start(&authority, id));
    leaving.mesh.leave().await;
    // A listener cannot tell this from a socket that has failed.
    dying.mesh.0.endpoint.close(0_u32.into(), b"");
    tokio::time::timeout(Duration::from_secs(20), dying.mesh.port_failure().raised()).await.unwrap();
    let failure = leaving.mesh.port_failure().clone();
    leaving.kill();
    assert!(failure.raised().now_or_never().is_none());
}
