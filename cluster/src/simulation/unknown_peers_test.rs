//! Peers that have a certificate and are not in a node's log: non-members, and members that joined while it was away.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use weft_proto::wire::control::{ControlRequest, ControlResponse};
use weft_proto::wire::raft::{AppendRequest, SnapshotPart, TransferRequest, Vote, VoteRequest};

use super::net::SimTransport;
use super::world::{Options, World, run_scenario};
use crate::failpoints::NO_GUESTS;
use crate::mesh::Transport;
use crate::ownership::{Entry, NodeId};

const SECOND: Duration = Duration::from_secs(1);

/// Runs a scenario in a cluster of three, with a few seeds.
fn in_a_cluster_of_three(scenario: impl Copy + AsyncFn(&mut World)) {
    for seed in 0..3 {
        let report = run_scenario(seed, Options::default(), async |world| {
            world.machines.truncate(3);
            world.form().await;
            scenario(world).await;
        });
        assert!(report.violations.is_empty(), "seed {seed}: {:#?}", report.violations);
    }
}

fn every_raft_request(from: NodeId, to: NodeId) -> [ControlRequest; 7] {
    let vote = Vote { term: 1000, node: from, committed: true };
    let ballot = VoteRequest { vote: Vote { committed: false, ..vote }, last: None, leadership_transfer: true };
    let membership = Default::default();
    [
        ControlRequest::PreVote(ballot),
        ControlRequest::Vote(ballot),
        ControlRequest::Append(AppendRequest { vote, previous: None, entries: Vec::new(), committed: None }),
        ControlRequest::Snapshot(SnapshotPart { vote, last: None, membership, offset: 0, total: 2, bytes: vec![0] }),
        ControlRequest::Transfer(TransferRequest { from: vote, to, last: None }),
        ControlRequest::ReadIndex(()),
        ControlRequest::Propose(Entry::Remove { node: to }),
    ]
}

/// Adds a member, and waits until it is up.
async fn add_member(world: &mut World) -> NodeId {
    let machine = world.add_machine();
    let node = world.machines[machine].id;
    world.let_in(node).await;
    world.start(machine);
    world.wait_until("a new member is up", |world| world.members().any(|one| one.id() == node && one.is_up())).await;
    node
}

/// Restarts the first machine and returns how long it takes to learn from the log that `node` is a member.
async fn time_to_catch_up(world: &mut World, node: NodeId) -> Duration {
    let (away, begun) = (world.machines[0].id, Instant::now());
    world.start(0);
    world.wait_until("it catches up", |world| world.members().any(|one| one.id() == away && one.knows(node))).await;
    begun.elapsed()
}

#[test]
fn raft_refuses_non_members() {
    in_a_cluster_of_three(async |world| {
        world.kill(2, false);
        let outsider = world.add_machine();
        world.machines[outsider].remembered = world.machines[0].remembered.clone();
        world.start(outsider);
        let transport = SimTransport { node: world.machines[outsider].id, net: world.net.clone() };
        for _ in 0..10 {
            sleep(SECOND).await;
            for to in [world.machines[0].id, world.machines[1].id] {
                for request in every_raft_request(transport.node, to) {
                    let response = transport.call(to, request.clone(), SECOND).await;
                    assert_eq!(response, Ok(ControlResponse::Unable(())), "{request:?}");
                }
            }
        }
        assert!(world.members().all(|member| member.consensus().raft_status().term < 1000));
    });
}

#[test]
fn follows_unknown_leader_once_confirmed() {
    in_a_cluster_of_three(async |world| {
        world.kill(0, false);
        let new = add_member(world).await;
        let votes =
            |world: &World| world.members().all(|member| member.consensus().raft_status().voters.contains(&new));
        world.wait_until("the new member votes", votes).await;
        let leader = || world.members().find(|member| member.consensus().raft_status().leads).expect("a leader");
        for _ in 0..3 {
            if leader().id() != new {
                leader().consensus().transfer(new).await;
            }
            sleep(SECOND).await;
        }
        assert_eq!(leader().id(), new);
        assert!(time_to_catch_up(world, new).await < 3 * SECOND);
    });
}

#[test]
fn catches_up_after_all_peers_replaced() {
    in_a_cluster_of_three(async |world| {
        world.kill(0, false);
        add_member(world).await;
        add_member(world).await;
        let new = add_member(world).await;
        let member = world.members().find(|member| member.id() == new).expect("it runs");
        for machine in [1, 2] {
            sleep(4 * SECOND).await;
            let node = world.machines[machine].id;
            member.consensus().propose(Entry::Remove { node }, 3 * SECOND).await.expect("a quorum");
            world
                .wait_until("the removed node leaves the voter set", |_| {
                    !member.consensus().raft_status().voters.contains(&node)
                })
                .await;
            world.kill(machine, false);
        }
        time_to_catch_up(world, new).await;
    });
}

/// While a known peer is left, it forwards the leader's calls, so only this scenario depends on guests.
#[test]
#[should_panic(expected = "it catches up")]
fn detects_missing_guest_connections() {
    NO_GUESTS.set(true);
    catches_up_after_all_peers_replaced();
}
