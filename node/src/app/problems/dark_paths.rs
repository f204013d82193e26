//! Finds the paths that have no stream because their node is absent. They are part of that node's problem, and those that
//! should be recorded are also `notRecorded`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind, list_names};
use weft_base::text::count;
use weft_cluster::membership::{Cluster, NodeStatus};
use weft_cluster::ownership::NodeId;
use weft_config::Config;
use weft_proto::id::PathName;

/// The same as that of `nodeDown` and `noQuorum`, so that an election lists nothing.
const DELAY: Duration = Duration::from_secs(3);

/// The paths that wait for one absent node.
#[derive(Default)]
pub(super) struct DarkPaths {
    /// Sources that no running node may pull.
    stranded: Vec<String>,
    /// Paths that it still owns, because nothing moves without a quorum.
    stuck: Vec<String>,
    /// The stranded and stuck paths that should be recorded.
    unrecorded: Vec<String>,
}

impl DarkPaths {
    /// `stranded` has the sources that wait for each node.
    pub(super) fn of(
        node: &NodeStatus,
        stranded: &BTreeMap<NodeId, BTreeSet<PathName>>,
        has_quorum: bool,
        cluster: &Cluster,
        config: &Config,
    ) -> Self {
        let mut stuck = BTreeSet::new();
        if !has_quorum {
            let state = cluster.state().read();
            let owned = state.paths().owned_by(node.id).map(|(path, _)| path);
            stuck.extend(owned.filter(|path| !path.is_companion()).cloned());
        }
        // An edge that is cut off continues to record.
        let is_unrecorded = |path: &PathName| !node.edge && config.record(path).enabled;
        Self::new(stranded.get(&node.id).unwrap_or(&BTreeSet::new()), &stuck, is_unrecorded)
    }

    pub(super) fn new(
        stranded: &BTreeSet<PathName>,
        stuck: &BTreeSet<PathName>,
        is_unrecorded: impl Fn(&PathName) -> bool,
    ) -> Self {
        Self {
            stranded: stranded.iter().map(ToString::to_string).collect(),
            stuck: stuck.iter().map(ToString::to_string).collect(),
            unrecorded: stranded.union(stuck).filter(|path| is_unrecorded(path)).map(ToString::to_string).collect(),
        }
    }

    /// Adds the paths to the problem of their node. Returns it, and a finding for each path that is not recorded.
    pub(super) fn attach_to(self, mut absence: ProblemFinding) -> Vec<ProblemFinding> {
        let Self { stranded, stuck, unrecorded } = self;
        if !stranded.is_empty() {
            let sources = count(stranded.len(), "source");
            absence.cause +=
                &format!("; no running node is permitted to pull its {sources}: {}", list_names(&stranded, 0));
        }
        if !stuck.is_empty() {
            let paths = count(stuck.len(), "path");
            absence.cause +=
                &format!("; without a quorum, no node can take over its {paths}: {}", list_names(&stuck, 0));
        }
        if !unrecorded.is_empty() {
            absence.cause += &format!("; not recorded: {}", list_names(&unrecorded, 0));
        }
        absence.paths = [stranded, stuck].concat();
        absence.paths.sort_unstable();

        let cause = format!("its node {} is down, and no other can take it over", absence.subject);
        let remedy = format!("see the problem of node {}", absence.subject);
        let mut findings = vec![absence];
        findings.extend(unrecorded.iter().map(|path| not_recorded(path, &cause, &remedy)));
        findings
    }
}

/// The finding for a path that has no node to report it.
pub(super) fn not_recorded(path: &str, cause: &str, remedy: &str) -> ProblemFinding {
    let finding = ProblemFinding::new(ProblemCode::NotRecorded, SubjectKind::Path, path, cause, remedy);
    ProblemFinding { is_shared: true, delay: DELAY, ..finding }
}
