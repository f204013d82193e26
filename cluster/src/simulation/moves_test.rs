//! Nodes are drained, fill their disks and lose their way to cameras, while cameras reconnect and operators move them.
//! No source moves twice for one cause, and each ends on a fit node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use tokio::time::{Instant, sleep};
use weft_proto::id::PathName;

use super::cameras::{CameraNode, Cameras, camera_paths, device_of};
use super::net::NetConditions;
use super::progress::{DEFAULT_TIMINGS, check_seeds};
use super::world::World;
use crate::membership::{LOAD_INTERVAL, Move, MoveReason};
use crate::ownership::{Entry, NodeId};

/// Enough for a few rounds of attempts on nodes that take 8 s to fail.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(120);

/// The sources have settled once they have been in their places for longer than a move takes.
const QUIET: Duration = Duration::from_secs(4);

#[derive(Clone, Copy, Debug)]
enum Cause {
    /// The node is drained, or undrained if it was.
    Drain,
    /// Its disk fills, or gets space.
    Disk,
    /// It loses its way to a camera, or finds it again.
    Reach,
    /// A camera is away for a few seconds.
    Reconnect,
    Operator,
    Rebalance,
}

struct Scene<'a> {
    world: &'a mut World,
    cameras: Arc<Cameras>,
    nodes: Vec<Arc<CameraNode>>,
}

impl Scene<'_> {
    async fn apply(&mut self, cause: Cause) {
        let path = camera_paths().choose(&mut self.world.rng).expect("a camera").clone();
        let any = self.nodes.choose(&mut self.world.rng).expect("a node").clone();
        // Most faults hit a node that has something to lose.
        let node = if self.world.rng.random_bool(0.7) { self.owner(&path).unwrap_or(any.clone()) } else { any.clone() };
        let id = node.member.id();
        self.world.checker.event(format_args!("{cause:?}: {id}, {path}"));
        match cause {
            Cause::Drain => {
                let drained = !node.is_draining.load(Ordering::Relaxed);
                let entry = Entry::Drain { node: id, incarnation: node.member.incarnation(), drained };
                if node.member.consensus().propose(entry, SETTLE_TIMEOUT).await.is_ok() {
                    node.is_draining.store(drained, Ordering::Relaxed);
                }
            }
            Cause::Disk => _ = node.is_disk_full.fetch_not(Ordering::Relaxed),
            Cause::Reach => {
                let mut out_of_reach = self.cameras.out_of_reach.lock();
                if !out_of_reach.remove(&(id, device_of(&path))) {
                    out_of_reach.insert((id, device_of(&path)));
                }
            }
            Cause::Reconnect => {
                let before = self.cameras.out_of_reach.lock().clone();
                self.cameras.out_of_reach.lock().extend(self.nodes.iter().map(|it| (it.member.id(), device_of(&path))));
                sleep(Duration::from_millis(self.world.rng.random_range(100..6_000))).await;
                *self.cameras.out_of_reach.lock() = before;
            }
            // The API refuses a node that is not fit.
            Cause::Operator if rank(&any, &path) == (true, true, true) => {
                let _ = any.mover.request(&path, None, any.member.id(), MoveReason::Operator).await;
            }
            Cause::Operator => {}
            Cause::Rebalance => {
                let leader = self.cameras.node(node.member.consensus().raft_status().leader.unwrap_or(id));
                leader.balancer.rebalance(&leader, true).await;
            }
        }
    }

    fn owner(&self, path: &PathName) -> Option<Arc<CameraNode>> {
        Some(self.cameras.node(self.nodes[0].owner(path)?.0))
    }

    /// Returns a source for which there is a better node, or that is apart from its device.
    fn misplaced(&self) -> Option<PathName> {
        let paths = camera_paths();
        let is_misplaced = |path: &&PathName| {
            let Some(owner) = self.owner(path) else { return true };
            let mut takers = self.nodes.iter().filter(|it| it.reaches(path) && !it.is_draining.load(Ordering::Relaxed));
            let mut device = paths.iter().filter(|other| device_of(other) == device_of(path));
            let owner_id = |path| self.nodes[0].owner(path).map(|(id, _)| id);
            takers.any(|node| rank(node, path) > rank(&owner, path))
                || device.any(|other| owner_id(other) != owner_id(path))
        };
        paths.iter().find(is_misplaced).cloned()
    }

    async fn settle(&self) {
        let (begun, mut quiet_since) = (Instant::now(), Instant::now());
        let mut moves = self.cameras.moves.lock().len();
        while quiet_since.elapsed() < QUIET {
            sleep(Duration::from_millis(200)).await;
            let misplaced = self.misplaced();
            let has_moved = std::mem::replace(&mut moves, self.cameras.moves.lock().len()) != moves;
            if misplaced.is_some() || has_moved {
                quiet_since = Instant::now();
            }
            if begun.elapsed() > SETTLE_TIMEOUT {
                return self.world.checker.violation(format_args!("the sources do not settle: {misplaced:?}"));
            }
        }
    }

    fn check_moves(&self, cause: Cause) {
        let moves = std::mem::take(&mut *self.cameras.moves.lock());
        self.world.checker.event(format_args!("moved: {moves:?}"));
        // The leader may find the nodes uneven at any time. That is another cause, and whole devices follow its moves.
        let is_rebalanced = moves.iter().any(|step| step.reason == MoveReason::Balance);
        let is_for_balance = |step: &&Move| is_rebalanced && step.reason >= MoveReason::Device;
        let for_cause: Vec<&Move> = moves.iter().filter(|step| !is_for_balance(step)).collect();
        let distinct: BTreeSet<_> = moves.iter().map(|step| (&step.path, is_for_balance(&step))).collect();
        let is_needless = matches!(cause, Cause::Reconnect) && !for_cause.is_empty();
        if is_needless || distinct.len() < moves.len() {
            self.world.checker.violation(format_args!("too many moves after {cause:?}: {moves:#?}"));
        }
    }
}

/// How well a node suits a camera.
fn rank(node: &CameraNode, path: &PathName) -> (bool, bool, bool) {
    (node.reaches(path), !node.is_draining.load(Ordering::Relaxed), !node.is_disk_full.load(Ordering::Relaxed))
}

async fn causes_follow_each_other(world: &mut World) {
    let cameras = Arc::new(Cameras::new(world.rng.random()));
    world.cameras = Some(cameras.clone());
    world.form().await;
    let delay = Duration::from_millis(*[0, 5, 40].choose(&mut world.rng).expect("a delay"));
    world.net.set_conditions(NetConditions { delay, jitter: delay / 4, ..NetConditions::default() });
    sleep(LOAD_INTERVAL).await;
    let ids: Vec<NodeId> = world.machines.iter().map(|machine| machine.id).collect();
    let mut scene = Scene { nodes: ids.iter().map(|id| cameras.node(*id)).collect(), cameras, world };
    scene.settle().await;
    scene.cameras.moves.lock().clear();
    let causes = [Cause::Drain, Cause::Disk, Cause::Reach, Cause::Reconnect, Cause::Operator, Cause::Rebalance];
    for _ in 0..4 {
        let cause = *causes.choose(&mut scene.world.rng).expect("a cause");
        scene.apply(cause).await;
        scene.settle().await;
        scene.check_moves(cause);
    }
}

#[test]
fn sources_move_once_and_end_on_fit_nodes() {
    check_seeds(20, DEFAULT_TIMINGS, causes_follow_each_other);
}
