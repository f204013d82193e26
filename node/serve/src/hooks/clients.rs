//! Tracks one session: runs `runOnRead` while it reads, and keeps its details for path hooks if it publishes.

use std::fmt;
use std::sync::Arc;

use weft_config::hooks::HookKind;
use weft_proto::id::PathName;

use super::local_readers::{LocalReaderKey, SessionStopper};
use super::subject::HookSubject;
use super::{ActiveHook, HookClient, Hooks, ReaderDemand};

/// The hooks of one session. Dropping it ends them.
pub(crate) struct SessionHooks {
    hooks: Arc<Hooks>,
    reading: Option<(Option<Box<ActiveHook>>, Option<ReaderDemand>)>,
    /// The session's key in the table of potential publishers.
    publisher_id: Option<String>,
    local_reader: Option<LocalReaderKey>,
    stop: SessionStopper,
}

impl SessionHooks {
    /// Creates the hooks for a session that has no path yet.
    pub(crate) const fn new(hooks: Arc<Hooks>, stop: SessionStopper) -> Self {
        Self { hooks, reading: None, publisher_id: None, local_reader: None, stop }
    }

    /// Call when the session gets a permit or changes its role. The fabric reports a publisher before the session has
    /// that role, so every session that is not reading counts as a potential publisher.
    pub(crate) fn update(&mut self, path: PathName, client: HookClient, is_reader: bool) {
        if !is_reader {
            self.reading = None;
            self.forget_reader();
            self.publisher_id = Some(client.id.clone());
            self.hooks.publishers.lock().insert(client.id.clone(), client);
        } else if self.reading.is_none() {
            self.forget_publisher();
            self.local_reader =
                client.peer.and_then(|peer| self.hooks.runner.readers.add(&path, peer, self.stop.clone()));
            let demand = self.hooks.demand(&path, &client.query, &client.user);
            self.reading =
                Some((self.hooks.begin_if_used(HookSubject::new(HookKind::Read, Some(path), client)), demand));
        }
    }

    fn forget_reader(&mut self) {
        if let Some(key) = self.local_reader.take() {
            self.hooks.runner.readers.remove(&key);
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
        self.forget_reader();
        self.forget_publisher();
    }
}

impl fmt::Debug for SessionHooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SessionHooks").field("is_reading", &self.reading.is_some()).finish_non_exhaustive()
    }
}
