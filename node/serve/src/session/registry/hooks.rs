//! Reports session events to the node's hooks.

use std::sync::Arc;

use weft_proto::id::PathName;

use super::{SessionRecord, SessionStatus, StopReason};
use crate::hooks::{ActiveHook, HookClient, Hooks, SessionHooks};
use crate::session::permit::Role;

impl<D: ?Sized> SessionRecord<D> {
    /// Reports the session's path and role to the hooks, from now until the record is dropped.
    pub fn attach_hooks(&self, hooks: &Arc<Hooks>) {
        let signal = self.stop.clone();
        let stop = Arc::new(move || signal.raise(StopReason::CommandStopped));
        *self.hooks.lock() = Some(SessionHooks::new(hooks.clone(), stop));
        self.update_hooks();
    }

    /// Starts `runOnConnect` for the connection that carries the session.
    pub(in crate::session) fn connect_hook(&self, hooks: &Arc<Hooks>) -> Option<Box<ActiveHook>> {
        let (kind, id) = (self.kind.protocol.to_lowercase() + "Conn", self.parent.unwrap_or(self.id).to_string());
        hooks.connected(HookClient { kind, id, peer: Some(self.peer), ..HookClient::default() })
    }

    pub(super) fn update_hooks(&self) {
        let Some(hooks) = &mut *self.hooks.lock() else { return };
        let SessionStatus { role, path, query, user, .. } = self.status();
        let Ok(path) = PathName::new(&path) else { return };
        let (kind, id) = (self.kind.name.to_owned(), self.id.to_string());
        hooks.update(path, HookClient { kind, id, peer: Some(self.peer), user, query }, role == Some(Role::Reader));
    }
}
