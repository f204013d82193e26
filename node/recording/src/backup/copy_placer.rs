//! Keeps a second node recording each publisher of this node whose path has `recordCopies: 2`.
//!
//! The owner chooses that node and renews a lease with it every second. A node that does not answer, or cannot write,
//! is replaced. Nothing is replicated: if the owner dies, the lease runs out and the next owner chooses again.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::{info, warn};
use weft_cluster::fitness::Task;
use weft_cluster::ownership::NodeId;
use weft_cluster::placement::{CopyCandidate, place_copy};
use weft_problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_proto::id::PathName;
use weft_proto::wire::recording::CopyLease;

use crate::archive::Archive;
use crate::remote::RemoteNode;

const RENEW_EVERY: Duration = Duration::from_secs(1);

/// The shortest time between two rounds, so that publishers that start together share one.
const ROUND_MIN: Duration = Duration::from_millis(20);

/// How long a node that has failed is chosen only if there is no other.
const AVOID_FOR: Duration = Duration::from_secs(30);

/// A path is reported after it has had no copy for this long. Nodes that start together need a moment.
const WARN_AFTER: Duration = Duration::from_secs(5);

/// So many leases with the longest path names fit into one request.
const LEASES_PER_REQUEST: usize = 48;

pub(crate) struct CopyPlacer {
    archive: Archive,
    copies: BTreeMap<PathName, PlacedCopy>,
}

struct PlacedCopy {
    /// The node that accepted the last lease.
    node: Option<NodeId>,
    /// The time of that lease, or else of the first attempt.
    confirmed_at: Instant,
    failed_at: BTreeMap<NodeId, Instant>,
    has_warned: bool,
}

impl CopyPlacer {
    pub(crate) const fn new(archive: Archive) -> Self {
        Self { archive, copies: BTreeMap::new() }
    }

    /// Runs until the node stops.
    pub(crate) async fn run(mut self) {
        loop {
            let next = Instant::now() + RENEW_EVERY;
            let has_new_failure = self.renew().await;
            sleep(ROUND_MIN).await;
            if self.copies.is_empty() {
                self.archive.recorders.needs_copy.notified().await;
            } else if !has_new_failure {
                let _ = timeout_at(next, self.archive.recorders.needs_copy.notified()).await;
            }
        }
    }

    /// Sends all leases. Returns whether a node has failed that had not before.
    async fn renew(&mut self) -> bool {
        let leases = self.place();
        let Archive { fabric, cluster, .. } = &self.archive;
        let batches = leases.iter().flat_map(|(node, all)| all.chunks(LEASES_PER_REQUEST).map(|batch| (*node, batch)));
        let answers = join_all(batches.map(|(node, batch)| async move {
            (node, batch, RemoteNode::new(fabric, node).lease_copies(batch.to_vec()).await)
        }));
        let mut has_new_failure = false;
        for (node, batch, answer) in answers.await {
            for CopyLease { path, .. } in batch {
                let Some(copy) = self.copies.get_mut(path) else { continue };
                if answer.as_ref().is_ok_and(|refused| !refused.contains(path)) {
                    if copy.node.replace(node) != Some(node) {
                        let label = cluster.state().read().members().get(node).map(|member| member.facts.name.clone());
                        info!(%path, node = label, "copy placed");
                    }
                    (copy.confirmed_at, copy.has_warned) = (Instant::now(), false);
                } else {
                    copy.node = None;
                    has_new_failure |= copy.failed_at.insert(node, Instant::now()).is_none();
                }
            }
        }
        self.report_missing();
        has_new_failure
    }

    /// Chooses the node for each copy.
    fn place(&mut self) -> BTreeMap<NodeId, Vec<CopyLease>> {
        let (wanted, cluster) = (self.archive.recorders.wanted_copies(), &self.archive.cluster);
        let state = cluster.state().read();
        let zone = state.members().get(cluster.id()).map(|own| &own.facts.zone);
        let (config, is_fit) = (self.archive.config(), |node, task| cluster.fitness().is_fit(&state, node, task));
        let others = state.members().iter().filter(|(node, _)| *node != cluster.id() && is_fit(*node, Task::StandIn));
        let (mut old, mut leases) = (std::mem::take(&mut self.copies), BTreeMap::<_, Vec<_>>::new());
        for (path, publication, publisher) in wanted {
            let mut copy = old.remove(&path).unwrap_or_else(PlacedCopy::new);
            copy.failed_at.retain(|_, at| at.elapsed() < AVOID_FOR);
            let tasks = [Task::Relay, Task::Record(config.record(&path).folder_key.target(&path))];
            let candidates = others.clone().map(|(node, member)| CopyCandidate {
                node,
                has_failed: copy.failed_at.contains_key(&node) || !tasks.iter().all(|task| is_fit(node, *task)),
                is_in_other_zone: Some(&member.facts.zone) != zone,
            });
            match place_copy(&path, copy.node, candidates).zip(state.paths().get(&path)) {
                Some((node, record)) => {
                    let lease = CopyLease { path: path.clone(), epoch: record.epoch, publication, publisher };
                    leases.entry(node).or_default().push(lease);
                }
                None => copy.node = None,
            }
            self.copies.insert(path, copy);
        }
        leases
    }

    fn report_missing(&mut self) {
        let problems = &self.archive.local.files.problems;
        let is_missing = |path: &str| {
            PathName::new(path).is_ok_and(|path| self.copies.get(&path).is_some_and(|copy| copy.node.is_none()))
        };
        problems.resolve_if(ProblemCode::CopyMissing, |path| !is_missing(path));
        let mut missing = 0;
        for (path, copy) in self.copies.iter_mut().filter(|(_, copy)| copy.node.is_none()) {
            missing += 1;
            if copy.confirmed_at.elapsed() >= WARN_AFTER && !std::mem::replace(&mut copy.has_warned, true) {
                let advice = "`recordCopies: 2` needs another node that is up and can write to `recordPath`";
                warn!(%path, "no copy is being recorded: {advice}");
                let remedy = "start or add such a node, or set `recordCopies: 1`";
                let finding =
                    ProblemFinding::new(ProblemCode::CopyMissing, SubjectKind::Path, path.as_str(), advice, remedy);
                problems.raise(finding);
            }
        }
        self.archive.recorders.context.metrics.copies_missing.set(missing);
    }
}

impl PlacedCopy {
    fn new() -> Self {
        Self { node: None, confirmed_at: Instant::now(), failed_at: BTreeMap::new(), has_warned: false }
    }
}
