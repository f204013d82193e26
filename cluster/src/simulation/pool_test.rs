//! Pool nodes come and go, in a quiet cluster and under all faults. The checker sees to it that none owns a path.

use std::net::Ipv4Addr;
use std::time::Duration;

use rand::RngExt;
use tokio::time::sleep;
use weft_proto::wire::join::{JoinRefusal, JoinRequest};
use weft_proto::wire::token::TokenSecret;

use super::checker::paths;
use super::faults;
use super::net::SimTransport;
use super::progress::{DEFAULT_TIMINGS, check_seeds};
use super::world::{SimMachine, World, facts};
use crate::membership::Member;
use crate::ownership::{NodeId, PublisherKind};

const SECOND: Duration = Duration::from_secs(1);

const SECRET: TokenSecret = TokenSecret([7; 32]);

/// A pool node's machine is not among [`World::machines`], which are restarted with their old identities.
struct PoolMachine(SimMachine);

impl PoolMachine {
    /// `None` once the process has exited.
    fn member(&self) -> Option<Member<SimTransport>> {
        self.0.member.borrow().clone()
    }

    fn is_up(&self) -> bool {
        self.member().is_some_and(|member| member.is_up() && member.status().quorum)
    }

    fn cut_off(&self, world: &World) {
        for machine in &world.machines {
            world.net.block_link(machine.id, self.0.id);
            world.net.block_link(self.0.id, machine.id);
        }
    }

    fn kill(self, world: &mut World) {
        world.machines.push(self.0);
        world.kill(world.machines.len() - 1, true);
        world.machines.pop();
    }

    async fn leave(self, world: &mut World) {
        if let Some(member) = self.member() {
            member.leave_pool().await;
        }
        self.kill(world);
    }
}

impl World {
    async fn form_with_configuration(&mut self, cores: usize) {
        self.machines.truncate(cores);
        self.form().await;
        let is_configured = |world: &Self| world.members().all(|it| it.consensus().state().read().revision() > 0);
        self.wait_until("there is a configuration", is_configured).await;
    }

    async fn start_pool_node(&mut self) -> Result<PoolMachine, JoinRefusal> {
        let node = NodeId::in_pool(self.rng.random());
        let core = self.members().find(|member| !member.is_edge()).ok_or(JoinRefusal::NotNow)?;
        let request = JoinRequest { secret: SECRET.0, node, csr: Vec::new(), facts: facts(node) };
        core.admit_to_pool(request, Ipv4Addr::LOCALHOST.into(), Some(SECRET.hash())).await?;
        let n = self.add_machine();
        self.machines[n].id = node;
        self.machines[n].remembered = core.addresses();
        self.start(n);
        Ok(PoolMachine(self.machines.remove(n)))
    }

    async fn running_pool_node(&mut self) -> PoolMachine {
        let mut started = self.start_pool_node().await;
        // The leader may be raising the level at this moment. A real node asks again too.
        if matches!(started, Err(JoinRefusal::NotNow)) {
            started = self.start_pool_node().await;
        }
        let machine = started.expect("it is admitted");
        self.wait_until("the pool node is up", |_| machine.is_up()).await;
        machine
    }

    /// Whether no node has a trace of a pool node, in its state or in Raft.
    fn has_no_pool(&self) -> bool {
        self.members().all(|member| {
            let raft = member.consensus().raft_status();
            let state = member.consensus().state().read();
            let listed = raft.voters.iter().chain(&raft.learners).chain(state.members().removed());
            !listed.copied().chain(state.members().iter().map(|(node, _)| node)).any(NodeId::is_pool)
        })
    }

    fn highest_term(&self) -> Option<u64> {
        self.members().map(|member| member.consensus().raft_status().term).max()
    }
}

#[test]
fn pool_comes_and_goes_without_an_election() {
    check_seeds(2, DEFAULT_TIMINGS, async |world| {
        world.form_with_configuration(3).await;
        let term = world.highest_term();
        let machine = world.running_pool_node().await;
        assert!(machine.member().unwrap().claim(&paths()[0], PublisherKind::Pushed, true).await.is_err());
        machine.leave(world).await;
        sleep(SECOND).await;
        assert!(world.has_no_pool(), "a node that leaves is forgotten at once");

        world.running_pool_node().await.kill(world);
        world.wait_until("a killed node is forgotten", World::has_no_pool).await;

        world.start_pool_node().await.unwrap().kill(world);
        sleep(20 * SECOND).await;
        world.wait_until("a node that never came up is forgotten", World::has_no_pool).await;
        assert_eq!(world.highest_term(), term);
    });
}

#[test]
fn pool_makes_no_quorum_and_outlasts_its_loss() {
    check_seeds(1, DEFAULT_TIMINGS, async |world| {
        world.form_with_configuration(3).await;
        let pool = [world.running_pool_node().await, world.running_pool_node().await];
        // Long enough for any other learner to replace the voter.
        world.kill(0, false);
        sleep(8 * SECOND).await;
        world.kill(1, false);
        sleep(70 * SECOND).await;
        assert!(world.members().all(|member| !member.status().quorum));
        world.heal();
        world.wait_until("all are back", |world| world.is_healthy() && pool.iter().all(PoolMachine::is_up)).await;
    });
}

#[test]
fn cut_off_node_returns_or_exits() {
    check_seeds(1, DEFAULT_TIMINGS, async |world| {
        world.form_with_configuration(3).await;
        let machine = world.running_pool_node().await;
        machine.cut_off(world);
        sleep(5 * SECOND).await;
        world.net.heal();
        let is_back = |_: &World| machine.is_up() && machine.member().is_some_and(|it| it.incarnation() > 1);
        world.wait_until("it returns after a short cut", is_back).await;

        machine.cut_off(world);
        world.wait_until("it is forgotten", World::has_no_pool).await;
        world.net.heal();
        world.wait_until("it learns that", |_| machine.member().is_none()).await;

        let machine = world.running_pool_node().await;
        (0..3).for_each(|n| world.kill(n, false));
        sleep(55 * SECOND).await;
        assert!(machine.member().is_some());
        world.wait_until("it gives up without core nodes", |_| machine.member().is_none()).await;
    });
}

#[test]
fn pool_waits_for_the_upgrade() {
    check_seeds(1, DEFAULT_TIMINGS, async |world| {
        world.run_previous_release();
        world.form_with_configuration(3).await;
        assert_eq!(world.start_pool_node().await.err(), Some(JoinRefusal::PoolLevel));
        world.upgrade(false).await;
        world.settles().await;
        world.running_pool_node().await;
    });
}

#[test]
fn invariants_hold_while_the_pool_changes() {
    check_seeds(8, DEFAULT_TIMINGS, async |world| {
        world.form_with_configuration(5).await;
        let mut pool = vec![world.running_pool_node().await];
        for _ in 0..12 {
            faults::next_fault(world).await;
            match world.rng.random_range(0..6) {
                0 if !pool.is_empty() => pool.remove(0).kill(world),
                1 if !pool.is_empty() => pool.remove(0).leave(world).await,
                2 if !pool.is_empty() => pool[0].cut_off(world),
                _ => pool.extend(world.start_pool_node().await),
            }
        }
        world.heal();
        world.settles().await;
        pool.push(world.running_pool_node().await);
        for machine in pool {
            machine.leave(world).await;
        }
        if !world.has_no_pool() {
            // A node that never came up has the longest timeout.
            sleep(20 * SECOND).await;
        }
        world.wait_until("the pool is forgotten", World::has_no_pool).await;
        world.checker.nothing_is_lost();
    });
}
