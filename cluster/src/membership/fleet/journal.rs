//! Remembers what recent entries have changed, so that a view can be updated without comparing it. Performs no I/O.

use std::collections::VecDeque;

use weft_proto::id::PathName;

use crate::limits::VIEW_JOURNAL_MAX;
use crate::ownership::{Entry, EntryResponse, FleetChange, NodeId, PoolChange, State, StateChanges};

/// The journal grows with the number of paths, because a whole view of a few paths is cheap.
const CHANGES_PER_PATH: usize = 8;
const CHANGES_MIN: usize = 16 << 10;

/// The changes after some log index.
#[derive(Debug, Default)]
pub(crate) struct ViewJournal {
    /// Nothing is missing after this index. `None` after a snapshot, until an entry is applied.
    since: Option<u64>,
    changes: VecDeque<(u64, JournalChange)>,
    /// The last index that was recorded.
    last: u64,
}

#[derive(Debug)]
enum JournalChange {
    Path(PathName),
    Member(NodeId),
    /// A member that may have left any edge's view.
    Departure(NodeId),
    Header,
}

impl ViewJournal {
    /// Records an applied entry.
    pub(crate) fn record(&mut self, index: u64, entry: &Entry, answer: EntryResponse, state: &State) {
        self.last = index;
        if state.edges().is_empty() {
            return self.restart(Some(index));
        }
        self.since.get_or_insert(index.saturating_sub(1));
        let changes = match entry {
            _ if matches!(answer, EntryResponse::Refused(_)) => Vec::new(),
            Entry::RaiseBase { .. } | Entry::RaiseLevel { .. } | Entry::Seal { .. } => vec![JournalChange::Header],
            Entry::Remove { node } => vec![JournalChange::Departure(*node), JournalChange::Header],
            Entry::Join { node, .. } if state.replaced_edge().is_some() => {
                let replaced = state.replaced_edge().map(JournalChange::Departure);
                replaced.into_iter().chain([JournalChange::Member(*node), JournalChange::Header]).collect()
            }
            Entry::Join { node, .. }
            | Entry::NodeUp { node, .. }
            | Entry::NodeDown { node, .. }
            | Entry::Drain { node, .. } => {
                vec![JournalChange::Member(*node)]
            }
            Entry::SourceFound { path, .. } => vec![JournalChange::Path(path.clone())],
            Entry::Pool(change) => match **change {
                PoolChange::Join { node, .. } => vec![JournalChange::Member(node)],
                // The entry does not name the nodes that it removes, so the edges get whole views.
                PoolChange::RevokeToken(_) => return self.restart(Some(index)),
                PoolChange::AddToken { .. } => Vec::new(),
            },
            Entry::Fleet(change) => match **change {
                FleetChange::SetScope { node, .. } => vec![JournalChange::Departure(node)],
                FleetChange::SetMetered { node, .. } | FleetChange::Approve { node, .. } => {
                    vec![JournalChange::Member(node)]
                }
                _ => Vec::new(),
            },
            _ => Vec::new(),
        };
        let paths = state.paths().changed().iter().cloned().map(JournalChange::Path);
        self.changes.extend(changes.into_iter().chain(paths).map(|change| (index, change)));
        let capacity = (state.paths().iter().len() * CHANGES_PER_PATH).clamp(CHANGES_MIN, VIEW_JOURNAL_MAX);
        while self.changes.len() > capacity {
            self.since = self.changes.pop_front().map(|(index, _)| index);
        }
    }

    /// Forgets all changes, up to this index if it is known.
    pub(crate) fn restart(&mut self, index: Option<u64>) {
        self.since = index;
        self.changes.clear();
    }

    /// The index up to which the state is current, given the last one that was announced as applied.
    pub(crate) fn index(&self, applied: Option<u64>) -> u64 {
        self.last.max(applied.unwrap_or(0))
    }

    /// Returns the changes that concern an edge between two indexes, or `None` if some have been forgotten.
    pub(crate) fn changes(&self, state: &State, edge: NodeId, (from, to): (u64, u64)) -> Option<StateChanges> {
        if from < self.since.unwrap_or(to) {
            return None;
        }
        let mut changes = StateChanges::default();
        for (_, change) in self.changes.range(self.changes.partition_point(|(index, _)| *index <= from)..) {
            match change {
                JournalChange::Path(path) if state.may_use(edge, path) => _ = changes.paths.insert(path.clone()),
                JournalChange::Member(node) if state.is_visible_to(edge, *node) => _ = changes.members.insert(*node),
                JournalChange::Departure(node) => _ = changes.members.insert(*node),
                JournalChange::Header => changes.header = true,
                JournalChange::Path(_) | JournalChange::Member(_) => {}
            }
        }
        Some(changes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ownership::tests::sites::{EDGE, path, site};
    use crate::ownership::{ClaimId, PublisherKind};

    /// Whether a difference is known for `missed` claims, which are spread over this many paths.
    fn has_difference(paths: u64, missed: u64) -> bool {
        let mut state = site();
        let mut journal = ViewJournal::default();
        for number in 10..10 + missed {
            let id = ClaimId { node: EDGE, incarnation: 1, number };
            let path = path(&format!("cam-{}", number % paths));
            let entry = Entry::Claim { id, path, kind: PublisherKind::Pushed, now_micros: 0, take_over: true };
            let response = state.apply(number, &entry);
            journal.record(number, &entry, response, &state);
        }
        journal.changes(&state, EDGE, (9, journal.last)).is_some()
    }

    #[test]
    fn capacity_follows_path_count() {
        let changes = CHANGES_MIN as u64;
        assert!(has_difference(10, changes));
        assert!(!has_difference(10, changes + 1));
        assert!(has_difference(3_000, changes + 1));
    }
}
