//! Nodes that half work, with faults that never end. While a fit node exists, it runs the sources.

use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use tokio::time::{Instant, sleep};
use weft_proto::id::PathName;
use weft_proto::wire::load::RecordReport;

use super::checker::sources;
use super::faults::leader;
use super::progress::{DEFAULT_TIMINGS, check_seeds};
use super::registry::record_folder;
use super::world::{Options, World};
use crate::membership::LOAD_INTERVAL;
use crate::ownership::{Entry, MemberState, NodeId};
use crate::raft::Disk as _;

const SECOND: Duration = Duration::from_secs(1);

const IDLE: Options = Options { idle: true, ..DEFAULT_TIMINGS };

/// A fault that leaves a node up.
#[derive(Clone, Copy, Debug)]
enum PartialFault {
    /// The process stops for the first duration, and then runs for the second.
    Stalls(Duration, Duration),
    CannotRecord,
    RelayPortClosed,
}

impl World {
    /// Forms a cluster of three, and returns the machines in a random order.
    async fn form_three(&mut self) -> [usize; 3] {
        self.machines.truncate(3);
        self.form().await;
        let mut order = [0, 1, 2];
        order.shuffle(&mut self.rng);
        order
    }

    /// Keeps a fault up on a machine. Never returns.
    async fn suffer(&self, n: usize, fault: PartialFault) {
        let machine = &self.machines[n];
        let member = self.member(machine.id).expect("the node runs");
        let process = machine.process.as_ref().expect("the node runs");
        loop {
            match fault {
                PartialFault::Stalls(stopped, running) => {
                    process.stop();
                    sleep(stopped).await;
                    process.resume();
                    sleep(running).await;
                    continue;
                }
                PartialFault::CannotRecord => member.send_recordings(RecordReport::of([record_folder()]), None),
                PartialFault::RelayPortClosed => {
                    let topology = self.net.endpoint(machine.id).expect("the node runs").topology;
                    self.machines.iter().for_each(|other| topology.write().set_media(other.id, false));
                }
            }
            sleep(LOAD_INTERVAL).await;
        }
    }

    /// Runs a check while these machines have their faults.
    async fn despite(&self, faults: &[(usize, PartialFault)], check: impl Future<Output = ()>) {
        self.checker.event(format_args!("{faults:?} from now on"));
        let suffering = futures_util::future::join_all(faults.iter().map(|(n, fault)| self.suffer(*n, *fault)));
        tokio::select! {
            biased;
            _ = suffering => {}
            () = check => {}
        }
    }

    fn owner_of(&self, path: &PathName) -> Option<NodeId> {
        self.members().next()?.consensus().state().read().paths().get(path)?.owner_node()
    }

    /// Releases all sources, which is like adding the cameras now, and checks that these nodes get them.
    async fn expect_placement(&self, nodes: &[NodeId]) {
        sleep(SECOND).await;
        let member = self.member(nodes[0]).expect("the node runs");
        for path in sources() {
            let epoch = member.consensus().state().read().paths().get(&path).map(|record| record.epoch);
            if let Some(epoch) = epoch {
                member.consensus().propose(Entry::Release { path, epoch }, 5 * SECOND).await.expect("a quorum");
            }
        }
        self.expect_sources(nodes, 3 * SECOND).await;
    }

    fn is_down(&self, node: NodeId) -> bool {
        self.members().any(|member| {
            member.consensus().state().read().members().get(node).is_some_and(|it| it.state == MemberState::Down)
        })
    }
}

fn draw_stalls(world: &mut World) -> PartialFault {
    let ms = Duration::from_millis;
    PartialFault::Stalls(ms(world.rng.random_range(160..300)), ms(world.rng.random_range(100..500)))
}

#[test]
fn stalling_voter_does_not_prevent_a_failover() {
    check_seeds(30, IDLE, async |world| {
        let [dead, stalling, healthy] = world.form_three().await;
        let [dead_id, stalling_id, healthy_id] = [dead, stalling, healthy].map(|n| world.machines[n].id);
        let stalls = draw_stalls(world);
        if world.rng.random() {
            world.kill(dead, true);
        } else {
            world.machines[dead].process.iter().for_each(|process| process.stop());
            world.machines[dead].stopped = true;
        }
        let begun = Instant::now();
        let fails_over = async {
            world.wait_until("the dead node is down", |world| world.is_down(dead_id)).await;
            world.expect_sources(&[stalling_id, healthy_id], 2 * SECOND).await;
        };
        world.despite(&[(stalling, stalls)], fails_over).await;
        assert!(begun.elapsed() < 5 * SECOND, "{:?} with {stalls:?}", begun.elapsed());
    });
}

#[test]
fn stalls_alone_raise_no_alarm() {
    check_seeds(10, IDLE, async |world| {
        let order = world.form_three().await;
        let stalling = world.rng.random_range(1..=3);
        let faults: Vec<_> = order[..stalling].iter().map(|n| (*n, draw_stalls(world))).collect();
        let observe = |world: &World| {
            world.members().map(|it| (it.incarnation(), it.consensus().raft_status().term)).collect::<Vec<_>>()
        };
        let before = observe(world);
        world.despite(&faults, sleep(20 * SECOND)).await;
        assert_eq!(observe(world), before, "{faults:?}");
        let stalls = |n: &usize| world.member(world.machines[*n].id).expect("the node runs").status().keeps_stalling;
        assert!(order[..stalling].iter().all(stalls) && !order[stalling..].iter().any(stalls));
    });
}

#[test]
fn sources_go_to_the_fittest_nodes() {
    check_seeds(20, IDLE, async |world| {
        let order = world.form_three().await;
        let ids = order.map(|n| world.machines[n].id);
        let fault =
            *[PartialFault::CannotRecord, PartialFault::RelayPortClosed].choose(&mut world.rng).expect("a fault");
        let mut faults = vec![(order[0], fault)];
        if world.rng.random() {
            faults.push((order[1], PartialFault::CannotRecord));
        }
        world.despite(&faults, world.expect_placement(&ids[faults.len()..])).await;
    });
}

#[test]
fn dead_nodes_sources_avoid_a_full_disk() {
    check_seeds(10, IDLE, async |world| {
        let order = world.form_three().await;
        world.expect_sources(&order.map(|n| world.machines[n].id), 5 * SECOND).await;
        let owner = world.owner_of(&sources()[0]);
        let (dead, others): (Vec<usize>, Vec<usize>) =
            order.iter().partition(|n| Some(world.machines[**n].id) == owner);
        let fault = [(others[0], PartialFault::CannotRecord)];
        world.despite(&fault, sleep(SECOND)).await;
        world.kill(dead[0], true);
        let fit = world.machines[others[1]].id;
        let moves = world.wait_until("the fit node has it", |world| world.owner_of(&sources()[0]) == Some(fit));
        world.despite(&fault, moves).await;
    });
}

#[test]
fn shared_fault_stops_no_source() {
    check_seeds(4, IDLE, async |world| {
        let order = world.form_three().await;
        let fault =
            *[PartialFault::CannotRecord, PartialFault::RelayPortClosed].choose(&mut world.rng).expect("a fault");
        let ids = order.map(|n| world.machines[n].id);
        world.despite(&order.map(|n| (n, fault)), world.expect_placement(&ids)).await;
    });
}

#[test]
fn restored_voter_ends_before_it_catches_up() {
    check_seeds(20, IDLE, async |world| {
        let order = world.form_three().await;
        sleep(SECOND).await;
        let n = order.into_iter().find(|n| Some(*n) != leader(world)).expect("a follower");
        let node = world.machines[n].id;
        let snapshot = world.machines[n].disk.copy();
        for _ in 0..world.rng.random_range(0..4) {
            world.kill(n, false);
            world.start(n);
            world.wait_until("the node is up", |world| world.member(node).is_some_and(|it| it.is_up())).await;
        }
        world.expect_claim(node, 3 * SECOND).await;
        world.kill(n, false);
        sleep(Duration::from_millis(world.rng.random_range(0..5_000))).await;

        world.machines[n].disk.overwrite(snapshot);
        world.machines[n].is_restored = true;
        let restored_log = world.machines[n].disk.load().expect("a log").log;
        world.start(n);
        sleep(5 * SECOND).await;
        assert!(world.member(node).is_none(), "the node still runs");
        assert_eq!(world.machines[n].disk.load().expect("a log").log, restored_log);
        let other = world.members().next().expect("two nodes run").id();
        world.expect_claim(other, 3 * SECOND).await;
        world.checker.nothing_is_lost();
    });
}
