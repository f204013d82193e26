//! Tests each order in which two nodes can exchange their hellos.

use std::collections::BTreeMap;

use weft_proto::wire::entry::NodeId;
use weft_proto::wire::hello::{ClusterId, ConnectionPurpose, Hello};

use super::refusal::ConnectionRefusal;
use super::table::{DialAction, PeerTable};
use super::transport::PeerAddress;
use crate::limits::MEMBERS_MAX;

fn hello(node: u64, incarnation: u64) -> Hello {
    Hello {
        purpose: ConnectionPurpose::Control,
        cluster: ClusterId([1; 16]),
        node: NodeId(node),
        incarnation,
        process: node * 100 + incarnation,
        level_min: 1,
        level_max: 1,
        version: String::new(),
    }
}

fn peers(others: &[u64]) -> BTreeMap<NodeId, PeerAddress> {
    let peer = |node: &u64| (NodeId(*node), PeerAddress { address: format!("n{node}:1"), incarnation: 1 });
    others.iter().map(peer).collect()
}

fn table(node: u64, others: &[u64]) -> PeerTable<&'static str> {
    let mut table = PeerTable::new(hello(node, 1));
    table.set_peers(peers(others));
    table
}

fn dial(table: &mut PeerTable<&'static str>, node: u64) -> u64 {
    match table.next(NodeId(node)) {
        DialAction::Dial { attempt, .. } => attempt,
        other => panic!("{other:?}"),
    }
}

const LOW: NodeId = NodeId(1);
const HIGH: NodeId = NodeId(2);

#[test]
fn link_is_used_after_confirmation() {
    let (mut low, mut high) = (table(1, &[2]), table(2, &[1]));
    let attempt = dial(&mut low, 2);
    assert!(low.may_send_hello(HIGH, attempt));
    let answered = high.on_hello(LOW, &hello(1, 1)).unwrap();
    assert_eq!(high.next(LOW), DialAction::Wait);
    assert!(high.link(LOW).is_none());
    let link = low.greeted(HIGH, attempt, &hello(2, 1), "a").unwrap();
    assert!(link.dialed);
    let (link, before) = high.confirmed(LOW, answered, &hello(1, 1), "a").unwrap();
    assert_eq!((link.dialed, before), (false, None));
    assert_eq!((low.next(HIGH), high.next(LOW)), (DialAction::Wait, DialAction::Wait));
}

#[test]
fn lower_id_wins_simultaneous_dial() {
    let (mut low, mut high) = (table(1, &[2]), table(2, &[1]));
    let (from_low, from_high) = (dial(&mut low, 2), dial(&mut high, 1));
    assert!(low.may_send_hello(HIGH, from_low) && high.may_send_hello(LOW, from_high));
    assert_eq!(low.on_hello(HIGH, &hello(2, 1)), Err(ConnectionRefusal::Simultaneous));
    let answered = high.on_hello(LOW, &hello(1, 1)).unwrap();
    // A response that still arrives finds the attempt abandoned.
    assert_eq!(high.greeted(LOW, from_high, &hello(1, 1), "b"), Err(None));
    low.greeted(HIGH, from_low, &hello(2, 1), "a").unwrap();
    high.confirmed(LOW, answered, &hello(1, 1), "a").unwrap();
    assert_eq!((low.link(HIGH).unwrap().connection, high.link(LOW).unwrap().connection), ("a", "a"));
}

#[test]
fn dial_yields_before_sending_hello() {
    let mut low = table(1, &[2]);
    let attempt = dial(&mut low, 2);
    let answered = low.on_hello(HIGH, &hello(2, 1)).unwrap();
    assert!(!low.may_send_hello(HIGH, attempt));
    low.gave_up(HIGH, attempt);
    assert!(low.confirmed(HIGH, answered, &hello(2, 1), "b").is_some());
}

#[test]
fn unconfirmed_attempt_changes_nothing() {
    let mut high = table(2, &[1]);
    let answered = high.on_hello(LOW, &hello(1, 1)).unwrap();
    high.unconfirmed(LOW, answered);
    dial(&mut high, 1);
    // A later attempt supersedes an earlier one.
    let (first, second) = (high.on_hello(LOW, &hello(1, 1)).unwrap(), high.on_hello(LOW, &hello(1, 1)).unwrap());
    assert!(high.confirmed(LOW, first, &hello(1, 1), "a").is_none());
    assert!(high.confirmed(LOW, second, &hello(1, 1), "b").is_some());
}

#[test]
fn redial_replaces_old_connection() {
    let mut high = table(2, &[1]);
    let first = high.on_hello(LOW, &hello(1, 1)).unwrap();
    let (old, _) = high.confirmed(LOW, first, &hello(1, 1), "old").unwrap();
    let second = high.on_hello(LOW, &hello(1, 1)).unwrap();
    assert_eq!(high.link(LOW).unwrap().connection, "old", "the old link is used until the new one is confirmed");
    let (_, before) = high.confirmed(LOW, second, &hello(1, 1), "new").unwrap();
    assert_eq!(before.unwrap().connection, "old");
    assert!(!high.lost(LOW, old.serial), "closing the replaced link is not a loss");
    assert_eq!(high.link(LOW).unwrap().connection, "new");
}

#[test]
fn only_newest_process_is_accepted() {
    let mut high = table(2, &[1]);
    let second = high.on_hello(LOW, &hello(1, 2)).unwrap();
    high.confirmed(LOW, second, &hello(1, 2), "second").unwrap();
    assert_eq!(high.on_hello(LOW, &hello(1, 1)), Err(ConnectionRefusal::SecondProcess));
    let twin = Hello { process: 77, ..hello(1, 2) };
    assert_eq!(high.on_hello(LOW, &twin), Err(ConnectionRefusal::SecondProcess));
    assert!(high.on_hello(LOW, &hello(1, 3)).is_ok());
    // The incarnation in the replicated state counts too.
    let known = BTreeMap::from([(LOW, PeerAddress { address: "n1:1".into(), incarnation: 5 })]);
    let (_, left) = high.set_peers(known);
    assert_eq!(left[0].link.as_ref().unwrap().connection, "second");
    assert_eq!(high.on_hello(LOW, &hello(1, 4)), Err(ConnectionRefusal::OlderIncarnation));
}

#[test]
fn invalid_hellos_are_refused_by_reason() {
    let mut high = table(2, &[1]);
    assert_eq!(high.on_hello(LOW, &hello(9, 1)), Err(ConnectionRefusal::Certificate));
    assert_eq!(high.on_hello(HIGH, &hello(2, 1)), Err(ConnectionRefusal::OwnId));
    let cluster = Hello { cluster: ClusterId([2; 16]), ..hello(1, 1) };
    assert_eq!(high.on_hello(LOW, &cluster), Err(ConnectionRefusal::Cluster));
    let level = Hello { level_min: 2, level_max: 3, ..hello(1, 1) };
    assert_eq!(high.on_hello(LOW, &level), Err(ConnectionRefusal::Level));
}

#[test]
fn unknown_node_is_admitted_as_guest() {
    let mut high = table(2, &[1]);
    let newcomer = NodeId(9);
    let attempt = high.on_hello(newcomer, &hello(9, 1)).unwrap();
    high.confirmed(newcomer, attempt, &hello(9, 1), "guest").unwrap();
    assert_eq!(high.link(newcomer).map(|link| link.connection), Some("guest"));
    assert_eq!(high.next(newcomer), DialAction::Stop, "guests are not dialed");
    assert_eq!(high.peers().count(), 1);
    let address = |id: u64| (NodeId(id), PeerAddress { address: format!("n{id}:1"), incarnation: 1 });
    let (added, left) = high.set_peers([address(1), address(9)].into());
    assert_eq!((added, left.len()), (vec![newcomer], 0), "the connection is kept");
    assert_eq!(high.next(newcomer), DialAction::Wait);
    // Guests have the same limit as members.
    let guests = (100..2000).filter(|id| high.on_hello(NodeId(*id), &hello(*id, 1)).is_ok()).count();
    assert_eq!(guests, MEMBERS_MAX);
    high.set_removed([NodeId(50)].into());
    assert_eq!(high.on_hello(NodeId(50), &hello(50, 1)), Err(ConnectionRefusal::Removed));
}

#[test]
fn dropped_peer_is_closed_and_not_dialed() {
    let mut low = table(1, &[2, 3]);
    let attempt = dial(&mut low, 2);
    assert!(low.may_send_hello(HIGH, attempt));
    low.greeted(HIGH, attempt, &hello(2, 1), "a").unwrap();
    let (added, left) = low.set_peers(peers(&[1, 3, 4]));
    assert_eq!(added, [NodeId(4)], "the local node is not added");
    assert_eq!(left.len(), 1);
    assert_eq!(left[0].link.as_ref().unwrap().connection, "a");
    assert_eq!(low.next(HIGH), DialAction::Stop);
    assert_eq!(low.wants_lifeline(HIGH), Err(()));
}

#[test]
fn lifeline_follows_control_connection() {
    let (mut low, mut high) = (table(1, &[2]), table(2, &[1]));
    let attempt = dial(&mut low, 2);
    assert!(low.may_send_hello(HIGH, attempt));
    assert_eq!(high.may_hold(LOW, &hello(1, 1)), Err(ConnectionRefusal::NoConnection));
    let answered = high.on_hello(LOW, &hello(1, 1)).unwrap();
    low.greeted(HIGH, attempt, &hello(2, 1), "a").unwrap();
    high.confirmed(LOW, answered, &hello(1, 1), "a").unwrap();
    assert!(low.wants_lifeline(HIGH).unwrap().is_some());
    assert_eq!(high.wants_lifeline(LOW), Ok(None));
    let (first, _, before) = low.hold(HIGH, &hello(2, 1)).unwrap();
    assert!(before.is_none());
    assert_eq!(low.wants_lifeline(HIGH), Ok(None));
    let (second, _, before) = low.hold(HIGH, &hello(2, 1)).unwrap();
    assert!(before.is_some());
    low.let_go(HIGH, first);
    assert_eq!(low.wants_lifeline(HIGH), Ok(None), "the second one is still held");
    low.let_go(HIGH, second);
    assert!(low.wants_lifeline(HIGH).unwrap().is_some());
    assert!(low.hold(HIGH, &hello(2, 2)).is_none(), "another process cannot hold the lifeline");
}
