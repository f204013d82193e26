//! The path actor: feeds events to the core and executes its commands.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use actix::prelude::*;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tracing::debug;
use weft_proto::id::Epoch;
use weft_proto::media::Tracks;

use super::core::{Command, Core, Event, ReaderRefusal, ReaderRole, SessionId};
use super::directory::Directory;
use super::failover::HandOver;
use super::pulling::{SourceDemand, SourceDemandGone};
use super::refusal::{PublishError, SubscribeError};
use super::registry::{PathClosed, Registry, STANDBY_RANK, Unpublished};
use super::shared::{EndReason, PathShared, PublishTarget, PublisherEvent, PublisherSlot, ReaderSlot, SessionInfo};
use super::stall_detector::StallDetector;
use super::standbys::LocalStandby;
use crate::clock::Clock;
use crate::limits::{PATH_EVENTS_MAX, PATH_MAILBOX};

/// The actor of one path. Its state can be rebuilt from [`PathShared`].
pub(crate) struct PathActor {
    pub(super) core: Core,
    /// Commands from a rebuilt core, executed when the actor starts.
    first: Vec<Command>,
    pub(super) shared: Arc<PathShared>,
    registry: Addr<Registry>,
    pub(super) clock: Clock,
    pub(super) directory: Arc<Directory>,
    timer: Option<SpawnHandle>,
    publishing: HashMap<SessionId, PendingPublisher>,
    joining: HashMap<SessionId, PendingReader>,
}

struct PendingPublisher {
    info: SessionInfo,
    tracks: Tracks,
    role: PublisherRole,
    reply: oneshot::Sender<Result<AcceptedPublisher, PublishError>>,
}

struct PendingReader {
    slot: Arc<ReaderSlot>,
    reply: oneshot::Sender<Result<Arc<ReaderSlot>, SubscribeError>>,
    _keeps_path: Arc<()>,
}

/// The slot and event channel of an accepted publisher.
#[derive(Debug)]
pub(crate) struct AcceptedPublisher {
    pub(crate) slot: Arc<PublisherSlot>,
    pub(crate) events: mpsc::Receiver<PublisherEvent>,
}

/// Adds a publisher to this path.
#[derive(Message)]
#[rtype(result = "Result<AcceptedPublisher, PublishError>")]
pub(crate) struct Publish {
    pub(crate) id: SessionId,
    pub(crate) info: SessionInfo,
    pub(crate) tracks: Tracks,
    pub(crate) role: PublisherRole,
    /// The epoch in which this node was granted the path, unless another node owns it.
    pub(crate) epoch: Option<Epoch>,
}

/// The role that a publisher requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PublisherRole {
    /// The active publisher.
    Active,
    /// A standby. It becomes active immediately if this node owns the path and has no publisher.
    Standby { rank: u8, owned: bool },
    /// A source that another node still pulls. It waits until this node owns the path.
    SourceStandby,
    /// A relay of another node's publisher.
    Relayed,
    /// A filler, which plays while there is no other publisher.
    Filler,
}

/// Adds a reader to this path.
#[derive(Message)]
#[rtype(result = "Result<Arc<ReaderSlot>, SubscribeError>")]
pub(crate) struct Subscribe {
    pub(crate) id: SessionId,
    pub(crate) info: SessionInfo,
    pub(crate) role: ReaderRole,
}

/// A publisher or reader has ended.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) enum SessionGone {
    Publisher(SessionId),
    Reader(SessionId),
}

/// The path's committed owner has changed.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct OwnerChanged;

/// This node has started pulling the path's source.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct PullStarted;

/// The path's policy has changed; the new one is in [`PathShared`].
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct SettingsChanged;

impl PathActor {
    /// Creates the actor for a new path.
    pub(crate) fn new(shared: Arc<PathShared>, registry: Addr<Registry>, directory: Arc<Directory>) -> Self {
        let core = Core::new(shared.policy().life.clone());
        Self::with_core((core, Vec::new()), shared, registry, directory)
    }

    /// Creates a replacement for a lost actor.
    pub(crate) fn rebuild(shared: Arc<PathShared>, registry: Addr<Registry>, directory: Arc<Directory>) -> Self {
        let slot = shared.publisher.lock().clone();
        let relayed = slot.as_ref().is_some_and(|slot| slot.relayed);
        let publisher = slot.as_deref().map(standby);
        let standbys = shared.standbys.lock().iter().map(|slot| standby(slot)).collect();
        let readers: Vec<_> = shared.readers.lock().values().map(|slot| (slot.id, slot.role)).collect();
        let now = directory.clock.now();
        let core = Core::rebuild(shared.policy().life.clone(), publisher, standbys, relayed, readers, now);
        Self::with_core(core, shared, registry, directory)
    }

    fn with_core(
        (core, first): (Core, Vec<Command>),
        shared: Arc<PathShared>,
        registry: Addr<Registry>,
        directory: Arc<Directory>,
    ) -> Self {
        let (publishing, joining) = (HashMap::new(), HashMap::new());
        Self { core, first, shared, registry, clock: directory.clock, directory, timer: None, publishing, joining }
    }

    pub(super) fn feed(&mut self, event: Event, ctx: &mut Context<Self>) {
        let commands = self.core.handle(event, self.clock.now());
        self.execute(commands, ctx);
        self.directory.report_publisher(&self.shared);
    }

    fn execute(&mut self, commands: Vec<Command>, ctx: &mut Context<Self>) {
        for command in commands {
            match command {
                Command::Accept(id) => self.accept(id),
                Command::RefusePublisher(id) => {
                    if let Some(publishing) = self.publishing.remove(&id) {
                        let _ = publishing.reply.send(Err(PublishError::AlreadyPublished));
                    }
                }
                Command::Replace(id) => self.replace(id),
                Command::StandBy(id) => self.accept(id),
                Command::TakeOver(id) => self.take_over(id),
                Command::Demote(id) => self.demote(id),
                Command::HandOver => self.registry.do_send(HandOver { path: self.shared.stream.path().clone() }),
                Command::Attach(id) => self.attach(id),
                Command::Wait(_) => {}
                Command::RefuseReader(id, refusal) => self.refuse_reader(id, refusal),
                Command::EndReaders => self.shared.end_readers(EndReason::PublisherGone),
                Command::Demand => self.demand(),
                Command::DemandGone if self.has_successor() => {}
                Command::DemandGone => {
                    self.notify_publisher(PublisherEvent::DemandGone);
                    self.end_relay();
                    let path = self.shared.stream.path().clone();
                    self.registry.do_send(SourceDemandGone { path });
                }
                Command::EndRelay => self.end_relay(),
                Command::Arm(at) => {
                    let delay = at.since(self.clock.now());
                    let armed = ctx.run_later(delay, |actor, ctx| actor.feed(Event::Timer, ctx));
                    if let Some(old) = self.timer.replace(armed) {
                        ctx.cancel_future(old);
                    }
                }
                Command::Close => {
                    let stream = &self.shared.stream;
                    self.registry.do_send(PathClosed { path: stream.path().clone(), key: stream.key() });
                }
            }
        }
    }

    /// Requests a publisher, by starting either a relay or the source.
    fn demand(&self) {
        let path = self.shared.stream.path();
        debug!(%path, "publisher wanted");
        match self.directory.relays.get().filter(|_| self.is_elsewhere()) {
            Some(relays) => relays.want(self.shared.clone()),
            None if self.shared.policy().source.is_some() => {
                self.registry.do_send(SourceDemand { path: path.clone(), is_delegated: false });
            }
            None => {}
        }
    }

    /// Whether the path was removed and created again while this actor had a timer. Its source and relay are then another's.
    fn has_successor(&self) -> bool {
        self.directory.find(self.shared.stream.path()).is_some_and(|current| !Arc::ptr_eq(&current, &self.shared))
    }

    fn end_relay(&self) {
        if let Some(relays) = self.directory.relays.get() {
            relays.forget(self.shared.stream.path());
        }
    }

    fn accept(&mut self, id: SessionId) {
        let Some(PendingPublisher { info, tracks, role, reply }) = self.publishing.remove(&id) else { return };
        let (sender, events) = mpsc::channel(PATH_EVENTS_MAX);
        let stream = &self.shared.stream;
        let waits = self.core.publisher() != Some(id);
        let target = match role {
            _ if waits => self.target_of_standby(tracks),
            PublisherRole::Relayed => PublishTarget::new(stream.clone(), stream.begin_relay(tracks)),
            _ => PublishTarget::new(stream.clone(), stream.begin(tracks)),
        };
        let slot = Arc::new(PublisherSlot {
            id,
            info,
            since: self.clock.wall(),
            events: sender,
            ended: Default::default(),
            reader_joined: Default::default(),
            stall_detector: StallDetector::begin(self.clock.now()),
            video_detector: StallDetector::for_video(self.clock.now()),
            health: Mutex::new(super::InputHealth::begin(self.clock.now())),
            relayed: role == PublisherRole::Relayed,
            is_filler: role == PublisherRole::Filler,
            is_source: role == PublisherRole::SourceStandby,
            is_due: AtomicBool::new(false),
            rank: role.rank(),
            target: Mutex::new(target),
        });
        if waits {
            self.shared.standbys.lock().push(slot.clone());
        } else {
            *self.shared.publisher.lock() = Some(slot.clone());
        }
        // If the session has ended by now, dropping the reply notifies the registry, which sends `SessionGone`.
        let _ = reply.send(Ok(AcceptedPublisher { slot, events }));
    }

    fn replace(&self, id: SessionId) {
        let mut publisher = self.shared.publisher.lock();
        if let Some(slot) = publisher.take_if(|slot| slot.id == id) {
            slot.end(EndReason::Replaced);
        }
    }

    fn attach(&mut self, id: SessionId) {
        let Some(PendingReader { slot, reply, _keeps_path }) = self.joining.remove(&id) else { return };
        self.shared.readers.lock().insert(id, slot.clone());
        if let Some(publisher) = &*self.shared.publisher.lock() {
            publisher.reader_joined.wake();
        }
        let _ = reply.send(Ok(slot));
    }

    fn refuse_reader(&mut self, id: SessionId, refusal: ReaderRefusal) {
        let Some(joining) = self.joining.remove(&id) else { return };
        let error = match refusal {
            ReaderRefusal::NoStream => SubscribeError::NoStream,
            ReaderRefusal::TooManyReaders => SubscribeError::TooManyReaders,
        };
        let _ = joining.reply.send(Err(error));
    }

    /// Whether another node owns the path.
    pub(super) fn is_elsewhere(&self) -> bool {
        self.directory.is_elsewhere(self.shared.stream.path())
    }

    fn notify_publisher(&self, event: PublisherEvent) {
        if let Some(slot) = &*self.shared.publisher.lock() {
            let _ = slot.events.try_send(event);
        }
    }

    /// Records that a pending message from the registry has arrived.
    pub(super) fn arrived(&self) {
        self.shared.pending.fetch_sub(1, Ordering::AcqRel);
        if self.shared.panic_next.swap(false, Ordering::AcqRel) {
            panic!("panic injected by a test");
        }
    }
}

impl PublisherRole {
    /// Publishers that are not standbys have the best rank.
    const fn rank(self) -> u8 {
        match self {
            Self::Standby { rank, .. } => rank,
            Self::SourceStandby => STANDBY_RANK.get(),
            Self::Active | Self::Relayed | Self::Filler => 0,
        }
    }
}

/// The core's view of a publisher.
fn standby(slot: &PublisherSlot) -> LocalStandby {
    LocalStandby { id: slot.id, identity: slot.info.identity.clone(), rank: slot.rank }
}

impl Actor for PathActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(PATH_MAILBOX);
        let first = core::mem::take(&mut self.first);
        self.execute(first, ctx);
    }
}

impl Handler<Publish> for PathActor {
    type Result = ResponseFuture<Result<AcceptedPublisher, PublishError>>;

    fn handle(&mut self, message: Publish, ctx: &mut Self::Context) -> Self::Result {
        self.arrived();
        let Publish { id, info, tracks, mut role, epoch } = message;
        if epoch.is_some_and(|epoch| !self.shared.stream.accept_grant(epoch)) {
            match &mut role {
                PublisherRole::Standby { owned, .. } => *owned = false,
                _ => return Box::pin(std::future::ready(Err(PublishError::Unavailable))),
            }
        }
        match role {
            PublisherRole::Filler if self.core.publisher().is_some() && !self.core.relayed => {
                return Box::pin(std::future::ready(Err(PublishError::AlreadyPublished)));
            }
            PublisherRole::Filler | PublisherRole::Standby { owned: false, .. } | PublisherRole::SourceStandby => {}
            _ => self.end_filler(ctx),
        }
        let identity = info.identity.clone();
        let (reply, answer) = oneshot::channel();
        self.publishing.insert(id, PendingPublisher { info, tracks, role, reply });
        let silent_for = self.shared.silent_for(self.clock.now());
        let event = match role {
            PublisherRole::Active | PublisherRole::Filler => Event::Publish { id, identity, silent_for },
            PublisherRole::Standby { rank, owned } => Event::StandBy { id, identity, rank, owned },
            PublisherRole::SourceStandby => Event::StandBy { id, identity, rank: role.rank(), owned: false },
            PublisherRole::Relayed => Event::Relay { id },
        };
        self.feed(event, ctx);
        self.follow_owner(ctx);
        Box::pin(async { answer.await.unwrap_or(Err(PublishError::Unavailable)) })
    }
}

impl Handler<Subscribe> for PathActor {
    type Result = ResponseFuture<Result<Arc<ReaderSlot>, SubscribeError>>;

    fn handle(&mut self, message: Subscribe, ctx: &mut Self::Context) -> Self::Result {
        let keeps_path = self.shared.waiting_readers.clone();
        self.arrived();
        let Subscribe { id, info, role } = message;
        let (reply, answer) = oneshot::channel();
        let (ended, skipped, drain, is_counted_elsewhere, tolerates_delay) = Default::default();
        let slot =
            Arc::new(ReaderSlot { id, info, role, ended, skipped, drain, is_counted_elsewhere, tolerates_delay });
        self.joining.insert(id, PendingReader { slot, reply, _keeps_path: keeps_path });
        let elsewhere = self.is_elsewhere();
        self.feed(Event::Subscribe { id, role, elsewhere }, ctx);
        if role != ReaderRole::Internal {
            self.directory.report_reader(&self.shared);
        }
        Box::pin(async { answer.await.unwrap_or(Err(SubscribeError::Unavailable)) })
    }
}

impl Handler<OwnerChanged> for PathActor {
    type Result = ();

    fn handle(&mut self, _: OwnerChanged, ctx: &mut Self::Context) {
        self.arrived();
        if self.is_elsewhere() {
            self.feed(Event::Elsewhere, ctx);
        }
    }
}

impl Handler<PullStarted> for PathActor {
    type Result = ();

    fn handle(&mut self, _: PullStarted, ctx: &mut Self::Context) {
        self.arrived();
        self.feed(Event::Pulled, ctx);
    }
}

impl Handler<SettingsChanged> for PathActor {
    type Result = ();

    fn handle(&mut self, _: SettingsChanged, ctx: &mut Self::Context) {
        self.arrived();
        let settings = self.shared.policy().life.clone();
        self.feed(Event::Settings(settings), ctx);
    }
}

impl Handler<SessionGone> for PathActor {
    type Result = ();

    fn handle(&mut self, message: SessionGone, ctx: &mut Self::Context) {
        self.arrived();
        match message {
            SessionGone::Publisher(id) => {
                // The session has tried this on its own thread, but this actor may just have been moving the slot.
                self.shared.remove_publisher(id);
                self.report_ready(ctx);
                let was_active = self.core.publisher() == Some(id) && !self.core.relayed;
                let was_relay = self.core.publisher() == Some(id) && self.core.relayed;
                self.feed(Event::PublisherGone { id }, ctx);
                if was_relay
                    && self.shared.has_left_elsewhere()
                    && let Some(held) = self.shared.stream.since_relayed(self.clock.now())
                {
                    self.feed(Event::HeldElsewhere(held), ctx);
                }
                if was_active && self.core.publisher().is_none() {
                    self.shared.left_at.send_replace(self.shared.stream.live(self.clock.now()));
                }
                if self.core.publisher().is_none() && self.is_elsewhere() {
                    self.feed(Event::Elsewhere, ctx);
                } else if self.core.publisher().is_none() {
                    self.registry.do_send(Unpublished { path: self.shared.stream.path().clone() });
                }
            }
            SessionGone::Reader(id) => {
                self.joining.remove(&id);
                self.feed(Event::ReaderGone { id }, ctx);
            }
        }
    }
}
