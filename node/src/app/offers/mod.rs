//! Offers a source that this node cannot reach to the other nodes that may pull it.
//!
//! An offer is a move: the other node connects first, and claims the path only once it has media. A dead camera therefore
//! keeps its owner and causes no commits. The node that succeeds records that, and is preferred from then on.

mod listeners;
mod plan;
mod queries;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use tokio::time::sleep;
use tracing::info;
use weft_base::query;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::{Entry, NodeId};
use weft_cluster::task::spawn_local;
use weft_cluster::{Assignment, Fabric};
use weft_proto::id::PathName;
use weft_serve::pull::{SourceRegistry, Unreachable};

use self::listeners::SenderSearch;
use self::plan::OfferPlan;
use self::queries::{OfferSource, SourceAttempts};
use super::sources::ProtocolClients;

/// How often the sources are checked.
const SCAN_INTERVAL: Duration = Duration::from_millis(250);

/// How many nodes try a source at once. An exclusive source is tried by one, while its owner waits.
const PARALLEL_OFFERS: usize = 4;

/// The most sources that are on offer at once. Each holds a request open on the other nodes.
const PENDING_MAX: usize = 32;

/// How long a node tries an offered source, and how often it checks the result.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(8);
const TRIAL_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The timeout for an offer, which outlasts the trial.
const OFFER_TIMEOUT: Duration = Duration::from_secs(10);

/// The timeout for asking an owner about its offers, and for recording a success.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The offers that this node makes and takes.
pub(super) struct SourceOffers {
    cluster: Cluster,
    fabric: Fabric,
    sources: SourceRegistry,
    plans: Mutex<BTreeMap<PathName, OfferPlan>>,
    clients: ProtocolClients,
    search: Mutex<SenderSearch>,
}

impl SourceOffers {
    /// Starts offering sources, unless the node is standalone. Must be called on the control thread.
    pub(super) fn start(
        cluster: Cluster,
        fabric: Fabric,
        sources: SourceRegistry,
        clients: ProtocolClients,
    ) -> Arc<Self> {
        let (plans, search) = Default::default();
        let offers = Arc::new(Self { cluster, fabric, sources, plans, clients, search });
        if offers.cluster.identity().is_some() {
            let offers = offers.clone();
            spawn_local(async move {
                loop {
                    sleep(SCAN_INTERVAL).await;
                    offers.scan();
                    offers.search_senders();
                }
            });
        }
        offers
    }

    /// The node that owns a path.
    pub(super) fn owner(&self, path: &PathName) -> Option<NodeId> {
        self.cluster.state().read().paths().get(path)?.owner_node()
    }

    fn scan(self: &Arc<Self>) {
        let assignments = self.fabric.assignments().borrow().clone();
        let unreachable = |assignment: Assignment| {
            let unreachable = self.sources.unreachable(&assignment.path)?;
            (self.owner(&assignment.path) == Some(self.cluster.id()))
                .then_some((assignment.path, (assignment.source.exclusive, unreachable)))
        };
        let failing: BTreeMap<_, _> = assignments.into_iter().filter_map(unreachable).collect();
        let (mut plans, now) = (self.plans.lock(), Instant::now());
        plans.retain(|path, plan| failing.contains_key(path) || plan.is_pending());
        let mut pending = plans.values().filter(|plan| plan.is_pending()).count();
        if !*self.fabric.quorum().borrow() {
            return;
        }
        for (path, (is_exclusive, unreachable)) in failing {
            let plan = plans.entry(path.clone()).or_insert_with(|| OfferPlan::new(unreachable.has_worked, now));
            if pending >= PENDING_MAX {
                continue;
            }
            let nodes = plan.next(&self.candidates(&path), if is_exclusive { 1 } else { PARALLEL_OFFERS }, now);
            if !nodes.is_empty() {
                pending += 1;
                let failures = [(self.cluster.id(), unreachable.reason.clone())].into_iter().chain(plan.failures());
                let failures = failures.map(|(node, error)| (node.0, error)).collect();
                spawn_local(self.clone().offer_unreachable(path, nodes, failures, is_exclusive.then_some(unreachable)));
            }
        }
    }

    /// The other nodes that may pull a source.
    fn candidates(&self, path: &PathName) -> Vec<NodeId> {
        let (rule, state) = (self.cluster.source_rule(path), self.cluster.state().read());
        rule.candidates_for(&state, path).filter(|node| *node != self.cluster.id()).collect()
    }

    async fn offer_unreachable(
        self: Arc<Self>,
        path: PathName,
        nodes: Vec<NodeId>,
        failures: Vec<(u64, String)>,
        exclusive: Option<Unreachable>,
    ) {
        let _paused = match &exclusive {
            Some(source) => Some(source.status.pause().await),
            None => None,
        };
        let failures = self.offer(&path, &nodes, failures).await;
        if let Some(plan) = self.plans.lock().get_mut(&path) {
            plan.answered(failures, Instant::now());
        }
    }

    /// Offers a source to these nodes at once, and returns the errors of those that fail.
    async fn offer(&self, path: &PathName, nodes: &[NodeId], failures: Vec<(u64, String)>) -> Vec<(NodeId, String)> {
        let request = OfferSource { path: path.to_string(), failures };
        let requests = nodes.iter().map(|node| (*node, request.clone())).collect();
        let responses = query::ask_each_slowly(&self.cluster, requests, OFFER_TIMEOUT).await;
        let failure = |node: NodeId| {
            let answer = responses.parts.iter().find(|part| part.node == node);
            let error = answer.map(|part| part.answer.clone());
            Some((node, error.unwrap_or_else(|| Some("it did not answer".to_owned()))?))
        };
        let failures: Vec<_> = nodes.iter().copied().filter_map(failure).collect();
        if failures.len() < nodes.len() {
            // Until this node has learned that it lost the path, it would connect again and repeat the offer.
            let _ = self.cluster.catch_up(SHORT_TIMEOUT).await;
            sleep(SCAN_INTERVAL).await;
        }
        failures
    }

    /// Takes a source over, and waits until this node owns it or has failed to pull it. With `may_be_silent`, a source
    /// that listens on an address of this node needs no media.
    pub(super) async fn take(&self, path: &PathName, may_be_silent: bool) -> Result<(), String> {
        let (begun, deadline) = (SystemTime::now(), Instant::now() + TRIAL_TIMEOUT);
        if !self.fabric.take_source(path) {
            return Err("its configuration does not let it pull the source".to_owned());
        }
        while self.owner(path) != Some(self.cluster.id()) {
            if may_be_silent && self.sources.listens_here(path) {
                // Its sender may not start until somebody listens.
                self.fabric.complete_take(path);
            }
            let failure = self.sources.failure(path).filter(|failure| failure.since >= begun);
            let error = failure.map(|failure| failure.reason);
            if let Some(error) = error.or_else(|| (Instant::now() >= deadline).then(|| "timed out".to_owned())) {
                self.fabric.cancel_take(path);
                return Err(error);
            }
            sleep(TRIAL_POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn try_source(&self, path: PathName, failures: Vec<(NodeId, String)>) -> Result<(), String> {
        self.take(&path, true).await?;
        info!(%path, "took over a source that its previous node cannot reach");
        // Without the record, the source is found again by the same search.
        let found = Entry::SourceFound { path, node: self.cluster.id(), failures };
        let _ = self.cluster.propose(found, SHORT_TIMEOUT).await;
        Ok(())
    }

    fn own_attempts(&self, path: &PathName) -> Vec<(NodeId, String)> {
        self.plans.lock().get(path).map(|plan| plan.failures().collect()).unwrap_or_default()
    }

    /// Returns the errors of the nodes that a path's owner has offered its source to.
    pub(super) async fn attempts(&self, path: &PathName) -> Vec<(NodeId, String)> {
        let Some(owner) = self.owner(path).filter(|owner| *owner != self.cluster.id()) else {
            return self.own_attempts(path);
        };
        let attempts =
            query::ask(&self.cluster, owner, &SourceAttempts { path: path.to_string() }, SCAN_INTERVAL).await;
        attempts.into_iter().flatten().map(|(node, error)| (NodeId(node), error)).collect()
    }
}
