//! The second storage: a bucket or a folder to which finished segments are uploaded, and from which any node plays.
//!
//! [`weft_proto::recording::StoredSegment`] defines the keys.
//!
//! | File | Job |
//! |---|---|
//! | `connect`, `profile` | Build the client; read AWS's credential files |
//! | `client` | Runs its requests on the storage thread, and notices an outage |
//! | `catalog` | Finds paths and segments in recent listings |
//! | `objects`, `outline` | Write and delete one segment; find its fragments |
//! | `holder` | Serves the archive |

mod catalog;
mod client;
mod connect;
mod holder;
mod objects;
mod outline;
mod profile;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use weft_config::Config;
use weft_config::upload::UploadTarget;

pub(crate) use self::client::Bucket;
use self::client::StorageThread;
pub(crate) use self::holder::StorageHolder;
use self::outline::OutlineCache;
pub(crate) use self::outline::scan as scan_outline;

/// The second storages that are in use.
#[derive(Default)]
pub(crate) struct Buckets {
    open: Mutex<BTreeMap<UploadTarget, Arc<Bucket>>>,
    thread: Arc<StorageThread>,
    outlines: Arc<OutlineCache>,
}

impl Buckets {
    pub(crate) fn of(&self, target: &UploadTarget) -> Arc<Bucket> {
        let new = || Arc::new(Bucket::new(target.clone(), self.thread.clone(), self.outlines.clone()));
        self.open.lock().entry(target.clone()).or_insert_with(new).clone()
    }

    /// Returns all storages in the configuration, and forgets the others.
    pub(crate) fn configured(&self, config: &Config) -> Vec<Arc<Bucket>> {
        let targets: BTreeSet<_> = config.paths.records().filter_map(|(_, record)| record.upload()).collect();
        self.open.lock().retain(|target, _| targets.contains(target));
        targets.into_iter().map(|target| self.of(target)).collect()
    }
}
