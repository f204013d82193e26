//! An operator adds, drains, removes and replaces nodes, between one and seven. The cluster works after each step.

use std::time::Duration;

use rand::RngExt;
use tokio::time::sleep;

use super::progress::{DEFAULT_TIMINGS, check_seeds};
use super::world::World;
use crate::membership::Member;
use crate::ownership::{Entry, MemberState, NodeId};

const NODES_MAX: usize = 7;

const STEP_TIMEOUT: Duration = Duration::from_secs(5);

impl World {
    fn nodes(&self) -> Vec<NodeId> {
        self.machines.iter().map(|machine| machine.id).collect()
    }

    async fn add_node(&mut self) {
        let n = self.add_machine();
        let node = self.machines[n].id;
        self.checker.event(format_args!("the operator adds {node}"));
        self.let_in(node).await;
        self.start(n);
        self.wait_until("the new node is up", |world| world.member(node).is_some_and(|it| it.is_up())).await;
    }

    async fn drain_node(&self, n: usize) {
        let member = self.member(self.machines[n].id).expect("the node runs");
        let drain = Entry::Drain { node: member.id(), incarnation: member.incarnation(), drained: true };
        if let Err(error) = member.consensus().propose(drain, STEP_TIMEOUT).await {
            self.checker.violation(format_args!("cannot drain {}: {error}", member.id()));
        }
        member.resign().await;
    }

    /// Removes a node through another one, and switches its machine off.
    async fn remove_node(&mut self, n: usize) {
        let node = self.machines[n].id;
        self.checker.event(format_args!("the operator removes {node}"));
        let other = (n + self.rng.random_range(1..self.machines.len())) % self.machines.len();
        let member = self.member(self.machines[other].id).expect("the node runs");
        if let Err(error) = member.consensus().propose(Entry::Remove { node }, STEP_TIMEOUT).await {
            self.checker.violation(format_args!("cannot remove {node}: {error}"));
        }
        self.kill(n, true);
        self.machines.remove(n);
    }

    /// A machine breaks, if the others still are a majority without it.
    async fn lose_node(&mut self, n: usize) {
        let node = self.machines[n].id;
        let has_majority = |member: Member<_>| {
            let status = member.consensus().raft_status();
            status.changing_to.is_none() && status.voters.len() >= 3
        };
        if self.members().all(has_majority) {
            self.checker.event(format_args!("{node} breaks"));
            self.kill(n, true);
            let is_down = |world: &Self| {
                let state = |it: Member<_>| Some(it.consensus().state().read().members().get(node)?.state);
                world.members().all(|member| state(member) == Some(MemberState::Down))
            };
            self.wait_until("the broken node is down", is_down).await;
        }
    }
}

#[test]
fn cluster_grows_and_shrinks() {
    check_seeds(8, DEFAULT_TIMINGS, async |world| {
        world.form().await;
        let mut is_growing = world.rng.random();
        for _ in 0..12 {
            let count = world.machines.len();
            is_growing = count == 1 || count < NODES_MAX && is_growing == world.rng.random_bool(0.8);
            if is_growing {
                world.add_node().await;
            } else {
                let n = world.rng.random_range(0..count);
                match world.rng.random_range(0..3) {
                    0 => world.drain_node(n).await,
                    1 => world.lose_node(n).await,
                    _ => {}
                }
                world.remove_node(n).await;
            }
            sleep(Duration::from_millis(world.rng.random_range(0..1_000))).await;
            for node in world.nodes() {
                world.expect_claim(node, STEP_TIMEOUT).await;
            }
            world.expect_sources(&world.nodes(), STEP_TIMEOUT).await;
            if !world.checker.violations().is_empty() {
                return;
            }
        }
        world.checker.nothing_is_lost();
    });
}
