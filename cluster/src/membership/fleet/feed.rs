//! A core node's side of the views: it holds each edge's request until there is something to tell.

use std::collections::BTreeMap;
use std::pin::{Pin, pin};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};
use weft_proto::id::PathName;
use weft_proto::wire::control::ControlResponse;
use weft_proto::wire::to_bytes;
use weft_proto::wire::view::{CentreStatus, ViewCursor, ViewPartRequest, ViewRequest, ViewResponse};

use crate::limits::VIEW_OUTBOX_BYTES_MAX;
use crate::membership::role::CoreMember;
use crate::mesh::Transport;
use crate::ownership::{EdgeSettings, NodeId, PathScope, State, StateChanges, ViewUpdate};
use crate::raft::{RaftStatus, SharedState};

/// How long a request is held. The mesh allows a minute.
pub(crate) const HOLD_MAX: Duration = Duration::from_secs(50);

/// How long it is held if this node has no quorum or is behind, after which the edge tries another.
const HOLD_IN_DOUBT: Duration = Duration::from_secs(1);

/// A request looks at new entries at most this often, which bounds the work for a large fleet.
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

/// The bytes that come with the response, which has a short deadline, and in each further part.
const FIRST_PART_BYTES: usize = 8 << 10;
pub(crate) const PART_BYTES: usize = 48 << 10;

/// An update is dropped if its edge asks for no part for this long.
const OUTBOX_KEPT: Duration = Duration::from_secs(120);

/// After a whole view, the cluster thread is left to other work for this long per path record.
const PAUSE_PER_RECORD: Duration = Duration::from_micros(4);

/// Resolves to an edge's settings, or to `None` if they cannot be derived now.
pub type SettingsFuture = Pin<Box<dyn Future<Output = Option<Arc<EdgeSettings>>> + Send>>;

/// Derives from the shared configuration, which the cluster does not interpret, what one edge may see.
pub trait SettingsProjector: Send + Sync + 'static {
    /// Derives the settings from the current state. It is called when the configuration, the edge's scope or the paths
    /// that it owns have changed, and must do its work on another thread.
    fn project(&self, state: SharedState, edge: NodeId) -> SettingsFuture;
}

/// The state that a core node keeps for the edges that follow it.
#[derive(Default)]
pub(in crate::membership) struct ViewFeed {
    pub(in crate::membership) projector: OnceLock<Arc<dyn SettingsProjector>>,
    /// The roles and the applied index that the waiting requests have seen.
    seen: Mutex<(CentreStatus, Option<u64>)>,
    changed: Notify,
    edges: Mutex<BTreeMap<NodeId, FedEdge>>,
    /// Held while a whole view is built.
    builder: tokio::sync::Mutex<()>,
}

/// Only saves work: without it, an edge gets its settings whole if they have changed.
#[derive(Default)]
struct FedEdge {
    /// Counts the requests. Only the latest is served.
    request: u64,
    requested: Option<Instant>,
    projected: Option<(Option<SettingsInputs>, Arc<EdgeSettings>)>,
    /// The settings that the edge had when it last asked.
    confirmed: Option<Arc<EdgeSettings>>,
    outbox: Option<(ViewCursor, Vec<u8>)>,
}

#[derive(PartialEq)]
struct SettingsInputs {
    revision: u64,
    scope: PathScope,
    owned: Vec<PathName>,
}

impl SettingsInputs {
    fn of(state: &State, edge: NodeId) -> Self {
        let owned = state.paths().owned_by(edge).map(|(path, _)| path.clone()).collect();
        Self { revision: state.revision(), scope: state.scope(edge).clone(), owned }
    }
}

impl ViewFeed {
    /// Wakes the waiting requests if the roles or the state have changed.
    pub(in crate::membership) fn refresh(&self, centre: Option<CentreStatus>, applied: Option<u64>) {
        let mut seen = self.seen.lock();
        if seen.1 != applied || centre.as_ref().is_some_and(|centre| *centre != seen.0) {
            *seen = (centre.unwrap_or_else(|| seen.0.clone()), applied);
            self.changed.notify_waiters();
        }
    }

    /// Forgets the edges that have turned to another node.
    fn prune(&self) {
        self.edges.lock().retain(|_, edge| edge.requested.is_some_and(|at| at.elapsed() < OUTBOX_KEPT));
    }

    pub(super) fn centre(&self) -> CentreStatus {
        self.seen.lock().0.clone()
    }

    /// Returns more of the update that an edge is fetching.
    pub(in crate::membership) fn part(&self, edge: NodeId, request: ViewPartRequest) -> ControlResponse {
        let part = self.with(edge, |fed| {
            fed.requested = Some(Instant::now());
            let (_, bytes) = fed.outbox.as_ref().filter(|(cursor, _)| *cursor == request.cursor)?;
            Some(bytes.get(usize::try_from(request.offset).ok()?..)?.chunks(PART_BYTES).next()?.to_vec())
        });
        part.map_or(ControlResponse::Unable(()), ControlResponse::ViewPart)
    }

    fn with<R>(&self, edge: NodeId, access: impl FnOnce(&mut FedEdge) -> R) -> R {
        access(self.edges.lock().entry(edge).or_default())
    }

    /// Registers a request, and returns its number.
    fn begin(&self, edge: NodeId, cursor: ViewCursor) -> u64 {
        self.with(edge, |fed| {
            let known = [fed.projected.as_ref().map(|(_, settings)| settings.clone()), fed.confirmed.take()];
            fed.confirmed = known.into_iter().flatten().find(|settings| settings.digest() == cursor.settings);
            (fed.request, fed.requested, fed.outbox) = (fed.request + 1, Some(Instant::now()), None);
            fed.request
        })
    }

    /// Keeps an update that does not fit into the response. Returns `None` if there is no room for it.
    fn respond(&self, edge: NodeId, cursor: ViewCursor, update: Option<&ViewUpdate>) -> Option<ViewResponse> {
        let all = update.map(to_bytes).unwrap_or_default();
        let (total, bytes) = (all.len() as u64, all[..all.len().min(FIRST_PART_BYTES)].to_vec());
        if all.len() > FIRST_PART_BYTES {
            let kept: usize =
                self.edges.lock().values().flat_map(|fed| &fed.outbox).map(|(_, bytes)| bytes.len()).sum();
            (kept + all.len() <= VIEW_OUTBOX_BYTES_MAX)
                .then(|| self.with(edge, |fed| fed.outbox = Some((cursor, all))))?;
        }
        Some(ViewResponse { centre: self.centre(), cursor, total, bytes })
    }
}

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
    pub(in crate::membership) async fn serve_view(&self, edge: NodeId, request: ViewRequest) -> Option<ViewResponse> {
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
