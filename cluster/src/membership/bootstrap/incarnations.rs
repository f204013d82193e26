//! Counts a node's incarnations in its state file.

use std::io;
use std::pin::Pin;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::membership::config::Incarnations;
use crate::storage::Storage;

/// An incarnation counter persisted in the node's state file.
#[derive(Debug)]
pub struct StoredIncarnations {
    storage: Option<Storage>,
    last: Mutex<u64>,
}

impl StoredIncarnations {
    /// Continues counting after `last`. Without storage, the counter is kept in memory.
    pub fn after(last: u64, storage: Option<Storage>) -> Arc<Self> {
        Arc::new(Self { storage, last: Mutex::new(last) })
    }
}

impl Incarnations for StoredIncarnations {
    fn next(&self) -> Pin<Box<dyn Future<Output = io::Result<u64>> + Send + '_>> {
        Box::pin(async move {
            let next = *self.last.lock() + 1;
            if let Some(storage) = &self.storage {
                storage.count(next).await?;
            }
            *self.last.lock() = next;
            Ok(next)
        })
    }
}
