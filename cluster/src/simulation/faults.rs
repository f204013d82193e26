//! Injects random faults at random times.

use std::time::Duration;

use rand::RngExt;
use tokio::time::{Instant, sleep};

use super::net::NetConditions;
use super::sites::EDGE;
use super::world::{RECOVERY_TIMEOUT, World};
use crate::ownership::{Entry, EntryRefusal, EntryResponse, NodeId};
use crate::raft::RaftStatus;

/// A fault to inject.
#[derive(Clone, Copy, Debug)]
enum SimFault {
    Kill,
    KillAndRestart,
    KillLeader,
    KillAll,
    Stop,
    StopLeader,
    Isolate,
    Split,
    OneWay,
    Bridge,
    Conditions,
    Heal,
    SlowDisk,
    HungDisk,
    FullDisk,
    ClockJump,
    FalseAlarm,
    Replace,
    Snapshot,
    HandOver,
    LateVerdict,
    JoinWhileAway,
    BehindNat,
    JoinBehindNat,
    ThinLine,
    CutUplink,
    CutLink,
    Upgrade,
    RollBack,
    CloneEdge,
    Recover,
}

const FAULTS: [SimFault; 31] = [
    SimFault::Kill,
    SimFault::KillAndRestart,
    SimFault::KillLeader,
    SimFault::KillAll,
    SimFault::Stop,
    SimFault::StopLeader,
    SimFault::Isolate,
    SimFault::Split,
    SimFault::OneWay,
    SimFault::Bridge,
    SimFault::Conditions,
    SimFault::Heal,
    SimFault::SlowDisk,
    SimFault::HungDisk,
    SimFault::FullDisk,
    SimFault::ClockJump,
    SimFault::FalseAlarm,
    SimFault::Replace,
    SimFault::Snapshot,
    SimFault::HandOver,
    SimFault::LateVerdict,
    SimFault::JoinWhileAway,
    SimFault::BehindNat,
    SimFault::JoinBehindNat,
    SimFault::ThinLine,
    SimFault::CutUplink,
    SimFault::CutLink,
    SimFault::Upgrade,
    SimFault::RollBack,
    SimFault::CloneEdge,
    SimFault::Recover,
];

/// The machine limit. Each machine makes a run slower.
const MACHINES_MAX: usize = 6;

/// The maximum number of attempts to transfer leadership to a new node.
const TRANSFER_ATTEMPTS: usize = 10;

/// Injects faults for a few seconds.
pub(super) async fn storm(world: &mut World) {
    let end = Instant::now() + Duration::from_millis(world.rng.random_range(3_000..8_000));
    while Instant::now() < end {
        next_fault(world).await;
    }
}

/// Injects one fault after a pause.
pub(super) async fn next_fault(world: &mut World) {
    let calm = Duration::from_millis(world.rng.random_range(20..700));
    sleep(calm).await;
    let fault = FAULTS[world.rng.random_range(0..FAULTS.len())];
    inject(world, fault).await;
    revive(world);
}

/// Randomly restarts killed processes and resumes stopped ones.
fn revive(world: &mut World) {
    for n in 0..world.machines.len() {
        if world.rng.random_range(0..3) != 0 {
            continue;
        }
        if world.machines[n].process.is_none() {
            world.start(n);
        } else if world.machines[n].stopped {
            world.machines[n].stopped = false;
            if let Some(process) = &world.machines[n].process {
                process.resume();
            }
        }
    }
}

async fn inject(world: &mut World, fault: SimFault) {
    let count = world.machines.len();
    let n = world.rng.random_range(0..count);
    let lose = world.rng.random_range(0..2) == 0;
    world.checker.event(format_args!("{fault:?} ({n})"));
    match fault {
        SimFault::Kill => world.kill(n, lose),
        SimFault::KillAndRestart => restart(world, n, lose).await,
        SimFault::KillLeader => {
            if let Some(leader) = leader(world) {
                world.kill(leader, lose);
                world.checker.count("leaders killed");
            }
        }
        SimFault::KillAll => {
            (0..count).for_each(|n| world.kill(n, lose));
            world.checker.count("all killed at once");
            (0..count).for_each(|n| world.start(n));
        }
        SimFault::Stop => stop(world, n),
        SimFault::StopLeader => leader(world).into_iter().for_each(|leader| stop(world, leader)),
        SimFault::Isolate | SimFault::Split | SimFault::OneWay | SimFault::Bridge | SimFault::CutLink => {
            part(world, fault, n);
        }
        SimFault::Conditions => conditions(world),
        SimFault::Heal => world.net.heal(),
        SimFault::SlowDisk => {
            let latency = Duration::from_millis(world.rng.random_range(5..300));
            world.machines[n].disk.set_latency(latency);
            world.checker.count("slow disks");
        }
        SimFault::HungDisk => {
            world.machines[n].disk.set_hung(true);
            world.checker.count("hung disks");
            sleep(Duration::from_millis(world.rng.random_range(100..6_000))).await;
            world.machines[n].disk.set_hung(false);
        }
        SimFault::FullDisk => {
            world.machines[n].disk.set_full(true);
            world.checker.count("full disks");
            let millis = world.rng.random_range(100..2_000);
            sleep(Duration::from_millis(millis)).await;
            // Space is freed. The process usually keeps running, but is sometimes restarted.
            world.machines[n].disk.set_full(false);
            if world.rng.random_bool(0.3) {
                world.kill(n, lose);
                world.start(n);
            }
        }
        SimFault::ClockJump => {
            let seconds = world.rng.random_range(-3_600..3_600);
            world.jump(n, seconds * 1_000_000);
            world.checker.count("clock jumps");
        }
        SimFault::FalseAlarm => {
            world.net.set_conditions(NetConditions { drop_signals: true, ..NetConditions::default() });
            world.checker.count("false alarms");
            sleep(Duration::from_millis(world.rng.random_range(100..1_200))).await;
            world.net.set_conditions(NetConditions::default());
        }
        SimFault::Replace => replace(world, n).await,
        SimFault::Snapshot => snapshot(world, n).await,
        SimFault::HandOver => hand_over(world, n).await,
        SimFault::LateVerdict => late_verdict(world, n, lose).await,
        SimFault::JoinWhileAway => join_while_away(world, n, lose).await,
        SimFault::BehindNat => world.move_behind_nat(n, lose),
        SimFault::JoinBehindNat => world.join_behind_nat().await,
        SimFault::ThinLine => world.thin_line(n).await,
        SimFault::CutUplink => world.cut_uplink(lose).await,
        SimFault::Upgrade => world.upgrade(lose).await,
        SimFault::RollBack => world.roll_back().await,
        SimFault::CloneEdge => world.clone_edge(lose).await,
        SimFault::Recover => world.recover(n).await,
    }
}

async fn restart(world: &mut World, n: usize, lose: bool) {
    world.kill(n, lose);
    sleep(Duration::from_millis(world.rng.random_range(0..100))).await;
    world.start(n);
    world.checker.count("restarts within 100 ms");
}

fn stop(world: &mut World, n: usize) {
    let machine = &mut world.machines[n];
    if let Some(process) = &machine.process {
        process.stop();
        machine.stopped = true;
        world.checker.count("processes stopped");
    }
}

pub(super) fn leader(world: &World) -> Option<usize> {
    let leader = leader_status(world)?.leader?;
    world.machines.iter().position(|machine| machine.id == leader)
}

fn leader_status(world: &World) -> Option<RaftStatus> {
    world.members().map(|member| member.consensus().raft_status()).find(|raft_status| raft_status.leads)
}

/// Creates a partition of the given kind around machine `n`.
fn part(world: &mut World, kind: SimFault, n: usize) {
    let ids: Vec<NodeId> = world.machines.iter().map(|machine| machine.id).collect();
    let cut: Vec<usize> = (0..ids.len()).filter(|_| world.rng.random_range(0..2) == 0).collect();
    for a in 0..ids.len() {
        for b in (0..ids.len()).filter(|b| *b != a) {
            let blocked = match kind {
                SimFault::Isolate => a == n || b == n,
                SimFault::Split => cut.contains(&a) != cut.contains(&b),
                SimFault::OneWay => a == n,
                SimFault::CutLink => [a, b].contains(&n) && [a, b].contains(&((n + 1) % ids.len())),
                // Every node reaches the bridge node, and otherwise only its own half.
                _ => a != n && b != n && cut.contains(&a) != cut.contains(&b),
            };
            if blocked {
                world.net.block_link(ids[a], ids[b]);
            }
        }
    }
    world.checker.count(match kind {
        SimFault::Isolate => "isolations",
        SimFault::Split => "splits",
        SimFault::OneWay => "one-way partitions",
        SimFault::CutLink => "cut links",
        _ => "bridges",
    });
}

fn conditions(world: &mut World) {
    let ms = |ms| Duration::from_millis(ms);
    let conditions = NetConditions {
        delay: ms(world.rng.random_range(0..15)),
        jitter: ms(world.rng.random_range(0..40)),
        loss: world.rng.random_range(0..40),
        duplicates: world.rng.random_range(0..30),
        drop_signals: false,
    };
    world.net.set_conditions(conditions);
    world.checker.count("degraded networks");
}

/// Destroys a machine and replaces it with one that has a new id.
async fn replace(world: &mut World, n: usize) {
    // An operator would not remove a voter while others are down or unreachable.
    world.net.heal();
    if !world.is_healthy() || world.machines[n].id == EDGE {
        return;
    }
    let old = world.machines[n].id;
    let others: Vec<_> = world.members().filter(|member| member.id() != old).collect();
    let Some(other) = others.first() else { return };
    // A removal that times out may still commit, so the operator repeats it.
    let deadline = Instant::now() + RECOVERY_TIMEOUT;
    while let Err(error) = other.consensus().propose(Entry::Remove { node: old }, RECOVERY_TIMEOUT).await {
        if Instant::now() >= deadline {
            return world.checker.violation(format_args!("cannot remove {old}: {error}"));
        }
        sleep(Duration::from_millis(100)).await;
    }
    let is_out = |world: &World| {
        let mut leaders = world.members().map(|member| (member.id(), member.consensus().raft_status()));
        leaders.any(|(id, raft_status)| raft_status.leads && id != old && !raft_status.voters.contains(&old))
    };
    world.wait_until("the removed node leaves the voter set", is_out).await;
    world.kill(n, true);
    world.forget(n);
    world.machines[n].id = NodeId(world.next_id);
    world.next_id += 1;
    world.checker.count("machines replaced");
    let id = world.machines[n].id;
    world.let_in(id).await;
    world.start(n);
}

/// Adds a machine while another is down and makes it the leader, so the returning node can only learn of it from the
/// new node itself.
async fn join_while_away(world: &mut World, n: usize, lose: bool) {
    world.net.heal();
    if world.machines.len() >= MACHINES_MAX || !world.is_healthy() {
        return;
    }
    let away = world.machines[n].id;
    // Only voters are replaced.
    if !leader_status(world).is_some_and(|raft_status| raft_status.voters.contains(&away)) {
        return;
    }
    world.kill(n, lose);
    let newcomer = world.add_machine();
    let new = world.machines[newcomer].id;
    world.let_in(new).await;
    world.start(newcomer);
    // If the new node does not become a voter immediately, it replaces the one that is down.
    let votes = |world: &World| leader_status(world).is_some_and(|raft_status| raft_status.voters.contains(&new));
    world.wait_until("a newcomer votes", votes).await;
    // A leadership transfer can fail.
    for _ in 0..TRANSFER_ATTEMPTS {
        hand_over(world, newcomer).await;
        sleep(Duration::from_millis(200)).await;
        if leader(world) == Some(newcomer) {
            world.checker.count("rejoins under an unknown leader");
            break;
        }
    }
    world.start(n);
    let knows = |world: &World| world.members().any(|member| member.id() == away && member.knows(new));
    world.wait_until("the returning node learns of the new member", knows).await;
}

async fn snapshot(world: &World, n: usize) {
    let id = world.machines[n].id;
    let member = world.members().find(|member| member.id() == id);
    if let Some(member) = member {
        member.consensus().compact().await;
        world.checker.count("snapshots");
    }
}

/// Restarts a process before it is declared down, so that the verdict arrives when the new one is up.
async fn late_verdict(world: &mut World, n: usize, lose: bool) {
    let node = world.machines[n].id;
    let known = |world: &World| {
        let other = world.members().find(|member| member.id() != node)?;
        let incarnation = other.consensus().state().read().members().get(node)?.incarnation;
        Some((other, incarnation))
    };
    let Some((_, incarnation)) = known(world) else { return };
    world.kill(n, lose);
    world.start(n);
    sleep(Duration::from_millis(world.rng.random_range(0..800))).await;
    if let Some((other, _)) = known(world) {
        let down = Entry::NodeDown { node, incarnation, plan: Vec::new() };
        let said = other.consensus().propose(down, Duration::from_secs(1)).await;
        if matches!(said, Ok((_, EntryResponse::Refused(EntryRefusal::OtherIncarnation)))) {
            world.checker.count("late verdicts");
        }
    }
}

pub(super) async fn hand_over(world: &World, n: usize) {
    let to = world.machines[n].id;
    let leader = world.members().find(|member| member.consensus().raft_status().leads);
    if let Some(leader) = leader.filter(|leader| leader.id() != to) {
        // A real node transfers only to a voter. Here the other voters elect a leader instead, but a sole voter has none.
        if leader.consensus().raft_status().voters.len() == 1 {
            return;
        }
        leader.consensus().transfer(to).await;
        world.checker.count("leadership handed over");
    }
}
