//! The leader's plan for evening out the sources.
//!
//! It asks the fuller nodes which of their sources may move, makes a plan, and requests a few moves at a time. It keeps
//! nothing that a new leader would need.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tracing::info;
use weft_proto::id::{Epoch, PathName};

use super::balance_schedule::RebalanceSchedule;
use super::decision::MoveReason;
use super::host::{MovableGroup, MoveHost};
use super::scan::Mover;
use super::survey::Survey;
use crate::ownership::NodeId;
use crate::placement::{SourceGroup, SourceMove, Tolerance, is_busy, rebalance_weighted};

/// How many sources move at once, and the pause after them.
const BATCH: usize = 4;
const PAUSE: Duration = Duration::from_secs(1);

/// The longest plan. Another is made when it is done.
const PLAN_MOVES_MAX: usize = 1000;

/// A plan, as it is shown to an operator.
#[derive(Debug)]
pub struct BalancePlan {
    /// The number of paths on each serving node.
    pub counts: BTreeMap<NodeId, usize>,
    /// The moves, with those of the paths that follow their device.
    pub moves: Vec<SourceMove>,
    /// Whether sources are being rebalanced.
    pub is_running: bool,
}

/// Makes the plans. Every node has one, but only the leader's acts.
pub struct Balancer {
    mover: Arc<Mover>,
    balance: Mutex<BalanceState>,
}

#[derive(Default)]
struct BalanceState {
    schedule: RebalanceSchedule,
    is_requested: bool,
    is_running: bool,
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
type PlannedSteps = Vec<(SourceMove, Epoch)>;

impl Balancer {
    /// Creates one that requests its moves from `mover`.
    pub fn new(mover: Arc<Mover>) -> Arc<Self> {
        Arc::new(Self { mover, balance: Mutex::default() })
    }

    /// Returns the plan, and starts it if `starts` is set. Call it on the leader.
    pub async fn rebalance(&self, host: &Arc<impl MoveHost>, starts: bool) -> BalancePlan {
        let steps = self.plan_balance(host, PlanPurpose::Preview, Tolerance::FINISH, PLAN_MOVES_MAX).await;
        let is_running = {
            let mut balance = self.balance.lock();
            balance.is_requested |= starts && !steps.is_empty();
            balance.is_running || balance.is_requested
        };
        self.mover.survey(|survey| {
            let with_device = |(SourceMove { path, from, to }, _)| {
                survey.moving_with(&path).into_iter().map(move |path| SourceMove { path, from, to })
            };
            BalancePlan { counts: counts(survey), moves: steps.into_iter().flat_map(with_device).collect(), is_running }
        })
    }

    /// Runs for as long as the node does.
    pub async fn run(self: Arc<Self>, host: Arc<impl MoveHost>) {
        loop {
            sleep(PAUSE).await;
            let Some(purpose) = self.due(&host).await else { continue };
            {
                let mut balance = self.balance.lock();
                balance.is_running = true;
                if std::mem::take(&mut balance.is_requested) {
                    balance.schedule.forget_moves();
                }
            }
            info!(requested = purpose == PlanPurpose::Requested, "rebalancing sources");
            let mut moved = 0;
            let is_complete = self.even_out(&host, purpose, &mut moved).await;
            info!(moved, "rebalancing {}", if is_complete { "finished" } else { "interrupted" });
            self.balance.lock().is_running = false;
        }
    }

    /// Updates the schedule. Returns whether this node leads, and the core nodes are unchanged.
    async fn is_steady(&self, host: &Arc<impl MoveHost>) -> bool {
        if !host.has_quorum() || !host.leads().await {
            *self.balance.lock() = BalanceState::default();
            return false;
        }
        let serving = self.mover.survey(|survey| {
            let serving = survey.state.members().iter().filter(|(node, _)| survey.can_ingest(*node));
            serving.map(|(node, member)| (node, (member.incarnation, survey.state.is_edge(node)))).collect()
        });
        !self.balance.lock().schedule.observe(&serving, Instant::now())
    }

    async fn due(&self, host: &Arc<impl MoveHost>) -> Option<PlanPurpose> {
        if !self.is_steady(host).await {
            return None;
        }
        if self.balance.lock().is_requested {
            return Some(PlanPurpose::Requested);
        }
        let delay = host.rebalance_delay()?;
        if !self.balance.lock().schedule.is_check_due(delay, Instant::now()) {
            return None;
        }
        let purpose = PlanPurpose::Automatic(delay / 2);
        let is_uneven = !self.plan_balance(host, purpose, Tolerance::START, 1).await.is_empty();
        self.balance.lock().schedule.checked(is_uneven, Instant::now()).then_some(purpose)
    }

    /// Moves sources until no plan is left. Returns false if the cluster changed first, or rebalancing was turned off.
    async fn even_out(&self, host: &Arc<impl MoveHost>, purpose: PlanPurpose, moved: &mut usize) -> bool {
        loop {
            let steps = self.plan_balance(host, purpose, Tolerance::FINISH, PLAN_MOVES_MAX).await;
            if steps.is_empty() {
                return true;
            }
            for batch in steps.chunks(BATCH) {
                let is_wanted = purpose == PlanPurpose::Requested || host.rebalance_delay().is_some();
                if !self.is_steady(host).await || !is_wanted {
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
    async fn perform(&self, step: &SourceMove, epoch: Epoch, purpose: PlanPurpose) -> bool {
        let SourceMove { path, from, to } = step;
        let helps = self.mover.survey(|survey| {
            let paths = survey.state.paths();
            let is_same = paths.get(path).is_some_and(|record| record.epoch == epoch);
            is_same && paths.owned_count(*from) > paths.owned_count(*to) + survey.moving_with(path).len()
        });
        if !helps || !self.may_receive(*to, purpose) {
            return false;
        }
        let has_moved = self.mover.request(path, Some(epoch), *to, MoveReason::Balance).await.is_ok();
        self.balance.lock().schedule.moved(step, has_moved, Instant::now());
        has_moved
    }

    /// A node without a load report is silent, and receives nothing.
    fn may_receive(&self, node: NodeId, purpose: PlanPurpose) -> bool {
        let load = self.mover.survey(|survey| survey.rules.loads.of(node));
        let has_room = load.is_some_and(|load| !is_busy(&load) && !load.is_draining);
        let up_for = match purpose {
            PlanPurpose::Preview => return has_room,
            PlanPurpose::Requested => Duration::ZERO,
            PlanPurpose::Automatic(up_for) => up_for,
        };
        has_room && self.balance.lock().schedule.may_receive(node, up_for, Instant::now())
    }

    async fn plan_balance(
        &self,
        host: &Arc<impl MoveHost>,
        purpose: PlanPurpose,
        tolerance: Tolerance,
        moves_max: usize,
    ) -> PlannedSteps {
        let counts = self.mover.survey(counts);
        let mut receivers = counts.clone();
        receivers.retain(|node, _| self.may_receive(*node, purpose));
        let Some(fewest) = receivers.values().copied().min() else { return Vec::new() };
        let fuller = counts.iter().filter(|(_, count)| tolerance.is_exceeded(**count, fewest));
        let lists = join_all(fuller.map(|(owner, _)| async move { (*owner, host.movable(*owner).await) })).await;

        let balance = self.balance.lock();
        self.mover.survey(|survey| {
            let mut groups = Vec::new();
            for (owner, list) in lists {
                let may_move = |path: &&PathName| {
                    survey.owner(path) == Some(owner)
                        && (purpose == PlanPurpose::Preview || balance.schedule.may_move(path))
                };
                for MovableGroup { mut targets, paths, devices } in list {
                    targets.retain(|node| receivers.contains_key(node));
                    // Each device is a group, so that one that is too large to help does not hold up the others.
                    for paths in devices.chunks(1).chain([&paths[..]]) {
                        let paths = paths.iter().filter(may_move).cloned().collect();
                        groups.push(SourceGroup { owner, targets: targets.clone(), paths });
                    }
                }
            }
            let paths = groups.iter().flat_map(|group| &group.paths);
            let weights: BTreeMap<_, _> = paths.map(|path| (path, survey.moving_with(path).len())).collect();
            let with_epoch = |step: SourceMove| {
                let epoch = survey.state.paths().get(&step.path)?.epoch;
                Some((step, epoch))
            };
            let steps = rebalance_weighted(&counts, &groups, |path| weights[path], tolerance, moves_max);
            steps.into_iter().filter_map(with_epoch).collect()
        })
    }
}

/// The number of paths on each serving node.
fn counts(survey: &Survey<'_>) -> BTreeMap<NodeId, usize> {
    let serving = survey.state.members().iter().filter(|(node, _)| survey.can_ingest(*node));
    serving.map(|(node, _)| (node, survey.state.paths().owned_count(node))).collect()
}
