//! The registry: finds or creates a path's actor, forwards messages to it, and replaces it when it is lost.
//!
//! actix drops an actor whose handler panicked and does not restart it. The registry detects this from a failed send or
//! its periodic sweep, and rebuilds the core from [`PathShared`]. Publishers and readers are not affected.

use std::collections::HashMap;
use std::future::ready;
use std::num::NonZeroU8;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use actix::prelude::*;
use futures_util::future::join;
use tokio::time::sleep;
use tracing::error;
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::{Codec, Kind, Tracks};

use super::actor::{
    AcceptedPublisher, OwnerChanged, PathActor, Publish, PublisherRole, SessionGone, SettingsChanged, Subscribe,
};
use super::core::{ReaderRole, SessionId};
use super::directory::{Directory, PathPolicy};
use super::failover::CheckSchedule;
use super::pulling::with_takeover_timeout;
use super::refusal::{PublishError, SubscribeError};
use super::registry_core::{RegistryCore, RegistryEvent};
use super::shared::{EndReason, PathShared, ReaderSlot, SessionInfo};
use super::source_move::MoveAttempt;
use crate::limits::PATHS_MAX;
use crate::ownership::ClaimError;
use crate::stream::{PriorProgress, Stream, StreamKey, TimeOrigin, share_history_budget};

/// How often the registry checks for lost actors, and shares the budget for history.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// A path younger than this cannot have had a previous owner.
const NEW_PATH_MAX_AGE: Duration = Duration::from_millis(100);

/// The registry follows ownership changes at most this often, because it looks at all paths each time.
const FOLLOW_INTERVAL_MIN: Duration = Duration::from_millis(20);

/// Holds the actor of every live path.
pub(crate) struct Registry {
    pub(super) directory: Arc<Directory>,
    pub(super) actors: HashMap<PathName, Addr<PathActor>>,
    next_session: AtomicU64,
    /// Decides when paths are claimed, handed over and released.
    pub(super) core: RegistryCore,
    pub(super) schedule: CheckSchedule,
    /// Paths of other nodes whose sources this one is about to take over, each with its attempt.
    pub(super) taking_over: HashMap<PathName, MoveAttempt>,
    /// The number of the last attempt.
    pub(super) takeovers: u64,
    /// Whether the paths take messages of timed data.
    carries_messages: bool,
}

/// A request to publish to a path.
#[derive(Message)]
#[rtype(result = "Result<(Arc<PathShared>, AcceptedPublisher), PublishError>")]
pub(crate) struct PublishRequest {
    pub(crate) path: PathName,
    pub(crate) info: SessionInfo,
    pub(crate) tracks: Tracks,
    /// The standby rank, if the publisher should wait while another one is active.
    pub(crate) standby: Option<u8>,
    pub(crate) origin: PublisherOrigin,
}

/// Where a publisher's media comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PublisherOrigin {
    /// A client, for which the path is claimed.
    Client,
    /// A source assigned to this node. The path has already been claimed, unless it was lost since.
    Source,
    /// The filler of a path assigned to this node.
    Filler,
}

/// A request to read a path.
#[derive(Message)]
#[rtype(result = "Result<(Arc<PathShared>, Arc<ReaderSlot>), SubscribeError>")]
pub(crate) struct SubscribeRequest {
    pub(crate) path: PathName,
    pub(crate) info: SessionInfo,
    pub(crate) role: ReaderRole,
}

/// A request to feed a path from another node's publisher.
#[derive(Message)]
#[rtype(result = "Result<AcceptedPublisher, PublishError>")]
pub(crate) struct RelayRequest {
    pub(crate) shared: Arc<PathShared>,
    pub(crate) info: SessionInfo,
    pub(crate) tracks: Tracks,
}

/// A session ended.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct SessionEnded {
    pub(crate) path: PathName,
    pub(crate) publisher: bool,
    pub(crate) id: SessionId,
}

/// The configuration has changed.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Reconfigured;

/// A path's publisher has left; its readers may stay.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Unpublished {
    pub(crate) path: PathName,
}

/// A path's actor reports that the path is unused.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct PathClosed {
    pub(crate) path: PathName,
    pub(crate) key: StreamKey,
}

impl Registry {
    pub(crate) fn new(directory: Arc<Directory>) -> Self {
        Self {
            directory,
            actors: HashMap::new(),
            next_session: AtomicU64::new(1),
            core: RegistryCore::default(),
            schedule: CheckSchedule::default(),
            taking_over: HashMap::new(),
            takeovers: 0,
            carries_messages: true,
        }
    }

    fn session(&self) -> SessionId {
        SessionId(self.next_session.fetch_add(1, Ordering::Relaxed))
    }

    /// Finds or creates the path's record; `None` if the path is not configured or there are too many paths.
    pub(super) fn find_or_create(&mut self, path: &PathName) -> Option<Arc<PathShared>> {
        if let Some(shared) = self.directory.find(path) {
            return Some(shared);
        }
        let policy = self.directory.policy.path(path)?;
        let mut paths = self.directory.paths.write();
        if paths.len() >= PATHS_MAX {
            return None;
        }
        let clock = self.directory.clock;
        let origin = self.origin(path).unwrap_or_else(|| TimeOrigin::new(clock.now(), clock.wall()));
        let stream = Stream::new(path.clone(), Epoch::default(), origin, &policy.stream, &self.directory.budget);
        stream.set_restarts(self.directory.ownership.restarts());
        stream.counters().continue_sending(self.directory.shows.sent_earlier(path, &*self.directory.ownership));
        self.configure(&stream);
        let shared = Arc::new(PathShared::new(stream, policy, self.directory.video_demands.of(path)));
        paths.insert(path.clone(), shared.clone());
        Some(shared)
    }

    fn configure(&self, stream: &Stream) {
        let policy = &self.directory.policy;
        let path = stream.path();
        stream.set_history(policy.history(path));
        stream.set_history_min(policy.history_min(path));
        stream.set_lead_changes(policy.has_renditions(path));
        stream.set_uses_capture_time(policy.uses_capture_time(path));
        stream.set_message_names(if self.carries_messages { policy.message_names(path) } else { Vec::new() });
    }

    /// A node of the last release would take a message for a damaged relay.
    fn review_messages(&mut self) {
        let carries = self.directory.ownership.carries_messages();
        if std::mem::replace(&mut self.carries_messages, carries) != carries {
            self.directory.list().iter().for_each(|shared| self.configure(&shared.stream));
        }
    }

    fn review_history(&self) {
        let paths = self.directory.list();
        let has_viewer = |path: &PathShared| path.readers.lock().values().any(|slot| slot.role == ReaderRole::Viewer);
        share_history_budget(paths.iter().map(|path| (&*path.stream, has_viewer(path))), self.directory.clock.now());
    }

    /// Handles the result of a claim: forwards the publisher to the path's actor, or refuses it.
    fn claimed(
        &mut self,
        path: &PathName,
        claimed: Result<Epoch, ClaimError>,
        info: SessionInfo,
        tracks: Tracks,
        standby: Option<u8>,
        origin: PublisherOrigin,
    ) -> ResponseActFuture<Self, Result<(Arc<PathShared>, AcceptedPublisher), PublishError>> {
        self.core.end_claim(path);
        let epoch = match (claimed, standby) {
            (Ok(epoch), _) => Some(epoch),
            // Another node owns the path, so this publisher becomes a standby.
            (Err(ClaimError::Owned(_)), Some(_)) => None,
            (Err(error), _) => return Box::pin(fut::err(error.into())),
        };
        let Some(shared) = self.find_or_create(path) else {
            self.directory.ownership.let_go(path);
            return Box::pin(fut::err(PublishError::NotConfigured));
        };
        self.core.watch(path);
        let role = match standby {
            Some(rank) => PublisherRole::Standby { rank, owned: epoch.is_some() },
            None if origin == PublisherOrigin::Filler => PublisherRole::Filler,
            None => PublisherRole::Active,
        };
        let reaching = match epoch {
            Some(epoch) => self.begin_epoch(&shared, epoch),
            None => Box::pin(ready(PriorProgress::Nothing)),
        };
        let id = self.session();
        let make = move || Publish { id, info: info.clone(), tracks: tracks.clone(), role, epoch };
        // Keep the path alive while other nodes are queried.
        shared.pending.fetch_add(1, Ordering::AcqRel);
        Box::pin(reaching.into_actor(self).then(move |before, this, ctx| {
            shared.stream.resume_after(&before, this.directory.clock.now());
            shared.pending.fetch_sub(1, Ordering::AcqRel);
            let answer = this.forward(shared.clone(), make, ctx);
            answer.map(|answer, _, _| {
                let accepted = answer.unwrap_or(Err(PublishError::Unavailable))?;
                Ok((shared, accepted))
            })
        }))
    }

    /// Whether a source waits as a standby, because another node goes on pulling it for now.
    fn stands_by_for_owner(&self, path: &PathName, policy: &PathPolicy) -> bool {
        let is_second = self.taking_over.contains_key(path) || self.directory.is_source_standby(path);
        is_second && self.directory.is_elsewhere(path) && self.directory.has_seams(path, policy)
    }

    /// Forwards such a source to the path's actor, without a claim.
    fn accept_source_standby(
        &mut self,
        PublishRequest { path, info, tracks, .. }: PublishRequest,
        ctx: &mut Context<Self>,
    ) -> ResponseActFuture<Self, Result<(Arc<PathShared>, AcceptedPublisher), PublishError>> {
        let Some(shared) = self.find_or_create(&path) else {
            return Box::pin(fut::err(PublishError::NotConfigured));
        };
        self.core.watch(&path);
        self.watch_standbys(ctx);
        let id = self.session();
        let role = PublisherRole::SourceStandby;
        let make = move || Publish { id, info: info.clone(), tracks: tracks.clone(), role, epoch: None };
        let answer = self.forward(shared.clone(), make, ctx);
        Box::pin(answer.map(|answer, _, _| Ok((shared, answer.unwrap_or(Err(PublishError::Unavailable))?))))
    }

    /// Fences off earlier owners, and queries how far the stream has progressed on other nodes. The path's actor offers the
    /// grant again, because a later owner's media may arrive meanwhile.
    pub(super) fn begin_epoch(
        &self,
        shared: &PathShared,
        grant: Epoch,
    ) -> Pin<Box<dyn Future<Output = PriorProgress>>> {
        if !shared.stream.accept_grant(grant) {
            return Box::pin(ready(PriorProgress::Nothing));
        }
        let path = shared.stream.path();
        let origin = self.origin(path);
        origin.into_iter().for_each(|origin| shared.stream.set_origin(origin));
        // The previous owner may have got further than this node knows. A new path has no history.
        let is_new = origin.is_none_or(|origin| origin.age(self.directory.clock.now()) < NEW_PATH_MAX_AGE);
        if is_new {
            return Box::pin(ready(PriorProgress::Nothing));
        }
        let reaching = self.directory.ownership.reached(path);
        Box::pin(async move { reaching.await.map_or(PriorProgress::Unknown, PriorProgress::Reached) })
    }

    /// Sends a message to the path's actor.
    pub(super) fn tell<M>(&mut self, shared: &Arc<PathShared>, message: M, ctx: &Context<Self>)
    where
        M: Message + Send + 'static,
        M::Result: Send,
        PathActor: Handler<M>,
    {
        let addr = self.actor(shared, &ctx.address());
        shared.pending.fetch_add(1, Ordering::AcqRel);
        addr.do_send(message);
    }

    /// The path's time origin, as recorded by the cluster.
    fn origin(&self, path: &PathName) -> Option<TimeOrigin> {
        let wall = self.directory.ownership.birth_time(path).filter(|_| self.directory.is_clustered())?;
        let clock = self.directory.clock;
        Some(TimeOrigin::remembered(wall, clock.now(), clock.wall()))
    }

    /// Returns the path's actor, starting or rebuilding it if necessary.
    pub(super) fn actor(&mut self, shared: &Arc<PathShared>, registry: &Addr<Self>) -> Addr<PathActor> {
        let path = shared.stream.path();
        if let Some(addr) = self.actors.get(path).filter(|addr| addr.connected()) {
            return addr.clone();
        }
        let (record, registry, directory) = (shared.clone(), registry.clone(), self.directory.clone());
        let actor = if self.actors.contains_key(path) {
            error!(%path, "path actor lost, rebuilding it");
            shared.pending.store(0, Ordering::Release);
            PathActor::rebuild(record, registry, directory)
        } else {
            PathActor::new(record, registry, directory)
        };
        let addr = actor.start();
        self.actors.insert(path.clone(), addr.clone());
        addr
    }

    /// Sends a request to the path's actor. If the actor is lost in the meantime, retries once with its replacement.
    fn forward<M>(&mut self, shared: Arc<PathShared>, make: impl Fn() -> M + 'static, ctx: &Context<Self>) -> Forward<M>
    where
        M: Message + Send + 'static,
        M::Result: Send,
        PathActor: Handler<M>,
    {
        let registry = ctx.address();
        let first = self.actor(&shared, &registry);
        shared.pending.fetch_add(1, Ordering::AcqRel);
        let sent = first.send(make()).into_actor(self);
        Box::pin(sent.then(move |result, this, _| {
            let retry = result.is_err().then(|| {
                let second = this.actor(&shared, &registry);
                shared.pending.fetch_add(1, Ordering::AcqRel);
                second.send(make())
            });
            async move {
                match (result, retry) {
                    (Ok(answer), _) => Some(answer),
                    (Err(_), Some(retry)) => retry.await.ok(),
                    (Err(_), None) => None,
                }
            }
            .into_actor(this)
        }))
    }
}

/// The default rank of a standby. It leaves room for both better and worse ranks.
pub const STANDBY_RANK: NonZeroU8 = NonZeroU8::new(100).unwrap();

/// The codec of the first track that cannot be spliced. Unparsed codecs have no known random access points.
fn unspliceable(tracks: &Tracks) -> Option<&'static str> {
    let codecs = tracks.iter().map(|(_, track)| &track.codec);
    codecs.filter(|codec| matches!(codec, Codec::Opaque(opaque) if opaque.kind != Kind::Data)).map(Codec::label).next()
}

type Forward<M> = ResponseActFuture<Registry, Option<<M as Message>::Result>>;

impl Registry {
    /// Notifies paths without a publisher that another node now owns them, and repeats that after each change.
    fn follow(&mut self, ctx: &mut Context<Self>) {
        let next = join(self.directory.ownership.changed(), sleep(FOLLOW_INTERVAL_MIN));
        ctx.spawn(next.into_actor(self).map(|_, this, ctx| this.follow(ctx)));
        self.watch_standbys(ctx);
        if !self.directory.is_clustered() {
            return;
        }
        let unpublished = |shared: &&Arc<PathShared>| shared.publisher.lock().is_none();
        let waiting: Vec<_> = self.directory.paths.read().values().filter(unpublished).cloned().collect();
        for shared in waiting {
            if self.directory.is_elsewhere(shared.stream.path()) {
                self.tell(&shared, OwnerChanged, ctx);
            }
        }
    }
}

impl Actor for Registry {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        // actix starts an actor that never ran when it drops it. After a failed start of the node the runtime is gone
        // by then, and a timer would panic.
        if tokio::runtime::Handle::try_current().is_err() {
            return;
        }
        ctx.set_mailbox_capacity(PATHS_MAX);
        ctx.run_interval(SWEEP_INTERVAL, |this, ctx| {
            this.review_history();
            this.review_messages();
            // An edge's view can change while the applied index stays the same.
            this.watch_standbys(ctx);
            let lost: Vec<PathName> =
                this.actors.iter().filter(|(_, addr)| !addr.connected()).map(|(path, _)| path.clone()).collect();
            for path in lost {
                match this.directory.find(&path) {
                    Some(shared) => drop(this.actor(&shared, &ctx.address())),
                    None => drop(this.actors.remove(&path)),
                }
            }
        });
        self.follow(ctx);
    }
}

impl Handler<PublishRequest> for Registry {
    type Result = ResponseActFuture<Self, Result<(Arc<PathShared>, AcceptedPublisher), PublishError>>;

    fn handle(&mut self, request: PublishRequest, ctx: &mut Self::Context) -> Self::Result {
        let Some(policy) = self.directory.policy.path(&request.path) else {
            return Box::pin(fut::err(PublishError::NotConfigured));
        };
        if request.origin == PublisherOrigin::Source && self.stands_by_for_owner(&request.path, &policy) {
            match unspliceable(&request.tracks) {
                None => return self.accept_source_standby(request, ctx),
                Some(_) if self.taking_over.contains_key(&request.path) => {}
                Some(track) => return Box::pin(fut::err(PublishError::NoRandomAccess(track))),
            }
        }
        let PublishRequest { path, info, tracks, standby, origin } = request;
        let pulled = origin != PublisherOrigin::Client;
        // Only the owner of a hosted path knows whether it has a publisher to keep. If not, it hands the path to a
        // standby.
        let asks_owner =
            policy.is_always_hosted() && !policy.life.override_publisher && self.directory.is_elsewhere(&path);
        let stands_by = policy.life.standby || asks_owner;
        let standby = standby.or_else(|| stands_by.then_some(STANDBY_RANK.get())).filter(|_| !pulled);
        if let Some(track) = standby.and_then(|_| unspliceable(&tracks)) {
            return Box::pin(fut::err(PublishError::NoRandomAccess(track)));
        }
        // The path must be owned before it is published.
        self.core.begin_claim(&path);
        let take_over = policy.life.override_publisher && standby.is_none();
        let is_taken = origin == PublisherOrigin::Source && self.taking_over.remove(&path).is_some();
        let ownership = &self.directory.ownership;
        let claim = match pulled {
            true if is_taken => with_takeover_timeout(ownership.claim_source(&path, true), ownership.allowance()),
            true => ownership.held(&path),
            false if policy.is_always_hosted() => ownership.claim_source(&path, take_over),
            false => ownership.claim(&path, take_over),
        };
        Box::pin(claim.into_actor(self).then(move |claimed, this, ctx| {
            if is_taken {
                this.taken(&path, claimed, ctx);
            }
            if claimed.is_ok() && !pulled {
                this.host_if_owned(&path, ctx);
            }
            this.watch_standbys(ctx);
            this.claimed(&path, claimed, info, tracks, standby, origin)
        }))
    }
}

impl Handler<SubscribeRequest> for Registry {
    type Result = ResponseActFuture<Self, Result<(Arc<PathShared>, Arc<ReaderSlot>), SubscribeError>>;

    fn handle(&mut self, request: SubscribeRequest, ctx: &mut Self::Context) -> Self::Result {
        if self.directory.is_out_of_reach(&request.path) {
            return Box::pin(fut::err(SubscribeError::OwnerUnreachable));
        }
        let Some(shared) = self.find_or_create(&request.path) else {
            return Box::pin(fut::err(SubscribeError::NotConfigured));
        };
        let id = self.session();
        let SubscribeRequest { info, role, .. } = request;
        let make = move || Subscribe { id, info: info.clone(), role };
        let answer = self.forward(shared.clone(), make, ctx);
        Box::pin(answer.map(|answer, this: &mut Self, _| match answer.unwrap_or(Err(SubscribeError::Unavailable)) {
            // This reader's own attempt may have shown that.
            Err(SubscribeError::NoStream) if this.directory.is_out_of_reach(shared.stream.path()) => {
                Err(SubscribeError::OwnerUnreachable)
            }
            slot => Ok((shared, slot?)),
        }))
    }
}

impl Handler<RelayRequest> for Registry {
    type Result = ResponseActFuture<Self, Result<AcceptedPublisher, PublishError>>;

    fn handle(&mut self, request: RelayRequest, ctx: &mut Self::Context) -> Self::Result {
        let RelayRequest { shared, info, tracks } = request;
        // The path may have been closed and recreated while the relay was connecting.
        if !self.directory.find(shared.stream.path()).is_some_and(|present| Arc::ptr_eq(&present, &shared)) {
            return Box::pin(fut::err(PublishError::Unavailable));
        }
        let id = self.session();
        let role = PublisherRole::Relayed;
        let make = move || Publish { id, info: info.clone(), tracks: tracks.clone(), role, epoch: None };
        Box::pin(self.forward(shared, make, ctx).map(|answer, _, _| answer.unwrap_or(Err(PublishError::Unavailable))))
    }
}

impl Handler<SessionEnded> for Registry {
    type Result = ();

    fn handle(&mut self, notice: SessionEnded, ctx: &mut Self::Context) {
        let Some(shared) = self.directory.find(&notice.path) else { return };
        let gone = if notice.publisher { SessionGone::Publisher(notice.id) } else { SessionGone::Reader(notice.id) };
        self.tell(&shared, gone, ctx);
    }
}

impl Handler<Reconfigured> for Registry {
    type Result = ();

    fn handle(&mut self, _: Reconfigured, ctx: &mut Self::Context) {
        self.review_assignments(ctx);
        for shared in self.directory.list() {
            match self.directory.policy.path(shared.stream.path()) {
                Some(policy) => {
                    let name = shared.stream.path().as_str();
                    let is_entry_deleted = shared.policy().conf_name == name && policy.conf_name != name;
                    // An entry with a source admits no publisher.
                    let keeps_clients = self.directory.policy.keeps_clients_of_deleted_entry() && !policy.is_pulled();
                    if is_entry_deleted && !keeps_clients {
                        // The clients may reconnect under the entry that matches now.
                        shared.end_all(EndReason::NotConfigured);
                    }
                    self.configure(&shared.stream);
                    if shared.set_policy(policy) {
                        self.tell(&shared, SettingsChanged, ctx);
                        self.host_if_owned(shared.stream.path(), ctx);
                    }
                }
                None => shared.end_all(EndReason::NotConfigured),
            }
        }
    }
}

impl Handler<Unpublished> for Registry {
    type Result = ();

    fn handle(&mut self, Unpublished { path }: Unpublished, ctx: &mut Self::Context) {
        if self.directory.find(&path).is_some() {
            self.feed(&path, RegistryEvent::Unpublished, ctx);
        }
    }
}

impl Handler<PathClosed> for Registry {
    type Result = ();

    fn handle(&mut self, closed: PathClosed, ctx: &mut Self::Context) {
        let Some(shared) = self.directory.find(&closed.path) else { return };
        self.directory.report_publisher(&shared);
        if shared.stream.key() != closed.key || !shared.is_over() {
            return;
        }
        self.feed(&closed.path, RegistryEvent::Closed, ctx);
        if shared.is_unused() {
            self.directory.remove(&shared);
            self.actors.remove(&closed.path);
        }
    }
}
