//! The state that a core node keeps for the edges that ask it for their views.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use weft_proto::id::PathName;
use weft_proto::wire::control::ControlResponse;
use weft_proto::wire::to_bytes;
use weft_proto::wire::view::{CentreStatus, ViewCursor, ViewPartRequest, ViewResponse};

use crate::limits::VIEW_OUTBOX_BYTES_MAX;
use crate::ownership::{EdgeSettings, NodeId, PathScope, State, ViewUpdate};
use crate::raft::SharedState;

/// How long a request is held. The mesh allows a minute.
pub(crate) const HOLD_MAX: Duration = Duration::from_secs(50);

/// The bytes that come with the response, which has a short deadline, and in each further part.
const FIRST_PART_BYTES: usize = 8 << 10;
pub(crate) const PART_BYTES: usize = 48 << 10;

/// An update is dropped if its edge asks for no part for this long.
const OUTBOX_KEPT: Duration = Duration::from_secs(120);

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
pub(crate) struct ViewFeed {
    pub(crate) projector: OnceLock<Arc<dyn SettingsProjector>>,
    /// The roles and the applied index that the waiting requests have seen.
    seen: Mutex<(CentreStatus, Option<u64>)>,
    pub(crate) changed: Notify,
    edges: Mutex<BTreeMap<NodeId, FedEdge>>,
    /// Held while a whole view is built.
    pub(crate) builder: tokio::sync::Mutex<()>,
}

/// Only saves work: without it, an edge gets its settings whole if they have changed.
#[derive(Default)]
pub(crate) struct FedEdge {
    /// Counts the requests. Only the latest is served.
    pub(crate) request: u64,
    requested: Option<Instant>,
    pub(crate) projected: Option<(Option<SettingsInputs>, Arc<EdgeSettings>)>,
    /// The settings that the edge had when it last asked.
    pub(crate) confirmed: Option<Arc<EdgeSettings>>,
    outbox: Option<(ViewCursor, Vec<u8>)>,
}

#[derive(PartialEq)]
pub(crate) struct SettingsInputs {
    pub(crate) revision: u64,
    scope: PathScope,
    owned: Vec<PathName>,
}

impl SettingsInputs {
    pub(crate) fn of(state: &State, edge: NodeId) -> Self {
        let owned = state.paths().owned_by(edge).map(|(path, _)| path.clone()).collect();
        Self { revision: state.revision(), scope: state.scope(edge).clone(), owned }
    }
}

impl ViewFeed {
    /// Wakes the waiting requests if the roles or the state have changed.
    pub(crate) fn refresh(&self, centre: Option<CentreStatus>, applied: Option<u64>) {
        let mut seen = self.seen.lock();
        if seen.1 != applied || centre.as_ref().is_some_and(|centre| *centre != seen.0) {
            *seen = (centre.unwrap_or_else(|| seen.0.clone()), applied);
            self.changed.notify_waiters();
        }
    }

    /// Forgets the edges that have turned to another node.
    pub(crate) fn prune(&self) {
        self.edges.lock().retain(|_, edge| edge.requested.is_some_and(|at| at.elapsed() < OUTBOX_KEPT));
    }

    pub(crate) fn centre(&self) -> CentreStatus {
        self.seen.lock().0.clone()
    }

    /// Returns more of the update that an edge is fetching.
    pub(crate) fn part(&self, edge: NodeId, request: ViewPartRequest) -> ControlResponse {
        let part = self.with(edge, |fed| {
            fed.requested = Some(Instant::now());
            let (_, bytes) = fed.outbox.as_ref().filter(|(cursor, _)| *cursor == request.cursor)?;
            Some(bytes.get(usize::try_from(request.offset).ok()?..)?.chunks(PART_BYTES).next()?.to_vec())
        });
        part.map_or(ControlResponse::Unable(()), ControlResponse::ViewPart)
    }

    pub(crate) fn with<R>(&self, edge: NodeId, access: impl FnOnce(&mut FedEdge) -> R) -> R {
        access(self.edges.lock().entry(edge).or_default())
    }

    /// Registers a request, and returns its number.
    pub(crate) fn begin(&self, edge: NodeId, cursor: ViewCursor) -> u64 {
        self.with(edge, |fed| {
            let known = [fed.projected.as_ref().map(|(_, settings)| settings.clone()), fed.confirmed.take()];
            fed.confirmed = known.into_iter().flatten().find(|settings| settings.digest() == cursor.settings);
            (fed.request, fed.requested, fed.outbox) = (fed.request + 1, Some(Instant::now()), None);
            fed.request
        })
    }

    /// Keeps an update that does not fit into the response. Returns `None` if there is no room for it.
    pub(crate) fn respond(
        &self,
        edge: NodeId,
        cursor: ViewCursor,
        update: Option<&ViewUpdate>,
    ) -> Option<ViewResponse> {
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
