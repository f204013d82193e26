//! Reports session events to the node's hooks, its audit trail and its usage.

use std::fmt;
use std::sync::Arc;

use weft_proto::id::PathName;

use super::{SessionRecord, SessionStatus, StopReason};
use crate::audit::{AuditAct, AuditEvent, AuditTrail, AuditedSession};
use crate::auth::Action;
use crate::hooks::{ActiveHook, HookClient, Hooks, SessionHooks};
use crate::session::Services;
use crate::session::permit::Role;
use crate::usage::{SessionMeter, TrafficKind};

/// The receivers of a session's changes.
pub(super) struct SessionObservers {
    hooks: SessionHooks,
    trail: Arc<AuditTrail>,
    /// The path and the user, while the session reads.
    watching: Option<((PathName, String), AuditedSession)>,
    meter: Arc<SessionMeter>,
    /// Whether it gets recordings while it has no role.
    is_replay: bool,
}

/// A hook's command may hold the meter for much longer.
impl Drop for SessionObservers {
    fn drop(&mut self) {
        self.meter.set_activity(None);
    }
}

impl fmt::Debug for SessionObservers {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.hooks.fmt(formatter)
    }
}

impl<D: ?Sized> SessionRecord<D> {
    /// Reports the session's path and role to the hooks and the trail, from now until the record is dropped.
    pub fn attach_hooks(&self, services: &Services) {
        let signal = self.stop.clone();
        let stop = Arc::new(move || signal.raise(StopReason::CommandStopped));
        let hooks = SessionHooks::new(services.hooks.clone(), stop);
        let meter = services.hooks.usage.meter(self.kind.protocol, self.counters.clone());
        let trail = services.audit.clone();
        *self.hooks.lock() = Some(SessionObservers { hooks, trail, watching: None, meter, is_replay: false });
        self.update_hooks();
    }

    /// Counts what it gets as a replay from now on, except while it reads the live stream.
    pub fn begin_replay(&self) {
        self.hooks.lock().iter_mut().for_each(|observers| observers.is_replay = true);
        self.update_hooks();
    }

    /// Notes a request of a viewer that has no connection. Its time counts only up to the last one.
    pub fn note_request(&self) {
        self.with_meter(SessionMeter::note_request);
    }

    /// Declares that the session only accompanies a viewer's media, so that its time is not counted again.
    pub fn set_untimed(&self) {
        self.with_meter(|meter| meter.set_counted_elsewhere(true));
    }

    pub(in crate::session) fn with_meter(&self, action: impl FnOnce(&SessionMeter)) {
        if let Some(observers) = &*self.hooks.lock() {
            action(&observers.meter);
        }
    }

    /// Starts `runOnConnect` for the connection that carries the session.
    pub(in crate::session) fn connect_hook(&self, hooks: &Arc<Hooks>) -> Option<Box<ActiveHook>> {
        let (kind, id) = (self.kind.protocol.to_lowercase() + "Conn", self.parent.unwrap_or(self.id).to_string());
        let meter = self.hooks.lock().as_ref().map(|observers| observers.meter.clone());
        hooks.connected(HookClient { kind, id, peer: Some(self.peer), meter, ..HookClient::default() })
    }

    pub(super) fn update_hooks(&self) {
        let Some(SessionObservers { hooks, trail, watching, meter, is_replay }) = &mut *self.hooks.lock() else {
            return;
        };
        let SessionStatus { role, path, query, user, .. } = self.status();
        let Ok(path) = PathName::new(&path) else { return };
        let traffic = match role {
            Some(Role::Publisher) => Some(TrafficKind::Inbound),
            Some(Role::Reader) => Some(TrafficKind::Viewers),
            None => is_replay.then_some(TrafficKind::Replays),
        };
        meter.set_activity(traffic.map(|kind| (&path, kind)));
        let is_reading = role == Some(Role::Reader);
        let subject = is_reading.then(|| (path.clone(), user.clone()));
        if watching.as_ref().map(|(known, _)| known) != subject.as_ref() {
            *watching = subject.map(|subject| {
                let mut event = AuditEvent::viewing(AuditAct::Use(Action::Read), &user, self.peer.ip(), path.as_str());
                self.kind.protocol.clone_into(&mut event.detail);
                (subject, trail.record_session(event))
            });
        }
        let (kind, id) = (self.kind.name.to_owned(), self.id.to_string());
        let meter = Some(meter.clone());
        hooks.update(path, HookClient { kind, id, peer: Some(self.peer), user, query, meter }, is_reading);
    }
}
