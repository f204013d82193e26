//! The sessions of one server.

use std::collections::HashMap;
use std::collections::hash_map::Values;
use std::ops::Deref;
use std::sync::Arc;

use parking_lot::Mutex;
use uuid::Uuid;

use super::SessionRecord;

/// Records by a key: the session's id, or a secret by which its client finds it again.
#[derive(Debug)]
pub struct SessionTable<D>(Mutex<HashMap<Uuid, Arc<SessionRecord<D>>>>);

/// Keeps a record in its table until it is dropped.
#[derive(Debug)]
pub struct Registration<D> {
    table: Arc<SessionTable<D>>,
    key: Uuid,
    record: Arc<SessionRecord<D>>,
}

/// All records of a table, in no order.
pub type SessionRecords<'a, D> = Values<'a, Uuid, Arc<SessionRecord<D>>>;

impl<D> SessionTable<D> {
    /// Adds a record under its id.
    pub fn add(self: &Arc<Self>, record: SessionRecord<D>) -> Registration<D> {
        self.add_under(record.id, record)
    }

    /// Adds a record under another key.
    pub fn add_under(self: &Arc<Self>, key: Uuid, record: SessionRecord<D>) -> Registration<D> {
        let record = Arc::new(record);
        self.0.lock().insert(key, record.clone());
        Registration { table: self.clone(), key, record }
    }

    /// The session with this key. One that was stopped is gone at once, though its task may not have noticed yet.
    pub fn get(&self, key: Uuid) -> Option<Arc<SessionRecord<D>>> {
        self.0.lock().get(&key).filter(|record| record.stopped().is_none()).cloned()
    }

    /// Looks at all records while the table is locked.
    pub fn scan<T>(&self, scan: impl FnOnce(SessionRecords<'_, D>) -> T) -> T {
        scan(self.0.lock().values())
    }
}

impl<D> Default for SessionTable<D> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<D> Deref for Registration<D> {
    type Target = Arc<SessionRecord<D>>;

    fn deref(&self) -> &Self::Target {
        &self.record
    }
}

impl<D> Drop for Registration<D> {
    fn drop(&mut self) {
        self.table.0.lock().remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::super::{SessionKind, StopReason};
    use super::*;
    use crate::session::testing::PEER;

    #[test]
    fn a_stopped_session_is_not_found_while_its_task_still_runs() {
        let table = Arc::<SessionTable<()>>::default();
        let session = table.add(SessionRecord::new(&SessionKind { name: "test", protocol: "test" }, PEER, ()));
        table.get(session.id).unwrap().stop(StopReason::Deleted);
        assert!(table.get(session.id).is_none());
        session.stop(StopReason::Kicked);
        assert_eq!(session.stopped(), Some(StopReason::Deleted), "the first reason counts");
        drop(session);
        assert_eq!(table.scan(|all| all.len()), 0);
    }
}
