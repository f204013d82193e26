//! Follows one session: runs `runOnRead` while it reads, and keeps its details for the hooks of a path that it publishes to.

use std::fmt;
use std::sync::Arc;

use weft_proto::id::PathName;

use super::subject::HookSubject;
use super::{ActiveHook, HookClient, Hooks, ReaderDemand};
use crate::config::hooks::HookKind;

/// The hooks of one session. Dropping it ends them.
pub struct SessionHooks {
    hooks: Arc<Hooks>,
    reading: Option<(Option<Box<ActiveHook>>, Option<ReaderDemand>)>,
    /// Its key among the possible publishers.
    publisher_id: Option<String>,
}

impl SessionHooks {
    /// For a session that has no path yet.
    pub const fn new(hooks: Arc<Hooks>) -> Self {
        Self { hooks, reading: None, publisher_id: None }
    }

    /// The session has got a permit or another role. The fabric reports a publisher before the session has that role, so every
    /// session that does not read counts as a possible publisher.
    pub fn update(&mut self, path: PathName, client: HookClient, is_reader: bool) {
        if !is_reader {
            self.reading = None;
            self.publisher_id = Some(client.id.clone());
            self.hooks.publishers.lock().insert(client.id.clone(), client);
        } else if self.reading.is_none() {
            self.forget_publisher();
            let demand = self.hooks.demand(&path, &client.query, &client.user);
            self.reading =
                Some((self.hooks.begin_if_used(HookSubject::new(HookKind::Read, Some(path), client)), demand));
        }
    }

    fn forget_publisher(&mut self) {
        if let Some(id) = self.publisher_id.take() {
            self.hooks.publishers.lock().remove(&id);
        }
    }
}

impl Drop for SessionHooks {
    fn drop(&mut self) {
        self.forget_publisher();
    }
}

impl fmt::Debug for SessionHooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SessionHooks").field("is_reading", &self.reading.is_some()).finish_non_exhaustive()
    }
}
