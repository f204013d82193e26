//! A core node's side of the views: it holds each edge's request until there is something to tell.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};
use weft_proto::wire::view::{CentreStatus, ViewCursor, ViewRequest, ViewResponse};

use crate::membership::fleet::feed::{FedEdge, HOLD_MAX, SettingsInputs};
use crate::membership::in_role::CoreMember;
use crate::mesh::Transport;
use crate::ownership::{EdgeSettings, NodeId, StateChanges, ViewUpdate};
use crate::raft::RaftStatus;

/// How long it is held if this node has no quorum or is behind, after which the edge tries another.
const HOLD_IN_DOUBT: Duration = Duration::from_secs(1);

/// A request looks at new entries at most this often, which bounds the work for a large fleet.
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

/// After a whole view, the cluster thread is left to other work for this long per path record.
const PAUSE_PER_RECORD: Duration = Duration::from_micros(4);

impl<T: Transport> CoreMember<T> {
    /// Tells the waiting requests about the Raft roles. Called on every tick.
    pub(crate) fn review_feed(&self, raft_status: &RaftStatus, has_quorum: bool) {
        if self.consensus().state().read().edges().is_empty() {
            return;
        }
        let leader = if has_quorum { raft_status.leader } else { None };
        let centre = CentreStatus { leader, term: raft_status.term, voters: raft_status.voters.clone() };
        self.role.feed.refresh(Some(centre), self.consensus().state().applied());
        self.role.feed.prune();
    }

    /// Responds to an edge's request for the changes to its view.
    pub(crate) async fn serve_view(&self, edge: NodeId, request: ViewRequest) -> Option<ViewResponse> {
        let feed = &self.role.feed;
        let (number, begun) = (feed.begin(edge, request.cursor), Instant::now());
        let (mut cursor, mut settings) = (request.cursor, None);
        loop {
            let mut changed = pin!(feed.changed.notified());
            changed.as_mut().enable();
            let is_entitled = self.consensus().state().read().is_edge(edge);
            if !is_entitled || feed.with(edge, |fed| fed.request != number) {
                return None;
            }
            let looked = self.look(edge, cursor).await;
            let is_behind = looked.as_ref().is_none_or(|(next, ..)| next.index < request.wanted);
            let deadline = begun + if is_behind || feed.centre().leader.is_none() { HOLD_IN_DOUBT } else { HOLD_MAX };
            if let Some((next, mut update, inputs)) = looked {
                // The settings must not be older than the records, or the edge would decline a source that it is given.
                if let Some(inputs) = inputs.or_else(|| self.inputs_if_stale(edge, settings.as_ref())) {
                    settings = Some((inputs.revision, self.settings_for(edge, inputs).await?));
                }
                cursor = ViewCursor { settings: settings.as_ref()?.1.digest(), ..next };
                if cursor.settings != request.cursor.settings {
                    let before = feed.with(edge, |fed| fed.confirmed.clone());
                    let empty = || self.consensus().state().read().view_update(edge, Some(StateChanges::default()));
                    update.get_or_insert_with(empty).settings =
                        Some(settings.as_ref()?.1.change_from(before.as_deref()));
                }
                let is_reached = !is_behind && request.wanted > request.cursor.index;
                if update.is_some() || is_reached || feed.centre() != request.centre || Instant::now() >= deadline {
                    return feed.respond(edge, cursor, update.as_ref());
                }
            } else if Instant::now() >= deadline {
                return None;
            }
            sleep(LOOK_INTERVAL).await;
            let _ = timeout_at(deadline, changed).await;
        }
    }

    /// Returns the version of the state, and if the view has changed, its update and the inputs of its settings.
    /// Returns `None` if the edge is ahead of this node.
    async fn look(
        &self,
        edge: NodeId,
        from: ViewCursor,
    ) -> Option<(ViewCursor, Option<ViewUpdate>, Option<SettingsInputs>)> {
        let mut turn = None;
        loop {
            let looked = {
                let (state, journal) = (self.consensus().state().read(), self.shared.wake.journal.lock());
                let index = journal.index(self.consensus().state().applied());
                let next = ViewCursor { base: state.base(), index, scope: state.scope(edge).digest(), ..from };
                if next.base == from.base && next.index < from.index {
                    return None;
                }
                let is_continued = (next.base, next.scope) == (from.base, from.scope);
                match is_continued.then(|| journal.changes(&state, edge, (from.index, index))).flatten() {
                    Some(changes) if changes == StateChanges::default() => return Some((next, None, None)),
                    None if turn.is_none() => None,
                    changes => Some((next, state.view_update(edge, changes), SettingsInputs::of(&state, edge))),
                }
            };
            let Some((next, update, inputs)) = looked else {
                turn = Some(self.role.feed.builder.lock().await);
                continue;
            };
            if turn.is_some() {
                let records = self.consensus().state().read().paths().iter().len();
                sleep(PAUSE_PER_RECORD * u32::try_from(records).unwrap_or(u32::MAX)).await;
            }
            return Some((next, Some(update), Some(inputs)));
        }
    }

    fn inputs_if_stale(&self, edge: NodeId, known: Option<&(u64, Arc<EdgeSettings>)>) -> Option<SettingsInputs> {
        let state = self.consensus().state().read();
        known.is_none_or(|(revision, _)| *revision != state.revision()).then(|| SettingsInputs::of(&state, edge))
    }

    async fn settings_for(&self, edge: NodeId, inputs: SettingsInputs) -> Option<Arc<EdgeSettings>> {
        let feed = &self.role.feed;
        let known = |fed: &mut FedEdge| {
            Some(fed.projected.as_ref().filter(|(known, _)| known.as_ref() == Some(&inputs))?.1.clone())
        };
        if let Some(settings) = feed.with(edge, known) {
            return Some(settings);
        }
        let settings = match feed.projector.get() {
            Some(projector) => projector.project(self.consensus().state().clone(), edge).await?,
            None => Arc::new(EdgeSettings::new(0, Vec::new())),
        };
        // The projector may have seen a later state, which must not be taken for these inputs if they return.
        let is_current = SettingsInputs::of(&self.consensus().state().read(), edge) == inputs;
        feed.with(edge, |fed| fed.projected = Some((is_current.then_some(inputs), settings.clone())));
        Some(settings)
    }
}
