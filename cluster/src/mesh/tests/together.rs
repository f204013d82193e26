//! Tests nodes that connect, leave and restart.

use std::time::{Duration, Instant};

use weft_proto::wire::control::Signal;

use super::{MeshNode, authority, introduce, pair, until};
use crate::mesh::{ConnectionRefusal, IDLE_MILLIS, Incoming, MeshAlert, Transport as _};

/// The idle timeout of a control connection.
const IDLE: Duration = Duration::from_millis(IDLE_MILLIS as u64);

const DETECTION_MAX: Duration = Duration::from_millis(500);

#[tokio::test]
async fn simultaneous_dials_yield_one_connection() {
    let authority = authority();
    for _ in 0..20 {
        let (a, b) = pair(&authority).await;
        assert_eq!((a.mesh.counts().links, b.mesh.counts().links), (1, 1));
        let dialed = |node: &MeshNode| node.mesh.peers()[0].link.as_ref().unwrap().dialed;
        assert_ne!(dialed(&a), dialed(&b));
    }
}

#[tokio::test]
async fn five_nodes_form_full_mesh() {
    let authority = authority();
    let mut nodes: Vec<MeshNode> = Vec::new();
    for id in [3, 1, 5, 2, 4] {
        nodes.push(MeshNode::start(&authority, id));
        // Existing nodes learn about each new node when it starts, as real members do.
        introduce(&nodes);
    }
    until("all connected", || nodes.iter().all(|node| node.is_connected_with(4))).await;
    tokio::time::sleep(Duration::from_secs(4)).await;
    for node in &nodes {
        assert!(node.is_connected_with(4), "keep-alives preserve idle links: {:?}", node.mesh.peers());
        assert_eq!(node.mesh.counts().links, 4, "no peer was connected twice");
    }
}

#[tokio::test]
async fn killed_process_is_reported_promptly() {
    let authority = authority();
    let (mut a, mut b) = pair(&authority).await;
    let mut least = Duration::MAX;
    // Take the best of three, in case the machine stalls.
    for incarnation in 1..4 {
        let start = Instant::now();
        let address = b.kill();
        let cut = a.next(|incoming| match incoming {
            Incoming::Cut { node, incarnation } => Some((node.0, incarnation)),
            _ => None,
        });
        assert_eq!(cut.await, (2, incarnation));
        least = least.min(start.elapsed());

        let next = incarnation + 1;
        b = MeshNode::start_at(&authority, 2, next, address);
        introduce([&a, &b]);
        let is_next = |node: &MeshNode| node.mesh.peers()[0].link.as_ref().is_some_and(|link| link.incarnation == next);
        until("the next process is connected", || is_next(&a) && a.is_connected_with(1) && b.is_connected_with(1))
            .await;
        if least < DETECTION_MAX {
            return;
        }
    }
    panic!("the cut was only reported after {least:?}");
}

#[tokio::test]
async fn quick_restart_replaces_old_connection() {
    let authority = authority();
    let (a, mut b) = pair(&authority).await;
    // `a` is not told about the restart, but must not wait for the old connection's idle timeout. Take the best of
    // three, in case the machine stalls.
    let mut least = Duration::MAX;
    for incarnation in 2..5 {
        if least < IDLE / 2 {
            break;
        }
        b = MeshNode::start_at(&authority, 2, incarnation, b.kill());
        b.mesh.set_peers([a.peer()].into());
        let start = Instant::now();
        until("connected", || a.is_connected_with(1) && b.is_connected_with(1)).await;
        least = least.min(start.elapsed());
    }
    assert!(least < IDLE / 2, "{least:?}");
}

#[tokio::test]
async fn unresolvable_peer_is_dialed_at_last_address() {
    let authority = authority();
    let (a, b) = pair(&authority).await;
    let (mut nameless, node) = (b.peer().1, b.id);
    // `.invalid` never resolves (RFC 2606 section 2).
    nameless.address = "b.invalid:1".into();
    a.mesh.set_peers([a.peer(), (node, nameless)].into());
    // The new process has no peers, so it does not dial.
    let b = MeshNode::start_at(&authority, 2, 2, b.kill());
    until("connected", || {
        a.mesh.peers().iter().any(|peer| peer.link.as_ref().is_some_and(|link| link.incarnation == 2))
    })
    .await;
    // Each end counts the link when its own handshake completes.
    until("connected at the other end", || b.mesh.counts().links == 1).await;
}

#[tokio::test]
async fn reused_address_is_removed_from_old_node() {
    let authority = authority();
    let (a, b) = pair(&authority).await;
    let (gone, address) = (b.id, b.kill());
    let c = MeshNode::start_at(&authority, 3, 1, address);
    a.mesh.set_peers(
        [a.peer(), c.peer(), (gone, super::PeerAddress { address: "b.invalid:1".into(), incarnation: 1 })].into(),
    );
    until("connected", || a.is_linked_with(&c)).await;
    assert_eq!(a.mesh.address_book().of(gone), []);
}

#[tokio::test]
async fn graceful_leave_sends_goodbye() {
    let authority = authority();
    let (mut a, b) = pair(&authority).await;
    b.mesh.leave().await;
    let goodbye = a.next(|incoming| match incoming {
        Incoming::Signal { signal: Signal::Goodbye(goodbye), .. } => Some(goodbye.incarnation),
        Incoming::Cut { .. } => panic!("the lifeline was cut"),
        _ => None,
    });
    assert_eq!(goodbye.await, 1);
    b.kill();
    until("the lifeline is closed", || !a.mesh.peers()[0].lifeline).await;
    let other = a.output.incoming.try_recv();
    assert!(other.is_err(), "unexpected message: {other:?}");
}

#[tokio::test]
async fn removed_node_is_disconnected_and_refused() {
    let authority = authority();
    let (a, b) = pair(&authority).await;
    a.mesh.set_removed([b.id].into());
    a.mesh.set_peers([a.peer()].into());
    until("refused", || a.mesh.refusals()[&ConnectionRefusal::Removed] > 0).await;
    assert!(a.mesh.peers().is_empty());
    until("disconnected", || a.mesh.0.endpoint.open_connections() == 0 && !b.mesh.peers()[0].lifeline).await;
}

#[tokio::test]
async fn removed_node_is_alerted_on_reconnect() {
    let authority = authority();
    let (a, mut b) = pair(&authority).await;
    a.mesh.set_removed([b.id].into());
    a.mesh.set_peers([a.peer()].into());
    assert_eq!(b.output.notices.recv().await.unwrap(), MeshAlert::Removed { by: a.id });
    assert_eq!(b.mesh.counts().links, 1, "the node must not reconnect");
}

#[tokio::test]
async fn refusing_removed_node_raises_no_local_alert() {
    let authority = authority();
    let (mut a, b) = (MeshNode::start(&authority, 1), MeshNode::start(&authority, 2));
    // `a` still dials `b` although it knows of the removal, and `b` has not learned of it.
    a.mesh.set_removed([b.id].into());
    b.mesh.set_peers([a.peer()].into());
    a.mesh.set_peers([b.peer()].into());
    until("refused when dialing too", || a.mesh.refusals()[&ConnectionRefusal::Removed] > 3).await;
    let told = a.output.notices.try_recv();
    assert!(told.is_err(), "{told:?}");
}

#[tokio::test]
async fn duplicate_process_is_refused_and_alerted() {
    let authority = authority();
    let (mut a, _b) = pair(&authority).await;
    let mut twin = MeshNode::start(&authority, 2);
    twin.mesh.set_peers([a.peer()].into());
    let notice = twin.output.notices.recv().await.unwrap();
    assert_eq!(notice, MeshAlert::Superseded { by: a.id, refusal: ConnectionRefusal::SecondProcess });
    assert_eq!(a.mesh.counts().links, 1);

    let own = MeshNode::start_at(&authority, 1, 3, ([127, 0, 0, 1], 0).into());
    // It expects a peer with another id at that address, but finds its own id there.
    own.mesh.set_peers([(super::NodeId(9), a.peer().1)].into());
    let met = own.mesh.acquaint(&a.mesh.address().to_string()).await.unwrap();
    assert_eq!((met.node, met.incarnation), (a.id, 1));
    assert!(a.output.notices.try_recv().is_err(), "a probe raises no alert");
    // A node probes itself when its own address is among the bootstrap peers.
    let myself = a.mesh.acquaint(&a.mesh.address().to_string()).await.unwrap();
    assert_eq!((myself.node, myself.process), (met.node, met.process));
}

#[tokio::test]
async fn older_incarnation_is_refused_and_alerted() {
    let authority = authority();
    let mut b = MeshNode::start(&authority, 2);
    let a = MeshNode::start(&authority, 1);
    let (id, mut peer) = b.peer();
    peer.incarnation = 7;
    a.mesh.set_peers([(id, peer)].into());
    b.mesh.set_peers([a.peer()].into());
    let notice = b.output.notices.recv().await.unwrap();
    assert_eq!(notice, MeshAlert::Superseded { by: a.id, refusal: ConnectionRefusal::OlderIncarnation });
    assert_eq!((a.mesh.counts().links, b.mesh.counts().links), (0, 0));
}

#[tokio::test]
async fn earlier_release_is_refused() {
    let authority = authority();
    let (current, earlier) = (MeshNode::start(&authority, 1), MeshNode::start(&authority, 2));
    current.mesh.0.change(|me| (me.level_min, me.level_max) = weft_proto::wire::levels());
    earlier.mesh.0.change(|me| me.level_max = weft_proto::wire::OLDEST_LEVEL - 1);
    // An edge checks in on this kind of connection, and nodes that form a cluster find each other with it.
    let met = earlier.mesh.acquaint(&current.mesh.address().to_string()).await;
    assert_eq!(met, Err(ConnectionRefusal::Level));
    introduce([&current, &earlier]);
    until("refused", || current.mesh.refusals()[&ConnectionRefusal::Level] > 1).await;
    assert_eq!(current.mesh.counts().links, 0);
    assert!(ConnectionRefusal::Level.to_string().contains("to 0.5.0 first"));
}

#[tokio::test]
async fn new_incarnation_reconnects_without_cut() {
    let authority = authority();
    for is_told_first in [false, true] {
        let (mut a, b) = pair(&authority).await;
        let (id, mut peer) = b.peer();
        peer.incarnation = 2;
        let tell = |a: &MeshNode| a.mesh.set_peers([(id, peer.clone())].into());
        if is_told_first {
            tell(&a);
            until("refused", || a.mesh.refusals()[&ConnectionRefusal::OlderIncarnation] > 0).await;
        }
        b.mesh.set_incarnation(2);
        tell(&a);
        let is_second = || a.mesh.peers()[0].link.as_ref().is_some_and(|link| link.incarnation == 2);
        until("connected", || is_second() && a.is_linked_with(&b) && b.is_linked_with(&a)).await;
        assert!(a.output.incoming.try_recv().is_err(), "no process has died");
    }
}

#[tokio::test]
async fn certificate_renewal_does_not_disturb_calls() {
    let authority = authority();
    let (a, b) = pair(&authority).await;
    let b = super::traffic::echoing(b);
    let mut renewals = 0;
    let start = Instant::now();
    while start.elapsed() < Duration::from_secs(2) {
        super::traffic::call_many(&a, 20).await;
        for node in [&a, &*b] {
            let leaf = authority.issue(node.id, super::now()).unwrap();
            node.identity.replace(&leaf).unwrap();
        }
        renewals += 1;
    }
    assert!(renewals > 3);
    assert_eq!((a.mesh.counts().links, b.mesh.counts().links), (1, 1));
    // New connections use the renewed certificates.
    let c = MeshNode::start(&authority, 3);
    introduce([&a, &*b, &c]);
    until("connected", || c.is_connected_with(2)).await;
}

#[tokio::test]
async fn moved_member_is_found_through_seeds() {
    let authority = authority();
    let (a, b) = (MeshNode::start(&authority, 1), MeshNode::start(&authority, 2));
    // Both nodes have an outdated address for the other, which no longer resolves.
    let was = super::PeerAddress { address: "b.invalid:1".into(), incarnation: 0 };
    a.mesh.set_peers([(b.id, was.clone())].into());
    b.mesh.set_peers([(a.id, was)].into());
    a.mesh.discover_from(vec!["nobody.invalid:1".into(), b.mesh.address().to_string()]);
    until("connected", || a.is_linked_with(&b) && b.is_linked_with(&a)).await;
    assert_eq!(a.mesh.address_book().of(b.id), [b.mesh.address()]);
    assert_eq!(b.mesh.address_book().of(a.id), [a.mesh.address()], "learned from the inbound connection");
}
