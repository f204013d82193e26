//! Clusters with many edges: they form, survive the leader's death, and lose and regain all edges at once.

use std::time::Duration;

use tokio::time::sleep;
use weft_proto::id::PathName;

use super::sites::EDGE;
use super::world::{Options, World, run_scenario};
use crate::ownership::{MemberState, NodeId, PublisherKind};

const VOTERS: usize = 5;

const IDLE: Options = Options { verbose: false, lying_disks: false, idle: true, adaptive_timings: true };

/// The term and incarnation of the first `count` nodes. An election changes the first, a `NodeDown` the second.
fn terms_and_incarnations(world: &World, count: usize) -> Vec<(u64, u64)> {
    world.members().take(count).map(|member| (member.consensus().raft_status().term, member.incarnation())).collect()
}

async fn grow(world: &mut World, members: usize) {
    while world.machines.len() < VOTERS {
        world.add_machine();
    }
    world.form().await;
    for n in VOTERS..members {
        world.join_edge(NodeId(EDGE.0 + n as u64)).await.expect("the edge is admitted");
    }
    world.wait_until("all edges are up", World::is_healthy).await;
}

/// Cuts all edges off at the same moment, which is more suspicions than a heartbeat holds.
async fn lose_all_edges(world: &World) {
    let before = terms_and_incarnations(world, VOTERS);
    let (voters, edges) = world.machines.split_at(VOTERS);
    for (voter, edge) in voters.iter().flat_map(|voter| edges.iter().map(move |edge| (voter.id, edge.id))) {
        world.net.block_link(voter, edge);
        world.net.block_link(edge, voter);
    }
    let are_down = |world: &World| {
        let voter = world.members().next().expect("a voter runs");
        let state = voter.consensus().state().read();
        state.members().iter().filter(|(_, member)| member.state == MemberState::Down).count() == edges.len()
    };
    world.wait_until("all edges are declared down", are_down).await;
    world.net.heal();
    world.wait_until("all edges are back", World::is_healthy).await;
    assert_eq!(terms_and_incarnations(world, VOTERS), before, "the voters were disturbed");
}

async fn restart_leader(world: &mut World) {
    let leader = world.members().position(|member| member.consensus().raft_status().leads).expect("a leader");
    world.kill(leader, true);
    let edge = world.members().last().expect("an edge runs");
    let claim = edge.claim(&PathName::new("cam").unwrap(), PublisherKind::Pushed, false).await;
    assert!(claim.is_ok(), "an edge cannot claim after the leader's death: {claim:?}");
    world.start(leader);
    world.wait_until("the former leader is back", World::is_healthy).await;
}

#[test]
fn two_hundred_and_fifty_edges() {
    let members = std::env::var("WEFT_MEMBERS").map_or(VOTERS + 250, |value| value.parse().expect("a number"));
    let report = run_scenario(1, IDLE, async |world| {
        grow(world, members).await;
        let before = terms_and_incarnations(world, members);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(terms_and_incarnations(world, members), before, "the idle cluster was disturbed");
        for member in world.members() {
            let status = member.status();
            assert!(status.quorum && status.detours.is_empty(), "{}", member.id());
        }
        lose_all_edges(world).await;
        restart_leader(world).await;
    });
    assert!(report.violations.is_empty(), "{:.2000}", report.violations.join("\n"));
}
