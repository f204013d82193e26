//! Holds this node's problems, and fetches those of the other nodes.
//!
//! Reports are fetched when somebody wants the list, and are reused for a moment. An edge does not fetch and is not
//! answered, so it learns nothing about other sites.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use weft_base::query::{self, QueryRouter};
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::{MemberInfo, NodeId};
use weft_problems::{
    ProblemChanges, ProblemCode, ProblemEntry, ProblemFinding, ProblemList, Problems, SubjectKind, summarize,
};
use weft_proto::id::PathName;

use super::report::{ProblemQuery, ProblemReport};

/// How long a node has to respond, besides a few round trips.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a report is reused.
const REPORT_LIFETIME: Duration = Duration::from_secs(1);

/// The same for an edge on a metered line.
const METERED_REPORT_LIFETIME: Duration = Duration::from_secs(60);

/// How many nodes per second are asked unprompted, and the shortest time between two such requests to one node.
const POLLS_PER_SECOND: usize = 10;
const POLL_INTERVAL_MIN: Duration = Duration::from_secs(3);

/// A node whose checks have not finished for this long does not know its own problems.
const CHECKS_STALE_AFTER: Duration = Duration::from_secs(30);

/// A pool node that does not respond for less than this is probably starting, or has just gone.
const POOL_SILENCE_MAX: Duration = Duration::from_secs(10);

/// The problems that one node knows of.
pub struct ProblemBoard {
    cluster: Cluster,
    node: String,
    own: Mutex<OwnProblems>,
    peers: Mutex<BTreeMap<NodeId, PeerProblems>>,
    absent_publishers: Mutex<BTreeMap<PathName, SystemTime>>,
    /// The changes in the reports of edges since the last round of checks.
    edge_changes: Mutex<ProblemChanges>,
    /// Held while reports are fetched, so that simultaneous requests share them.
    fetching: tokio::sync::Mutex<()>,
}

/// The result of this node's latest checks.
struct OwnProblems {
    checked_at: Instant,
    local: Vec<ProblemEntry>,
    shared: Vec<ProblemEntry>,
    counts: BTreeMap<ProblemCode, usize>,
}

/// A running node, and the result of the latest request to it.
struct PeerProblems {
    name: String,
    version: String,
    is_metered: bool,
    asked_at: Option<Instant>,
    /// Those of its latest report, which do not count while it is silent.
    problems: Vec<ProblemEntry>,
    /// Set while it does not respond.
    failing_since: Option<Instant>,
    /// Set while its problems are unknown.
    silent_since: Option<SystemTime>,
}

impl ProblemBoard {
    /// `node` is this node's label.
    pub fn new(cluster: Cluster, node: String) -> Arc<Self> {
        let own =
            OwnProblems { checked_at: Instant::now(), local: Vec::new(), shared: Vec::new(), counts: BTreeMap::new() };
        Arc::new(Self {
            cluster,
            node,
            own: own.into(),
            peers: Mutex::default(),
            absent_publishers: Mutex::default(),
            edge_changes: Mutex::default(),
            fetching: Default::default(),
        })
    }

    /// Takes the result of this node's checks.
    pub fn publish(&self, problems: &Problems) {
        *self.own.lock() = OwnProblems {
            checked_at: Instant::now(),
            local: problems.entries(|it| !it.is_shared),
            // The list takes silent nodes from the latest requests, without the tracker's delay.
            shared: problems.entries(|it| it.is_shared && it.code != ProblemCode::NodeSilent),
            counts: problems.counts(),
        };
    }

    /// Sets since when each named path has lacked its publisher.
    pub fn set_absent_publishers(&self, paths: BTreeMap<PathName, SystemTime>) {
        *self.absent_publishers.lock() = paths;
    }

    pub(crate) fn publisher_absent_since(&self, path: &PathName) -> Option<SystemTime> {
        self.absent_publishers.lock().get(path).copied()
    }

    /// Sets the other nodes that run. The reports of all others are forgotten, because their problems are unknown.
    pub fn set_peers<'a>(&self, running: impl Iterator<Item = (NodeId, &'a MemberInfo)>) {
        let state = self.cluster.state().read();
        let mut peers = self.peers.lock();
        let mut before = std::mem::take(&mut *peers);
        for (node, facts) in running {
            let mut peer = before
                .remove(&node)
                .filter(|peer| peer.version == facts.version)
                .unwrap_or_else(|| PeerProblems::new(facts));
            peer.is_metered = state.is_metered(node);
            peers.insert(node, peer);
        }
    }

    /// Returns the problems of the whole cluster. On an edge, those are its own.
    pub async fn list(&self) -> ProblemList {
        self.fetch(|peer| peer.is_older_than(REPORT_LIFETIME)).await;
        self.known()
    }

    /// Like [`Self::list`], with the reports that this node already has.
    pub fn known(&self) -> ProblemList {
        let mut problems = {
            let own = self.own.lock();
            [own.local.as_slice(), &own.shared].concat()
        };
        if self.is_stale() {
            let cause = "its checks have not finished for half a minute";
            let finding =
                ProblemFinding::new(ProblemCode::NodeSilent, SubjectKind::Node, &self.node, cause, SILENT_REMEDY);
            problems.push(finding.to_problem(&self.node, SystemTime::now() - CHECKS_STALE_AFTER));
        }
        for peer in self.peers.lock().values() {
            match peer.silent_since {
                Some(since) => problems.push(peer.silence().to_problem(&self.node, since)),
                None => problems.extend(peer.problems.iter().cloned()),
            }
        }
        ProblemList { node: self.node.clone(), items: summarize(problems) }
    }

    /// Asks again the nodes that were silent, so that these findings end. With `polls_all`, also asks the others
    /// in turn, so that such findings start although nobody looks at the list.
    pub async fn poll(&self, polls_all: bool) {
        let interval = Duration::from_secs((self.peers.lock().len() / POLLS_PER_SECOND) as u64).max(POLL_INTERVAL_MIN);
        self.fetch(|peer| {
            let is_suspect = peer.silent_since.is_some();
            let is_due = polls_all && !peer.is_metered && peer.is_older_than(interval);
            is_due || is_suspect && peer.is_older_than(REPORT_LIFETIME)
        })
        .await;
    }

    /// Returns what has changed in the reports of edges since the last call.
    pub fn take_edge_changes(&self) -> ProblemChanges {
        let ProblemChanges { started, ended } = std::mem::take(&mut *self.edge_changes.lock());
        ProblemChanges { started: summarize(started), ended: summarize(ended) }
    }

    /// The running nodes whose problems are unknown.
    pub fn silent_peers(&self) -> Vec<ProblemFinding> {
        self.peers.lock().values().filter(|peer| peer.silent_since.is_some()).map(PeerProblems::silence).collect()
    }

    /// The number of subjects of each code, among the problems that this node has or sees by itself.
    pub(crate) fn counts(&self) -> BTreeMap<ProblemCode, usize> {
        self.own.lock().counts.clone()
    }

    /// Gives this node's report to core and pool nodes.
    pub fn add_queries(self: &Arc<Self>, router: &mut QueryRouter) {
        router.add(self, async |board, _, ProblemQuery| {
            if board.is_stale() {
                return None;
            }
            let problems = board.own.lock().local.clone();
            Some(ProblemReport { problems }.encode())
        });
    }

    fn is_stale(&self) -> bool {
        self.own.lock().checked_at.elapsed() >= CHECKS_STALE_AFTER
    }

    async fn fetch(&self, is_due: impl Fn(&PeerProblems) -> bool) {
        let _turn = self.fetching.lock().await;
        let due: BTreeSet<NodeId> =
            self.peers.lock().iter().filter(|(_, peer)| is_due(peer)).map(|(node, _)| *node).collect();
        if due.is_empty() {
            return;
        }
        let queries = due.iter().map(|node| (*node, ProblemQuery)).collect();
        let responses = query::ask_each_slowly(&self.cluster, queries, RESPONSE_TIMEOUT).await;
        let answers: BTreeMap<NodeId, _> = responses.parts.into_iter().map(|part| (part.node, part.answer)).collect();

        let state = self.cluster.state().read();
        for (node, peer) in self.peers.lock().iter_mut().filter(|(node, _)| due.contains(node)) {
            let scope = state.is_edge(*node).then(|| state.scope(*node));
            let report = answers.get(node).and_then(|answer| ProblemReport::decode(answer, &peer.name, scope));
            peer.asked_at = Some(Instant::now());
            let Some(report) = report else {
                let failing_for = peer.failing_since.get_or_insert_with(Instant::now).elapsed();
                if !node.is_pool() || failing_for >= POOL_SILENCE_MAX {
                    peer.silent_since.get_or_insert_with(SystemTime::now);
                }
                continue;
            };
            if scope.is_some() {
                self.edge_changes.lock().add_differences(&peer.problems, &report.problems);
            }
            peer.failing_since = None;
            peer.silent_since = None;
            peer.problems = report.problems;
        }
    }
}

const SILENT_REMEDY: &str = "check its load and its log, and run `weft problems` against its own API";

impl PeerProblems {
    fn new(facts: &MemberInfo) -> Self {
        Self {
            name: facts.name.clone(),
            version: facts.version.clone(),
            is_metered: false,
            asked_at: None,
            problems: Vec::new(),
            failing_since: None,
            silent_since: None,
        }
    }

    fn is_older_than(&self, lifetime: Duration) -> bool {
        let lifetime = if self.is_metered { METERED_REPORT_LIFETIME } else { lifetime };
        self.asked_at.is_none_or(|at| at.elapsed() >= lifetime)
    }

    fn silence(&self) -> ProblemFinding {
        let cause = "it counts as running, but did not send its problems when asked";
        ProblemFinding::new(ProblemCode::NodeSilent, SubjectKind::Node, &self.name, cause, SILENT_REMEDY)
    }
}
