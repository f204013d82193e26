//! An edge's side of its view: it asks one voter for changes, turns to another if that fails, and stores the result.

use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::sleep;
use tracing::{debug, info, warn};
use weft_proto::time::Now;
use weft_proto::wire::control::{ControlRequest, ControlResponse};
use weft_proto::wire::state_from_bytes;
use weft_proto::wire::view::{CentreStatus, ViewCursor, ViewPartRequest, ViewRequest, ViewResponse};

use crate::limits::{LINK_BYTES_MIN, SNAPSHOT_BYTES_MAX};
use crate::membership::edge::saved_view::SavedView;
use crate::membership::edge::view_progress::ViewProgress;
use crate::membership::fleet::feed::{HOLD_MAX, PART_BYTES};
use crate::membership::health::lag::LagTracker;
use crate::membership::in_role::EdgeMember;
use crate::membership::member::MemberTask;
use crate::mesh::Transport;
use crate::ownership::{NodeId, State, ViewUpdate};
use crate::raft::{DiskImage, replay_log};

/// The time that a held request gets for its response to arrive.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(8);
const PART_TIMEOUT: Duration = Duration::from_secs(PART_BYTES as u64 / LINK_BYTES_MIN + 10);

/// The pause before another voter is asked, and between checks that the current one is still heard.
const RETRY_DELAY: Duration = Duration::from_millis(50);
const WATCH_INTERVAL: Duration = Duration::from_millis(250);

/// How soon changes are stored that matter for a start without an uplink, and how soon the others. Settings are stored
/// at once. Each write wears the edge's card.
const STORE_SOON: Duration = Duration::from_secs(2);
const STORE_LATER: Duration = Duration::from_secs(600);

/// After a write, the next waits for as long as this rate would take, in bytes per second.
const STORE_RATE: f64 = 1e6;

impl<T: Transport> EdgeMember<T> {
    /// Shuts Raft down, because an edge takes no part in it, and starts from the stored view. Without one, a `log` from
    /// release 0.2.0 serves until the first view arrives. Storing a view erases the log.
    pub(crate) async fn start_view(&self, saved: Option<SavedView>, log: Option<&DiskImage>) {
        self.consensus().leave_raft().await;
        self.shared.topology.write().set_partial(self.id());
        let (state, index) = if let Some(SavedView { cursor, centre, state, .. }) = saved {
            self.consensus().set_centre(CentreStatus { leader: None, ..centre });
            let store_at = log.map(|_| self.now());
            *self.role.view.lock() = ViewProgress { cursor, is_view: true, store_at, ..ViewProgress::default() };
            (state, cursor.index)
        } else if let Some(Ok((state, _, last))) = log.map(replay_log) {
            (state, last)
        } else {
            return;
        };
        self.consensus().state().update_view(index, |view| {
            *view = state;
            self.shared.wake.viewed(view, None);
        });
    }

    /// Starts the tasks that follow and store the view. Called on every tick of an edge.
    pub(crate) fn review_view(&self, now: Now) {
        self.once(MemberTask::View, |member| async move { member.follow_view().await });
        let store_at = self.role.view.lock().store_at;
        if store_at.is_some_and(|at| now >= at) {
            self.once(MemberTask::StoreView, |member| async move { member.store_view().await });
        }
    }

    /// Runs for as long as a voter is heard.
    async fn follow_view(&self) {
        while let Some(core) = self.next_voter() {
            let is_done = tokio::select! {
                biased;
                is_done = self.follow_once(core) => is_done.is_some(),
                () = self.loses_contact(core) => false,
            };
            if !is_done {
                self.turn_to_next();
                sleep(RETRY_DELAY).await;
            }
        }
    }

    fn heard_voters(&self) -> Vec<NodeId> {
        let (voters, now) = (self.consensus().raft_status().voters, self.now());
        let inner = self.shared.inner.lock();
        let linked = inner.heartbeats.linked(now).into_iter();
        let heard = linked.filter(|(node, incarnation)| inner.heartbeats.lives(*node, *incarnation, now));
        heard.map(|(node, _)| node).filter(|node| voters.contains(node) && inner.peers.contains_key(node)).collect()
    }

    /// The edges spread over the voters by their ids.
    fn next_voter(&self) -> Option<NodeId> {
        let heard = self.heard_voters();
        let turn = self.role.view.lock().turn.wrapping_add(self.id().0 as usize);
        heard.get(turn.checked_rem(heard.len())?).copied()
    }

    fn turn_to_next(&self) {
        self.role.view.lock().turn += 1;
    }

    async fn loses_contact(&self, core: NodeId) {
        while self.heard_voters().contains(&core) {
            let _ = tokio::time::timeout(WATCH_INTERVAL, self.shared.contact_lost.notified()).await;
        }
    }

    /// Makes one request. Returns `None` if another voter should get the next.
    async fn follow_once(&self, core: NodeId) -> Option<()> {
        let state = self.consensus().state();
        let (cursor, wanted) = {
            let view = self.role.view.lock();
            (view.cursor, view.wanted.max(state.awaited()))
        };
        let request = ViewRequest { cursor, wanted, centre: self.consensus().centre()?, has_view: true };
        let call = self.transport().call(core, ControlRequest::View(request), HOLD_MAX + RESPONSE_TIMEOUT);
        let response = tokio::select! {
            biased;
            response = call => response,
            () = state.is_awaited_beyond(cursor.index), if wanted <= cursor.index => return Some(()),
        };
        let Ok(ControlResponse::View(response)) = response else { return None };
        let (centre, next) = (response.centre.clone(), response.cursor);
        let update = if response.total == 0 { None } else { Some(self.fetch_update(core, response).await?) };
        // A check-in may have found the view to be of another log in the meantime.
        if self.role.view.lock().cursor == cursor {
            self.apply_update(next, update);
            self.take_centre(centre.clone());
        }
        (centre.leader.is_some() && next.index >= wanted).then_some(())
    }

    async fn fetch_update(&self, core: NodeId, response: ViewResponse) -> Option<ViewUpdate> {
        let ViewResponse { cursor, total, mut bytes, .. } = response;
        let total = usize::try_from(total).ok().filter(|total| *total <= SNAPSHOT_BYTES_MAX)?;
        while bytes.len() < total {
            self.shared.inner.lock().lag.announced(cursor.index);
            let request = ControlRequest::ViewPart(ViewPartRequest { cursor, offset: bytes.len() as u64 });
            match self.transport().call(core, request, PART_TIMEOUT).await {
                Ok(ControlResponse::ViewPart(part)) if !part.is_empty() => bytes.extend(part),
                _ => return None,
            }
        }
        state_from_bytes(&bytes)
    }

    /// One voter without a leader may just be cut off, so that counts only when the next says the same.
    fn take_centre(&self, centre: CentreStatus) {
        let is_leaderless = centre.leader.is_none();
        let was_in_doubt = std::mem::replace(&mut self.role.view.lock().is_in_doubt, is_leaderless);
        if !centre.voters.is_empty() && (!is_leaderless || was_in_doubt) {
            self.consensus().set_centre(centre);
        }
    }

    fn apply_update(&self, cursor: ViewCursor, update: Option<ViewUpdate>) {
        let mut delay = None;
        self.consensus().state().update_view(cursor.index, |state| {
            let Some(update) = update else { return };
            delay = Some(self.store_delay(state, &update));
            let members = (!update.is_whole()).then(|| update.members().collect::<Vec<_>>());
            state.apply_view(update);
            self.shared.wake.viewed(state, members.as_deref());
        });
        let mut inner = self.shared.inner.lock();
        let mut view = self.role.view.lock();
        if cursor.base != view.cursor.base || inner.lag.is_beyond(cursor.index) {
            inner.lag = LagTracker::default();
        }
        view.cursor = cursor;
        if let Some(delay) = delay {
            if !std::mem::replace(&mut view.is_view, true) {
                info!("this edge follows a view of the cluster");
            }
            view.store_within(delay, self.now());
            drop((inner, view));
            self.review_view(self.now());
        }
    }

    fn store_delay(&self, before: &State, update: &ViewUpdate) -> Duration {
        let is_own = |path| self.shared.rules.of(path).permits_offline(before, self.id());
        match () {
            () if update.is_whole() || update.settings.is_some() => Duration::ZERO,
            () if update.members().any(|node| !before.is_edge(node)) || update.paths().any(is_own) => STORE_SOON,
            () => STORE_LATER,
        }
    }

    async fn store_view(&self) {
        let (node, cursor) = {
            let mut view = self.role.view.lock();
            view.store_at = None;
            (self.id(), view.cursor)
        };
        let centre = self.consensus().centre().unwrap_or_default();
        let bytes = SavedView { node, cursor, centre, state: &*self.consensus().state().read() }.write();
        let (pause, (done, stored)) = (Duration::from_secs_f64(bytes.len() as f64 / STORE_RATE), oneshot::channel());
        self.consensus().disk().store_view(bytes, Box::new(|result| drop(done.send(result))));
        let error = stored.await.ok().and_then(Result::err);
        let had_failed = std::mem::replace(&mut self.role.view.lock().has_store_failed, error.is_some());
        if let Some(error) = error {
            match had_failed {
                true => debug!(%error, "cannot store the view"),
                false => warn!(%error, "cannot store the view: a start without an uplink would use older settings"),
            }
            self.role.view.lock().store_within(STORE_SOON, self.now());
        }
        sleep(pause).await;
    }
}
