//! Checks that every source has a node.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_cluster::Policy as _;
use weft_cluster::fitness::Task;
use weft_cluster::membership::{Cluster, MemberStatus};
use weft_cluster::ownership::{MemberState, NodeId, State};
use weft_config::Config;
use weft_config::policy::{ConfigPolicy, unplaceable};
use weft_proto::id::PathName;

use super::dark_paths::not_recorded;
use super::inputs::CheckInputs;

/// The paths that are looked up under one lock of the state. Commits wait for that lock.
const PATHS_PER_LOCK: usize = 512;

/// Keeps its result until the replicated state or the configuration changes.
#[derive(Default)]
pub(super) struct PlacementCheck {
    inputs: CheckInputs,
    result: Placement,
}

/// The sources that no node runs.
#[derive(Default)]
pub(super) struct Placement {
    unplaceable: Vec<ProblemFinding>,
    unassigned: Vec<ProblemFinding>,
    /// The sources that wait for each absent node. They are part of that node's problem.
    pub(super) stranded: BTreeMap<NodeId, BTreeSet<PathName>>,
}

impl PlacementCheck {
    pub(super) fn check(&mut self, cluster: &Cluster, policy: &ConfigPolicy) -> &Placement {
        let config = policy.config.load_full();
        if self.inputs.update(cluster, &config) {
            self.result = Placement::of(cluster, &config, &policy.sources());
        }
        &self.result
    }
}

impl Placement {
    pub(super) fn findings(&self, status: &MemberStatus, config: &Config) -> Vec<ProblemFinding> {
        let mut findings = self.unplaceable.clone();
        if status.quorum {
            findings.extend(self.unassigned.iter().cloned());
        } else if status.raft_status.stalled.is_none() {
            // A node that cannot store the log does not learn of assignments, and reports its disk instead.
            findings.extend(self.unassigned.iter().map(|finding| without_quorum(finding, config)));
        }
        findings
    }

    fn of(cluster: &Cluster, config: &Config, sources: &[PathName]) -> Self {
        let mut placement = Self::default();
        for entry in unplaceable(config, &cluster.state().read(), None) {
            let cause = "`sourceZone` and `sourceNodes` match no member";
            let remedy = "correct the name, join that node, or add the path to its scope";
            placement.unplaceable.push(ProblemFinding::new(
                ProblemCode::PathUnplaceable,
                SubjectKind::Path,
                entry,
                cause,
                remedy,
            ));
        }

        let mut unowned = Vec::new();
        for paths in sources.chunks(PATHS_PER_LOCK) {
            let state = cluster.state().read();
            unowned.extend(paths.iter().filter(|path| state.paths().get(path).is_none_or(|it| it.owner.is_none())));
        }

        // Thousands of paths share a few rules.
        let mut permitted = HashMap::<_, Vec<NodeId>>::new();
        for path in unowned {
            let rule = cluster.source_rule(path);
            if rule.is_hosted {
                continue;
            }
            let state = cluster.state().read();
            let nodes = permitted.entry((rule.zone.clone(), rule.nodes.clone())).or_insert_with(|| {
                let members = state.members().iter().filter(|(node, _)| Task::Own.suits(&state, *node));
                members.map(|(node, _)| node).filter(|node| rule.permits(&state, *node)).collect()
            });
            placement.add_unowned(&state, path, nodes);
        }
        placement
    }

    fn add_unowned(&mut self, state: &State, path: &PathName, permitted: &[NodeId]) {
        let permitted = || permitted.iter().copied().filter(|node| state.may_use(*node, path));
        let any_is = |wanted| permitted().any(|node| state.members().get(node).is_some_and(|it| it.state == wanted));
        let (cause, remedy) = if any_is(MemberState::Up) {
            (
                "nodes that may pull it are up, but none has taken it",
                "see the problems of those nodes, because one that cannot store the log gets no source",
            )
        } else if any_is(MemberState::Draining) {
            (
                "the nodes that may pull it are draining",
                "end a drain with `weft cluster undrain`, or let another node pull it",
            )
        } else {
            // If no member may pull it, it is unplaceable.
            if let Some(node) = permitted().next() {
                self.stranded.entry(node).or_default().insert(path.original());
            }
            return;
        };
        self.unassigned.push(ProblemFinding::new(
            ProblemCode::SourceUnassigned,
            SubjectKind::Path,
            path.as_str(),
            cause,
            remedy,
        ));
    }
}

/// Without a quorum no source can be assigned, whatever the state of the nodes.
fn without_quorum(unassigned: &ProblemFinding, config: &Config) -> ProblemFinding {
    let path = &unassigned.subject;
    let cause = "it has no node, and cannot get one without a quorum";
    let remedy = "restore the quorum";
    if PathName::new(path).is_ok_and(|path| config.record(&path).enabled) {
        return not_recorded(path, cause, remedy);
    }
    ProblemFinding::new(ProblemCode::SourceUnassigned, SubjectKind::Path, path, cause, remedy)
}
