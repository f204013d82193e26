//! Gathers what a decision needs from the replicated state, and picks the node to ask. Performs no I/O.

use std::collections::BTreeMap;

use weft_proto::id::{Epoch, PathName};

use super::decision::{Decision, SourceState, decide};
use super::host::{LocalSource, MovableGroup, SourceCondition};
use crate::fitness::{SourceFitness, Task};
use crate::membership::paths::source_rules::SourceRules;
use crate::ownership::{NodeId, SourceRule, State};

/// The most sources with the same restrictions that a node lists for one plan, and the most in all.
const GROUP_PATHS_MAX: usize = 1000;
const LISTED_PATHS_MAX: usize = 5000;

/// One node's view of the cluster at one moment.
pub(super) struct Survey<'a> {
    pub(super) me: NodeId,
    pub(super) state: &'a State,
    pub(super) rules: &'a SourceRules,
}

/// The sources that a node pulls, including those that it is taking over.
pub(super) struct LocalSources {
    pub(super) sources: BTreeMap<PathName, LocalSource>,
    pub(super) is_draining: bool,
}

/// A path of a device that has an owner.
struct DevicePath {
    path: PathName,
    rule: SourceRule,
    owner: NodeId,
    epoch: Epoch,
}

impl Survey<'_> {
    pub(super) fn owner(&self, path: &PathName) -> Option<NodeId> {
        self.state.paths().get(path)?.owner_node()
    }

    /// Describes a source. Of another node's source, this one knows nothing.
    pub(super) fn describe(&self, path: &PathName, local: &LocalSources) -> SourceState {
        let Some(source) = local.sources.get(path).filter(|_| self.owner(path) == Some(self.me)) else {
            return SourceState::default();
        };
        let mut described = SourceState {
            is_draining: local.is_draining,
            is_unreachable: matches!(source.condition, SourceCondition::Unreachable { .. }),
            device_home: self.device_home(path, local).filter(|home| *home != self.me),
            ..SourceState::default()
        };
        // This runs for each source several times a second, and nearly all of them have no need of other nodes.
        if described.is_draining || described.is_unreachable || self.rules.fitness.is_impaired(self.state, self.me) {
            let rule = self.rules.of(path);
            described.fitness = (!source.is_tied).then(|| self.fitness(self.me, &rule));
            described.others = self.others(path, &rule);
        }
        described
    }

    /// Picks one of `nodes` for each path, as for a source without a node. A standby comes first, because it is connected.
    pub(super) fn pick(&self, paths: &[&PathName], nodes: &[NodeId]) -> Vec<Option<NodeId>> {
        let mut candidates = self.rules.candidates(self.state, None);
        candidates.retain(|candidate| nodes.contains(&candidate.node));
        let standby = |path: &PathName| {
            let fittest = self.rules.fittest(self.state, path, &candidates);
            self.state.paths().get(path)?.standby_among(|node| fittest.iter().any(|it| it.node == node))
        };
        let placed = self.rules.choose(self.state, paths, &candidates);
        paths.iter().zip(placed).map(|(path, node)| standby(path).or(node)).collect()
    }

    /// The paths that move when this one does, including it. They are sorted, and have the same owner.
    pub(super) fn moving_with(&self, path: &PathName) -> Vec<PathName> {
        let mut paths = self.device_paths(path);
        paths.retain(|other| self.owner(other) == self.owner(path));
        if paths.contains(path) { paths } else { vec![path.clone()] }
    }

    /// Lists the sources that can move without a loss, and have no other reason to move or to stay.
    pub(super) fn movable(&self, local: &LocalSources, is_held: impl Fn(&PathName) -> bool) -> Vec<MovableGroup> {
        let is_movable = |path: &PathName| {
            let is_plain = |source: &LocalSource| !(source.is_exclusive || source.is_tied || source.is_on_demand);
            let is_found_here = self.state.source_find(path).is_some_and(|found| found.node == self.me);
            local
                .sources
                .get(path)
                .is_some_and(|source| source.condition == SourceCondition::Online && is_plain(source))
                && !is_found_here
                && !is_held(path)
                && decide(&self.describe(path, local)) == Decision::Stay
        };
        let mut groups = BTreeMap::<Vec<NodeId>, MovableGroup>::new();
        let mut listed = 0;
        for path in local.sources.keys() {
            let together = self.moving_with(path);
            if together[0] != *path || !together.iter().all(is_movable) {
                continue;
            }
            let mut targets = self.equals(path);
            for permitted in together[1..].iter().map(|other| self.equals(other)) {
                targets.retain(|node| permitted.contains(node));
            }
            if targets.is_empty() {
                continue;
            }
            let group = groups.entry(targets.clone()).or_insert(MovableGroup { targets, ..MovableGroup::default() });
            let list = if together.len() > 1 { &mut group.devices } else { &mut group.paths };
            if list.len() < GROUP_PATHS_MAX {
                list.push(path.clone());
                listed += 1;
            }
            if listed == LISTED_PATHS_MAX {
                break;
            }
        }
        groups.into_values().collect()
    }

    pub(super) fn can_ingest(&self, node: NodeId) -> bool {
        self.rules.fitness.is_fit(self.state, node, Task::Ingest)
    }

    /// The other nodes that would run a source at least as well. If its standby is among them, only that one.
    fn equals(&self, path: &PathName) -> Vec<NodeId> {
        let rule = self.rules.of(path);
        let own = self.fitness(self.me, &rule);
        let others = self.others(path, &rule).into_iter().filter(|(_, fitness)| *fitness >= own);
        let nodes: Vec<NodeId> = others.map(|(node, _)| node).collect();
        let standby = self.state.paths().get(path).and_then(|record| record.standby_among(|it| nodes.contains(&it)));
        standby.map_or(nodes, |standby| vec![standby])
    }

    fn others(&self, path: &PathName, rule: &SourceRule) -> Vec<(NodeId, SourceFitness)> {
        let is_able = |node: &NodeId| *node != self.me && self.rules.fitness.is_fit(self.state, *node, Task::Own);
        rule.candidates_for(self.state, path).filter(is_able).map(|node| (node, self.fitness(node, rule))).collect()
    }

    fn fitness(&self, node: NodeId, rule: &SourceRule) -> SourceFitness {
        self.rules.fitness.for_source(self.state, node, rule)
    }

    /// Paths that are pulled on demand are left out. They join their device when they next start.
    fn device_paths(&self, path: &PathName) -> Vec<PathName> {
        let mut paths = self.rules.device_paths(path);
        if !paths.is_empty() {
            let always_on = self.rules.always_on();
            paths.retain(|path| always_on.binary_search(path).is_ok());
        }
        paths
    }

    /// The node on which a path belongs with its device: the owner that may pull the most of the device's paths, and
    /// among those the one with the newest claim. Whatever has moved one path, the others thus follow it.
    fn device_home(&self, path: &PathName, local: &LocalSources) -> Option<NodeId> {
        let paths = self.device_paths(path);
        let is_own = |path: &PathName| self.owner(path) == Some(self.me);
        // A path that is on its way here is about to have the newest claim. Leaving now would cross it.
        let is_arriving = |path: &PathName| local.sources.contains_key(path) && !is_own(path);
        if !paths.contains(path) || paths.iter().all(is_own) || paths.iter().any(is_arriving) {
            return None;
        }
        let channel = |path: PathName| {
            let record = self.state.paths().get(&path)?;
            // A node that drains hands its paths over by itself.
            let owner = record.owner_node().filter(|owner| self.can_ingest(*owner))?;
            Some(DevicePath { rule: self.rules.of(&path), owner, epoch: record.epoch, path })
        };
        let channels: Vec<DevicePath> = paths.into_iter().filter_map(channel).collect();
        let suits = |DevicePath { path, rule, owner, .. }: &DevicePath, node| {
            rule.permits_path(self.state, node, path) && self.fitness(node, rule) >= self.fitness(*owner, rule)
        };
        let rank = |it: &&DevicePath| (channels.iter().filter(|other| suits(other, it.owner)).count(), it.epoch);
        let home = channels.iter().max_by_key(rank)?.owner;
        channels.iter().any(|channel| channel.path == *path && suits(channel, home)).then_some(home)
    }
}
