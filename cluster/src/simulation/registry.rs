//! A node's registry without actix. It executes the decisions of the real [`ClaimTracker`] and [`Core`] as the registry
//! and path actors do, but has no media or mailboxes. Claim responses, session ends and timers still arrive in any
//! order, because each waits in its own task.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use weft_proto::id::{Epoch, PathName};
use weft_proto::time::Now;
use weft_proto::wire::load::RecordKey;

use super::checker::{Checker, sources};
use super::failover::{FailoverNode, failover_path};
use super::sites::{site_rule, site_source};
use crate::membership::OwnershipEvents;
use crate::ownership::{LOCAL_EPOCH, NodeId, SourceRule};
use crate::path::{ClaimTracker, Command, Core, Event, Identity, PathSettings, ReaderRole, SessionId};

/// The registry of one process.
#[derive(Default)]
pub(super) struct SimRegistry {
    /// The node that this registry belongs to.
    node: Option<NodeId>,
    inner: Mutex<Inner>,
    pub(super) failover: Arc<Mutex<FailoverNode>>,
}

#[derive(Default)]
struct Inner {
    claim_tracker: ClaimTracker,
    live: BTreeMap<PathName, SimPath>,
    /// The highest epoch seen on this node for each path.
    heard: BTreeMap<PathName, Epoch>,
    next_session: u64,
    assigned: Vec<(PathName, Epoch)>,
}

/// A path in use.
struct SimPath {
    core: Core,
    epoch: Epoch,
    /// Sessions that were told to end but are still attached.
    ended: BTreeSet<SessionId>,
    /// Sessions that are attached.
    sessions: BTreeSet<SessionId>,
}

/// Effects for the caller to apply.
#[derive(Default)]
pub(super) struct Effects {
    /// The node no longer serves the path.
    pub(super) let_go: bool,
    /// When to send the core a timer event.
    pub(super) timer: Option<Now>,
}

/// The reader hold time, kept short because runs are short.
const HOLD: Duration = Duration::from_millis(300);

/// Half of the paths do not allow publisher override.
fn settings(path: &PathName) -> PathSettings {
    let keeps = path.as_str().bytes().last().is_some_and(|byte| byte % 2 == 1);
    PathSettings { override_publisher: !keeps, reader_hold: HOLD, ..PathSettings::default() }
}

impl SimRegistry {
    pub(super) fn of(node: NodeId) -> Self {
        Self { node: Some(node), ..Self::default() }
    }

    /// Registers a new publisher. Returns whether its claim may take the path from another node.
    pub(super) fn ask(&self, path: &PathName) -> bool {
        self.inner.lock().claim_tracker.begin_claim(path, &settings(path))
    }

    /// Handles a failed claim.
    pub(super) fn refused(&self, path: &PathName) {
        self.inner.lock().claim_tracker.end_claim(path);
    }

    /// Handles a granted claim. Returns the session, if the path accepts it, and whether the epoch is new to this node.
    pub(super) fn claimed(
        &self,
        path: &PathName,
        epoch: Epoch,
        who: u64,
        now: Now,
        checker: &Checker,
    ) -> (Option<SessionId>, bool, Effects) {
        let mut inner = self.inner.lock();
        inner.claim_tracker.end_claim(path);
        // A path that the node still holds needs no commit, and its epoch was already reported.
        let is_new = inner.heard.get(path).is_none_or(|heard| *heard < epoch);
        let (id, effects) = inner.publish(path, epoch, who, now, checker);
        (id, is_new, effects)
    }

    /// Starts pulling a source that the cluster assigned to the node.
    pub(super) fn pull(
        &self,
        path: &PathName,
        epoch: Epoch,
        now: Now,
        checker: &Checker,
    ) -> (Option<SessionId>, Effects) {
        self.inner.lock().publish(path, epoch, SOURCE_PUBLISHER, now, checker)
    }

    /// The epoch at which a session publishes, or `None` if it was told to end.
    pub(super) fn publishes(&self, path: &PathName, id: SessionId) -> Option<Epoch> {
        let inner = self.inner.lock();
        let live = inner.live.get(path)?;
        (live.sessions.contains(&id) && !live.ended.contains(&id)).then_some(live.epoch)
    }

    /// Handles the end of a session.
    pub(super) fn gone(&self, path: &PathName, id: SessionId, publishes: bool, now: Now, checker: &Checker) -> Effects {
        let mut inner = self.inner.lock();
        let Some(live) = inner.live.get_mut(path) else { return Effects::default() };
        live.sessions.remove(&id);
        live.ended.remove(&id);
        let event = if publishes { Event::PublisherGone { id } } else { Event::ReaderGone { id } };
        let mut effects = inner.feed(path, event, now, checker);
        let unpublished = inner.live.get(path).filter(|live| publishes && live.core.publisher().is_none());
        if unpublished.is_some() && inner.claim_tracker.should_release_unpublished(path, false, &settings(path)) {
            effects.let_go = true;
        }
        effects
    }

    /// Adds a reader.
    pub(super) fn subscribe(&self, path: &PathName, now: Now, checker: &Checker) -> (Option<SessionId>, Effects) {
        let mut inner = self.inner.lock();
        let id = inner.session();
        inner.live.entry(path.clone()).or_insert_with(|| SimPath::new(path));
        let event = Event::Subscribe { id, role: ReaderRole::Viewer, elsewhere: false };
        let effects = inner.feed(path, event, now, checker);
        let attached = inner.live.get(path).is_some_and(|live| live.sessions.contains(&id));
        (attached.then_some(id), effects)
    }

    /// Fires a path's timer.
    pub(super) fn timer(&self, path: &PathName, now: Now, checker: &Checker) -> Effects {
        let mut inner = self.inner.lock();
        if inner.live.contains_key(path) { inner.feed(path, Event::Timer, now, checker) } else { Effects::default() }
    }

    /// Takes the paths assigned to the node since the last call.
    pub(super) fn take_assigned(&self) -> Vec<(PathName, Epoch)> {
        std::mem::take(&mut self.inner.lock().assigned)
    }
}

/// The publisher id used for pulled sources.
const SOURCE_PUBLISHER: u64 = u64::MAX;

impl SimPath {
    fn new(path: &PathName) -> Self {
        let core = Core::new(settings(path));
        Self { core, epoch: Epoch::default(), ended: BTreeSet::new(), sessions: BTreeSet::new() }
    }
}

impl Inner {
    fn session(&mut self) -> SessionId {
        self.next_session += 1;
        SessionId(self.next_session)
    }

    fn publish(
        &mut self,
        path: &PathName,
        epoch: Epoch,
        who: u64,
        now: Now,
        checker: &Checker,
    ) -> (Option<SessionId>, Effects) {
        let id = self.session();
        let live = self.live.entry(path.clone()).or_insert_with(|| SimPath::new(path));
        live.epoch = live.epoch.max(epoch);
        self.record_epoch(path, epoch);
        let identity = Identity { user: who.to_string(), address: None };
        let effects = self.feed(path, Event::Publish { id, identity, silent_for: Duration::ZERO }, now, checker);
        let accepted = self.live.get(path).is_some_and(|live| live.sessions.contains(&id));
        (accepted.then_some(id), effects)
    }

    /// Keeps the highest epoch, regardless of arrival order.
    fn record_epoch(&mut self, path: &PathName, epoch: Epoch) {
        let heard = self.heard.entry(path.clone()).or_default();
        *heard = epoch.max(*heard);
    }

    /// Feeds an event to the core and executes its commands as a path actor would.
    fn feed(&mut self, path: &PathName, event: Event, now: Now, checker: &Checker) -> Effects {
        let mut effects = Effects::default();
        let Some(live) = self.live.get_mut(path) else { return effects };
        for command in live.core.handle(event, now) {
            match command {
                Command::Accept(id) | Command::Attach(id) => drop(live.sessions.insert(id)),
                Command::Replace(id) => {
                    checker.count("publishers replaced here");
                    live.ended.insert(id);
                }
                Command::RefusePublisher(_) => checker.count("publishers refused here"),
                Command::EndReaders => {
                    checker.count("reader holds expired");
                    live.sessions.clear();
                }
                Command::Arm(at) => effects.timer = Some(at),
                Command::Close if live.sessions.is_empty() => {
                    effects.let_go = self.claim_tracker.should_release_closed(path);
                    self.live.remove(path);
                    return effects;
                }
                _ => {}
            }
        }
        effects
    }
}

impl OwnershipEvents for SimRegistry {
    fn lost(&self, path: &PathName, _: Epoch, owner: Option<NodeId>) {
        assert!(owner.is_none() || owner != self.node, "{path} was reported lost to this node itself ({owner:?})");
        // A box that was refused as a copy stops what it has started without an uplink.
        assert!(
            *path != site_source() || owner.is_none() && self.inner.lock().heard.get(path) == Some(&LOCAL_EPOCH),
            "the edge stopped its source, which no other node may pull"
        );
        if *path == failover_path() {
            return self.failover.lock().lost();
        }
        if let Some(live) = self.inner.lock().live.get_mut(path)
            && let Some(publisher) = live.core.publisher()
        {
            live.ended.insert(publisher);
        }
    }

    fn renewed(&self, path: &PathName, epoch: Epoch) {
        let mut inner = self.inner.lock();
        inner.record_epoch(path, epoch);
        if let Some(live) = inner.live.get_mut(path) {
            live.epoch = live.epoch.max(epoch);
        }
    }

    fn assigned(&self, path: &PathName, epoch: Epoch) -> bool {
        if *path == failover_path() {
            return self.failover.lock().has_standby();
        }
        let mut inner = self.inner.lock();
        inner.record_epoch(path, epoch);
        // Always-on sources are never released.
        if !sources().contains(path) && *path != site_source() {
            inner.assigned.push((path.clone(), epoch));
        }
        true
    }

    fn sources(&self) -> Arc<[PathName]> {
        sources().into_iter().chain([site_source()]).collect()
    }

    fn source_rule(&self, path: &PathName) -> Option<SourceRule> {
        if *path == site_source() {
            return Some(site_rule());
        }
        sources()
            .contains(path)
            .then(|| SourceRule { recording: Some(record_folder().target(path)), ..SourceRule::default() })
    }
}

/// The folder in which the sources are recorded.
pub(super) fn record_folder() -> RecordKey {
    RecordKey::of_folder(&["recordings"])
}
