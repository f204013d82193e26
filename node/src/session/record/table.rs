//! The sessions of one server.

use std::collections::BTreeMap;
use std::collections::btree_map::Values;
use std::ops::Bound::{Excluded, Unbounded};
use std::ops::Deref;
use std::sync::Arc;

use parking_lot::Mutex;
use uuid::Uuid;

use super::SessionRecord;

/// Records that a listing takes at once. A new session waits for the lock that long: a few microseconds.
const RECORDS_PER_LOCK: usize = 128;

/// Records by a key: the session's id, or a secret by which its client finds it again.
#[derive(Debug)]
pub struct SessionTable<D>(Mutex<BTreeMap<Uuid, Arc<SessionRecord<D>>>>);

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

    /// All records, without holding up sessions that begin or end meanwhile. Those may be missing.
    pub fn records(&self) -> impl Iterator<Item = Arc<SessionRecord<D>>> {
        let mut after = Unbounded;
        let pieces = std::iter::from_fn(move || {
            let records = self.0.lock();
            let piece = records.range((after, Unbounded)).take(RECORDS_PER_LOCK);
            let piece: Vec<_> = piece.map(|(key, record)| (*key, record.clone())).collect();
            after = Excluded(piece.last()?.0);
            Some(piece)
        });
        pieces.flatten().map(|(_, record)| record)
    }

    /// Looks at all records while the table is locked, which every new session waits for.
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

    #[test]
    fn sessions_come_and_go_while_they_are_listed() {
        let table = Arc::<SessionTable<()>>::default();
        let add = || table.add(SessionRecord::new(&SessionKind { name: "test", protocol: "test" }, PEER, ()));
        let staying: Vec<_> = (0..2 * RECORDS_PER_LOCK + 1).map(|_| add()).collect();
        let listed: Vec<_> = table.records().inspect(|_| drop(add())).map(|record| record.id).collect();
        let mut expected: Vec<_> = staying.iter().map(|session| session.id).collect();
        expected.sort();
        assert_eq!(listed, expected);
    }
}
