//! The sessions of one server.

use std::collections::BTreeMap;
use std::collections::btree_map::Values;
use std::ops::Bound::{Excluded, Unbounded};
use std::ops::Deref;
use std::sync::Arc;

use parking_lot::Mutex;
use uuid::Uuid;

use super::SessionRecord;

/// Records copied per lock acquisition while listing. This delays a new session by a few microseconds at most.
const RECORDS_PER_LOCK: usize = 128;

/// Session records, keyed by session id or by a secret that the client uses to address its session.
#[derive(Debug)]
pub struct SessionTable<D>(Mutex<BTreeMap<Uuid, Arc<SessionRecord<D>>>>);

/// Keeps a record in its table until it is dropped.
#[derive(Debug)]
pub struct Registration<D> {
    table: Arc<SessionTable<D>>,
    key: Uuid,
    record: Arc<SessionRecord<D>>,
}

/// All records of a table, in no particular order.
pub(crate) type SessionRecords<'a, D> = Values<'a, Uuid, Arc<SessionRecord<D>>>;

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

    /// Looks up a session. A stopped one is never returned, even if its task is still running.
    pub fn get(&self, key: Uuid) -> Option<Arc<SessionRecord<D>>> {
        self.0.lock().get(&key).filter(|record| record.stopped().is_none()).cloned()
    }

    /// Iterates over all records without blocking sessions that start or end meanwhile. Such sessions may be missed.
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

    /// Runs `scan` on all records with the table locked, which blocks new sessions.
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
    fn stopped_session_is_not_found() {
        let table = Arc::<SessionTable<()>>::default();
        let session = table.add(SessionRecord::new(&SessionKind { name: "test", protocol: "test" }, PEER, ()));
        table.get(session.id).unwrap().stop(StopReason::Deleted);
        assert!(table.get(session.id).is_none());
        session.stop(StopReason::Kicked);
        assert_eq!(session.stopped(), Some(StopReason::Deleted), "the first reason wins");
        drop(session);
        assert_eq!(table.scan(|all| all.len()), 0);
    }

    #[test]
    fn listing_tolerates_concurrent_changes() {
        let table = Arc::<SessionTable<()>>::default();
        let add = || table.add(SessionRecord::new(&SessionKind { name: "test", protocol: "test" }, PEER, ()));
        let staying: Vec<_> = (0..2 * RECORDS_PER_LOCK + 1).map(|_| add()).collect();
        let listed: Vec<_> = table.records().inspect(|_| drop(add())).map(|record| record.id).collect();
        let mut expected: Vec<_> = staying.iter().map(|session| session.id).collect();
        expected.sort();
        assert_eq!(listed, expected);
    }
}
