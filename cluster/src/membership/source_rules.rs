//! Applies the paths' restrictions, and the record of who reached a source, when sources are placed.

use std::fmt;
use std::sync::Arc;

use weft_proto::id::PathName;

use super::owned_paths::OwnershipEvents;
use crate::ownership::{NodeId, SourceRule, State};
use crate::placement::{PlacementCandidate, Source, spread_evenly};

/// Looks up source rules in this node's configuration. The default has no restrictions.
#[derive(Clone, Default)]
pub(super) struct SourceRules(Option<Arc<dyn OwnershipEvents>>);

impl SourceRules {
    pub(super) const NONE: Self = Self(None);

    pub(super) fn new(events: Arc<dyn OwnershipEvents>) -> Self {
        Self(Some(events))
    }

    pub(super) fn of(&self, path: &PathName) -> SourceRule {
        self.0.as_ref().and_then(|events| events.source_rule(path)).unwrap_or_default()
    }

    /// The paths with always-on sources.
    pub(super) fn always_on(&self) -> Arc<[PathName]> {
        self.0.as_ref().map(|events| events.sources()).unwrap_or_default()
    }

    /// Picks one of the candidates for each path, or `None` if its rule permits none of them.
    pub(super) fn choose(
        &self,
        state: &State,
        paths: &[&PathName],
        candidates: &[PlacementCandidate],
    ) -> Vec<Option<NodeId>> {
        let sources: Vec<Source> =
            paths.iter().map(|path| Source { path: (*path).clone(), zone: String::new() }).collect();
        let permitted = |source: &Source| {
            let rule = self.of(&source.path);
            let mut permitted: Vec<_> =
                candidates.iter().filter(|it| rule.permits_path(state, it.node, &source.path)).collect();
            let found = state.source_find(&source.path).map(|find| find.node);
            if permitted.iter().any(|it| Some(it.node) == found) {
                permitted.retain(|it| Some(it.node) == found);
            }
            permitted
        };
        spread_evenly(&sources, permitted, |node| state.paths().owned_count(node))
    }
}

impl fmt::Debug for SourceRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SourceRules").finish_non_exhaustive()
    }
}
