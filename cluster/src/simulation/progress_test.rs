//! While a majority can talk and write, the cluster has a leader, grants claims and runs every source. It holds no election
//! without a reason.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use tokio::time::sleep;

use super::checker::sources;
use super::failover::failover_path;
use super::faults::{hand_over, leader};
use super::node::SimNode;
use super::progress::{DEFAULT_TIMINGS, check_seeds};
use super::world::{Options, World};
use crate::ownership::{Entry, LOCAL_EPOCH, NodeId, PublisherKind};

const SECOND: Duration = Duration::from_secs(1);

const IDLE: Options = Options { idle: true, ..DEFAULT_TIMINGS };

fn running(world: &World) -> Vec<NodeId> {
    world.members().map(|member| member.id()).collect()
}

/// Ends the leader at a random moment, and returns one of the other nodes. A silent machine closes no socket.
async fn lose_leader(world: &mut World, silently: bool) -> NodeId {
    sleep(Duration::from_millis(world.rng.random_range(1_000..3_000))).await;
    world.wait_until("there is a leader", |world| leader(world).is_some()).await;
    let n = leader(world).unwrap_or(0);
    if silently {
        world.machines[n].process.iter().for_each(|process| process.stop());
        world.machines[n].stopped = true;
    } else {
        world.kill(n, true);
    }
    *running(world).choose(&mut world.rng).expect("a survivor")
}

#[test]
fn killed_leader_is_replaced_at_once() {
    check_seeds(40, IDLE, async |world| {
        world.form().await;
        let survivor = lose_leader(world, false).await;
        world.expect_claim(survivor, Duration::from_millis(250)).await;
    });
}

#[test]
fn silent_leader_is_replaced_within_a_second() {
    check_seeds(40, IDLE, async |world| {
        world.form().await;
        let survivor = lose_leader(world, true).await;
        world.expect_claim(survivor, SECOND).await;
    });
}

#[test]
fn slow_disks_elect_a_leader() {
    check_seeds(30, DEFAULT_TIMINGS, async |world| {
        world.form().await;
        let latency = Duration::from_millis(*[150, 250, 500, 1_000].choose(&mut world.rng).expect("a latency"));
        let share = *[0.5, 1.0].choose(&mut world.rng).expect("a share");
        for machine in &world.machines {
            if world.rng.random_bool(share) {
                machine.disk.set_slow(latency);
            }
        }
        let silently = world.rng.random();
        let survivor = lose_leader(world, silently).await;
        // An election and a claim take about eight writes in a row. A node with a fast disk does not know of the slow ones,
        // and may start up to two more elections before it has backed off far enough.
        world.expect_claim(survivor, 2 * SECOND + 24 * latency).await;
        world.expect_sources(&running(world), 5 * SECOND + 12 * latency).await;
    });
}

#[test]
fn node_with_a_blocked_disk_gets_no_sources() {
    check_seeds(12, DEFAULT_TIMINGS, async |world| {
        world.form().await;
        let blocked = world.rng.random_range(0..world.machines.len());
        if world.rng.random() {
            world.machines[blocked].disk.set_hung(true);
        } else {
            world.machines[blocked].disk.set_full(true);
        }
        let mut others = running(world);
        others.remove(blocked);
        // What the node already has stays there. Releasing that is like adding the cameras now.
        let member = world.member(others[0]).expect("the node runs");
        for path in sources() {
            let epoch = member.consensus().state().read().paths().get(&path).map(|record| record.epoch);
            if let Some(epoch) = epoch {
                member.consensus().propose(Entry::Release { path, epoch }, 10 * SECOND).await.expect("a quorum");
            }
        }
        for _ in 0..4 {
            sleep(2 * SECOND).await;
            world.expect_sources(&others, 10 * SECOND).await;
            world.expect_claim(others[0], 5 * SECOND).await;
            let next = (blocked + world.rng.random_range(1..world.machines.len())) % world.machines.len();
            hand_over(world, next).await;
        }
    });
}

#[test]
fn standby_with_a_hung_disk_takes_over_and_keeps_its_path() {
    check_seeds(12, IDLE, async |world| {
        world.form().await;
        let path = failover_path();
        let is_follower = |node: &SimNode| !node.member.consensus().raft_status().leads;
        let followers: Vec<SimNode> = world.sim_nodes().filter(is_follower).collect();
        let [owner, standby] = followers.first_chunk().expect("two followers");
        let mut sessions = Vec::new();
        for node in [owner, standby] {
            node.start(world.rng.random(), |_, _| {});
            sessions.extend(node.publish(&path, PublisherKind::Pushed, 1).await);
        }
        world.wait_until("the standby is registered", |_| standby.view(&path).agreed.registered.is_some()).await;
        let machine = world.machines.iter().find(|machine| machine.id == standby.member.id());
        machine.expect("its machine").disk.set_hung(true);

        // The stalled publisher becomes a standby, to which the leader could return the path.
        owner.registry.change(&path, sessions[0], |publisher| publisher.is_stalled = true);
        sleep(SECOND / 2).await;
        owner.registry.change(&path, sessions[0], |publisher| publisher.is_stalled = false);
        for _ in 0..10 {
            let active = [owner, standby].map(|node| node.registry.active(&path).is_some());
            if active != [false, true] {
                return world.checker.violation(format_args!("active on the owner and the standby: {active:?}"));
            }
            sleep(SECOND).await;
        }
    });
}

#[test]
fn pauses_from_load_cause_no_election() {
    check_seeds(20, IDLE, async |world| {
        world.form().await;
        let terms = |world: &World| world.members().map(|it| it.consensus().raft_status().term).collect::<Vec<_>>();
        let before = terms(world);
        for _ in 0..20 {
            // An overloaded machine pauses its node briefly, and a host all its guests for longer.
            let is_host = world.rng.random_bool(0.2);
            let pause = world.rng.random_range(if is_host { 500..4_000 } else { 50..450 });
            let paused: Vec<_> = world.machines.iter().filter(|_| is_host || world.rng.random()).collect();
            let processes = paused.iter().flat_map(|machine| &machine.process);
            processes.clone().for_each(|process| process.stop());
            sleep(Duration::from_millis(pause)).await;
            processes.for_each(|process| process.resume());
            sleep(Duration::from_millis(world.rng.random_range(100..600))).await;
        }
        if terms(world) != before {
            world.checker.violation(format_args!("the terms went from {before:?} to {:?}", terms(world)));
        }
    });
}

#[test]
fn lone_survivor_of_a_power_cut_pulls_its_sources() {
    check_seeds(12, IDLE, async |world| {
        world.form().await;
        world.expect_sources(&running(world), 5 * SECOND).await;
        sleep(SECOND).await;
        let pulled_by = |world: &World, node| {
            let mut pulled = sources();
            pulled.retain(|path| world.member(node).is_some_and(|member| member.held(path).is_some()));
            pulled
        };
        let survivor = world.rng.random_range(0..world.machines.len());
        let node = world.machines[survivor].id;
        let before = pulled_by(world, node);
        (0..world.machines.len()).for_each(|n| world.kill(n, false));
        world.start(survivor);
        sleep(5 * SECOND).await;
        assert_eq!(pulled_by(world, node), before);

        (0..world.machines.len()).filter(|n| *n != survivor).for_each(|n| world.start(n));
        let is_committed = |world: &World| {
            sources().iter().all(|path| {
                let epochs: Vec<_> = world.members().filter_map(|member| member.held(path)).collect();
                matches!(epochs[..], [epoch] if epoch != LOCAL_EPOCH)
            })
        };
        world.wait_until("each source has one committed owner", is_committed).await;
    });
}
