//! Reports session events to the node's hooks and its audit trail.

use std::fmt;
use std::sync::Arc;

use weft_proto::id::PathName;

use super::{SessionRecord, SessionStatus, StopReason};
use crate::audit::{AuditAct, AuditEvent, AuditTrail, AuditedSession};
use crate::auth::Action;
use crate::hooks::{ActiveHook, HookClient, Hooks, SessionHooks};
use crate::session::Services;
use crate::session::permit::Role;

/// The receivers of a session's changes.
pub(super) struct SessionObservers {
    hooks: SessionHooks,
    trail: Arc<AuditTrail>,
    /// The path and the user, while the session reads.
    watching: Option<((PathName, String), AuditedSession)>,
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
        *self.hooks.lock() = Some(SessionObservers { hooks, trail: services.audit.clone(), watching: None });
        self.update_hooks();
    }

    /// Starts `runOnConnect` for the connection that carries the session.
    pub(in crate::session) fn connect_hook(&self, hooks: &Arc<Hooks>) -> Option<Box<ActiveHook>> {
        let (kind, id) = (self.kind.protocol.to_lowercase() + "Conn", self.parent.unwrap_or(self.id).to_string());
        hooks.connected(HookClient { kind, id, peer: Some(self.peer), ..HookClient::default() })
    }

    pub(super) fn update_hooks(&self) {
        let Some(SessionObservers { hooks, trail, watching }) = &mut *self.hooks.lock() else { return };
        let SessionStatus { role, path, query, user, .. } = self.status();
        let Ok(path) = PathName::new(&path) else { return };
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
        hooks.update(path, HookClient { kind, id, peer: Some(self.peer), user, query }, is_reading);
    }
}
