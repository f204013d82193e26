//! Tests of scopes, edge traffic, metered lines, and the switch from the log to a view.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use weft_proto::id::PathName;

use super::net::SimTransport;
use super::sites::{COPY, EDGE, PROPOSE_TIMEOUT, site_source};
use super::world::{Options, World, run_scenario};
use crate::membership::LevelError;
use crate::membership::Member;
use crate::ownership::{ClaimError, Entry, EntryResponse, FleetChange, MemberState, NodeId, PublisherKind};

const OTHER: NodeId = NodeId(EDGE.0 + 1);
const MINUTE: Duration = Duration::from_secs(60);

fn run(scenario: impl AsyncFnOnce(&mut World)) {
    let report = run_scenario(1, Options { idle: true, ..Options::default() }, async |world| {
        world.machines.truncate(3);
        scenario(world).await;
    });
    assert!(report.violations.is_empty(), "{:#?}", report.violations);
}

async fn with_edges(world: &mut World, edges: &[NodeId]) {
    world.form().await;
    for edge in edges {
        world.join_edge(*edge).await.expect("the edge is admitted");
    }
    world.wait_until("the edges are up", World::is_healthy).await;
}

fn member(world: &World, node: NodeId) -> Member<SimTransport> {
    world.members().find(|member| member.id() == node).expect("it runs")
}

fn path(name: &str) -> PathName {
    PathName::new(name).unwrap()
}

async fn claim(world: &World, node: NodeId, name: &str) -> Result<(), ClaimError> {
    member(world, node).claim(&path(name), PublisherKind::Pushed, false).await.map(drop)
}

async fn set_scope(world: &World, node: NodeId, patterns: &[&str]) {
    let change = FleetChange::SetScope { node, scope: patterns.iter().map(ToString::to_string).collect() };
    let core = member(world, NodeId(1));
    let answer = core.consensus().propose(Entry::Fleet(change.into()), PROPOSE_TIMEOUT).await;
    assert!(matches!(answer, Ok((_, EntryResponse::Done))), "{answer:?}");
    member(world, node).consensus().catch_up(PROPOSE_TIMEOUT).await.unwrap();
}

fn state_of(world: &World, node: NodeId) -> MemberState {
    member(world, NodeId(1)).consensus().state().read().members().get(node).expect("a member").state
}

#[test]
fn scope_limits_view_and_claims() {
    run(async |world| {
        with_edges(world, &[EDGE, OTHER]).await;
        for (node, name) in [(EDGE, "a/1"), (EDGE, "b/1"), (OTHER, "b/2"), (NodeId(1), "a/2")] {
            claim(world, node, name).await.unwrap();
        }
        set_scope(world, OTHER, &["b/*"]).await;
        set_scope(world, EDGE, &["a/*", "site"]).await;
        let (edge, core) = (member(world, EDGE), member(world, NodeId(1)));
        let view = edge.consensus().state().read().clone();
        assert_eq!(view.paths().iter().map(|(path, _)| path.as_str()).collect::<Vec<_>>(), ["a/1", "a/2", "site"]);
        assert!(view.members().get(OTHER).is_none());
        assert_eq!(claim(world, EDGE, "b/3").await, Err(ClaimError::NotServing));
        let is_released =
            |_: &World| core.consensus().state().read().paths().get(&path("b/1")).unwrap().owner.is_none();
        world.wait_until("the path beyond the scope is released", is_released).await;
        assert!(edge.is_serving(&path("a/1")) && !edge.is_serving(&path("b/1")));

        set_scope(world, OTHER, &["b/*", "a/1"]).await;
        world.wait_until("edges that share a path know each other", |_| edge.knows(OTHER)).await;
    });
}

#[test]
fn traffic_does_not_grow_with_other_sites() {
    run(async |world| {
        with_edges(world, &[EDGE, OTHER]).await;
        set_scope(world, OTHER, &["b/*"]).await;
        set_scope(world, EDGE, &["site"]).await;
        sleep(MINUTE).await;
        world.net.take_traffic(EDGE);
        let begun = Instant::now();
        for round in 0..10 {
            for number in 0..50 {
                claim(world, OTHER, &format!("b/{round}-{number}")).await.unwrap();
            }
            world.kill(4, true);
            sleep(Duration::from_secs(5)).await;
            world.start(4);
            world.wait_until("the other edge is back", |world| state_of(world, OTHER) == MemberState::Up).await;
            sleep(Duration::from_millis(300)).await;
        }
        let busy = world.net.take_traffic(EDGE);
        sleep(begun.elapsed()).await;
        let idle = world.net.take_traffic(EDGE);
        assert!(busy < idle + idle / 20, "{busy} bytes instead of {idle}");
    });
}

#[test]
fn metered_edge_trades_detection_for_traffic() {
    run(async |world| {
        world.net.meter(EDGE);
        with_edges(world, &[EDGE, OTHER]).await;
        sleep(MINUTE).await;
        let incarnation = member(world, EDGE).incarnation();
        let traffic = |world: &World| [EDGE, OTHER].map(|edge| world.net.take_traffic(edge));
        traffic(world);
        sleep(MINUTE * 5).await;
        let [metered, flat] = traffic(world);
        assert!(metered * 8 < flat, "{metered} and {flat} bytes");

        for n in 0..3 {
            world.kill(n, true);
            world.start(n);
            sleep(MINUTE).await;
        }
        assert!(member(world, EDGE).status().quorum && member(world, EDGE).incarnation() == incarnation);
        world.kill(3, true);
        sleep(Duration::from_secs(60)).await;
        assert_eq!(state_of(world, EDGE), MemberState::Up);
        sleep(Duration::from_secs(14)).await;
        assert_eq!(state_of(world, EDGE), MemberState::Down);
    });
}

#[test]
fn edge_keeps_its_source_while_the_level_rises() {
    run(async |world| {
        world.run_previous_release();
        with_edges(world, &[EDGE]).await;
        world.wait_until("the edge pulls its source", World::is_site_served).await;
        let edge = member(world, EDGE);
        let before = (edge.incarnation(), edge.held(&site_source()));
        let core = world.members().find(|member| !member.is_edge()).unwrap();
        assert!(matches!(core.wait_for_level(MINUTE).await, Err(LevelError::HeldDown(_))));
        world.upgrade(false).await;
        world.wait_until("the level is raised", |_| edge.consensus().state().read().has_supported_level()).await;
        assert_eq!((edge.incarnation(), edge.held(&site_source())), before);
    });
}

#[test]
fn copy_takes_over_only_after_long_absence() {
    run(async |world| {
        with_edges(world, &[]).await;
        world.clone_edge(false).await;
        let copy = world.copy.as_ref().and_then(|copy| copy.member.borrow().clone()).expect("the copy runs");
        assert_eq!(world.copy.as_ref().map(|copy| copy.id), Some(COPY));
        world.kill(3, true);
        sleep(MINUTE * 5).await;
        assert_eq!(copy.incarnation(), 0);
        world.start(3);
        world.wait_until("the original is back", World::is_healthy).await;
        world.kill(3, true);
        sleep(MINUTE * 12).await;
        assert!(copy.is_up() && copy.is_serving(&site_source()));
    });
}
