//! Evens out the sources. Every node has a rebalancer, but only the leader's acts.
//!
//! It asks the fuller nodes which of their sources may move, makes a plan, and has the targets take a few at a time. It
//! keeps nothing that a new leader would need.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;
use tracing::{info, warn};
use weft_admin::api::{ClusterError, PlannedMove, PlannedNode, RebalanceView};
use weft_base::query::{self, Callers, PeerQuery, QueryRouter};
use weft_cluster::ownership::NodeId;
use weft_cluster::placement::{SourceGroup, SourceMove, Tolerance, is_busy, rebalance_weighted};
use weft_cluster::task::spawn_local;
use weft_proto::id::PathName;

use super::SourceMoves;
use super::queries::MovableSources;
use super::schedule::RebalanceSchedule;
use crate::app::cluster_api::label;

/// How many sources move at once, and the pause after them.
const BATCH: usize = 4;
const PAUSE: Duration = Duration::from_secs(1);

/// The longest plan. Another is made when it is done.
const PLAN_MOVES_MAX: usize = 1000;

/// The timeout for a node's list of sources.
const LIST_TIMEOUT: Duration = Duration::from_secs(3);

/// An operator's request for the plan, passed on to the leader. If true, the leader also starts it.
#[derive(Serialize, Deserialize)]
struct Rebalance(bool);

impl PeerQuery for Rebalance {
    const NAME: &str = "rebalance";
    const CALLERS: Callers = Callers::Core;
    type Response = RebalanceView;
}

/// Plans and runs rebalancing while this node is the leader.
pub(in crate::app) struct Rebalancer {
    moves: Arc<SourceMoves>,
    schedule: Mutex<RebalanceSchedule>,
    is_requested: AtomicBool,
    is_running: AtomicBool,
}

/// Why a plan is made.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PlanPurpose {
    /// To show it, regardless of earlier moves.
    Preview,
    /// An operator has asked for it.
    Requested,
    /// The nodes are uneven. Targets must have been up for this long.
    Automatic(Duration),
}

/// The moves of a plan, each with the epoch at which its source was listed.
type PlannedSteps = Vec<(SourceMove, u64)>;

impl Rebalancer {
    /// Starts the task on this thread, unless the node is standalone.
    pub(in crate::app) fn start(moves: Arc<SourceMoves>) -> Arc<Self> {
        let (schedule, is_requested, is_running) = Default::default();
        let rebalancer = Arc::new(Self { moves, schedule, is_requested, is_running });
        if rebalancer.moves.cluster.identity().is_some() {
            spawn_local(rebalancer.clone().run());
        }
        rebalancer
    }

    /// Gets the plan from the leader, and starts it if `starts` is set.
    pub(in crate::app) async fn request(self: Arc<Self>, starts: bool) -> Result<RebalanceView, ClusterError> {
        let cluster = &self.moves.cluster;
        let unavailable = |message: &str| ClusterError::Unavailable(message.to_owned());
        let leader = cluster.leader().await.ok_or_else(|| unavailable("the cluster has no leader"))?;
        if leader == cluster.id() {
            return Ok(self.view(starts).await);
        }
        let view = query::ask_slowly(cluster, leader, &Rebalance(starts), LIST_TIMEOUT * 2).await;
        view.map_err(|error| unavailable(&format!("the leader {error}")))
    }

    /// Handles the requests that other nodes pass on.
    pub(in crate::app) fn add_queries(self: &Arc<Self>, router: &mut QueryRouter) {
        router.add(self, async |rebalancer, _, Rebalance(starts)| {
            if !rebalancer.leads().await {
                return None;
            }
            Some(rebalancer.view(starts).await)
        });
    }

    async fn view(&self, starts: bool) -> RebalanceView {
        let (counts, steps) = self.plan(PlanPurpose::Preview, Tolerance::FINISH, PLAN_MOVES_MAX).await;
        if starts && !steps.is_empty() {
            self.is_requested.store(true, Ordering::Relaxed);
        }
        let with_device = |(SourceMove { path, from, to }, _)| {
            self.moves.moving_with(&path).into_iter().map(move |path| SourceMove { path, from, to })
        };
        let steps: Vec<SourceMove> = steps.into_iter().flat_map(with_device).collect();
        let state = self.moves.cluster.state().read();
        let node = |(node, paths): (NodeId, usize)| {
            let [gained, lost] = [|it: &SourceMove| it.to, |it: &SourceMove| it.from]
                .map(|end| steps.iter().filter(|step| end(step) == node).count());
            PlannedNode { name: label(&state, node), paths, planned: paths + gained - lost }
        };
        let mut nodes: Vec<_> = counts.into_iter().map(node).collect();
        nodes.sort_by(|a, b| a.name.cmp(&b.name));
        let moves = steps.iter().map(|SourceMove { path, from, to }| PlannedMove {
            path: path.to_string(),
            from: label(&state, *from),
            to: label(&state, *to),
        });
        let running = self.is_running.load(Ordering::Relaxed) || self.is_requested.load(Ordering::Relaxed);
        RebalanceView { automatic: self.delay().is_some(), running, nodes, moves: moves.collect() }
    }

    fn delay(&self) -> Option<Duration> {
        self.moves.policy.config.load().balance.rebalance_delay
    }

    async fn leads(&self) -> bool {
        let has_quorum = *self.moves.fabric.quorum().borrow();
        has_quorum && self.moves.cluster.leader().await == Some(self.moves.cluster.id())
    }

    /// Updates the schedule. Returns whether this node leads, and the core nodes are unchanged.
    async fn is_steady(&self) -> bool {
        self.moves.prune_pins();
        if !self.leads().await {
            *self.schedule.lock() = RebalanceSchedule::default();
            self.is_requested.store(false, Ordering::Relaxed);
            return false;
        }
        let state = self.moves.cluster.state().read();
        let serving = state.members().iter().filter(|(node, _)| self.moves.can_ingest(&state, *node));
        let serving = serving.map(|(node, member)| (node, (member.incarnation, state.is_edge(node)))).collect();
        !self.schedule.lock().observe(&serving, Instant::now())
    }

    async fn run(self: Arc<Self>) {
        loop {
            sleep(PAUSE).await;
            let Some(purpose) = self.due().await else { continue };
            self.is_running.store(true, Ordering::Relaxed);
            if self.is_requested.swap(false, Ordering::Relaxed) {
                self.schedule.lock().forget_moves();
            }
            info!(requested = purpose == PlanPurpose::Requested, "rebalancing sources");
            let mut moved = 0;
            let is_complete = self.even_out(purpose, &mut moved).await;
            info!(moved, "rebalancing {}", if is_complete { "finished" } else { "interrupted" });
            self.is_running.store(false, Ordering::Relaxed);
        }
    }

    async fn due(&self) -> Option<PlanPurpose> {
        self.is_steady().await.then_some(())?;
        if self.is_requested.load(Ordering::Relaxed) {
            return Some(PlanPurpose::Requested);
        }
        let delay = self.delay().filter(|delay| self.schedule.lock().is_check_due(*delay, Instant::now()))?;
        let purpose = PlanPurpose::Automatic(delay / 2);
        let (_, steps) = self.plan(purpose, Tolerance::START, 1).await;
        self.schedule.lock().checked(!steps.is_empty(), Instant::now()).then_some(purpose)
    }

    /// Moves sources until no plan is left. Returns false if the cluster changed first, or rebalancing was turned off.
    async fn even_out(&self, purpose: PlanPurpose, moved: &mut usize) -> bool {
        loop {
            let (_, steps) = self.plan(purpose, Tolerance::FINISH, PLAN_MOVES_MAX).await;
            if steps.is_empty() {
                return true;
            }
            for batch in steps.chunks(BATCH) {
                if !self.is_steady().await || purpose != PlanPurpose::Requested && self.delay().is_none() {
                    return false;
                }
                let results = join_all(batch.iter().map(|(step, epoch)| self.perform(step, *epoch, purpose))).await;
                let succeeded = results.into_iter().filter(|has_moved| *has_moved).count();
                *moved += succeeded;
                sleep(PAUSE).await;
                // The rest of the plan assumed that these would move.
                if succeeded < batch.len() {
                    break;
                }
            }
        }
    }

    /// Makes one move, if it still helps. Returns whether the source has moved.
    async fn perform(&self, step: &SourceMove, epoch: u64, purpose: PlanPurpose) -> bool {
        let (cluster, SourceMove { path, from, to }) = (&self.moves.cluster, step);
        let weight = self.moves.moving_with(path).len();
        let (helps, [from_name, to_name]) = {
            let state = cluster.state().read();
            let is_same = state.paths().get(path).is_some_and(|record| record.epoch.0 == epoch);
            let is_fuller = state.paths().owned_count(*from) > state.paths().owned_count(*to) + weight;
            (is_same && is_fuller, [from, to].map(|node| label(&state, *node)))
        };
        if !helps || !self.may_receive(*to, purpose) {
            return false;
        }
        let result = self.moves.move_to(*to, path, epoch).await;
        match &result {
            Ok(()) => info!(%path, from = from_name, to = to_name, "source moved to even out the load"),
            Err(error) => warn!(%path, from = from_name, to = to_name, "cannot move the source: {error}"),
        }
        self.moves.sources.rebalanced[usize::from(result.is_err())].fetch_add(1, Ordering::Relaxed);
        self.schedule.lock().moved(step, result.is_ok(), Instant::now());
        result.is_ok()
    }

    /// A node without a load report is silent, and receives nothing.
    fn may_receive(&self, node: NodeId, purpose: PlanPurpose) -> bool {
        let has_room = self.moves.cluster.load_of(node).is_some_and(|load| !is_busy(&load) && !load.is_draining);
        let up_for = match purpose {
            PlanPurpose::Preview => return has_room,
            PlanPurpose::Requested => Duration::ZERO,
            PlanPurpose::Automatic(up_for) => up_for,
        };
        has_room && self.schedule.lock().may_receive(node, up_for, Instant::now())
    }

    /// Returns the number of paths on each serving node, and the moves.
    async fn plan(
        &self,
        purpose: PlanPurpose,
        tolerance: Tolerance,
        moves_max: usize,
    ) -> (BTreeMap<NodeId, usize>, PlannedSteps) {
        let cluster = &self.moves.cluster;
        let counts: BTreeMap<NodeId, usize> = {
            let state = cluster.state().read();
            let serving = state.members().iter().filter(|(node, _)| self.moves.can_ingest(&state, *node));
            serving.map(|(node, _)| (node, state.paths().owned_count(node))).collect()
        };
        let mut targets = counts.clone();
        targets.retain(|node, _| self.may_receive(*node, purpose));
        let Some(fewest) = targets.values().copied().min() else { return (counts, Vec::new()) };
        let fuller = counts.iter().filter(|(_, count)| tolerance.is_exceeded(**count, fewest));
        let list = async |owner: NodeId| {
            let groups = self.moves.ask(owner, MovableSources, LIST_TIMEOUT).await;
            groups.into_iter().flatten().map(move |group| (owner, group))
        };
        let listed = join_all(fuller.map(|(node, _)| list(*node))).await;
        let may_move = |path: &PathName, owner| {
            self.moves.offers.owner(path) == Some(owner)
                && (purpose == PlanPurpose::Preview || self.schedule.lock().may_move(path))
        };
        let mut groups = Vec::new();
        for (owner, group) in listed.into_iter().flatten() {
            let targets: Vec<_> =
                group.targets.into_iter().map(NodeId).filter(|node| targets.contains_key(node)).collect();
            // Each device is a group, so that one that is too large to help does not hold up the others.
            for names in group.devices.chunks(1).chain([&group.paths[..]]) {
                let paths = names.iter().flat_map(|path| PathName::new(path)).filter(|it| may_move(it, owner));
                groups.push(SourceGroup { owner, targets: targets.clone(), paths: paths.collect() });
            }
        }
        let paths = groups.iter().flat_map(|group| &group.paths);
        let weights: BTreeMap<_, _> = paths.map(|path| (path, self.moves.moving_with(path).len())).collect();
        let moves = rebalance_weighted(&counts, &groups, |path| weights[path], tolerance, moves_max);
        let state = cluster.state().read();
        let with_epoch = |step: SourceMove| {
            let record = state.paths().get(&step.path).filter(|record| record.owner_node() == Some(step.from))?;
            Some((step, record.epoch.0))
        };
        (counts, moves.into_iter().filter_map(with_epoch).collect())
    }
}
