//! The child's side of a relay: receives one remote path and publishes it locally.
//!
//! While the path has local readers, this node subscribes to the parent that the tree selects. When the parent changes
//! (because the path has moved, or a node has joined or left), it first subscribes to the new parent, starting after
//! the last unit, and then leaves the old one.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tracing::{debug, info};
use weft_proto::id::{PathName, Position};
use weft_proto::media::{Tracks, VideoSet};
use weft_proto::time::Now;
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::relay::{
    LiveEdge, ReceivedUnit, RelayRefusal, Subscribe, SubscribeFrom, SubscribeOk, ToChild, ToParent, decode_tracks,
};

use super::receiver::{PendingSession, RelayReceiver, UpstreamSession};
use super::reorder::{GroupStreamKey, ReorderBuffer};
use super::shard::Shard;
use super::{Relays, Route, framing, payloads};
use crate::backoff::Backoff;
use crate::clock::Clock;
use crate::limits::RELAY_DEADLINE;
use crate::path::{Identity, PathShared, PublisherEvent, SessionInfo};
use crate::publication::RelayPublication;
use crate::stream::RelayedUnit;
use crate::task::spawn_local;
use crate::trace::{FirstFrame, SpanKey, Trace, Waiter};

/// Maximum time that readers wait for the parent's backlog, if the parent has not reported its live edge.
const CATCH_UP: Duration = Duration::from_millis(150);

/// How many redirect targets are tried, and the timeout for each. They already carry the path and are no further away
/// than the parent, so any failure shows quickly.
const REDIRECTS_MAX: usize = 4;
const REDIRECT_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a path without an owner is still relayed. Local readers are not notified when that ends.
const OWNERLESS_TIMEOUT: Duration = Duration::from_millis(300);

/// Delay after a failed attempt. It doubles up to one second.
const RETRY_FIRST: Duration = Duration::from_millis(20);
const RETRY_LAST: Duration = Duration::from_secs(1);

/// Relays one remote path to this node.
pub(super) struct Upstream {
    path: Arc<PathShared>,
    state: RefCell<State>,
    /// Signals that the route, the feed or the session may have changed.
    changed: Notify,
    route: Cell<Option<Route>>,
    /// The most recent parent.
    parent: Cell<Option<NodeId>>,
    ended: Cell<bool>,
    first_frame: Cell<Option<FirstFrame>>,
    /// The video tracks that the readers needed when there last were any.
    videos: Cell<VideoSet>,
    /// The log may have omitted units that readers wait for.
    lacks_payloads: Cell<bool>,
    is_fetching: Cell<bool>,
}

/// How often units that are held for a failing parent are looked at again.
const OVERDUE_POLL_INTERVAL: Duration = Duration::from_millis(20);

struct State {
    reorder: Option<ReorderBuffer>,
    /// Knows which nodes are failing.
    relays: Option<Relays>,
    /// Ordered units that are buffered until readers are admitted.
    units: Vec<RelayedUnit>,
    feed: Option<RelayPublication>,
    /// The parent's newest position when we subscribed. Readers wait until it has arrived.
    newest: Option<Position>,
    tracks: Option<Tracks>,
    timer: bool,
}

/// Why a shard stopped relaying a path.
pub(super) enum UpstreamEnd {
    /// The path no longer needs to be relayed.
    Over,
    /// Another shard handles the path's new parent.
    Moves(ShardMigration),
}

/// A path that is moving to another shard. Its subscription has ended, and the next one resumes after the last unit.
pub(super) struct ShardMigration {
    pub(super) path: Arc<PathShared>,
    pub(super) parent: NodeId,
    feed: Option<RelayPublication>,
    tracks: Option<Tracks>,
}

impl Upstream {
    pub(super) fn new(path: Arc<PathShared>) -> Rc<Self> {
        Self::with(path, None, None)
    }

    /// Takes over a path from another shard.
    pub(super) fn continued(ShardMigration { path, feed, tracks, .. }: ShardMigration) -> Rc<Self> {
        Self::with(path, feed, tracks)
    }

    fn with(path: Arc<PathShared>, feed: Option<RelayPublication>, tracks: Option<Tracks>) -> Rc<Self> {
        let state = State { reorder: None, relays: None, units: Vec::new(), feed, newest: None, tracks, timer: false };
        Rc::new(Self {
            videos: Cell::new(path.video_demand.videos().unwrap_or(VideoSet::ALL)),
            lacks_payloads: Cell::new(true),
            is_fetching: Cell::new(false),
            path,
            state: RefCell::new(state),
            changed: Notify::new(),
            route: Cell::new(None),
            parent: Cell::new(None),
            ended: Cell::new(false),
            first_frame: Cell::new(None),
        })
    }

    /// Whether both relay the same instance of the path.
    pub(super) fn carries(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.path, &other.path)
    }

    pub(super) fn name(&self) -> &PathName {
        self.path.stream.path()
    }

    /// Stops relaying because the path has no readers left.
    pub(super) fn end(&self) {
        self.ended.set(true);
        self.changed.notify_one();
    }

    /// Recomputes the route after a routing change, and wakes the task if it differs.
    pub(super) fn look(&self, relays: &Relays) {
        let route = relays.route(self.name());
        if self.route.replace(route) != route {
            self.changed.notify_one();
        }
    }

    /// Relays the path for as long as it has local readers and a remote owner.
    pub(super) async fn run(self: &Rc<Self>, shard: &Rc<Shard>) -> UpstreamEnd {
        let relays = &shard.relays;
        self.route.set(relays.route(self.name()));
        let mut session: Option<UpstreamSession> = None;
        let mut backoff = Backoff::new(RETRY_FIRST, RETRY_LAST);
        while !self.ended.get() {
            if session.as_ref().is_some_and(|session| session.receiver.is_over()) {
                self.leave(session.take());
            }
            let route = self.route.get();
            // While the present parent may still deliver, the next one has to accept before the path leaves this shard.
            let may_deliver = session.as_ref().zip(route).is_some_and(|(old, new)| {
                old.route.epoch == new.epoch && !relays.0.unseen.lock().0.contains(&old.peer.node())
            });
            match route {
                None if session.is_none() => {
                    // A path may briefly have no owner while it changes hands.
                    if timeout(OWNERLESS_TIMEOUT, self.route_changed(None)).await.is_err() {
                        // A new owner may have been committed since the last check.
                        self.look(relays);
                        if self.route.get().is_none() {
                            break;
                        }
                    }
                    continue;
                }
                Some(Route { parent, .. }) if !may_deliver && relays.must_move(self.name(), parent) => {
                    self.leave(session);
                    return UpstreamEnd::Moves(self.move_to(relays, parent));
                }
                Some(route) if session.as_ref().is_none_or(|session| session.route != route) => {
                    if let Some(old) = session.as_ref().filter(|old| old.route.epoch < route.epoch) {
                        old.receiver.fence(route.epoch);
                        // The new owner continues after what the nodes have now. A failing parent still sends a few
                        // units, which would put this node ahead of it.
                        if relays.0.unseen.lock().0.contains(&old.peer.node()) {
                            self.state.borrow_mut().reorder = None;
                        }
                    }
                    // A dead parent never responds, so watch for a route change in the meantime.
                    let found = tokio::select! {
                        biased;
                        found = self.find(shard, route) => found,
                        () = self.route_changed(Some(route)) => Err(None),
                    };
                    match found {
                        Ok((next, _)) if relays.must_move(self.name(), route.parent) => {
                            self.leave(Some(next));
                            self.leave(session);
                            return UpstreamEnd::Moves(self.move_to(relays, route.parent));
                        }
                        Ok((next, accepted)) => {
                            backoff.reset();
                            self.leave(session.take());
                            self.switch(relays, &next, accepted);
                            session = Some(next);
                        }
                        Err(refusal) => {
                            debug!(path = %self.name(), ?route, ?refusal, "no relay yet");
                            if timeout(backoff.next_delay(), self.route_changed(Some(route))).await.is_ok() {
                                backoff.reset();
                            }
                            continue;
                        }
                    }
                }
                _ => {}
            }
            if !self.attend(shard, session.as_mut()).await {
                break;
            }
        }
        self.leave(session);
        relays.0.above.lock().remove(self.name());
        self.state.borrow_mut().feed = None;
        UpstreamEnd::Over
    }

    /// Waits until the route differs from `route`, or the upstream ends.
    async fn route_changed(&self, route: Option<Route>) {
        while !self.ended.get() && self.route.get() == route {
            self.changed.notified().await;
        }
    }

    /// Extracts the state that another shard needs to continue.
    fn move_to(&self, relays: &Relays, parent: NodeId) -> ShardMigration {
        relays.0.above.lock().remove(self.name());
        let mut state = self.state.borrow_mut();
        // Readers already have the released units. The rest is requested again.
        state.reorder = None;
        ShardMigration { path: self.path.clone(), parent, feed: state.feed.take(), tracks: state.tracks.take() }
    }

    /// Subscribes to the parent, or to the nodes that it redirects to. Retries the parent if none of them has the path.
    async fn find(
        self: &Rc<Self>,
        shard: &Rc<Shard>,
        route: Route,
    ) -> Result<(UpstreamSession, SubscribeOk), Option<RelayRefusal>> {
        let ask = |node, wait_max| async move {
            let span = Trace::Path(self.name()).span("open relay").on_behalf_of(Waiter::Reader, self.name());
            let span = span
                .set("weft.peer", node)
                .epoch(route.epoch)
                .fail("no response yet: the node may be waiting for its source");
            let answer = timeout(wait_max, self.subscribe(shard, route, node, span.key())).await.unwrap_or(Err(None));
            match &answer {
                Ok(_) => self.first_frame.set(span.succeed().key().map(FirstFrame::after)),
                Err(Some(refusal)) => drop(span.fail(refusal)),
                Err(None) => {}
            }
            answer
        };
        let within = RELAY_DEADLINE + shard.relays.allowance(route.parent);
        let others = match ask(route.parent, within).await {
            Err(Some(RelayRefusal::Busy(others))) => others,
            answer => return answer,
        };
        for node in others.into_iter().filter(|node| *node != shard.relays.0.me).take(REDIRECTS_MAX) {
            if self.ended.get() || self.route.get() != Some(route) {
                return Err(None);
            }
            if let Ok(found) = ask(node, REDIRECT_TIMEOUT + shard.relays.allowance(node)).await {
                return Ok(found);
            }
        }
        ask(route.parent, within).await
    }

    /// Subscribes to the path on one node.
    async fn subscribe(
        self: &Rc<Self>,
        shard: &Rc<Shard>,
        route: Route,
        node: NodeId,
        span: Option<SpanKey>,
    ) -> Result<(UpstreamSession, SubscribeOk), Option<RelayRefusal>> {
        let peer = shard.peer(node).await.ok_or(None)?;
        let connection = peer.connection().ok_or(None)?.clone();
        let (send, mut recv) = connection.open_bi().await.map_err(|_| None)?;
        let id = send.id().index();
        let receiver = RelayReceiver::new(self.clone(), shard.relays.0.clock);
        // Register the receiver first, because media may arrive before the response.
        peer.deliver(id, receiver.clone());
        self.follow_demand();
        let videos = self.videos.get();
        let session = UpstreamSession { route, peer: peer.clone(), id, send, videos, receiver };
        let mut session = PendingSession(Some(session));
        let from = self.path.stream.newest().map_or(SubscribeFrom::NewestGroup, SubscribeFrom::After);
        let (path, epoch, hops) = (self.name().clone(), route.epoch, vec![shard.relays.0.me]);
        let request = Subscribe { path, from, epoch, hops }.encode_for(span.map(|key| key.0), videos);
        let send = &mut session.0.as_mut().ok_or(None)?.send;
        framing::write(send, request).await.map_err(|_| None)?;
        #[cfg(debug_assertions)]
        if let Some(message) = weft_proto::wire::next_level::unknown_message() {
            framing::write(send, message).await.map_err(|_| None)?;
        }
        let answer = framing::read(&mut recv, RELAY_DEADLINE).await.map_err(|_| None)?;
        let accepted = match ToChild::decode(&answer) {
            Ok(Some(ToChild::Accepted(accepted))) => accepted,
            Ok(Some(ToChild::Refused(refusal))) => return Err(Some(refusal)),
            _ => return Err(None),
        };
        let session = session.0.take().ok_or(None)?;
        let receiver = session.receiver.clone();
        spawn_local(async move { receiver.hear(recv, connection).await });
        Ok((session, accepted))
    }

    /// Makes a session the active one.
    fn switch(self: &Rc<Self>, relays: &Relays, session: &UpstreamSession, accepted: SubscribeOk) {
        let SubscribeOk { epoch, tracks, above, newest } = accepted;
        info!(path = %self.name(), parent = %session.peer.node(), epoch = epoch.0, "relaying path from another node");
        self.parent.set(Some(session.peer.node()));
        relays.0.above.lock().insert(self.name().clone(), above);
        let mut state = self.state.borrow_mut();
        // A lost packet is resent after more than one round trip.
        let wait_max = relays.0.latency_max.max(relays.allowance(session.peer.node()) * 3 / 4);
        let last = self.path.stream.newest();
        // Units from the previous parent that were not released yet are requested again.
        state.reorder = Some(ReorderBuffer::new(last, wait_max));
        state.relays = Some(relays.clone());
        state.units.clear();
        state.newest = newest;
        state.tracks = decode_tracks(&tracks).or(state.tracks.take());
        drop(state);
        session.receiver.open();
        self.changed.notify_one();
    }

    fn leave(&self, session: Option<UpstreamSession>) {
        if let Some(mut session) = session {
            session.receiver.close();
            session.peer.forget(session.id);
            // Fails when the connection has ended.
            let _ = session.send.finish();
        }
    }

    /// Waits for the next event. Returns false if the path should no longer be relayed.
    async fn attend(self: &Rc<Self>, shard: &Rc<Shard>, session: Option<&mut UpstreamSession>) -> bool {
        if self.state.borrow().feed.is_none() && !self.admit_readers(shard).await {
            return false;
        }
        let event = poll_fn(|cx| match &mut self.state.borrow_mut().feed {
            Some(feed) => feed.poll_event(cx),
            None => std::task::Poll::Pending,
        });
        tokio::select! {
            () = self.changed.notified() => {}
            event = event => match event {
                PublisherEvent::Ended(reason) => {
                    debug!(path = %self.name(), ?reason, "relay ended");
                    return false;
                }
                PublisherEvent::DemandGone => return false,
                PublisherEvent::KeyframeWanted | PublisherEvent::Drain => {}
            },
        }
        if let Some(session) = session
            && self.send_needs(session).await.is_none()
        {
            session.receiver.cut();
        }
        self.fetch_payloads(&shard.relays);
        true
    }

    /// Tells the parent what the readers need. Returns `None` if the stream has ended.
    async fn send_needs(&self, session: &mut UpstreamSession) -> Option<()> {
        let videos = self.videos.get();
        if std::mem::replace(&mut session.videos, videos) != videos {
            framing::write(&mut session.send, ToParent::Videos(videos).encode()).await.ok()?;
        }
        if self.path.stream.take_keyframe_wanted() {
            framing::write(&mut session.send, ToParent::KeyframeWanted(()).encode()).await.ok()?;
        }
        Some(())
    }

    /// Notes a change of the video tracks that readers need. Headers keep arriving, so it is checked with each batch.
    fn follow_demand(&self) {
        if let Some(videos) = self.path.video_demand.videos().filter(|videos| *videos != self.videos.get()) {
            self.videos.set(videos);
            self.lacks_payloads.set(true);
        }
    }

    fn fetch_payloads(self: &Rc<Self>, relays: &Relays) {
        if !self.is_fetching.get() && self.lacks_payloads.take() {
            self.is_fetching.set(true);
            let (this, relays) = (self.clone(), relays.clone());
            spawn_local(async move {
                tokio::select! {
                    () = payloads::fetch_awaited(&relays, &this.path) => {}
                    () = sleep(RELAY_DEADLINE) => this.lacks_payloads.set(true),
                }
                this.is_fetching.set(false);
            });
        }
    }

    /// Admits readers once they can start at the live edge: either its position is known, or the parent's whole backlog
    /// has arrived.
    async fn admit_readers(self: &Rc<Self>, shard: &Rc<Shard>) -> bool {
        let clock = shard.relays.0.clock;
        let ready = async {
            while !self.knows_live_edge(clock.now()) && !self.has_caught_up() && !self.ended.get() {
                self.changed.notified().await;
            }
        };
        let _ = timeout(
            CATCH_UP + self.parent.get().map_or(Duration::ZERO, |parent| shard.relays.allowance(parent)),
            ready,
        )
        .await;
        let Some(tracks) = self.state.borrow().tracks.clone() else { return true };
        let Some(registry) = shard.relays.registry() else { return false };
        let identity = Identity { user: String::new(), address: None };
        let id = self.parent.get().map_or_else(String::new, |parent| parent.to_string());
        let info = SessionInfo { kind: RELAY_KIND, id, identity };
        match RelayPublication::open(registry, self.path.clone(), info, tracks).await {
            Ok(feed) => {
                self.state.borrow_mut().feed = Some(feed);
                self.pass_on();
                true
            }
            // A local publisher has taken the path in the meantime.
            Err(error) => {
                debug!(path = %self.name(), %error, "relay no longer needed");
                false
            }
        }
    }

    /// Whether readers can start at the live edge even if earlier units are missing. One unit is needed to learn the
    /// epoch.
    fn knows_live_edge(&self, now: Now) -> bool {
        self.path.stream.live(now).is_some() && !self.state.borrow().units.is_empty()
    }

    fn has_caught_up(&self) -> bool {
        let state = self.state.borrow();
        let Some(newest) = state.newest else { return state.tracks.is_some() };
        state.units.last().is_some_and(|unit| unit.position >= newest)
    }

    /// Handles a unit received from the parent.
    pub(super) fn arrived(&self, key: GroupStreamKey, relayed: ReceivedUnit, now: Now) {
        if let Some(wait) = self.first_frame.take() {
            wait.finish("first frame relayed", self.name());
        }
        let mut state = self.state.borrow_mut();
        if state.tracks.as_ref().is_none_or(|known| !known.is_same_list(&relayed.tracks)) {
            state.tracks = Some(relayed.tracks.clone());
        }
        if let Some(reorder) = &mut state.reorder {
            reorder.arrived(key, relayed, now);
        }
    }

    /// Records the parent's live edge, which was measured `ago` before `now`.
    pub(super) fn is_live(&self, live: LiveEdge, ago: Duration, now: Now) {
        self.path.stream.expect(live, ago, now);
        self.wake();
    }

    pub(super) fn publisher_left(&self, end: LiveEdge) {
        self.path.left_at.send_replace(Some(end));
        debug!(path = %self.path.stream.path(), "the relayed publisher has left");
    }

    pub(super) fn tracks(&self) -> Option<Tracks> {
        self.state.borrow().tracks.clone()
    }

    pub(super) fn with_reorder<R>(&self, with: impl FnOnce(&mut ReorderBuffer) -> R) -> Option<R> {
        self.state.borrow_mut().reorder.as_mut().map(with)
    }

    /// Wakes the task to recheck its state.
    pub(super) fn wake(&self) {
        self.changed.notify_one();
    }

    /// Puts the received units in order and appends them to the log.
    pub(super) fn flush(self: &Rc<Self>, clock: Clock) {
        let now = clock.now();
        let mut state = self.state.borrow_mut();
        let State { reorder: Some(reorder), relays: Some(relays), units, .. } = &mut *state else { return };
        let before = units.len();
        let is_parent_failing = || self.parent.get().is_some_and(|node| relays.0.unseen.lock().0.contains(&node));
        reorder.take(now, is_parent_failing, units);
        if let Some(unit) = units[before..].iter().find(|unit| unit.missed) {
            debug!(path = %self.name(), position = ?unit.position, after = ?unit.relayed.after, told = unit.relayed.missed, "relay lost units");
        }
        let wake_at = reorder.wake_at();
        let is_new = !units.is_empty();
        let is_fed = state.feed.is_some();
        if let Some(at) = wake_at.filter(|_| !core::mem::replace(&mut state.timer, true)) {
            let this = self.clone();
            spawn_local(async move {
                sleep(if at > now { at.since(now) } else { OVERDUE_POLL_INTERVAL }).await;
                this.state.borrow_mut().timer = false;
                this.flush(clock);
            });
        }
        drop(state);
        if is_new && is_fed {
            self.pass_on();
        } else if is_new {
            self.changed.notify_one();
        }
    }

    fn pass_on(&self) {
        let mut state = self.state.borrow_mut();
        let State { feed, units, .. } = &mut *state;
        let Some(feed) = feed else { return };
        self.follow_demand();
        let is_needed = |unit: &ReceivedUnit| self.videos.get().needs(&unit.tracks, unit.unit.track);
        if units.iter().any(|unit| unit.relayed.omitted_bytes > 0 && is_needed(&unit.relayed)) {
            self.lacks_payloads.set(true);
        }
        // If the feed was replaced, it reports that as an event.
        let _ = feed.push(units);
        if self.path.stream.is_keyframe_wanted() || self.lacks_payloads.get() {
            self.changed.notify_one();
        }
    }
}

/// The session type of relays, both as publishers and as readers.
pub const RELAY_KIND: &str = "relay";
