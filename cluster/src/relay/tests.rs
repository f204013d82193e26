//! Tests the relays of two nodes on one thread over real sockets, including authenticated peers that misbehave.

mod busy;
mod fencing;
mod fixed_ownership;
mod moving;
mod omitted;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use quinn::{Connection, Endpoint, VarInt};
use tokio::task::spawn_local;
use tokio::time::timeout;
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::TrackId;
use weft_proto::wire::entry::{ClaimId, Entry, MemberInfo, NodeId, PublisherKind};
use weft_proto::wire::relay::{
    GroupHead, RelayRefusal, Subscribe, SubscribeFrom, SubscribeOk, ToChild, ToParent, UnitMeta, UnitWriter,
    encode_tracks,
};

use self::fixed_ownership::FixedOwnership;
use super::shard::{client_config, server_config};
use super::{RelayConfig, RelaySocket, Relays, RequestHandler, framing};
use crate::clock::Clock;
use crate::fabric::{Fabric, FabricConfig};
use crate::identity::{Authority, AuthoritySeed, TlsIdentity, server_name};
use crate::mesh::AddressBook;
use crate::ownership::State;
use crate::path::testing::UniformPolicy;
use crate::path::{Identity, SessionInfo};
use crate::publication::Publication;
use crate::raft::SharedState;
use crate::stream::testing::{tracks, unit};
use crate::stream::{Delivery, Join, Start, Times, WorkerWaker};
use crate::subscription::Subscription;

const A: NodeId = NodeId(1);
const B: NodeId = NodeId(2);
/// The epoch of the first node's claim.
const EPOCH: Epoch = Epoch(1001);
const TIMEOUT: Duration = Duration::from_secs(20);

struct RelayNode {
    fabric: Fabric,
}

fn cam() -> PathName {
    PathName::new("cam").unwrap()
}

fn info() -> SessionInfo {
    SessionInfo { kind: "test", id: "x".into(), identity: Identity { user: String::new(), address: None } }
}

pub(super) fn identity(authority: &Authority, node: NodeId, clock: Clock) -> TlsIdentity {
    let leaf = authority.issue(node, clock.wall()).unwrap();
    TlsIdentity::new(&leaf, authority.certificate().clone()).unwrap()
}

/// Builds a state whose members have relays at these addresses. Node `A` owns the path.
fn agreed(relays: &[(NodeId, SocketAddr)], clock: Clock) -> SharedState {
    let mut state = State::default();
    for (node, address) in relays.iter().copied() {
        let control = format!("127.0.0.1:{}", address.port() - 1);
        let facts = MemberInfo { address: control, level: 1, ..MemberInfo::default() };
        state.apply(1, &Entry::Join { node, facts: facts.clone(), token: None });
        state.apply(2, &Entry::NodeUp { node, incarnation: 1, facts });
    }
    let id = ClaimId { node: A, incarnation: 1, number: 1 };
    let now_micros = clock.wall().unix_micros();
    state.apply(EPOCH.0, &Entry::Claim { id, path: cam(), kind: PublisherKind::Pushed, now_micros, take_over: false });
    assert_eq!(state.paths().get(&cam()).unwrap().epoch, EPOCH);
    SharedState::new(state, Some(EPOCH.0))
}

fn socket() -> RelaySocket {
    Relays::bind(SocketAddr::from(([127, 0, 0, 1], 0)), 1).unwrap().remove(0)
}

fn node(me: NodeId, socket: RelaySocket, authority: &Authority, state: &SharedState, clock: Clock) -> RelayNode {
    node_with(me, vec![socket], authority, state, clock).0
}

/// Starts a node with one shard per socket.
fn node_with(
    me: NodeId,
    sockets: Vec<RelaySocket>,
    authority: &Authority,
    state: &SharedState,
    clock: Clock,
) -> (RelayNode, Relays) {
    let fabric = Fabric::start(FabricConfig {
        node: me.to_string(),
        claimant: Arc::new(FixedOwnership { node: me, state: state.clone() }),
        budget_bytes: 64 << 20,
        policy: Arc::new(UniformPolicy::default()),
        clock,
    });
    let relays = Relays::new(RelayConfig {
        me,
        identity: identity(authority, me, clock),
        state: state.clone(),
        clock,
        latency_max: Duration::from_millis(500),
        faults: None,
        address_book: AddressBook::default(),
    });
    fabric.set_relays(&relays);
    sockets.into_iter().for_each(|socket| relays.open(socket).unwrap());
    (RelayNode { fabric }, relays)
}

pub(super) fn authority() -> Authority {
    Authority::from_seed(&AuthoritySeed::draw()).unwrap()
}

/// Starts two nodes. Also returns the first one's relay address and an identity for the second one.
fn two() -> (RelayNode, RelayNode, SocketAddr, TlsIdentity) {
    let (clock, authority) = (Clock::start(), authority());
    let sockets = [socket(), socket()];
    let addresses = sockets.each_ref().map(RelaySocket::address);
    let state = agreed(&[(A, addresses[0]), (B, addresses[1])], clock);
    let [first, second] = sockets;
    let a = node(A, first, &authority, &state, clock);
    let b = node(B, second, &authority, &state, clock);
    (a, b, addresses[0], identity(&authority, B, clock))
}

fn push(publication: &mut Publication, frames: std::ops::Range<i64>) {
    for n in frames {
        publication.push(unit(0, n * 3600, n % 25 == 0, 3000));
        publication.push(unit(1, n * 1920, true, 100));
    }
    publication.flush().unwrap();
}

async fn subscribe(node: &RelayNode) -> Subscription {
    let join = Join { from: Start::Everything, times: Times::True, pace: None };
    timeout(TIMEOUT, node.fabric.subscribe(cam(), info(), join, &WorkerWaker::new())).await.unwrap().unwrap()
}

/// Reads until `count` units have arrived.
async fn read(subscription: &mut Subscription, count: usize) -> Vec<Delivery> {
    let mut all = Vec::new();
    let reading = async {
        while all.len() < count {
            subscription.read(&mut all);
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(TIMEOUT, reading).await.expect("all units should arrive");
    all
}

#[actix::test]
async fn relayed_units_match_the_original() {
    let (a, b, ..) = two();
    let mut publication = a.fabric.publish(cam(), info(), tracks()).await.unwrap();
    push(&mut publication, 0..30);
    let mut far = subscribe(&b).await;
    push(&mut publication, 30..60);
    let mut near = subscribe(&a).await;
    let near = read(&mut near, 120).await;
    // The remote reader starts at the newest group: frame 25.
    let far = read(&mut far, 70).await;
    let near = &near[near.len() - far.len()..];
    for (near, far) in near.iter().zip(&far) {
        let (near, far) = (&near.entry, &far.entry);
        assert_eq!((near.position, near.dts_micros, near.group), (far.position, far.dts_micros, far.group));
        assert_eq!((near.marks, near.group_start, &near.tracks), (far.marks, far.group_start, &far.tracks));
        assert_eq!((near.unit.pts, near.unit.dts, near.unit.track), (far.unit.pts, far.unit.dts, far.unit.track));
        let bytes =
            |unit: &weft_proto::media::Unit| unit.payload.frames().map(|frame| frame.to_bytes()).collect::<Vec<_>>();
        assert_eq!(bytes(&near.unit), bytes(&far.unit));
    }
}

#[actix::test]
async fn history_is_held_only_for_a_silent_child() {
    let (a, b, ..) = two();
    let mut publication = a.fabric.publish(cam(), info(), tracks()).await.unwrap();
    let stream = publication.stream().clone();
    let is_held = || stream.was_held_within(Duration::from_millis(1500), a.fabric.clock().now());
    push(&mut publication, 0..1);
    let _reader = subscribe(&b).await;
    let mut frames = 1..;
    // Without media, the child has nothing to acknowledge.
    for (is_publishing, expected) in [(false, true), (true, false), (false, true)] {
        let changed = async {
            while is_held() != expected {
                frames.by_ref().take(is_publishing.into()).for_each(|n| push(&mut publication, n..n + 1));
                tokio::time::sleep(Duration::from_millis(40)).await;
            }
        };
        timeout(TIMEOUT, changed).await.unwrap_or_else(|_| panic!("held should become {expected}"));
    }
}

#[actix::test]
async fn readers_share_one_relay() {
    let (a, b, ..) = two();
    let mut publication = a.fabric.publish(cam(), info(), tracks()).await.unwrap();
    push(&mut publication, 0..30);
    let mut readers = Vec::new();
    for _ in 0..50 {
        readers.push(subscribe(&b).await);
    }
    let owner = a.fabric.describe(&cam()).unwrap();
    assert_eq!(owner.readers.len(), 0, "a relay is not a viewer: {:?}", owner.readers);
    assert_eq!(a.fabric.relays_of(&cam()), 1);
}

async fn dial(address: SocketAddr, identity: &TlsIdentity) -> Connection {
    let endpoint = Endpoint::client(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    let config = client_config(identity).unwrap();
    endpoint.connect_with(config, address, &server_name(A)).unwrap().await.unwrap()
}

#[actix::test]
async fn former_parent_of_the_owner_is_no_loop() {
    let clock = Clock::start();
    let authority = authority();
    let [first, second] = [socket(), socket()];
    let state = agreed(&[(A, first.address()), (B, second.address())], clock);
    let (a, relays_of_a) = node_with(A, vec![first], &authority, &state, clock);
    let (b, relays_of_b) = node_with(B, vec![second], &authority, &state, clock);
    let mut publication = a.fabric.publish(cam(), info(), tracks()).await.unwrap();
    push(&mut publication, 0..30);
    // The path has moved from B to A, whose relay has not ended yet.
    relays_of_a.0.above.lock().insert(cam(), vec![B]);
    let mut reader = subscribe(&b).await;
    read(&mut reader, 10).await;
    assert_eq!(relays_of_b.0.above.lock()[&cam()], [A]);
}

#[actix::test]
async fn malformed_subscriptions_are_refused() {
    let (a, b, address, identity) = two();
    let mut publication = a.fabric.publish(cam(), info(), tracks()).await.unwrap();
    push(&mut publication, 0..30);
    let bad = dial(address, &identity).await;
    // Send garbage, an oversized frame, a truncated frame, a wrong first message, an unknown path and a routing loop.
    let message = |request: Subscribe| ToParent::Subscribe(request).encode();
    let request = |path: &str, hops| {
        let path = PathName::new(path).unwrap();
        message(Subscribe { path, from: SubscribeFrom::NewestGroup, epoch: Epoch(0), hops })
    };
    let firsts: [Vec<u8>; 5] = [
        vec![0xff; 5000],
        vec![1, 0, 1, 0xff, 0xff, 0xff, 0xff],
        vec![1, 0],
        ToParent::KeyframeWanted(()).encode(),
        vec![1, 0, 1, 0, 0, 0, 3, 9, 9, 9],
    ];
    for first in firsts {
        let (mut send, mut recv) = bad.open_bi().await.unwrap();
        send.write_all(&first).await.unwrap();
        let _ = send.finish();
        assert!(matches!(recv.read_to_end(100).await.as_deref(), Ok([]) | Err(_)), "no answer to {first:?}");
    }
    for (first, refusal) in [
        (request("nobody", vec![B]), RelayRefusal::NoStream),
        (request("cam", vec![B, A]), RelayRefusal::Loop),
        (request("cam", vec![A]), RelayRefusal::Loop),
    ] {
        let (mut send, mut recv) = bad.open_bi().await.unwrap();
        send.write_all(&first).await.unwrap();
        let answer = framing::read(&mut recv, TIMEOUT).await.unwrap();
        assert_eq!(ToChild::decode(&answer), Ok(Some(ToChild::Refused(refusal))));
    }
    let mut good = subscribe(&b).await;
    assert!(!read(&mut good, 10).await.is_empty());
}

/// Has a short response to one request and a large response to another.
struct MockHandler;

impl RequestHandler for MockHandler {
    fn answer(&self, question: Bytes) -> LocalBoxFuture<'static, Option<Vec<Bytes>>> {
        let answer = match &question[..] {
            b"who?" => Some(vec![Bytes::from_static(b"it "), Bytes::from_static(b"is I")]),
            b"all" => Some(vec![Bytes::from(vec![7; 3 << 20])]),
            b"slow" => {
                return Box::pin(async {
                    tokio::time::sleep(crate::limits::RELAY_DEADLINE + Duration::from_millis(500)).await;
                    Some(Vec::new())
                });
            }
            _ => None,
        };
        Box::pin(std::future::ready(answer))
    }
}

#[actix::test]
async fn requests_reach_remote_handler() {
    let (a, b, ..) = two();
    a.fabric.set_answers(Arc::new(MockHandler));
    let ask = |question: &[u8], most| b.fabric.ask(A, question.to_vec(), TIMEOUT, most);
    assert_eq!(ask(b"who?", 100).await.as_deref(), Some(&b"it is I"[..]));
    assert_eq!(ask(b"why?", 100).await, None);
    assert_eq!(ask(b"all", 4 << 20).await.map(|answer| answer.len()), Some(3 << 20));
    assert_eq!(ask(b"all", 2 << 20).await, None, "exceeds the size limit");
    assert_eq!(ask(b"who?", 100).await.as_deref(), Some(&b"it is I"[..]), "the connection still works");
    assert_eq!(a.fabric.ask(B, b"who?".to_vec(), TIMEOUT, 100).await, None, "B has no handler");
    assert_eq!((a.fabric.others(&cam()), b.fabric.others(&cam())), (vec![B], vec![A]));
}

#[actix::test]
async fn handler_runs_while_the_caller_waits() {
    let (a, b, ..) = two();
    a.fabric.set_answers(Arc::new(MockHandler));
    assert_eq!(b.fabric.transfer(A, b"slow".to_vec(), TIMEOUT, 0).await, Some(Bytes::new()));
}

#[actix::test]
async fn foreign_certificate_is_refused() {
    let (a, _b, address, _) = two();
    let _publication = a.fabric.publish(cam(), info(), tracks()).await.unwrap();
    let stranger = identity(&authority(), B, Clock::start());
    let endpoint = Endpoint::client(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    let config = client_config(&stranger).unwrap();
    assert!(endpoint.connect_with(config, address, &server_name(A)).unwrap().await.is_err());
}

fn accepted(parent: NodeId) -> ToChild {
    let tracks = encode_tracks(&tracks());
    ToChild::Accepted(SubscribeOk { epoch: EPOCH, tracks, above: vec![parent], newest: None })
}

/// Starts a mock parent that responds to the nth subscription with `answer(n)`, and runs `act` if it accepted it.
fn mock_parent<F: Future<Output = ()> + 'static>(
    identity: &TlsIdentity,
    socket: std::net::UdpSocket,
    answer: impl Fn(usize) -> ToChild + 'static,
    act: impl Fn(Connection, u64) -> F + 'static,
) {
    let config = server_config(identity).unwrap();
    let runtime = Arc::new(quinn::TokioRuntime);
    let endpoint = Endpoint::new(Default::default(), Some(config), socket, runtime).unwrap();
    spawn_local(async move {
        let mut number = 0;
        while let Some(incoming) = endpoint.accept().await {
            let Ok(connection) = incoming.await else { continue };
            while let Ok((mut send, mut recv)) = connection.accept_bi().await {
                let _ = framing::read(&mut recv, TIMEOUT).await;
                let message = answer(number);
                number += 1;
                framing::write(&mut send, message.encode()).await.unwrap();
                if matches!(message, ToChild::Accepted(_)) {
                    act(connection.clone(), send.id().index()).await;
                }
            }
        }
    });
}

fn child_of_a_bad_parent<F: Future<Output = ()> + 'static>(act: impl Fn(Connection, u64) -> F + 'static) -> RelayNode {
    let (clock, authority) = (Clock::start(), authority());
    let parents = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let own = socket();
    let state = agreed(&[(A, parents.local_addr().unwrap()), (B, own.address())], clock);
    mock_parent(&identity(&authority, A, clock), parents, |_| accepted(A), act);
    node(B, own, &authority, &state, clock)
}

fn head(subscription: u64, epoch: Epoch, group: u64) -> GroupHead {
    GroupHead { subscription, epoch, publication: 1, group, track: 0 }
}

#[actix::test]
async fn parent_sending_garbage_is_disconnected() {
    let (told, mut closed) = tokio::sync::mpsc::unbounded_channel();
    let child = child_of_a_bad_parent(move |connection, subscription| {
        let told = told.clone();
        async move {
            let mut send = connection.open_uni().await.unwrap();
            send.write_all(&head(subscription, EPOCH, 0).encode()).await.unwrap();
            // A unit header with a huge length.
            let _ = send.write_all(&[255, 255, 255, 255, 255]).await;
            let _ = told.send(connection.closed().await.to_string());
        }
    });
    let _reader = subscribe(&child).await;
    let reason = timeout(TIMEOUT, closed.recv()).await.expect("the parent should be disconnected").unwrap();
    assert!(reason.contains("garbage"), "{reason}");
}

/// Sends a group of one frame. Its timestamp follows from the group's number.
async fn send_keyframe(connection: &Connection, subscription: u64, epoch: Epoch, group: u64) {
    let mut send = connection.open_uni().await.unwrap();
    send.write_chunk(head(subscription, epoch, group).encode()).await.unwrap();
    let frame = unit(0, group as i64 * 3600, true, 10);
    let placed = UnitMeta { seq: group, group_start: true, ..UnitMeta::default() };
    let bytes = UnitWriter::new(group).write(placed, &frame, &tracks(), []);
    send.write_chunk(bytes).await.unwrap();
    send.write_all(&[0; 10]).await.unwrap();
    let _ = send.finish();
    // The child acknowledges it before the next one is sent.
    let _ = send.stopped().await;
}

#[actix::test]
async fn stale_epoch_units_are_discarded() {
    let child = child_of_a_bad_parent(|connection, subscription| async move {
        for (epoch, group) in [(EPOCH, 50), (Epoch(EPOCH.0 - 1), 60), (EPOCH, 55)] {
            send_keyframe(&connection, subscription, epoch, group).await;
        }
    });
    let mut reader = subscribe(&child).await;
    let seqs: Vec<u64> = read(&mut reader, 2).await.iter().map(|delivery| delivery.entry.position.seq).collect();
    assert_eq!(seqs, [50, 55]);
}

#[actix::test]
async fn unfinished_streams_are_bounded() {
    let child = child_of_a_bad_parent(|connection, subscription| async move {
        // Open as many streams as allowed, each for a different group, and never finish them.
        let mut open = Vec::new();
        while open.len() < 3000 {
            let Ok(Ok(mut send)) = timeout(Duration::from_secs(1), connection.open_uni()).await else { break };
            let group = 1000 + open.len() as u64;
            if send.write_chunk(head(subscription, EPOCH, group).encode()).await.is_err() {
                break;
            }
            open.push(send);
        }
        // The child should have stopped most of them.
        let mut refused = 0;
        for send in &mut open {
            if matches!(timeout(Duration::from_millis(1), send.stopped()).await, Ok(Ok(Some(_)))) {
                refused += 1;
            }
        }
        assert!(refused > 2000, "{refused}");
        connection.close(VarInt::from_u32(0), b"done");
    });
    let reader = subscribe(&child).await;
    assert_eq!(reader.tracks().get(TrackId(0)), tracks().get(TrackId(0)));
}
