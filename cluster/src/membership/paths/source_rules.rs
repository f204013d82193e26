//! Applies the paths' restrictions, the nodes' fitness, and the record of who reached a source, when sources are placed.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use weft_proto::id::PathName;

use crate::fitness::{Fitness, Task};
use crate::membership::events::OwnershipEvents;
use crate::membership::health::loads::LoadBoard;
use crate::ownership::{NodeId, SourceRule, State};
use crate::placement::{PlacementCandidate, Source, TranscoderNode, place_transcoder, spread_evenly};

/// Looks up source rules in this node's configuration. The default has no restrictions.
#[derive(Clone, Default)]
pub(crate) struct SourceRules {
    events: Option<Arc<dyn OwnershipEvents>>,
    pub(crate) loads: LoadBoard,
    pub(crate) fitness: Fitness,
}

impl SourceRules {
    pub(crate) fn new(events: Arc<dyn OwnershipEvents>, loads: LoadBoard, fitness: Fitness) -> Self {
        Self { events: Some(events), loads, fitness }
    }

    pub(crate) fn of(&self, path: &PathName) -> SourceRule {
        self.events.as_ref().and_then(|events| events.source_rule(path)).unwrap_or_default()
    }

    /// The paths that are pulled from the same device, sorted and including this one.
    pub(crate) fn device_paths(&self, path: &PathName) -> Vec<PathName> {
        self.events.as_ref().map(|events| events.device_paths(path)).unwrap_or_default()
    }

    /// The other paths that are pulled from the same device.
    pub(crate) fn siblings(&self, path: &PathName) -> Vec<PathName> {
        let mut paths = self.device_paths(path);
        paths.retain(|other| other != path);
        paths
    }

    /// The paths with always-on sources, sorted.
    pub(crate) fn always_on(&self) -> Arc<[PathName]> {
        self.events.as_ref().map(|events| events.sources()).unwrap_or_default()
    }

    /// The nodes that can be given a path, except for one.
    pub(crate) fn candidates(&self, state: &State, except: Option<NodeId>) -> Vec<PlacementCandidate> {
        let mut candidates = Vec::new();
        for (node, member) in state.members().iter() {
            if Some(node) != except && self.fitness.is_fit(state, node, Task::Own) {
                // Finer steps would make placement disagree with rebalancing, which counts paths.
                let load = if self.loads.is_busy(node) { 1.0 } else { 0.0 };
                candidates.push(PlacementCandidate { node, zone: member.facts.zone.clone(), load });
            }
        }
        candidates
    }

    /// The fittest of the candidates that a source's rule permits.
    pub(crate) fn fittest<'a>(
        &self,
        state: &State,
        path: &PathName,
        candidates: &'a [PlacementCandidate],
    ) -> Vec<&'a PlacementCandidate> {
        let rule = self.of(path);
        let mut permitted: Vec<_> = candidates.iter().filter(|it| rule.permits_path(state, it.node, path)).collect();
        let fitness = |node| self.fitness.for_source(state, node, &rule);
        let best = permitted.iter().map(|it| fitness(it.node)).max();
        prefer(&mut permitted, |node| Some(fitness(node)) == best);
        permitted
    }

    /// Picks one of the candidates for each path, or `None` if its rule permits none of them.
    pub(crate) fn choose(
        &self,
        state: &State,
        paths: &[&PathName],
        candidates: &[PlacementCandidate],
    ) -> Vec<Option<NodeId>> {
        let mut sources = self.choose_for_sources(state, paths, candidates).into_iter();
        let mut placed: Vec<(NodeId, &PathName)> = Vec::new();
        let mut place = |path| {
            let mut nodes = self.transcoders(state, path, candidates);
            for it in &mut nodes {
                it.outputs.extend(placed.iter().filter(|(node, _)| *node == it.node).map(|(_, path)| (*path).clone()));
            }
            let node = place_transcoder(path, &nodes)?.node;
            placed.push((node, path));
            Some(node)
        };
        paths.iter().map(|path| if path.is_transcoded() { place(path) } else { sources.next().flatten() }).collect()
    }

    /// The [fittest](Self::fittest) candidates for a transcoded output.
    pub(crate) fn transcoders(
        &self,
        state: &State,
        path: &PathName,
        candidates: &[PlacementCandidate],
    ) -> Vec<TranscoderNode> {
        self.fittest(state, path, candidates).iter().map(|it| self.transcoder(state, it.node)).collect()
    }

    pub(crate) fn transcoder(&self, state: &State, node: NodeId) -> TranscoderNode {
        let outputs = state.paths().owned_by(node).map(|(path, _)| path).filter(|path| path.is_transcoded());
        TranscoderNode { node, report: self.loads.transcoding(node), outputs: outputs.cloned().collect() }
    }

    /// [`Self::choose`] for those of the paths that are not transcoded.
    fn choose_for_sources(
        &self,
        state: &State,
        paths: &[&PathName],
        candidates: &[PlacementCandidate],
    ) -> Vec<Option<NodeId>> {
        let sources: Vec<Source> = paths
            .iter()
            .filter(|path| !path.is_transcoded())
            .map(|path| Source { path: (*path).clone(), zone: String::new() })
            .collect();
        let positions: BTreeMap<&PathName, usize> = sources.iter().map(|source| &source.path).zip(0..).collect();
        let permitted = |source: &Source, earlier: &[Option<NodeId>]| {
            let mut permitted = self.fittest(state, &source.path, candidates);
            let found = state.source_find(&source.path).map(|find| find.node);
            prefer(&mut permitted, |node| Some(node) == found);
            // A device goes where all of its paths may run, and then to the node that has one of them.
            let siblings = self.siblings(&source.path);
            for sibling in &siblings {
                let rule = self.of(sibling);
                prefer(&mut permitted, |node| rule.permits_path(state, node, sibling));
                prefer(&mut permitted, |node| self.fitness.for_source(state, node, &rule).is_full());
            }
            for sibling in &siblings {
                let planned = positions.get(sibling).and_then(|position| *earlier.get(*position)?);
                let home = planned.or_else(|| state.paths().get(sibling)?.owner_node());
                prefer(&mut permitted, |node| Some(node) == home);
            }
            permitted
        };
        spread_evenly(&sources, permitted, |node| state.paths().owned_count(node))
    }
}

/// Keeps only the preferred candidates, if there are any.
fn prefer(candidates: &mut Vec<&PlacementCandidate>, is_preferred: impl Fn(NodeId) -> bool) {
    if candidates.iter().any(|it| is_preferred(it.node)) {
        candidates.retain(|it| is_preferred(it.node));
    }
}

impl fmt::Debug for SourceRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SourceRules").finish_non_exhaustive()
    }
}
