//! The last ownership change of each path as seen by this node, for diagnostics.

use std::collections::BTreeMap;

use parking_lot::RwLock;
use weft_proto::id::{Epoch, PathName};
use weft_proto::time::WallClock;

use crate::clock::Clock;
use crate::ownership::{Entry, EntryResponse, MemberState, NodeId, PublisherKind, State};
use crate::raft::Observer;

/// Records the last ownership change of each known path. Not persisted across restarts.
#[derive(Debug)]
pub struct OwnershipHistory {
    clock: Clock,
    paths: RwLock<BTreeMap<PathName, PathHistory>>,
}

/// The ownership history of one path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathHistory {
    /// When the current owner acquired the path.
    pub since: WallClock,
    /// The current epoch.
    pub epoch: Epoch,
    /// The previous owner and why it lost the path, if this node saw the change.
    pub before: Option<(NodeId, OwnerChangeReason)>,
    /// The current owner, if any.
    pub owner: Option<NodeId>,
    /// Whether the current owner pulls a source.
    pub is_pulled: bool,
}

/// Why a path changed its owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnerChangeReason {
    /// Its publisher left.
    Released,
    /// Its source is no longer pulled.
    SourceStopped,
    /// Another node's publisher took it over.
    TakenOver,
    /// Its source was moved to another node.
    Moved,
    /// A majority declared its owner down.
    Died,
    /// Its owner restarted.
    Restarted,
    /// A standby was promoted, because the owner was suspected or drained, or its publisher failed.
    Promoted,
    /// Its owner was removed from the cluster.
    Removed,
}

impl OwnerChangeReason {
    /// A description that completes the sentence "node a lost it because".
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Released => "its publisher left",
            Self::SourceStopped => "its source was removed or is no longer needed",
            Self::TakenOver => "another publisher took it over",
            Self::Moved => "its source was moved to another node",
            Self::Died => "it was stopped or became unreachable",
            Self::Restarted => "it restarted",
            Self::Promoted => "a standby on another node took over",
            Self::Removed => "it was removed from the cluster",
        }
    }

    const fn of(entry: &Entry) -> Option<Self> {
        Some(match entry {
            Entry::Release { .. } => Self::Released,
            Entry::Claim { kind: PublisherKind::Pulled, .. } => Self::Moved,
            Entry::Claim { .. } => Self::TakenOver,
            Entry::NodeDown { .. } => Self::Died,
            Entry::NodeUp { .. } => Self::Restarted,
            Entry::Promote { .. } => Self::Promoted,
            Entry::Remove { .. } => Self::Removed,
            _ => return None,
        })
    }
}

impl OwnershipHistory {
    /// Creates an empty history.
    pub fn new(clock: Clock) -> Self {
        Self { clock, paths: RwLock::default() }
    }

    /// Returns the history of a path.
    pub fn of(&self, path: &PathName) -> Option<PathHistory> {
        self.paths.read().get(path).cloned()
    }

    fn record_change(&self, path: &PathName, state: &State, reason: OwnerChangeReason) {
        let Some(ownership) = state.paths().get(path) else { return };
        let owner = ownership.owner_node();
        let mut paths = self.paths.write();
        let known = paths.get(path);
        if known.is_some_and(|known| known.owner == owner && known.epoch == ownership.epoch) {
            return;
        }
        let was_pulled = known.is_some_and(|known| known.is_pulled);
        let reason =
            if was_pulled && reason == OwnerChangeReason::Released { OwnerChangeReason::SourceStopped } else { reason };
        let is_pulled = ownership.owner.is_some_and(|owner| owner.kind == PublisherKind::Pulled);
        let before = known.and_then(|known| known.owner.map(|owner| (owner, reason)).or(known.before));
        paths.insert(
            path.clone(),
            PathHistory { since: self.clock.wall(), epoch: ownership.epoch, before, owner, is_pulled },
        );
    }
}

impl Observer for OwnershipHistory {
    fn applied(&self, _: u64, entry: &Entry, answer: EntryResponse, state: &State) {
        let Some(reason) = OwnerChangeReason::of(entry).filter(|_| !matches!(answer, EntryResponse::Refused(_))) else {
            if let (Entry::Forget { path, .. }, EntryResponse::Done) = (entry, answer) {
                self.paths.write().remove(path);
            }
            return;
        };
        state.paths().changed().iter().for_each(|path| self.record_change(path, state, reason));
    }

    fn installed(&self, state: &State) {
        self.paths.write().retain(|path, _| state.paths().get(path).is_some());
    }

    /// An edge sees no entries, so it infers the reasons.
    fn viewed(&self, state: &State) {
        for path in state.paths().changed() {
            let before = self.of(path).and_then(|known| known.owner).map(|node| state.members().get(node));
            let reason = match (before, state.paths().get(path).map(|record| record.owner)) {
                (_, None) => {
                    self.paths.write().remove(path);
                    continue;
                }
                (Some(None), _) => OwnerChangeReason::Removed,
                (Some(Some(member)), _) if member.state == MemberState::Down => OwnerChangeReason::Died,
                (_, Some(None)) => OwnerChangeReason::Released,
                (_, Some(Some(owner))) if owner.kind == PublisherKind::Pulled => OwnerChangeReason::Moved,
                (_, Some(Some(_))) => OwnerChangeReason::TakenOver,
            };
            self.record_change(path, state, reason);
        }
        if self.paths.read().len() > state.paths().iter().len() {
            self.installed(state);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ownership::{ClaimId, MemberInfo};

    #[test]
    fn records_previous_owner_and_reason() {
        let (history, mut state) = (OwnershipHistory::new(Clock::start()), State::default());
        let path = PathName::new("cam").unwrap();
        let mut index = 0;
        let mut apply = |entry: Entry| {
            index += 1;
            let answer = state.apply(index, &entry);
            history.applied(index, &entry, answer, &state);
        };
        let (a, b) = (NodeId(1), NodeId(2));
        for node in [a, b] {
            apply(Entry::Join { node, facts: MemberInfo::default(), token: None });
            apply(Entry::NodeUp { node, incarnation: 1, facts: MemberInfo::default() });
        }
        let claim = |node| {
            let id = ClaimId { node, incarnation: 1, number: 1 };
            Entry::Claim { id, path: path.clone(), kind: PublisherKind::Pushed, now_micros: 0, take_over: false }
        };
        apply(claim(a));
        assert_eq!(
            history.of(&path).map(|path_history| (path_history.owner, path_history.before)),
            Some((Some(a), None))
        );
        apply(Entry::NodeDown { node: a, incarnation: 1, plan: Vec::new() });
        let path_history = history.of(&path).unwrap();
        assert_eq!((path_history.owner, path_history.before), (None, Some((a, OwnerChangeReason::Died))));
        apply(claim(b));
        let path_history = history.of(&path).unwrap();
        assert_eq!((path_history.owner, path_history.before), (Some(b), Some((a, OwnerChangeReason::Died))));

        let (id, kind) = (ClaimId { node: b, incarnation: 1, number: 2 }, PublisherKind::Pulled);
        let camera = PathName::new("door").unwrap();
        apply(Entry::Claim { id, path: camera.clone(), kind, now_micros: 0, take_over: false });
        for (path, reason) in [(path.clone(), OwnerChangeReason::Released), (camera, OwnerChangeReason::SourceStopped)]
        {
            apply(Entry::Release { path: path.clone(), epoch: history.of(&path).unwrap().epoch });
            assert_eq!(history.of(&path).unwrap().before, Some((b, reason)));
        }
    }
}
