//! Tests that a full parent redirects to its children, and that a child comes back if none of them can serve it.

use std::net::UdpSocket;

use super::*;
use crate::limits::RELAY_CHILDREN_MAX;

const C: NodeId = NodeId(3);

/// Subscribes as `child` and returns the owner's response.
async fn ask(connection: &Connection, child: NodeId) -> ToChild {
    let request = Subscribe { path: cam(), from: SubscribeFrom::NewestGroup, epoch: EPOCH, hops: vec![child] };
    let (mut send, mut recv) = connection.open_bi().await.unwrap();
    framing::write(&mut send, ToParent::Subscribe(request).encode()).await.unwrap();
    let answer = framing::read(&mut recv, TIMEOUT).await.unwrap();
    // The subscription lasts for as long as its stream.
    std::mem::forget((send, recv));
    ToChild::decode(&answer).unwrap().unwrap()
}

#[actix::test]
async fn full_parent_redirects_once() {
    let (clock, authority, own) = (Clock::start(), authority(), socket());
    let address = own.address();
    let children: Vec<NodeId> = (10..=10 + RELAY_CHILDREN_MAX as u64).map(NodeId).collect();
    let members: Vec<_> = [A].iter().chain(&children).map(|node| (*node, address)).collect();
    let a = node(A, own, &authority, &agreed(&members, clock), clock);
    let mut publication = a.fabric.publish(cam(), info(), tracks()).await.unwrap();
    push(&mut publication, 0..30);
    let (last, first) = children.split_last().unwrap();
    let mut connections = Vec::new();
    for child in first {
        let connection = dial(address, &identity(&authority, *child, clock)).await;
        assert!(matches!(ask(&connection, *child).await, ToChild::Accepted(_)));
        connections.push(connection);
    }
    let connection = dial(address, &identity(&authority, *last, clock)).await;
    let ToChild::Refused(RelayRefusal::Busy(mut others)) = ask(&connection, *last).await else {
        panic!("expected a redirect");
    };
    others.sort_unstable();
    assert_eq!(others, first);
    assert_eq!(a.fabric.relays_of(&cam()), RELAY_CHILDREN_MAX, "a redirected child is not registered");
    assert!(matches!(ask(&connection, *last).await, ToChild::Accepted(_)), "a returning child is served");
}

/// Starts child B with mock parents A and C that give these responses. Each sends one unit whose sequence number is its
/// own node id.
fn child_of(answer: impl Fn(usize) -> ToChild + 'static, other: impl Fn(usize) -> ToChild + 'static) -> RelayNode {
    let (clock, authority, own) = (Clock::start(), authority(), socket());
    let sockets = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
    let [at_a, at_c] = sockets.each_ref().map(|socket| socket.local_addr().unwrap());
    let state = agreed(&[(A, at_a), (B, own.address()), (C, at_c)], clock);
    let send = |parent: NodeId| {
        move |connection: Connection, subscription: u64| async move {
            let mut send = connection.open_uni().await.unwrap();
            send.write_chunk(head(subscription, EPOCH, parent.0).encode()).await.unwrap();
            let frame = unit(0, 0, true, 10);
            let placed = UnitMeta { seq: parent.0, group_start: true, ..UnitMeta::default() };
            send.write_chunk(UnitWriter::new(parent.0).write(placed, &frame, &tracks(), [])).await.unwrap();
            send.write_all(&[0; 10]).await.unwrap();
            let _ = send.finish();
            let _ = send.stopped().await;
        }
    };
    let [to_a, to_c] = sockets;
    mock_parent(&identity(&authority, A, clock), to_a, answer, send(A));
    mock_parent(&identity(&authority, C, clock), to_c, other, send(C));
    node(B, own, &authority, &state, clock)
}

async fn serving_parent(child: &RelayNode) -> NodeId {
    let mut reader = subscribe(child).await;
    NodeId(read(&mut reader, 1).await[0].entry.position.seq)
}

fn busy() -> ToChild {
    ToChild::Refused(RelayRefusal::Busy(vec![C]))
}

#[actix::test]
async fn child_follows_redirect() {
    let child = child_of(|_| busy(), |_| accepted(C));
    assert_eq!(serving_parent(&child).await, C);
}

#[actix::test]
async fn child_returns_after_failed_redirect() {
    let first = |number| if number == 0 { busy() } else { accepted(A) };
    let child = child_of(first, |_| ToChild::Refused(RelayRefusal::NoStream));
    assert_eq!(serving_parent(&child).await, A);
}
