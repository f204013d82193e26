//! Tracks the paths this node serves and reconciles them with the replicated state. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use weft_proto::id::{Epoch, PathName};

use crate::ownership::{ClaimId, LOCAL_EPOCH, NodeId, Owner, PathRecord, PublisherKind, State};

/// The paths that this node serves.
#[derive(Clone, Debug, Default)]
pub(crate) struct OwnedPaths {
    served: BTreeMap<PathName, OwnedPath>,
    /// Paths this node is a standby for, with the claim that is granted on promotion.
    waiting: BTreeMap<PathName, ClaimId>,
    /// Sources that this node has stopped, with their claims, until they are released.
    stopped: BTreeMap<PathName, ClaimId>,
    next_number: u64,
    /// Paths that changed since the last reconciliation.
    changed: BTreeSet<PathName>,
    /// Anything may have changed.
    all_changed: bool,
    /// Paths that needed an action in the last reconciliation. Actions can fail, so these are checked again.
    unsettled: BTreeSet<PathName>,
    /// An edge keeps serving a path until it knows that another node has it.
    keeps_sources: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct OwnedPath {
    claim: ClaimId,
    kind: PublisherKind,
    /// The epoch at which the claim was granted, or `None` while it is pending.
    epoch: Option<Epoch>,
    /// The claims of the path's standbys at the last reconciliation.
    awaited: Vec<ClaimId>,
    /// The grant that a pending claim replaces, if it outlasts an outage. It applies again if the claim fails.
    previous: Option<(ClaimId, Epoch)>,
}

/// A difference between the local and the replicated state that needs an action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReconcileAction {
    /// The node owns the path it serves, but under another of its claims, such as one that was proposed twice.
    Renewed(PathName, Epoch, Owner),
    /// The node no longer owns the path.
    Lost(PathName, Epoch, Option<NodeId>),
    /// A standby on another node took over the path.
    Passed(PathName, Epoch, NodeId),
    /// The claim was dropped with the node's previous incarnation, and the path is unowned.
    Reclaim(PathName, PublisherKind),
    /// The node owns the path but does not serve it.
    Unserved(PathName, Epoch, Owner),
}

/// The replicated state and the process to reconcile it for.
#[derive(Clone, Copy)]
pub(crate) struct ReconcileView<'a> {
    pub(crate) node: NodeId,
    pub(crate) incarnation: u64,
    pub(crate) state: &'a State,
}

impl ReconcileView<'_> {
    fn is_up(&self) -> bool {
        let member = self.state.members().get(self.node);
        member.is_some_and(|member| member.incarnation == self.incarnation && member.state.is_running())
    }
}

impl OwnedPaths {
    pub(crate) fn of_edge() -> Self {
        Self { keeps_sources: true, ..Self::default() }
    }

    /// Creates a claim on a path, replacing any earlier one.
    pub(crate) fn begin(&mut self, path: &PathName, kind: PublisherKind, node: NodeId, incarnation: u64) -> ClaimId {
        self.next_number += 1;
        let claim = ClaimId { node, incarnation, number: self.next_number };
        let served = self.served.get(path).filter(|served| served.outlasts_outage(self.keeps_sources));
        let previous = served.and_then(|served| served.epoch.map(|epoch| (served.claim, epoch)).or(served.previous));
        self.served.insert(path.clone(), OwnedPath { claim, kind, epoch: None, awaited: Vec::new(), previous });
        self.changed.insert(path.clone());
        claim
    }

    /// Starts serving a path without a claim. It is claimed like the paths of an earlier incarnation.
    pub(crate) fn start_local(&mut self, path: &PathName, node: NodeId, kind: PublisherKind) {
        let claim = ClaimId { node, incarnation: 0, number: 0 };
        self.take(path, Owner { claim, kind }, LOCAL_EPOCH);
    }

    /// Creates a standby claim on a path.
    pub(crate) fn wait(&mut self, path: &PathName, node: NodeId, incarnation: u64) -> ClaimId {
        self.next_number += 1;
        let claim = ClaimId { node, incarnation, number: self.next_number };
        self.waiting.insert(path.clone(), claim);
        self.changed.insert(path.clone());
        claim
    }

    /// Removes the standby claim on a path and returns it.
    pub(crate) fn stop_waiting(&mut self, path: &PathName) -> Option<ClaimId> {
        self.changed.insert(path.clone());
        self.waiting.remove(path)
    }

    /// Whether the path was assigned to this node, by the leader or by promotion of its standby, and has not been stopped.
    pub(crate) fn was_given(&self, path: &PathName, claim: ClaimId) -> bool {
        (claim.number >= ClaimId::PLANNED || self.is_waiting(path, claim)) && self.stopped.get(path) != Some(&claim)
    }

    /// Whether this is the claim of the node's standby for the path.
    pub(crate) fn is_waiting(&self, path: &PathName, claim: ClaimId) -> bool {
        self.waiting.get(path) == Some(&claim)
    }

    /// Records that a claim was granted. Returns false if the claim has been superseded.
    pub(crate) fn granted(&mut self, path: &PathName, claim: ClaimId, epoch: Epoch) -> bool {
        // The log may be ahead of the response and may already show another owner.
        self.changed.insert(path.clone());
        let owned_path = self.served.get_mut(path).filter(|owned_path| owned_path.claim == claim);
        owned_path.map(|owned_path| owned_path.epoch = Some(epoch)).is_some()
    }

    /// Starts serving a path that was assigned to this node.
    pub(crate) fn take(&mut self, path: &PathName, owner: Owner, epoch: Epoch) {
        self.waiting.remove(path);
        self.changed.insert(path.clone());
        let Owner { claim, kind } = owner;
        self.served
            .insert(path.clone(), OwnedPath { claim, kind, epoch: Some(epoch), awaited: Vec::new(), previous: None });
    }

    /// Drops a failed claim.
    pub(crate) fn abandon(&mut self, path: &PathName, claim: ClaimId) {
        self.changed.insert(path.clone());
        let Some(owned_path) = self.served.get_mut(path).filter(|owned_path| owned_path.claim == claim) else { return };
        match owned_path.previous.take() {
            Some((claim, epoch)) => (owned_path.claim, owned_path.epoch) = (claim, Some(epoch)),
            None => drop(self.served.remove(path)),
        }
    }

    /// Stops serving a path. [`Self::reconcile_changed`] then triggers its release.
    pub(crate) fn let_go(&mut self, path: &PathName) {
        self.changed.insert(path.clone());
        if let Some(OwnedPath { claim, kind: PublisherKind::Pulled, .. }) = self.served.remove(path) {
            self.stopped.insert(path.clone(), claim);
        }
    }

    /// Stops serving all paths, and returns them.
    pub(crate) fn let_go_all(&mut self) -> Vec<PathName> {
        std::mem::take(&mut self.served).into_keys().collect()
    }

    /// Marks paths whose replicated state has changed.
    pub(crate) fn note(&mut self, changed: impl IntoIterator<Item = PathName>) {
        self.changed.extend(changed);
    }

    /// Marks all paths as changed, after a new incarnation or a snapshot.
    pub(crate) const fn note_all(&mut self) {
        self.all_changed = true;
    }

    /// The epoch at which the node serves a path, if the replicated state agrees.
    pub(crate) fn epoch(&self, path: &PathName, state: &State) -> Option<Epoch> {
        let owned_path = self.served.get(path)?;
        let owner = state.paths().get(path)?.owner?;
        owned_path.epoch.filter(|_| owner.claim == owned_path.claim)
    }

    /// The epoch at which a path was granted to the node, even if the entry has not been applied here yet.
    pub(crate) fn granted_epoch(&self, path: &PathName, state: &State) -> Option<Epoch> {
        let owned_path = self.served.get(path)?;
        let epoch = owned_path.epoch.or(owned_path.previous.map(|(_, epoch)| epoch))?;
        let is_ours = match state.paths().get(path) {
            // Whether it is lost is decided when the node is up again.
            _ if owned_path.outlasts_outage(self.keeps_sources) => true,
            Some(known) if known.epoch >= epoch => known.owner.is_some_and(|owner| owner.claim == owned_path.claim),
            _ => true,
        };
        is_ours.then_some(epoch)
    }

    /// Whether the node serves the path, or is about to.
    pub(crate) fn serves(&self, path: &PathName) -> bool {
        self.served.contains_key(path)
    }

    /// Reconciles the paths that changed since the last call. With `again`, also rechecks those that needed an action.
    pub(crate) fn reconcile_changed(&mut self, view: ReconcileView<'_>, again: bool) -> Vec<ReconcileAction> {
        let changed = std::mem::take(&mut self.changed);
        let owning_claim = |path: &PathName| Some(view.state.paths().get(path)?.owner?.claim);
        self.stopped.retain(|path, claim| owning_claim(path) == Some(*claim));
        if std::mem::take(&mut self.all_changed) {
            let actions = self.reconcile_all(view);
            self.served.iter_mut().for_each(|(path, owned_path)| owned_path.remember(path, view));
            self.unsettled = actions.iter().map(|action| action.path().clone()).collect();
            return actions;
        }
        let paths = if again { &std::mem::take(&mut self.unsettled) | &changed } else { changed };
        let mut actions = Vec::new();
        for path in &paths {
            let found = self.reconcile_path(path, view);
            self.served.entry(path.clone()).and_modify(|owned_path| owned_path.remember(path, view));
            if found.is_some() {
                self.unsettled.insert(path.clone());
            } else if !again {
                self.unsettled.remove(path);
            }
            actions.extend(found);
        }
        actions
    }

    /// Reconciles all paths.
    pub(crate) fn reconcile_all(&self, view: ReconcileView<'_>) -> Vec<ReconcileAction> {
        let owned = view.state.paths().owned_by(view.node).map(|(path, _)| path);
        let unserved = owned.filter(|path| !self.served.contains_key(*path));
        self.served.keys().chain(unserved).filter_map(|path| self.reconcile_path(path, view)).collect()
    }

    fn reconcile_path(&self, path: &PathName, view: ReconcileView<'_>) -> Option<ReconcileAction> {
        let ownership = view.state.paths().get(path);
        self.served.get(path).and_then(|owned_path| is_missing(path, owned_path, ownership, view)).or_else(|| {
            let ownership = ownership?;
            let owner = ownership.owner.filter(|owner| owner.claim.node == view.node)?;
            let is_served = self.served.get(path).is_some_and(|owned_path| owned_path.claim == owner.claim);
            let is_ours = owner.claim.incarnation == view.incarnation && !is_served;
            is_ours.then(|| ReconcileAction::Unserved(path.clone(), ownership.epoch, owner))
        })
    }
}

impl OwnedPath {
    /// Whether the node keeps serving it while its claims fail: a path that it took while offline, or an edge's source.
    fn outlasts_outage(&self, keeps_sources: bool) -> bool {
        let is_local = self.epoch.or(self.previous.map(|(_, epoch)| epoch)) == Some(LOCAL_EPOCH);
        is_local || keeps_sources && self.kind == PublisherKind::Pulled
    }

    /// Records the path's standbys while this node owns it.
    fn remember(&mut self, path: &PathName, view: ReconcileView<'_>) {
        if let Some(ownership) = view.state.paths().get(path)
            && ownership.owner.is_some_and(|owner| owner.claim == self.claim)
        {
            self.awaited = ownership.standbys.iter().map(|standby| standby.claim).collect();
        }
    }
}

impl ReconcileAction {
    fn path(&self) -> &PathName {
        match self {
            Self::Renewed(path, ..)
            | Self::Lost(path, ..)
            | Self::Passed(path, ..)
            | Self::Reclaim(path, _)
            | Self::Unserved(path, ..) => path,
        }
    }
}

/// Returns the action to take if this node serves a path that its claim no longer owns.
fn is_missing(
    path: &PathName,
    owned_path: &OwnedPath,
    ownership: Option<&PathRecord>,
    view: ReconcileView<'_>,
) -> Option<ReconcileAction> {
    let held = owned_path.epoch?;
    let is_of_older = owned_path.claim.incarnation != view.incarnation;
    if view.state.is_edge(view.node) || held == LOCAL_EPOCH {
        if !view.state.may_use(view.node, path) {
            return Some(ReconcileAction::Lost(path.clone(), held, None));
        }
        let is_unowned = ownership.map_or(is_of_older, |record| record.owner.is_none() && record.epoch >= held);
        // Until the node is up, the state may be old, and its paths continue.
        if (is_unowned || held == LOCAL_EPOCH) && !view.is_up() {
            return None;
        }
        if is_unowned {
            return Some(ReconcileAction::Reclaim(path.clone(), owned_path.kind));
        }
    }
    match ownership {
        Some(ownership) if ownership.owner.is_some_and(|owner| owner.claim == owned_path.claim) => None,
        // Not applied yet: the response to a claim can arrive before the log entry.
        Some(ownership) if ownership.epoch < held => None,
        // A new incarnation releases the previous one's paths, which must then be reclaimed.
        Some(ownership) if ownership.owner.is_none() && ownership.epoch == held => {
            is_of_older.then(|| ReconcileAction::Reclaim(path.clone(), owned_path.kind))
        }
        Some(PathRecord { owner: Some(owner), epoch, .. }) if owned_path.awaited.contains(&owner.claim) => {
            Some(ReconcileAction::Passed(path.clone(), *epoch, owner.claim.node))
        }
        Some(PathRecord { owner: Some(owner), epoch, .. }) if owner.claim.node == view.node => {
            Some(ReconcileAction::Renewed(path.clone(), *epoch, *owner))
        }
        Some(ownership) => Some(ReconcileAction::Lost(path.clone(), ownership.epoch, ownership.owner_node())),
        None => is_of_older.then(|| ReconcileAction::Reclaim(path.clone(), owned_path.kind)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ownership::{Entry, EntryResponse, MemberInfo};

    /// A claim is refused while the node is coming up, a second is granted, and then a retry of the first commits.
    #[test]
    fn duplicate_own_claim_renews_path() {
        let (node, path) = (NodeId(1), PathName::new("cam").unwrap());
        let (mut state, mut index, mut owned_paths) = (State::default(), 0, OwnedPaths::default());
        let mut apply = |state: &mut State, entry: &Entry| {
            index += 1;
            state.apply(index, entry)
        };
        let facts = MemberInfo::default();
        apply(&mut state, &Entry::Join { node, facts: facts.clone(), token: None });
        apply(&mut state, &Entry::NodeUp { node, incarnation: 2, facts });
        let claim =
            |id| Entry::Claim { id, path: path.clone(), kind: PublisherKind::Pushed, now_micros: 7, take_over: false };
        let early = owned_paths.begin(&path, PublisherKind::Pushed, node, 2);
        owned_paths.abandon(&path, early);
        let late = owned_paths.begin(&path, PublisherKind::Pushed, node, 2);
        let EntryResponse::Owned(epoch) = apply(&mut state, &claim(late)) else { panic!("the path is unowned") };
        assert!(owned_paths.granted(&path, late, epoch));
        let EntryResponse::Owned(higher) = apply(&mut state, &claim(early)) else { panic!("the node owns the path") };
        owned_paths.note([path.clone()]);
        let view = ReconcileView { node, incarnation: 2, state: &state };
        let owner = state.paths().get(&path).and_then(|known| known.owner).unwrap();
        assert_eq!(owned_paths.reconcile_changed(view, false), [ReconcileAction::Renewed(path.clone(), higher, owner)]);
        owned_paths.take(&path, owner, higher);
        assert_eq!(owned_paths.reconcile_changed(view, false), []);
    }
}
