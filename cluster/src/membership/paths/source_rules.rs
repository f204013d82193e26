//! Applies the paths' restrictions, and the record of who reached a source, when sources are placed.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use weft_proto::id::PathName;

use super::owned::OwnershipEvents;
use crate::membership::health::loads::LoadBoard;
use crate::ownership::{NodeId, SourceRule, State};
use crate::placement::{PlacementCandidate, Source, TranscoderNode, place_transcoder, spread_evenly};

/// Looks up source rules in this node's configuration. The default has no restrictions.
#[derive(Clone, Default)]
pub(crate) struct SourceRules(Option<(Arc<dyn OwnershipEvents>, LoadBoard)>);

impl SourceRules {
    pub(crate) const NONE: Self = Self(None);

    pub(crate) fn new(events: Arc<dyn OwnershipEvents>, loads: LoadBoard) -> Self {
        Self(Some((events, loads)))
    }

    pub(crate) fn of(&self, path: &PathName) -> SourceRule {
        self.0.as_ref().and_then(|(events, _)| events.source_rule(path)).unwrap_or_default()
    }

    /// The other paths that are pulled from the same device.
    pub(crate) fn siblings(&self, path: &PathName) -> Vec<PathName> {
        let mut paths = self.0.as_ref().map(|(events, _)| events.device_paths(path)).unwrap_or_default();
        paths.retain(|other| other != path);
        paths
    }

    /// The paths with always-on sources.
    pub(crate) fn always_on(&self) -> Arc<[PathName]> {
        self.0.as_ref().map(|(events, _)| events.sources()).unwrap_or_default()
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

    /// The candidates that the rule of a transcoded output permits.
    pub(crate) fn transcoders(
        &self,
        state: &State,
        path: &PathName,
        candidates: &[PlacementCandidate],
    ) -> Vec<TranscoderNode> {
        let rule = self.of(path);
        candidates
            .iter()
            .filter(|it| rule.permits_path(state, it.node, path))
            .map(|it| self.transcoder(state, it.node))
            .collect()
    }

    pub(crate) fn transcoder(&self, state: &State, node: NodeId) -> TranscoderNode {
        let outputs = state.paths().owned_by(node).map(|(path, _)| path).filter(|path| path.is_transcoded());
        let report = self.0.as_ref().map(|(_, loads)| loads.transcoding(node)).unwrap_or_default();
        TranscoderNode { node, report, outputs: outputs.cloned().collect() }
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
            let rule = self.of(&source.path);
            let mut permitted: Vec<_> =
                candidates.iter().filter(|it| rule.permits_path(state, it.node, &source.path)).collect();
            let found = state.source_find(&source.path).map(|find| find.node);
            prefer(&mut permitted, |node| Some(node) == found);
            // A device goes where all of its paths may run, and then to the node that has one of them.
            let siblings = self.siblings(&source.path);
            for sibling in &siblings {
                let rule = self.of(sibling);
                prefer(&mut permitted, |node| rule.permits_path(state, node, sibling));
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
