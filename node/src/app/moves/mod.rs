//! Moves sources between running nodes.
//!
//! [`SourceMoves`] is each node's part: it takes sources over, and lists those of its own that may move. `exclusive`
//! hands over a source that tolerates only one connection, and `drain_queue` paces the moves of a drain. `rebalancer`
//! runs on the leader, and `schedule` decides when it starts. `transcoders` moves transcoded outputs, and
//! `devices` keeps the paths of one device together. `unfit` gives away the sources that this node cannot record or relay.
//! `queries` has the requests between nodes.

mod devices;
mod drain_queue;
mod exclusive;
mod queries;
mod rebalancer;
mod schedule;
mod transcoders;
mod unfit;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use weft_cluster::fitness::Task;
use weft_cluster::limits::QUERIES_WAITING_MAX;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::{NodeId, State};
use weft_cluster::task::spawn_local;
use weft_cluster::{Assignment, Fabric, Policy as _};
use weft_config::policy::ConfigPolicy;
use weft_proto::id::PathName;
use weft_serve::pull::SourceRegistry;

pub(super) use self::drain_queue::DrainQueue;
pub(super) use self::rebalancer::Rebalancer;
pub(super) use self::transcoders::start as start_transcoders;
use super::offers::SourceOffers;

/// The most sources with the same restrictions that a node lists for one plan, and the most in all.
const GROUP_PATHS_MAX: usize = 1000;
const LISTED_PATHS_MAX: usize = 5000;

/// The timeout for a move, which outlasts the target's attempt.
const MOVE_TIMEOUT: Duration = Duration::from_secs(11);

/// The most moves that a node starts at once. A node drops the requests that its queue cannot hold, and a burst of claims
/// times out.
const WAVE_MAX: usize = QUERIES_WAITING_MAX / 2;

/// How long an operator's move may take before its pin is dropped.
const PIN_GRACE: Duration = Duration::from_secs(20);

/// Sources that may move to the same nodes.
#[derive(Serialize, Deserialize)]
struct MovableGroup {
    targets: Vec<u64>,
    paths: Vec<String>,
    /// The first path of each device that has several. They move together.
    devices: Vec<String>,
}

/// This node's part in moves.
pub(super) struct SourceMoves {
    cluster: Cluster,
    fabric: Fabric,
    sources: SourceRegistry,
    policy: Arc<ConfigPolicy>,
    offers: Arc<SourceOffers>,
    /// The sources that an operator has moved here, and when. Rebalancing leaves them alone.
    pins: Mutex<BTreeMap<PathName, Instant>>,
    /// For each suspended source, the node that may connect to it, and since when.
    grants: Mutex<BTreeMap<PathName, (NodeId, Instant)>>,
    /// The thread that runs handovers.
    control: actix_rt::ArbiterHandle,
}

impl SourceMoves {
    /// Must be called on the control thread.
    pub(super) fn new(
        cluster: Cluster,
        fabric: Fabric,
        sources: SourceRegistry,
        policy: Arc<ConfigPolicy>,
        offers: Arc<SourceOffers>,
    ) -> Arc<Self> {
        let (pins, grants, control) = (Mutex::default(), Mutex::default(), actix_rt::Arbiter::current());
        let moves = Arc::new(Self { cluster, fabric, sources, policy, offers, pins, grants, control });
        if moves.cluster.identity().is_some() {
            spawn_local(moves.clone().gather_devices());
            spawn_local(moves.clone().give_away_unfit());
        }
        moves
    }

    /// Starts taking over a source, for a drain or an operator. Returns whether this node may pull it.
    pub(super) fn take(self: &Arc<Self>, path: &PathName, is_pinned: bool) -> bool {
        let is_accepted = self.take_exclusive(path) || self.fabric.take_source(path);
        if is_accepted && is_pinned {
            self.pins.lock().insert(path.clone(), Instant::now());
        }
        is_accepted
    }

    /// Forgets the pins of sources that have left this node.
    fn prune_pins(&self) {
        self.pins.lock().retain(|path, since| since.elapsed() < PIN_GRACE || self.owns(path));
    }

    fn owns(&self, path: &PathName) -> bool {
        self.offers.owner(path) == Some(self.cluster.id())
    }

    async fn adopt(self: &Arc<Self>, path: &PathName, epoch: u64) -> Result<(), String> {
        let is_current = self.cluster.state().read().paths().get(path).is_some_and(|record| record.epoch.0 == epoch);
        if !is_current {
            return Err("the source has changed since the plan was made".to_owned());
        }
        if self.cluster.source_rule(path).is_exclusive {
            return self.take_exclusive(path).then_some(()).ok_or_else(|| "it may not pull the source".to_owned());
        }
        self.offers.take(path, false).await
    }

    /// Whether a source can move without disconnecting first, and has no reason to stay.
    fn is_movable(&self, Assignment { path, source }: &Assignment) -> bool {
        let is_found_here =
            || self.cluster.state().read().source_find(path).is_some_and(|it| it.node == self.cluster.id());
        !source.exclusive
            && !source.is_hosted()
            && self.fabric.is_online_here(path)
            && !self.sources.listens_here(path)
            && !self.pins.lock().contains_key(path)
            && !is_found_here()
            && self.policy.path(path).is_some_and(|policy| policy.life.on_demand.is_none())
    }

    fn movable(&self) -> Vec<MovableGroup> {
        let assignments = self.fabric.assignments().borrow().clone();
        let mut by_targets = BTreeMap::<_, MovableGroup>::new();
        let mut listed = 0;
        let by_path: BTreeMap<_, _> = assignments.iter().map(|assignment| (&assignment.path, assignment)).collect();
        for Assignment { path, .. } in &assignments {
            let together = self.moving_with(path);
            if together[0] != *path {
                continue;
            }
            let mut targets: Vec<u64> = self.targets(path).iter().map(|node| node.0).collect();
            for permitted in together[1..].iter().map(|other| self.targets(other)) {
                targets.retain(|node| permitted.contains(&NodeId(*node)));
            }
            let new = || MovableGroup { targets: targets.clone(), paths: Vec::new(), devices: Vec::new() };
            let group = by_targets.entry(targets.clone()).or_insert_with(new);
            let list = if together.len() > 1 { &mut group.devices } else { &mut group.paths };
            let is_movable = |path| by_path.get(path).is_some_and(|assignment| self.is_movable(assignment));
            if !targets.is_empty() && list.len() < GROUP_PATHS_MAX && together.iter().all(is_movable) {
                list.push(path.to_string());
                listed += 1;
            }
            if listed == LISTED_PATHS_MAX {
                break;
            }
        }
        by_targets.into_values().filter(|group| !group.paths.is_empty() || !group.devices.is_empty()).collect()
    }

    /// The other nodes that would run one of this node's sources at least as well.
    fn targets(&self, path: &PathName) -> Vec<NodeId> {
        let (rule, state, me) = (self.cluster.source_rule(path), self.cluster.state().read(), self.cluster.id());
        let fitness = |node| self.cluster.fitness().for_source(&state, node, &rule);
        let others = rule.candidates_for(&state, path).filter(|node| *node != me && self.can_ingest(&state, *node));
        let mut targets: Vec<NodeId> = others.filter(|node| fitness(*node) >= fitness(me)).collect();
        let standby = state.paths().get(path).and_then(|record| record.standby_among(|node| targets.contains(&node)));
        if let Some(standby) = standby {
            targets = vec![standby];
        }
        targets
    }

    fn can_ingest(&self, state: &State, node: NodeId) -> bool {
        self.cluster.fitness().is_fit(state, node, Task::Ingest)
    }
}
