//! Executes the commands of the registry's and the paths' cores on the real member, as their actors do. Messages wait for
//! a random time, so that responses, session ends and timers arrive in any order.

use std::sync::Arc;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::task::spawn_local;
use tokio::time::sleep;
use weft_proto::id::{Epoch, PathName};

use super::checker::Checker;
use super::net::SimTransport;
use super::registry::{SimMessage, SimPath, SimPublisher, SimRegistry};
use crate::membership::Member;
use crate::ownership::{ClaimError, OwnedBy, PathOwnership, PublisherKind};
use crate::path::{
    CHECK_INTERVAL, Command, Event, Identity, PathSettings, PathView, ReaderRole, RegistryCommand, RegistryEvent,
    SessionId,
};

/// The reader hold time, kept short because runs are short.
const HOLD: Duration = Duration::from_millis(300);

/// How long a node takes to ask the others how far a path has got.
const QUERY_TIME: Duration = Duration::from_millis(5);

/// The registry and the path actors of one process.
#[derive(Clone)]
pub(super) struct SimNode {
    pub(super) member: Member<SimTransport>,
    pub(super) registry: Arc<SimRegistry>,
    pub(super) checker: Checker,
}

impl SimNode {
    /// Starts the mailbox and the periodic checks. `pull` is called for each source that the node is assigned.
    pub(super) fn start(&self, seed: u64, pull: impl Fn(PathName, Epoch) + 'static) {
        let this = self.clone();
        spawn_local(async move {
            let mut rng = SmallRng::seed_from_u64(seed);
            loop {
                this.registry.has_mail.notified().await;
                sleep(Duration::from_millis(rng.random_range(0..20))).await;
                let messages = std::mem::take(&mut this.registry.paths.lock().mailbox);
                for (path, message) in messages {
                    match message {
                        SimMessage::Event(event) => this.feed(&path, event),
                        SimMessage::Pull(epoch) => pull(path, epoch),
                        SimMessage::Left(id) => this.unpublish(&path, id),
                    }
                }
            }
        });
        let this = self.clone();
        spawn_local(async move {
            loop {
                sleep(CHECK_INTERVAL).await;
                this.check();
            }
        });
    }

    fn check(&self) {
        let state = self.member.consensus().state();
        let awaited = state.read().paths().with_standbys_concerning(self.member.id()).cloned().collect();
        let paths = self.registry.paths.lock().core.paths_to_check(awaited);
        for path in paths {
            self.feed(&path, RegistryEvent::Check);
            if let Some((id, publisher)) = self.registry.active(&path)
                && publisher.is_stalled
            {
                self.tell(&path, Event::Stalled { id });
            }
        }
    }

    /// Claims a path and adds a publisher. With a rank above 0, it stands by if the path has another one.
    pub(super) async fn publish(&self, path: &PathName, kind: PublisherKind, rank: u8) -> Option<SessionId> {
        let acked_index = self.checker.acked_index();
        self.registry.paths.lock().core.begin_claim(path);
        let claimed = self.member.claim(path, kind, self.settings(path).override_publisher && rank == 0).await;
        self.registry.paths.lock().core.end_claim(path);
        match claimed {
            Ok(epoch) => {
                // A path that the node still holds needs no commit, and its epoch was already reported.
                if self.registry.paths.lock().record_grant(path, epoch) {
                    self.checker.owns(acked_index, self.member.id(), path, epoch);
                }
                self.admit(path, Some(epoch), rank).await
            }
            Err(ClaimError::Owned(_)) if rank > 0 => self.admit(path, None, rank).await,
            Err(ClaimError::NoQuorum) => {
                self.checker.count("claims without quorum");
                None
            }
            Err(_) => None,
        }
    }

    /// Adds a publisher whose claim has ended. Returns its id, unless it is refused.
    pub(super) async fn admit(&self, path: &PathName, grant: Option<Epoch>, rank: u8) -> Option<SessionId> {
        let id = self.open(path);
        self.registry.paths.lock().core.watch(path);
        let owned = match grant {
            Some(grant) => self.begin_epoch(path, grant).await,
            None => false,
        };
        let identity = Identity { user: id.0.to_string(), address: None };
        let event = match rank {
            0 if !owned => return None,
            0 => Event::Publish { id, identity, silent_for: Duration::ZERO },
            rank => Event::StandBy { id, identity, rank, owned },
        };
        self.change(path, |live| live.publishers.insert(id, SimPublisher { rank, ..SimPublisher::default() }));
        self.tell(path, event);
        self.has_publisher(path, id).then_some(id)
    }

    /// Offers a grant to the guard before and after the query of the other nodes. Returns whether the node may publish.
    async fn begin_epoch(&self, path: &PathName, grant: Epoch) -> bool {
        self.change(path, |live| live.pending += 1);
        self.registry.paths.lock().guard(path).accept_grant(grant);
        sleep(QUERY_TIME).await;
        self.change(path, |live| live.pending -= 1);
        let is_accepted = self.registry.paths.lock().guard(path).accept_grant(grant);
        if !is_accepted {
            self.checker.count("grants refused");
        }
        is_accepted
    }

    /// Changes a path, if it is live.
    fn change<R>(&self, path: &PathName, change: impl FnOnce(&mut SimPath) -> R) {
        if let Some(live) = self.registry.paths.lock().live.get_mut(path) {
            change(live);
        }
    }

    /// Whether a publisher is still connected.
    pub(super) fn has_publisher(&self, path: &PathName, id: SessionId) -> bool {
        self.registry.paths.lock().live.get(path).is_some_and(|live| live.publishers.contains_key(&id))
    }

    fn unpublish(&self, path: &PathName, id: SessionId) {
        let left = self.registry.paths.lock().live.get_mut(path).and_then(|live| live.publishers.remove(&id));
        if left.is_none() {
            return;
        }
        self.tell(path, Event::PublisherGone { id });
        let view = self.view(path);
        if view.active_rank.is_none() && view.agreed.owner != OwnedBy::Other {
            self.feed(path, RegistryEvent::Unpublished);
        }
    }

    /// Adds a reader. Returns its id, unless it is refused.
    pub(super) fn subscribe(&self, path: &PathName) -> Option<SessionId> {
        let id = self.open(path);
        self.tell(path, Event::Subscribe { id, role: ReaderRole::Viewer, elsewhere: false });
        self.registry.paths.lock().live.get(path)?.readers.get(&id).copied()
    }

    pub(super) fn unsubscribe(&self, path: &PathName, id: SessionId) {
        if self.registry.paths.lock().live.get_mut(path).is_some_and(|live| live.readers.remove(&id)) {
            self.tell(path, Event::ReaderGone { id });
        }
    }

    /// Finds or creates a path, and returns the id for a new session.
    fn open(&self, path: &PathName) -> SessionId {
        let mut paths = self.registry.paths.lock();
        paths.live.entry(path.clone()).or_insert_with(|| SimPath::new(self.settings(path)));
        paths.next_session += 1;
        SessionId(paths.next_session)
    }

    /// Half of the paths do not allow publisher override, and half of the nodes fail back.
    fn settings(&self, path: &PathName) -> PathSettings {
        PathSettings {
            override_publisher: path.as_str().bytes().last().is_some_and(|byte| byte % 2 == 0),
            standby_return: self.member.id().0.is_multiple_of(2),
            reader_hold: HOLD,
            ..PathSettings::default()
        }
    }

    pub(super) fn view(&self, path: &PathName) -> PathView {
        let agreed = PathOwnership::of(&self.member.consensus().state().read(), self.member.id(), path);
        self.registry.paths.lock().view(path, agreed)
    }

    /// Passes an event to the registry's core, and executes the commands.
    fn feed(&self, path: &PathName, event: RegistryEvent) {
        if event == RegistryEvent::Closed && !self.remove_if_unused(path) {
            return;
        }
        let view = self.view(path);
        let commands = self.registry.paths.lock().core.handle(path, event, &view, self.member.now());
        commands.into_iter().for_each(|command| self.execute(path, command));
    }

    fn remove_if_unused(&self, path: &PathName) -> bool {
        let live = &mut self.registry.paths.lock().live;
        let is_unused = |live: &SimPath| live.publishers.is_empty() && live.readers.is_empty() && live.pending == 0;
        live.get(path).is_some_and(is_unused) && live.remove(path).is_some()
    }

    fn execute(&self, path: &PathName, command: RegistryCommand) {
        self.checker.count(match command {
            RegistryCommand::Register(_) => "takeover: registrations",
            RegistryCommand::Unregister => "takeover: registrations withdrawn",
            RegistryCommand::ClaimForStandby => "takeover: claims for standbys",
            RegistryCommand::Reclaim => "takeover: reclaims",
            RegistryCommand::Activate(_) => "takeover: promotions",
            RegistryCommand::Demote => "takeover: demotions",
            RegistryCommand::HandOver => "takeover: handovers",
            RegistryCommand::FailBack => "takeover: failbacks",
            _ => "takeover: other commands",
        });
        match command {
            RegistryCommand::Unregister => self.member.spawn_stand_down(path.clone()),
            RegistryCommand::HandOver | RegistryCommand::FailBack => _ = self.member.hand_over(path),
            RegistryCommand::LetGo => self.member.let_go(path),
            RegistryCommand::Renew(epoch) => _ = self.registry.paths.lock().guard(path).accept_grant(epoch),
            RegistryCommand::Demote if self.view(path).agreed.owner == OwnedBy::Other => self.tell(path, Event::Passed),
            RegistryCommand::ConfirmGrant(epoch) if self.member.held(path) == Some(epoch) => {
                self.registry.post(path, SimMessage::Event(RegistryEvent::GrantConfirmed(epoch)));
            }
            RegistryCommand::ConfirmLoss if !self.member.is_serving(path) => {
                self.registry.post(path, SimMessage::Event(RegistryEvent::LossConfirmed));
            }
            RegistryCommand::Register(rank) => self.request(path, async move |this, path| {
                // A failure is retried on the next check.
                let _ = this.member.stand_by(path, rank).await;
                RegistryEvent::Finished
            }),
            RegistryCommand::ClaimForStandby => {
                self.request(path, async |this, path| RegistryEvent::ClaimedForStandby(this.claim(path).await));
            }
            RegistryCommand::Reclaim => self.request(path, async |this, path| match this.member.held(path) {
                Some(epoch) => RegistryEvent::Reclaimed(Some(epoch)),
                None => RegistryEvent::Reclaimed(this.claim(path).await),
            }),
            RegistryCommand::Activate(epoch) => self.request(path, async move |this, path| {
                this.open(path);
                if this.begin_epoch(path, epoch).await {
                    this.tell(path, Event::Turn);
                }
                RegistryEvent::Finished
            }),
            RegistryCommand::Demote
            | RegistryCommand::ConfirmGrant(_)
            | RegistryCommand::ConfirmLoss
            | RegistryCommand::KeepSource => {}
        }
    }

    /// Runs a command in its own task, and passes the result to the registry's core.
    fn request(&self, path: &PathName, request: impl AsyncFnOnce(&Self, &PathName) -> RegistryEvent + 'static) {
        let this = self.clone();
        let path = path.clone();
        spawn_local(async move {
            let event = request(&this, &path).await;
            this.feed(&path, event);
        });
    }

    async fn claim(&self, path: &PathName) -> Option<Epoch> {
        let epoch = self.member.claim(path, PublisherKind::Pushed, false).await.ok()?;
        self.registry.paths.lock().record_grant(path, epoch);
        Some(epoch)
    }

    /// Passes an event to a path's core, and executes the commands.
    fn tell(&self, path: &PathName, event: Event) {
        let commands = {
            let mut paths = self.registry.paths.lock();
            let Some(live) = paths.live.get_mut(path) else { return };
            let ready = live.ready().map(|(id, _)| id).collect();
            live.core.handle(Event::Ready(ready), self.member.now());
            live.core.handle(event, self.member.now())
        };
        for command in commands {
            match command {
                Command::Attach(id) => self.change(path, |live| live.readers.insert(id)),
                Command::StandBy(_) => self.checker.count("standbys"),
                Command::Replace(id) => {
                    self.checker.count("publishers replaced here");
                    self.registry.end(path, id);
                }
                Command::RefusePublisher(id) => {
                    self.checker.count("publishers refused here");
                    self.change(path, |live| live.publishers.remove(&id));
                }
                Command::EndReaders => {
                    self.checker.count("reader holds expired");
                    self.change(path, |live| live.readers.clear());
                }
                Command::HandOver => _ = self.member.hand_over(path),
                Command::Close => self.registry.post(path, SimMessage::Event(RegistryEvent::Closed)),
                Command::Arm(at) => {
                    let this = self.clone();
                    let path = path.clone();
                    spawn_local(async move {
                        sleep(at.since(this.member.now())).await;
                        this.tell(&path, Event::Timer);
                    });
                }
                _ => {}
            }
        }
    }
}
