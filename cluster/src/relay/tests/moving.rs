//! Tests that a path whose parent changes moves to the shard that handles the new parent, without a gap for readers.

use std::net::UdpSocket;

use super::*;
use crate::path::RelayControl;
use crate::relay::shard_assignment::ShardAssignment;
use crate::relay::tree::{self, RelayCandidate};

/// Returns node ids that map to a different shard than `A` does, given two shards.
fn of_the_other_shard() -> impl Iterator<Item = NodeId> {
    let shard = |node| {
        let mut assignment = ShardAssignment::default();
        let _ = (assignment.open(), assignment.open());
        assignment.want(&cam(), node)
    };
    (3..).map(NodeId).filter(move |node| shard(*node) != shard(A))
}

#[actix::test]
async fn old_parent_is_kept_until_new_responds() {
    let (clock, authority, owners) = (Clock::start(), authority(), socket());
    let own = Relays::bind(SocketAddr::from(([127, 0, 0, 1], 0)), 2).unwrap();
    let (silent, address) = (tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap(), own[0].address());
    let state = agreed(&[(A, owners.address()), (B, address)], clock);
    let owner = node(A, owners, &authority, &state, clock);
    let (child, _relays) = node_with(B, own, &authority, &state, clock);
    let mut publication = owner.fabric.publish(cam(), info(), tracks()).await.unwrap();
    push(&mut publication, 0..5);
    let mut reader = subscribe(&child).await;
    read(&mut reader, 10).await;

    // A new node comes up and becomes the path's entry point into the child's zone.
    let brings_it = |entry: &NodeId| {
        let nodes = [(A, ""), (B, "west"), (*entry, "west")].map(|(node, zone)| RelayCandidate { node, zone });
        tree::parent(&cam(), (B, A), nodes.into_iter(), &Default::default()) == *entry
    };
    let entry = of_the_other_shard().find(brings_it).unwrap();
    let in_west = |relays: SocketAddr| {
        let address = format!("127.0.0.1:{}", relays.port() - 1);
        MemberInfo { address, zone: "west".into(), level: 1, ..MemberInfo::default() }
    };
    let facts = in_west(silent.local_addr().unwrap());
    state.apply(EPOCH.0 + 1, &Entry::NodeUp { node: B, incarnation: 2, facts: in_west(address) });
    state.apply(EPOCH.0 + 2, &Entry::Join { node: entry, facts: facts.clone(), token: None });
    state.apply(EPOCH.0 + 3, &Entry::NodeUp { node: entry, incarnation: 1, facts });
    timeout(TIMEOUT, silent.recv(&mut [0; 2048])).await.expect("the new parent should be dialed").unwrap();

    push(&mut publication, 5..10);
    read(&mut reader, 10).await;
}

#[actix::test]
async fn path_moves_to_new_parents_shard() {
    let (clock, authority) = (Clock::start(), authority());
    let owners = [A, of_the_other_shard().next().unwrap()];
    let sockets = owners.map(|_| UdpSocket::bind("127.0.0.1:0").unwrap());
    let at = sockets.each_ref().map(|socket| socket.local_addr().unwrap());
    let mut own = Relays::bind(SocketAddr::from(([127, 0, 0, 1], 0)), 2).unwrap();
    let address = own[0].address();
    let state = agreed(&[(owners[0], at[0]), (owners[1], at[1]), (B, address)], clock);
    // The second owner's epoch is the log index of its claim.
    let epochs = [EPOCH, Epoch(EPOCH.0 + 1)];
    for ((owner, socket), epoch) in owners.into_iter().zip(sockets).zip(epochs) {
        let tracks_of = move |_| {
            let tracks = encode_tracks(&tracks());
            ToChild::Accepted(SubscribeOk { epoch, tracks, above: vec![owner], newest: None })
        };
        let send = move |connection: Connection, subscription: u64| async move {
            send_keyframe(&connection, subscription, epoch, owner.0).await;
        };
        mock_parent(&identity(&authority, owner, clock), socket, tracks_of, send);
    }
    let (second, first) = (own.pop().unwrap(), own.pop().unwrap());
    let (child, relays) = node_with(B, vec![first, second], &authority, &state, clock);
    let mut reader = subscribe(&child).await;
    let from = |delivery: &Delivery| (delivery.entry.position.epoch, delivery.entry.position.seq);
    assert_eq!(read(&mut reader, 1).await.iter().map(from).collect::<Vec<_>>(), [(epochs[0], owners[0].0)]);
    let before = relays.shard_of(&cam());

    let id = ClaimId { node: owners[1], incarnation: 1, number: 1 };
    let claim = Entry::Claim { id, path: cam(), kind: PublisherKind::Pushed, now_micros: 7, take_over: true };
    state.apply(epochs[1].0, &claim);
    assert_eq!(read(&mut reader, 1).await.iter().map(from).collect::<Vec<_>>(), [(epochs[1], owners[1].0)]);
    assert!(before.is_some() && relays.shard_of(&cam()).is_some() && relays.shard_of(&cam()) != before);

    drop(reader);
    relays.forget(&cam());
    let gone = async {
        while relays.shard_of(&cam()).is_some() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(TIMEOUT, gone).await.expect("the new shard should release the path");
}
